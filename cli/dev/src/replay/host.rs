//! Implements [`Host`] for a cluster that `cluster.json` describes, and converts between the errors of both sides.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use hyper::{Method, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use throng_admin::api_client::Connection;
use throng_admin::cluster_file::{ClusterFile, NodeRecord};
use throng_admin::{Admin, ChannelPath, Fencing, api_client, token};
use throng_client::{ChannelId, Client, GroupId, NotifyLevel};
use throng_output::failure::Failure;
use throng_output::output;
use throng_protocol::cluster::events::{EVENTS_PAGE_MAX, webhook_shard};
use throng_protocol::cluster::push::WorkerStatus;
use throng_protocol::cluster::{
    AppChange, AppOutcome, AppSettingsUpdate, Entry, FenceAt, NodeStatus, Permissions, PreconditionFailure,
    Retention, ShardsChange, ShardsReport,
};
use throng_protocol::ids::{AppId, NodeId, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::push::PushPolicy;
use throng_replay::{Error, FenceResult, Host, Login, Node, UnreadTotals};
use tokio::sync::Mutex;

use crate::sdk::{self, Sdk};

/// Client and operator access to one cluster.
#[derive(Debug)]
pub struct ClusterHost {
    dir: PathBuf,
    app: String,
    sdk: Sdk,
    admin: Admin,
    /// An embedded cluster is new, so it runs at the newest cluster version.
    is_embedded: bool,
    stream: Mutex<StreamConnection>,
}

/// The kept-alive connection that reads the event stream.
#[derive(Debug, Default)]
struct StreamConnection {
    open: Option<Connection>,
    /// The number of connects so far; each begins with another core node.
    connects: usize,
}

impl ClusterHost {
    /// Loads the credentials that `file` names. Clients retry their requests for `timeout`.
    pub async fn new(
        dir: &Path,
        file: &ClusterFile,
        timeout: Duration,
        is_embedded: bool,
    ) -> Result<Self, Failure> {
        Ok(Self {
            dir: dir.to_owned(),
            app: file.app_id.clone(),
            sdk: Sdk::new(dir, file, timeout)?,
            admin: Admin::connect(file).await?,
            is_embedded,
            stream: Mutex::default(),
        })
    }

    /// Changes the app's token keys. A retried request finds its own change.
    async fn change_keys(&self, change: AppChange) -> Result<(), Failure> {
        match self.admin.change_app(&self.app, change).await? {
            AppOutcome::Changed | AppOutcome::Unchanged => Ok(()),
            other => Err(Failure::new(
                format!("the token key cannot be rotated: {other:?}"),
                "--chaos key-rotation",
                "check `throng ctl app key list`, and that `throng ctl upgrade` shows cluster version 3",
            )),
        }
    }

    /// Makes a Server API call that needs cluster version 3.
    async fn call(&self, method: Method, path: &str, body: Value) -> Result<(), Failure> {
        self.request(method, path, body).await.map(drop)
    }

    /// Like [`Self::call`], and returns the body of the response.
    async fn request(&self, method: Method, path: &str, body: Value) -> Result<Bytes, Failure> {
        let file = ClusterFile::read(&self.dir)?;
        let (status, body) = api_client::call(&file, method, path, body.to_string()).await?;
        if status.is_success() {
            return Ok(body);
        }
        let message = format!(
            "the Server API refused a request ({status}): {}",
            String::from_utf8_lossy(&body)
        );
        Err(Failure::new(
            message,
            path,
            "check that `throng ctl upgrade` shows cluster version 3",
        ))
    }

    fn channel<'a>(&'a self, group: &'a GroupId, channel: &'a ChannelId) -> ChannelPath<'a> {
        ChannelPath {
            app: &self.app,
            group,
            channel,
        }
    }
}

#[async_trait]
impl Host for ClusterHost {
    fn note(&self, line: &str) {
        output::note(line);
    }

    fn log_dir(&self) -> PathBuf {
        self.dir.join("logs")
    }

    fn data_dir(&self, node: &Node) -> PathBuf {
        self.dir.join(&node.id)
    }

