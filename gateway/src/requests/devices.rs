//! A client's requests about its user's devices, and its activity reports.

use throng_protocol::cluster::{DeviceOperation, DeviceReply, DeviceRequest, Reply, Request};
use throng_protocol::message::{Devices, Message, ReadDevices, RegisterDevice, RemoveDevice, SetActivity};

use super::{Answer, Requests, carry_out, done};
use crate::refused::Refused;
use crate::upstream::Deadline;

carry_out! {
    RegisterDevice by register_device,
    ReadDevices by read_devices,
    RemoveDevice by remove_device,
    SetActivity by set_activity,
}

impl Requests {
    async fn register_device(&self, register: RegisterDevice) -> Result<Answer, Refused> {
        let login = &self.member.login;
        let operation = DeviceOperation::Register {
            name: register.name.unwrap_or_else(|| login.device.clone()),
            device: register.device,
            issued_ms: Some(login.issued_ms),
        };
        match self.call_devices(operation, Deadline::fence()).await? {
            Reply::Done => Ok(done(register.request)),
            other => Err(Refused::unexpected(&other)),
        }
    }

    async fn read_devices(&self, read: ReadDevices) -> Result<Answer, Refused> {
        match self
            .call_devices(DeviceOperation::List, Deadline::start())
            .await?
        {
            Reply::Devices(DeviceReply::Devices { devices, .. }) => {
                let request = read.request;
                Ok(Message::from(Devices { request, devices }).into())
            }
            other => Err(Refused::unexpected(&other)),
        }
    }

    async fn remove_device(&self, remove: RemoveDevice) -> Result<Answer, Refused> {
        let name = remove.name.unwrap_or_else(|| self.member.login.device.clone());
        match self
            .call_devices(DeviceOperation::Remove { name }, Deadline::start())
            .await?
        {
            Reply::Done => Ok(done(remove.request)),
            other => Err(Refused::unexpected(&other)),
        }
    }

    /// It must not await: requests start in arrival order, so the last report wins.
    async fn set_activity(&self, set: SetActivity) -> Result<Answer, Refused> {
        let member = &self.member;
        self.context
            .live
            .presence
            .set_active(&member.who, member.seat.session, set.active);
        Ok(done(set.request))
    }

    async fn call_devices(&self, operation: DeviceOperation, by: Deadline) -> Result<Reply, Refused> {
        let who = &self.member.who;
        let request = Request::Devices(Box::new(DeviceRequest {
            app: who.app.clone(),
            user: who.user.clone(),
            number: who.number,
            operation,
        }));
        self.call_session_shard("devices", request, by).await
    }
}
