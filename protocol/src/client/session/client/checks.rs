//! Client-side validation: a request over a protocol limit fails before it is sent.

use super::CommandError;
use crate::frames::message::{
    AcceptInvitation, Ban, KeepChannel, Kick, Mute, PreviewInvitation, ReadReports, Request,
    RevokeInvitation, Search, Send, SetNotifications, SetQuietHours, Signal,
};
use crate::model::limits::{
    BODY_BYTES_MAX, CHANNEL_PROFILES_MAX, CONTENT_TYPE_BYTES_MAX, DELETE_MESSAGES_S_MAX,
    DISPLAY_NAME_BYTES_MAX, DRAFT_BYTES_MAX, FRAME_BYTES_MAX, HIDDEN_SEQS_MAX, INBOX_CURSOR_BYTES_MAX,
    INVITATION_CODE_BYTES_MAX, INVITATION_LIFETIME_S_MAX, LIST_NAMED_MAX, LIST_NEWS_SHARDS_MAX,
    LIST_VERSION_BYTES_MAX, MEMBERS_CURSOR_BYTES_MAX, MEMBERS_MAX, MENTIONS_CURSOR_BYTES_MAX,
    ONLINE_USERS_MAX, PAGE_ENTRIES_MAX, PROFILES_MAX, REACTORS_LISTED_MAX, REPORTERS_MAX,
    REPORTS_CURSOR_BYTES_MAX, SANCTION_REASON_BYTES_MAX, SEARCH_CURSOR_BYTES_MAX, SEARCH_FILTER_CHANNELS_MAX,
    SEARCH_HITS_MAX, SEARCH_QUERY_BYTES_MAX, SIGNAL_BODY_BYTES_MAX, TARGETS_MAX, TEXT_BYTES_MAX,
};
use crate::model::push::PUSH_TEXT_BYTES_MAX;
use crate::model::{
    Attachment, ChannelPrefsChange, MessageOptions, check_attachments, check_extensions, check_upload,
};

/// An upper bound for the size of a `Send` without its content: two names, the numeric fields and the FlatBuffers table overhead.
const ADDRESS_BYTES_MAX: usize = 512;