    fn nodes(&self) -> Result<Vec<Node>, Error> {
        let node = |record: NodeRecord| Node {
            core: record.core_id().map(NodeId),
            id: record.id,
            pid: record.pid,
            observe: record.observe.map(|addr| addr.as_str().to_owned()),
        };
        Ok(ClusterFile::read(&self.dir)
            .map_err(host_error)?
            .nodes
            .into_iter()
            .map(node)
            .collect())
    }

    fn login(&self, user: &str) -> Result<Login, Error> {
        let file = ClusterFile::read(&self.dir).map_err(host_error)?;
        Ok(Login {
            token: token::sign(&file, user, token::LIFETIME).map_err(host_error)?,
            edges: file.edges,
            ca_cert: file.ca_cert,
            page: file.page,
        })
    }

    fn edges(&self) -> usize {
        self.sdk.edges()
    }

    async fn connect(&self, user: &str, device: &str) -> Result<Client, Error> {
        self.sdk.connect(user, device).await.map_err(host_error)
    }

    async fn connect_at(&self, edge: usize, user: &str, device: &str) -> Result<Client, Error> {
        self.sdk.connect_at(edge, user, device).await.map_err(host_error)
    }

    async fn connect_with(&self, edge: usize, token: &str) -> Result<Option<Client>, Error> {
        self.sdk.connect_with(edge, token).await.map_err(host_error)
    }

    async fn rotate_key(&self) -> Result<(), Error> {
        let remove = AppChange::RemoveKey {
            kid: ClusterFile::read(&self.dir).map_err(host_error)?.app_key_id,
            even_last: false,
        };
        let new = token::key(&token::new_key_id(), &token::new_secret());
        self.change_keys(AppChange::AddKey(new.clone()))
            .await
            .map_err(host_error)?;
        ClusterFile::update(&self.dir, |file| file.sync_token_key(&[new])).map_err(host_error)?;
        self.change_keys(remove).await.map_err(host_error)
    }

    async fn create_or_join(&self, client: &Client, group: &GroupId) -> Result<(), Error> {
        sdk::create_or_join(client, group).await.map_err(host_error)
    }

    async fn has_group(&self, group: &GroupId) -> Result<bool, Error> {
        let file = ClusterFile::read(&self.dir).map_err(host_error)?;
        let (status, _) = api_client::call(&file, Method::GET, &group_path(group), String::new())
            .await
            .map_err(host_error)?;
        Ok(status.is_success())
    }

    async fn create_capped(
        &self,
        group: &GroupId,
        members_max: usize,
        owner: &str,
        members: BTreeSet<String>,
    ) -> Result<(), Error> {
        let path = group_path(group);
        let settings = json!({ "creator": owner, "members_max": members_max });
        self.call(Method::PUT, &path, settings)
            .await
            .map_err(host_error)?;
        let members = json!({ "users": members });
        self.call(Method::POST, &format!("{path}/members"), members)
            .await
            .map_err(host_error)
    }

    async fn status(&self, node: NodeId) -> Option<NodeStatus> {
        self.admin.status(node).await.ok()
    }

    async fn counts_unread(&self) -> bool {
        if self.is_embedded {
            return true;
        }
        let versions = self.admin.versions().await;
        versions.is_ok_and(|versions| {
            ClusterVersion::new(versions.level).is_none_or(ClusterVersion::counts_unread)
        })
    }

    fn is_embedded(&self) -> bool {
        self.is_embedded
    }

    async fn set_app_default(&self, level: Option<NotifyLevel>) -> Result<(), Error> {
        let update = AppSettingsUpdate {
            notification_level: Some(level),
            ..AppSettingsUpdate::default()
        };
        self.admin
            .update_settings(&self.app, update)
            .await
            .map_err(host_error)
    }

