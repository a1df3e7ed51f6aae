//! Applies outbox records from other shards to a message shard, exactly once and in order.

use throng_protocol::code::Code;
use throng_protocol::ids::UserNumber;
use throng_protocol::ids::{GroupRef, ShardId};

use super::roster::RosterImpact;
use super::{ApplyContext, access, ban_scan, fence, open, quote, retention as retained, unquote};
use crate::batch::Batch;
use crate::effect::Effects;
use crate::outbox::{self, Delivery};
use crate::outcome::{EarlyExit, Outcome};
use crate::{keys, resync};

/// Applies one outbox record of another shard. Its sequence number is committed with its effects, so a duplicate has none.
pub(super) fn deliver(
    cx: &ApplyContext<'_>,
    source: ShardId,
    number: u64,
    delivery: &Delivery,
    effects: &mut Effects,
) -> Outcome {
    if let Delivery::Resync(resync) = delivery {
        resync::receive(cx.view, source, number, resync, effects)?;
        super::recovery::apply(cx, resync, effects)?;
        return Ok(outbox::mark_applied(source, number, effects));
    }
    outbox::require_next(cx.view, source, number)?;
    if matches!(delivery, Delivery::Quoted { .. }) && resync::progress(cx.view)?.is_closed {
        let text = "the recovered shard appends no entry before its logs have their new epochs";
        return Err(EarlyExit::refused(Code::Unavailable, text));
    }
    // A change of a channel whose opening was lost must not block the records that restore the channel.
    if let Delivery::Archive { channel, .. }
    | Delivery::Access { channel, .. }
    | Delivery::Retain { channel, .. } = delivery
        && cx.view.get(&keys::log(*channel))?.is_none()
        && resync::is_awaiting_state(cx.view, source)?
    {
        return Ok(outbox::mark_applied(source, number, effects));
    }
    match RosterImpact::of(cx.view, delivery)? {
        None => apply_delivery(cx, delivery, effects)?,
        Some(impact) => {
            let mut batch = Batch::new(cx.view, effects);
            batch.run(|_, effects| apply_delivery(cx, delivery, effects))?;
            batch.run(|after, effects| Ok(impact.write(cx, after, effects)?))?;
        }
    }
    Ok(outbox::mark_applied(source, number, effects))
}

/// The effects of a delivery that are the same for both kinds of group.
fn apply_delivery(cx: &ApplyContext<'_>, delivery: &Delivery, effects: &mut Effects) -> Outcome<()> {
    match delivery {
        Delivery::Roster(_) | Delivery::Resync(_) => {}
        Delivery::OpenChannel {
            info,
            epoch,
            floor,
            private,
        } => open::open_channel(cx.view, info, *epoch, *private, *floor, effects)?,
        Delivery::Fence {
            app,
            group,
            fence,
            user,
            at_ms,
        } => fence::apply(cx, GroupRef { app, group }, fence, user, *at_ms, effects)?,
        Delivery::Archive {
            channel, archived, ..
        } => open::archive(cx.view, *channel, *archived, effects)?,
        Delivery::Quotes { .. } | Delivery::Quoted { .. } | Delivery::Unquotes { .. } => {
            apply_quote_delivery(cx, delivery, effects)?
        }
        Delivery::Access { .. }
        | Delivery::LetIn { .. }
        | Delivery::PutOut { .. }
        | Delivery::Delete { .. }
        | Delivery::DeleteGroup { .. } => access::apply(cx, delivery, effects)?,
        Delivery::Rights { app, group, version } => {
            fence::invalidate_actions(cx.view, GroupRef { app, group }, *version, effects)?;
        }
        Delivery::Retain {
            channel, retention, ..
        } => retained::set(cx.view, *channel, *retention, effects)?,
        Delivery::DeleteMessages(deletion) => ban_scan::enqueue_ban(cx, deletion, UserNumber(0), effects)?,
        Delivery::DeleteMessagesBy(deletion, by) => ban_scan::enqueue_ban(cx, deletion, *by, effects)?,
        Delivery::Mention { .. } | Delivery::Unmention { .. } => {
            return Err(EarlyExit::refused(
                Code::Internal,
                "mentions are for session shards",
            ));
        }
        Delivery::Tokens(_) => {
            return Err(EarlyExit::refused(
                Code::Internal,
                "tokens are for session shards",
            ));
        }
    }
    Ok(())
}

/// Applies a delivery about cross-channel quotes.
fn apply_quote_delivery(cx: &ApplyContext<'_>, delivery: &Delivery, effects: &mut Effects) -> Outcome<()> {
    match delivery {
        Delivery::Quotes {
            app,
            group,
            original,
            channel,
            shard,
        } => {
            let quoting = quote::QuotingChannel {
                channel: *channel,
                shard: *shard,
            };
            let (quoted, position) = *original;
            quote::register(cx, app, group, quoted, position, quoting, effects)?;
        }
        Delivery::Quoted {
            app,
            group,
            original,
            version,
            at_ms,
            channels,
        } => {
            let notice = quote::QuoteNotice {
                group: (app, group),
                original,
                version: *version,
                at_ms: *at_ms,
            };
            notice.append(cx, channels, effects)?;
        }
        Delivery::Unquotes { quotes } => {
            unquote::unregister(cx.view, quotes, effects)?;
        }
        _ => return Err(EarlyExit::refused(Code::Internal, "not a delivery about quotes")),
    }
    Ok(())
}
