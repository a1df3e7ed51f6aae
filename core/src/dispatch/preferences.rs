//! A user's per-channel preferences and drafts for the channel list, stored on the session shard.

use throng_protocol::cluster::{ChannelPrefsChange, Grant, GrantClaims, Reply, ReplyResult, RowChange};
use throng_protocol::ids::{ChannelId, ChannelNumber, UserRef};
use throng_state::command::{Command, SessionCommand};
use throng_state::query;

use super::Context;
use super::hidden::session_replica;
use super::unread::require_unread_support;
use crate::reply::done;

/// Changes the preferences or the draft of the grant's holder in a channel, and notifies the user's devices.
pub(super) async fn update_prefs(
    ctx: &Context,
    grant: &Grant,
    channel: ChannelNumber,
    name: Option<ChannelId>,
    change: ChannelPrefsChange,
) -> ReplyResult {
    let (replica, claims) = session_replica(ctx, grant)?;
    require_unread_support(&replica)?;
    let GrantClaims {
        app,
        group,
        user,
        number,
        ..
    } = claims;
    let command = SessionCommand::Keep {
        app,
        user,
        channel,
        change,
        inbox: Some((number, group.clone())),
    };
    done(replica.propose(Command::Session(command)).await?)?;
    match name {
        Some(name) => {
            let row = RowChange {
                user: number,
                channel: (group, name),
                read: None,
            };
            ctx.presence.notify_rows_changed(replica.shard(), &[row]);
        }
        None => ctx.presence.notify_list_changed(replica.shard(), &[number]),
    }
    Ok(Reply::Done)
}

/// Reads the draft of the grant's holder in a channel.
pub(super) async fn draft(ctx: &Context, grant: &Grant, channel: ChannelNumber) -> ReplyResult {
    let (replica, GrantClaims { app, user, .. }) = session_replica(ctx, grant)?;
    replica.linearize().await?;
    let owner = UserRef {
        app: &app,
        user: &user,
    };
    Ok(Reply::Draft(
        replica.read(|view| query::draft(view, owner, channel)).await?,
    ))
}