    async fn unread_totals(&self, user: &str) -> Result<UnreadTotals, Error> {
        let file = ClusterFile::read(&self.dir).map_err(host_error)?;
        let path = format!("/v1/users/{}/unread", utf8_percent_encode(user, NON_ALPHANUMERIC));
        let (status, body) = api_client::call(&file, Method::GET, &path, String::new())
            .await
            .map_err(host_error)?;
        match serde_json::from_slice(&body) {
            Ok(totals) if status == StatusCode::OK => Ok(totals),
            _ => {
                let json = String::from_utf8_lossy(&body);
                let message = format!("the Server API returned no badge count ({status}): {json}");
                Err(host_error(Failure::new(
                    message,
                    path,
                    "check the core nodes' logs",
                )))
            }
        }
    }

    async fn management_shard(&self, group: &GroupId) -> Result<ShardId, Error> {
        self.admin
            .management_shard(&self.app, group)
            .await
            .map_err(host_error)
    }

    async fn message_shard(&self, group: &GroupId, channel: &ChannelId) -> Result<ShardId, Error> {
        let info = self.admin.channel(&self.app, group.as_str(), channel.as_str());
        Ok(info.await.map_err(host_error)?.shard)
    }

    async fn shards(&self) -> Result<ShardsReport, Error> {
        self.admin.shards().await.map_err(host_error)
    }

    async fn change_shards(&self, change: ShardsChange) -> Result<Result<(), PreconditionFailure>, Error> {
        Ok(self
            .admin
            .change_shards(&change, false)
            .await
            .map_err(host_error)?
            .map(drop))
    }

    async fn set_push_policy(&self, group: &GroupId, policy: PushPolicy) -> Result<(), Error> {
        self.admin
            .set_push_policy(&self.app, group, policy)
            .await
            .map_err(host_error)
    }

    async fn push_status(&self) -> Result<Vec<WorkerStatus>, Error> {
        self.admin.push_status(None).await.map_err(host_error)
    }

    async fn enable_events(&self, url: &str, secret: &str) -> Result<(), Error> {
        self.call(Method::PATCH, "/v1/settings", json!({ "events": true }))
            .await
            .map_err(host_error)?;
        let webhook = json!({ "url": url, "secret": secret });
        self.call(Method::PUT, "/v1/webhooks/replay", webhook)
            .await
            .map_err(host_error)
    }

    async fn read_events(&self, since: &str) -> Result<(u16, Bytes), Error> {
        let mut stream = self.stream.lock().await;
        let mut connection = match stream.open.take() {
            Some(connection) => connection,
            None => {
                stream.connects += 1;
                Connection::open(
                    &ClusterFile::read(&self.dir).map_err(host_error)?,
                    stream.connects,
                )
                .await
                .map_err(host_error)?
            }
        };
        let since = utf8_percent_encode(since, NON_ALPHANUMERIC);
        let path = format!("/v1/events?since={since}&limit={EVENTS_PAGE_MAX}&wait=1");
        let (status, body) = connection
            .send(Method::GET, &path, Bytes::new(), None)
            .await
            .map_err(host_error)?;
        stream.open = status.is_success().then_some(connection);
        Ok((status.as_u16(), body))
    }

    async fn webhook_shard(&self) -> Result<ShardId, Error> {
        let map = self.admin.shards().await.map_err(host_error)?.map;
        let shard = AppId::new(&self.app)
            .ok()
            .and_then(|app| webhook_shard(&map, &app));
        let message = "no management shard holds the app's webhooks";
        shard
            .ok_or_else(|| Failure::new(message, "--events", "report this as a bug"))
            .map_err(host_error)
    }

    async fn set_hook(&self, settings: Value) -> Result<Bytes, Error> {
        let registered = self.request(Method::PUT, "/v1/moderation/hooks/replay", settings);
        let response = registered.await.map_err(host_error)?;
        let policy = json!({ "word_lists": [], "hook": "replay" });
        let selected = self.call(Method::PUT, "/v1/moderation/policy", policy);
        selected.await.map_err(host_error)?;
        Ok(response)
    }

    async fn kick(&self, group: &GroupId, user: &str) -> Result<FenceResult, Error> {
        Ok(fenced(
            &self
                .admin
                .kick(&self.app, group.as_str(), user)
                .await
                .map_err(host_error)?,
        ))
    }

