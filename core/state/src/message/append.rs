//! Appending a message to a channel's log.

use throng_planted::injected_bug;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Epoch, Seq, Ts, UserNumber};
use throng_protocol::limits::BODY_BYTES_MAX;
use throng_protocol::model::{
    ClusterVersion, EntryKind, Permissions, StoredOptions, check_attachments, check_extensions,
};
use throng_protocol::push::PUSH_TEXT_BYTES_MAX;

use super::admit::{AdmitOutcome, EntryRequest};
use super::{ApplyContext, dedupe, files, follow, mention, quote, thread};
use crate::command::{AppendMessage, Hashes};
use crate::effect::Effects;
use crate::keys;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{ChangeStateRecord, EntryRecord, ExtensionRecord, KeyOrigin, KeyProtection};
use crate::reply::Reply;
use crate::view::View;

/// Appends a message. A retry gets the original ack.
pub(super) fn append(cx: &ApplyContext<'_>, message: &AppendMessage, effects: &mut Effects) -> Outcome {
    append_as(cx, message, &|| dedupe::hash(message, cx.level), effects)
}

/// [`append`] under the idempotency hashes that the leader has computed.
pub(super) fn append_as(
    cx: &ApplyContext<'_>,
    message: &AppendMessage,
    hashes: &dyn Fn() -> Hashes,
    effects: &mut Effects,
) -> Outcome {
    let bytes = message.body.len();
    if bytes > BODY_BYTES_MAX {
        let text = format!("the body has {bytes} bytes, {BODY_BYTES_MAX} are allowed");
        return Err(EarlyExit::refused(Code::MessageTooLarge, text));
    }
    check(message)?;
    let request = entry_request(message, hashes);
    let next = match request.admit(cx.view, cx.level)? {
        AdmitOutcome::New(next) => next,
        AdmitOutcome::Duplicate { log, seq, ts } => return Ok(duplicate_ack(log.epoch, seq, ts)),
    };
    if !injected_bug!("group_limits_ignored") {
        check_group_limits(message)?;
    }
    let epoch = next.log.epoch;
    let ts = next.ts;
    let quote = message.qualities.as_deref().and_then(StoredOptions::quote);
    if let Some(quote) = &quote {
        let state = (&next.log, &next.tail);
        quote::resolve_quote(cx.view, state, quote, message.claims.number, effects)?;
    }
    let mut stored_options = message.qualities.clone();
    if let Some(stored_options) = &mut stored_options {
        thread::add(cx, &next, &message.claims, stored_options, effects)?;
        mention::record(cx, &next, &message.claims, stored_options, effects)?;
    }
    if !message.attachments().is_empty() {
        let owner = (message.channel, message.claims.number);
        let seq = next.head().next();
        files::bind(
            cx.view,
            owner,
            message.attachments(),
            seq,
            message.proposed_ms,
            effects,
        )?;
        // They are stored only as annotations, which a recall clears.
        stored_options = stored_options.and_then(|mut options| {
            options.attachments.clear();
            options.boxed()
        });
    }
    let entry = EntryRecord {
        ts,
        index: cx.index,
        kind: EntryKind::Message,
        target: Seq(0),
        before: Seq(0),
        sender_number: message.claims.number,
        sender: message.claims.user.clone(),
        client_message_id: message.client_message_id,
        counted: 0,
        qualities: stored_options,
        body: message.body.clone(),
    };
    follow::add_reply(cx, &next, &entry, effects)?;
    let seq = next.write(cx, &request, entry, effects)?;
    init_change_state(message, seq, effects);
    Ok(Reply::Appended {
        epoch,
        seq,
        ts,
        repeat: false,
    })
}

/// The expected result of a message.
pub(crate) fn forecast(view: &dyn View, level: ClusterVersion, message: &AppendMessage) -> Outcome<Forecast> {
    check(message)?;
    let next = match entry_request(message, &|| dedupe::hash(message, level)).admit(view, level)? {
        AdmitOutcome::New(next) => next,
        AdmitOutcome::Duplicate { log, seq, ts } => {
            return Ok(Forecast::Stored(duplicate_ack(log.epoch, seq, ts)));
        }
    };
    check_group_limits(message)?;
    if let Some(quote) = message.qualities.as_deref().and_then(StoredOptions::quote) {
        quote::resolve_quote(
            view,
            (&next.log, &next.tail),
            &quote,
            message.claims.number,
            &mut Effects::at(level),
        )?;
    }
    if let Some(options) = &message.qualities {
        thread::check(view, &next.log, options, message.claims.number)?;
    }
    files::bindable(view, message)?;
    Ok(Forecast::Accepted)
}