/// Validates a request and normalizes it for the wire.
#[expect(clippy::too_many_lines, reason = "one arm per request")]
pub(super) fn validate(mut request: Request) -> Result<Request, CommandError> {
    match &mut request {
        Request::Send(send) => send.check()?,
        Request::Change(change) => change.change.check().map_err(CommandError::Change)?,
        Request::Signal(signal) => check_signal(signal)?,
        Request::ReadMentions(read) if read.since.len() > MENTIONS_CURSOR_BYTES_MAX => {
            return Err(CommandError::Cursor(read.since.len()));
        }
        Request::ReadMembers(read) if read.cursor.len() > MEMBERS_CURSOR_BYTES_MAX => {
            return Err(CommandError::Cursor(read.cursor.len()));
        }
        Request::ReadReports(read) => check_report_query(read)?,
        Request::PrepareUpload(upload) => {
            check_upload(upload.id, upload.size, &upload.media_type)
                .map_err(|(field, problem)| invalid(field, problem))?;
        }
        Request::Search(search) => check_search(search)?,
        Request::Ban(ban) => check_ban(ban)?,
        Request::Kick(Kick { reason, .. }) | Request::Mute(Mute { reason, .. }) => check_reason(reason)?,
        Request::ReadMembers(read) => at_most("limit", read.limit as usize, MEMBERS_MAX)?,
        Request::ReadReactors(read) => at_most("limit", read.limit as usize, REACTORS_LISTED_MAX)?,
        Request::FindMembers(find) => at_most("users", find.users.len(), MEMBERS_MAX)?,
        Request::SearchMembers(search) => {
            at_most("prefix", search.prefix.len(), DISPLAY_NAME_BYTES_MAX)?;
            at_most("limit", search.limit as usize, MEMBERS_MAX)?;
        }
        Request::CreateInvitation(create) => {
            let max = INVITATION_LIFETIME_S_MAX as usize;
            at_most("lifetime_s", create.lifetime_s as usize, max)?;
        }
        Request::RevokeInvitation(RevokeInvitation { code, .. })
        | Request::PreviewInvitation(PreviewInvitation { code, .. })
        | Request::AcceptInvitation(AcceptInvitation { code, .. }) => {
            at_most("code", code.len(), INVITATION_CODE_BYTES_MAX)?;
        }
        Request::ReadOnline(read) if read.users.is_empty() => {
            return Err(invalid("users", "must not be empty"));
        }
        Request::ReadOnline(read) => at_most("users", read.users.len(), ONLINE_USERS_MAX)?,
        Request::ReadProfiles(read) => at_most("users", read.users.len(), PROFILES_MAX)?,
        Request::ReadGroupProfile(read) => at_most("channels", read.channels.len(), CHANNEL_PROFILES_MAX)?,
        Request::SetProfile(set) => set.check().map_err(CommandError::Profile)?,
        Request::SetGroupProfile(set) => set.check().map_err(CommandError::Profile)?,
        Request::SetNotifications(set) => check_notifications(set)?,
        Request::SetQuietHours(SetQuietHours {
            hours: Some(hours), ..
        }) => {
            hours
                .check()
                .map_err(|error| invalid(error.field, error.problem))?;
        }
        Request::RegisterDevice(register) => {
            register
                .device
                .check()
                .map_err(|error| invalid(error.field, error.problem))?;
        }
        // Applications may pass the seqs in any order; the wire requires them ascending and unique.
        Request::Hide(hide) => {
            crate::util::sort::sort_by(&mut hide.seqs, Ord::cmp);
            hide.seqs.dedup();
            at_most("seqs", hide.seqs.len(), HIDDEN_SEQS_MAX)?;
        }
        // Without these checks, a request could exceed the maximum frame size, which ends the connection and with it all other calls.
        Request::ReadMessages(read) => at_most("seqs", read.seqs.len(), PAGE_ENTRIES_MAX as usize)?,
        Request::ReadOwnReactions(read) => at_most("seqs", read.seqs.len(), PAGE_ENTRIES_MAX as usize)?,
        Request::ReadExpansion(read) => at_most("after", read.after.len(), TEXT_BYTES_MAX)?,
        Request::ReadInbox(read) => at_most("cursor", read.cursor.len(), INBOX_CURSOR_BYTES_MAX)?,
        Request::ReadList(read) => {
            at_most("version", read.version.len(), LIST_VERSION_BYTES_MAX)?;
            at_most("only", read.only.len(), LIST_NAMED_MAX)?;
        }
        Request::ReadThreads(read) => at_most("only", read.only.len(), LIST_NAMED_MAX)?,
        Request::MarkAllRead(mark) => {
            at_most("version", mark.version.len(), LIST_VERSION_BYTES_MAX)?;
            at_most("news", mark.news.len(), LIST_NEWS_SHARDS_MAX)?;
        }
        Request::KeepChannel(KeepChannel {
            change: ChannelPrefsChange::Draft(draft),
            ..
        }) if draft.len() > DRAFT_BYTES_MAX => {
            return Err(CommandError::DraftTooLarge(draft.len()));
        }
        _ => {}
    }
    Ok(request)
}

fn invalid(field: &'static str, problem: &'static str) -> CommandError {
    CommandError::Field { field, problem }
}

fn check_search(search: &Search) -> Result<(), CommandError> {
    if search.cursor.len() > SEARCH_CURSOR_BYTES_MAX {
        return Err(invalid("cursor", "is not the `next` of an earlier page"));
    }
    at_most("query", search.query.len(), SEARCH_QUERY_BYTES_MAX)?;
    at_most("channels", search.channels.len(), SEARCH_FILTER_CHANNELS_MAX)?;
    at_most("limit", search.limit as usize, SEARCH_HITS_MAX)
}