    async fn fences(&self, group: &GroupId, channel: &ChannelId) -> Result<Vec<FenceAt>, Error> {
        self.admin
            .fences(&self.app, group.as_str(), channel.as_str())
            .await
            .map_err(host_error)
    }

    async fn export(&self, group: &GroupId, channel: &ChannelId) -> Result<Vec<Entry>, Error> {
        let info = self.admin.channel(&self.app, group.as_str(), channel.as_str());
        let mut log = Vec::new();
        self.admin
            .read_log(&info.await.map_err(host_error)?, |page| {
                log.extend_from_slice(&page.entries);
                Ok(())
            })
            .await
            .map_err(host_error)?;
        Ok(log)
    }

    async fn set_max_rate(&self, group: &GroupId, max_rate: u32) -> Result<(), Error> {
        let path = format!("{}/delivery", group_path(group));
        self.call(Method::PUT, &path, json!({ "max_rate": max_rate }))
            .await
            .map_err(host_error)
    }

    async fn put_role(&self, group: &GroupId, role: &str, permissions: Permissions) -> Result<(), Error> {
        self.admin
            .put_role(&self.app, group.as_str(), role, permissions)
            .await
            .map_err(host_error)?;
        Ok(())
    }

    async fn assign_role(&self, group: &GroupId, user: &str, role: &str) -> Result<(), Error> {
        self.admin
            .assign_role(&self.app, group.as_str(), user, role)
            .await
            .map_err(host_error)?;
        Ok(())
    }

    async fn make_private(&self, group: &GroupId, channel: &ChannelId) -> Result<(), Error> {
        self.admin
            .make_private(self.channel(group, channel))
            .await
            .map_err(host_error)?;
        Ok(())
    }

    async fn grant_access(&self, group: &GroupId, channel: &ChannelId, user: &str) -> Result<(), Error> {
        self.admin
            .add_to_acl(self.channel(group, channel), user)
            .await
            .map_err(host_error)?;
        Ok(())
    }

    async fn revoke_access(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        user: &str,
    ) -> Result<FenceResult, Error> {
        Ok(fenced(
            &self
                .admin
                .remove_from_acl(self.channel(group, channel), user)
                .await
                .map_err(host_error)?,
        ))
    }

    async fn set_retention(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        retention: Retention,
    ) -> Result<(), Error> {
        self.admin
            .set_retention(self.channel(group, channel), retention)
            .await
            .map_err(host_error)?;
        Ok(())
    }
}

fn group_path(group: &GroupId) -> String {
    format!(
        "/v1/groups/{}",
        utf8_percent_encode(group.as_str(), NON_ALPHANUMERIC)
    )
}

fn fenced(fencing: &Fencing) -> FenceResult {
    FenceResult {
        version: fencing.version,
        is_complete: fencing.pending.is_empty() && fencing.more == 0,
    }
}

/// Wraps a failure, so that it passes through the replay unchanged.
fn host_error(failure: Failure) -> Error {
    Error::Host(Box::new(failure))
}

/// The error of a replay as the failure of the command.
pub fn to_failure(error: Error) -> Failure {
    match error {
        Error::Usage {
            what,
            place: location,
            next,
        } => Failure::usage(what, location, next),
        Error::Failed {
            what,
            place: location,
            next,
        } => Failure::new(what, location, next),
        Error::Refused {
            what,
            place: location,
            source,
        } => sdk::request_failure(&what, &location, &source),
        Error::Io {
            doing: action,
            path,
            source,
        } => Failure::io(action, &path, &source),
        Error::Host(error) => match error.downcast::<Failure>() {
            Ok(failure) => *failure,
            Err(other) => Failure::new(other.to_string(), "replay", "report this as a bug"),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_passes_through_a_replay_with_its_reason_and_exit_code() {
        let failure = Failure::usage("invalid value", "cluster.json", "correct it").with_cause("it is empty");
        assert_eq!(to_failure(host_error(failure.clone())), failure);
    }
}