/// The ack of a retry.
fn duplicate_ack(epoch: Epoch, seq: Seq, ts: Ts) -> Reply {
    Reply::Appended {
        epoch,
        seq,
        ts,
        repeat: true,
    }
}

fn entry_request<'a>(message: &'a AppendMessage, hashes: &'a dyn Fn() -> Hashes) -> EntryRequest<'a> {
    EntryRequest {
        channel: message.channel,
        claims: &message.claims,
        id: message.client_message_id,
        first_attempt_ms: message.first_attempt_ms,
        proposed_ms: message.proposed_ms,
        hashes,
        permission: permission(message),
        mute_applies: true,
        kind: EntryKind::Message,
    }
}

/// The permissions that the sender needs.
fn permission(message: &AppendMessage) -> Permissions {
    let is_broadcast = |options: &StoredOptions| options.said.mentions.is_broadcast();
    if message.qualities.as_deref().is_some_and(is_broadcast) {
        Permissions::SEND.with(Permissions::MENTION_ALL)
    } else {
        Permissions::SEND
    }
}

/// Checks the message against the group's limits, which the grant carries.
fn check_group_limits(message: &AppendMessage) -> Outcome<()> {
    let limits = message.claims.limits.unwrap_or_default();
    let checked = limits.check_message(
        message.body.len(),
        message.qualities.as_deref().map(|options| &options.said),
        &message.expansion,
    );
    checked.map_err(|excess| EarlyExit::refused(Code::GroupLimit, excess.to_string()))
}

/// Validates the push text, attachments, options and extensions. These checks do not depend on the sender or the state.
fn check(message: &AppendMessage) -> Outcome<()> {
    let push_text = message
        .qualities
        .as_ref()
        .map_or(0, |options| options.push_text.len());
    if push_text > PUSH_TEXT_BYTES_MAX {
        let text = format!("a push text of {push_text} bytes is over the limit of {PUSH_TEXT_BYTES_MAX}");
        return Err(EarlyExit::refused(Code::InvalidField, text));
    }
    check_attachments(message.attachments())
        .map_err(|reason| EarlyExit::refused(Code::InvalidField, reason))?;
    let options_check = message.qualities.as_deref().map_or(Ok(()), StoredOptions::check);
    let checked = options_check.and_then(|()| Ok(check_extensions(&message.expansion, &[])?));
    checked.map_err(|error| EarlyExit::refused(Code::InvalidField, error.to_string()))
}

/// Writes a message's initial extensions and annotations. They are not a change, so the message's version stays 0.
fn init_change_state(message: &AppendMessage, seq: Seq, effects: &mut Effects) {
    let root = message.qualities.as_deref().and_then(|options| options.thread);
    let attachments = message.attachments();
    if message.expansion.is_empty() && root.is_none() && attachments.is_empty() {
        return;
    }
    let mut change_state = ChangeStateRecord::default();
    if let Some(root) = root {
        change_state.annotations.get_or_insert_default().thread_root = Some(root.seq);
    }
    if !attachments.is_empty() {
        change_state.annotations.get_or_insert_default().attachments = attachments.to_vec();
    }
    let sender = message.claims.number;
    store_change_state(
        (message.channel, seq),
        sender,
        change_state,
        &message.expansion,
        effects,
    );
}

/// Writes the change state of a new message, with its validated extensions.
pub(super) fn store_change_state(
    (channel, seq): (ChannelNumber, Seq),
    sender: UserNumber,
    mut change_state: ChangeStateRecord,
    extensions: &[(String, String)],
    effects: &mut Effects,
) {
    let origin = Some(KeyOrigin {
        change: Seq(0),
        protection: KeyProtection::of_app_keys(sender),
    });
    for (key, value) in extensions {
        let record = ExtensionRecord {
            value: value.clone(),
            origin,
        };
        effects.put(keys::extension(channel, seq, key), &record);
        // Neither can saturate: validation has bounded the extensions far below that.
        change_state.keys = change_state.keys.saturating_add(1);
        let bytes = u32::try_from(key.len() + value.len()).unwrap_or(u32::MAX);
        change_state.keys_bytes = change_state.keys_bytes.saturating_add(bytes);
    }
    effects.put(keys::change_state(channel, seq), &change_state);
}

/// The expected result of a command. Only [`Self::Stored`] is certain: commands that are ahead of it in the log can change the others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Forecast {
    /// Its idempotency key is stored. The reply is the original ack, or a conflict.
    Stored(Reply),
    /// It passes the checks.
    Accepted,
    /// It is an authorized recall or deletion of another user's message.
    Moderation,
    /// It would be refused with this reply.
    Refused(Reply),
}