/// Validates a notification setting. Whether its expiry is in the future is left to the cluster: the device's clock may be wrong.
fn check_notifications(set: &SetNotifications) -> Result<(), CommandError> {
    if set.group.is_none() && (set.as_default || set.channel.is_some()) {
        return Err(invalid("group", "is required for a default or a channel"));
    }
    match set.as_default && set.setting.is_some_and(|setting| setting.until_ms != 0) {
        true => Err(invalid("until_ms", "only a user's own level can expire")),
        false => Ok(()),
    }
}

fn check_report_query(read: &ReadReports) -> Result<(), CommandError> {
    if read.cursor.len() > REPORTS_CURSOR_BYTES_MAX {
        return Err(CommandError::Cursor(read.cursor.len()));
    }
    at_most("reasons", read.reasons.len(), REPORTERS_MAX)
}

fn check_ban(ban: &Ban) -> Result<(), CommandError> {
    let (seconds, max) = (ban.delete_messages_s, DELETE_MESSAGES_S_MAX);
    at_most("delete_messages_s", seconds as usize, max as usize)?;
    check_reason(&ban.reason)
}

fn check_reason(reason: &str) -> Result<(), CommandError> {
    at_most("reason", reason.len(), SANCTION_REASON_BYTES_MAX)
}

fn at_most(field: &'static str, count: usize, max: usize) -> Result<(), CommandError> {
    match count > max {
        true => Err(CommandError::Count { field, count, max }),
        false => Ok(()),
    }
}

impl Send {
    /// Checks the message against the limits that hold in every cluster.
    pub fn check(&self) -> Result<(), CommandError> {
        if self.push_text.len() > PUSH_TEXT_BYTES_MAX {
            return Err(invalid("push_text", "is over the limit of 1024 bytes"));
        }
        if self
            .thread
            .is_some_and(|root| root.epoch.0 == 0 || root.seq.0 == 0)
        {
            return Err(invalid("thread", "the root needs both an epoch and a seq"));
        }
        check_attachments(&self.attachments).map_err(|problem| invalid("attachments", problem))?;
        let attachments: usize = self.attachments.iter().map(Attachment::frame_bytes).sum();
        check_message(
            &self.body,
            self.qualities.as_deref(),
            &self.expansion,
            self.push_text.len() + attachments,
        )
    }
}

/// Validates each part of a message's content, and checks that together they fit into one frame.
pub(super) fn check_message(
    body: &[u8],
    options: Option<&MessageOptions>,
    extensions: &[(String, String)],
    other_bytes: usize,
) -> Result<(), CommandError> {
    if body.len() > BODY_BYTES_MAX {
        return Err(CommandError::BodyTooLarge(body.len()));
    }
    options
        .map_or(Ok(()), MessageOptions::check)
        .map_err(CommandError::Qualities)?;
    check_extensions(extensions, &[]).map_err(CommandError::Change)?;
    let texts = extensions.iter().map(|(key, value)| key.len() + value.len() + 32);
    let extra_bytes = texts.sum::<usize>() + options.map_or(0, MessageOptions::size) + other_bytes;
    if body.len() + extra_bytes + ADDRESS_BYTES_MAX > FRAME_BYTES_MAX {
        Err(CommandError::MessageTooLarge(body.len() + extra_bytes))
    } else {
        Ok(())
    }
}

fn check_signal(signal: &Signal) -> Result<(), CommandError> {
    let too_large = |field, length, max| {
        Err(CommandError::Signal {
            what: field,
            length,
            max,
        })
    };
    match (signal.content_type.len(), signal.body.len(), signal.users.len()) {
        (length, ..) if length > CONTENT_TYPE_BYTES_MAX => {
            too_large("bytes of a content type", length, CONTENT_TYPE_BYTES_MAX)
        }
        (_, length, _) if length > SIGNAL_BODY_BYTES_MAX => {
            too_large("bytes of a body", length, SIGNAL_BODY_BYTES_MAX)
        }
        (.., length) if length > TARGETS_MAX => too_large("users", length, TARGETS_MAX),
        _ => Ok(()),
    }
}
