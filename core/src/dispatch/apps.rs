//! Requests that list and change apps, and the edges' poll of token keys.

use throng_protocol::cluster::{APPS_PAGE_MAX, AppOutcome, AppsReply, AppsRequest, Reply, ReplyResult};
use throng_protocol::code::Code;
use throng_protocol::placement::META_SHARD;
use throng_state::command::{Command, MetaCommand};
use throng_state::query;

use super::Context;
use crate::refusal::refused;
use crate::reply::extract;

pub(super) async fn execute(ctx: &Context, request: AppsRequest) -> ReplyResult {
    let meta = ctx.cluster.replica(META_SHARD)?;
    let reply = match request {
        AppsRequest::TokenKeys { apps } if apps.len() > APPS_PAGE_MAX => {
            let text = format!("a request names at most {APPS_PAGE_MAX} apps");
            return Err(refused(Code::InvalidField, text));
        }
        AppsRequest::TokenKeys { apps } => {
            // A lease read costs no message, and every edge polls twice a second.
            meta.check_lease().await?;
            AppsReply::TokenKeys(
                meta.read(|view| apps.iter().map(|app| query::app_keys(view, app)).collect())
                    .await?,
            )
        }
        AppsRequest::List { after } => {
            meta.linearize().await?;
            AppsReply::List(
                meta.read(|view| query::apps(view, after.as_ref(), APPS_PAGE_MAX))
                    .await?,
            )
        }
        AppsRequest::Change { app, change } => {
            // A new cluster has its initial version only once it has a map.
            ctx.cluster.state()?;
            // A follower may not have applied the latest cluster version yet.
            meta.linearize().await?;
            if !meta.level()?.manages_apps() {
                return Ok(Reply::Apps(AppsReply::Outcome(AppOutcome::NeedsUpgrade)));
            }
            let command = Command::Meta(MetaCommand::ChangeApp { app, change });
            AppsReply::Outcome(extract(meta.propose(command).await?)?)
        }
    };
    Ok(Reply::Apps(reply))
}
