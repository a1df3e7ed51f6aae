//! Keeps private messages from the roles below `admin`, except around an open report.
//!
//! A message is public if any user of the app could read it: its group is open to all, its channel is not private, and it has no targets.

use throng_protocol::cluster::{AccessQuery, Entry, GroupKind, GroupRequest};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, GroupId};
use throng_protocol::rpc;

use crate::caller::Caller;
use crate::error::ApiError;
use crate::{Api, messages, reports};

/// Fails unless the caller may read the channel's untargeted messages.
pub async fn check_channel(
    api: &Api,
    caller: &Caller,
    group: &GroupId,
    channel: &ChannelId,
) -> Result<(), ApiError> {
    if caller.identity.reads_private_messages() {
        return Ok(());
    }
    let info = api.call(rpc!(GroupRequest::Info).of(&caller.app, group)).await?;
    let channel = channel.clone();
    let listed = api
        .call(rpc!(AccessQuery::Channel { channel }).of(&caller.app, group))
        .await?;
    match info.closed || info.kind == GroupKind::Direct || listed.private {
        true => Err(refusal()),
        false => Ok(()),
    }
}

/// Fails unless the caller may read one message: it is public, or has an open report.
pub async fn check_message(
    api: &Api,
    caller: &Caller,
    target: &(GroupId, ChannelId, String),
) -> Result<(), ApiError> {
    if caller.identity.reads_private_messages() || reports::find(api, &caller.app, target).await?.is_some() {
        return Ok(());
    }
    let (group, channel, message) = target.clone();
    check_channel(api, caller, &group, &channel).await?;
    let (_, entry) = messages::read_entry(api, caller.app.clone(), group, channel, &message).await?;
    match is_targeted(&entry) {
        true => Err(refusal()),
        false => Ok(()),
    }
}

pub fn is_targeted(entry: &Entry) -> bool {
    let options = entry.qualities.as_deref();
    options.is_some_and(|options| !options.said.targets.is_empty() || !options.target_numbers.is_empty())
}

fn refusal() -> ApiError {
    let text = "below the role admin, private messages are readable only around an open report";
    ApiError::new(Code::Forbidden, text)
}
