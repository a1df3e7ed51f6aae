//! The commands that [`Client::submit`](crate::Client::submit) takes, and their replies.
//!
//! Each command is one method of the Rust SDK, which documents its limits and required permissions.

use std::collections::HashMap;

use crate::devices::{ListedDevice, Registration};
use crate::invitations::Invitation;
use crate::log::{BlockVersions, EntryPage, LogEntry, Mentions, Outgoing, Reaction};
use crate::members::{Heading, Member, MemberMatch, MemberPage, Profile};
use crate::moderation::{BanTerms, BannedUser, ReportedMessage};
use crate::notifications::{NotificationSettings, NotifyCommand, QuietHours};
use crate::outbox::{CancelOutcome, LocalFile};
use crate::presence::OnlineState;
use crate::push::ShownMessage;
use crate::records::{ChannelUnread, Fence, GroupChannel, GroupUnread, MentionPage, Rights};
use crate::search::{SearchHit, SearchQuery};
use crate::threads::UserThread;
use crate::types::{Ack, Place};

// A request to the cluster.
#[derive(Debug, Clone, uniffi::Enum)]
#[non_exhaustive]
#[expect(clippy::large_enum_variant, reason = "UniFFI cannot export a box")]
#[rustfmt::skip]
pub enum Command {
    // A command for a group.
    InGroup { group: String, command: GroupCommand },
    // A command for a channel.
    InChannel {
        group: String,
        channel: String,
        command: ChannelCommand,
    },
    // A command for the message at `target`.
    OnMessage {
        group: String,
        channel: String,
        target: Place,
        command: MessageCommand,
    },
    // Lists all of the user's groups. Reply: `Names`.
    Groups,
    // Reads the unread counts of all groups. Reply: `GroupCounts`.
    UnreadGroups,
    // Syncs the channel list and marks everything in it as read.
    MarkAllRead,
    // Reads profiles through the cache; users without one are omitted. Reply: `FoundProfiles`.
    Profiles { users: Vec<String> },
    // Sets the given fields of the user's own profile; an empty text clears one.
    SetProfile {
        display_name: Option<String>,
        avatar_url: Option<String>,
        data: Option<String>,
    },
    // A command for the notification settings of a channel, a group, or without either the global ones.
    Notify {
        group: Option<String>,
        channel: Option<String>,
        command: NotifyCommand,
    },
    // Sets or removes the user's quiet hours.
    SetQuietHours { hours: Option<QuietHours> },
    // Registers this installation.
    RegisterDevice { registration: Registration },
    // Removes this installation's registration, before a sign-out.
    Unregister,
    // Lists the user's devices. Reply: `FoundDevices`.
    Devices,
    // Removes a device of the user.
    RemoveDevice { name: String },
    // Reports user input, or that the app is no longer visible. Complete when it is submitted.
    SetActive { active: bool },
    // Finds the obsolete ones among shown notifications, and reads the badge count. Reply: `Reviewed`, with their indexes.
    ReviewNotifications { shown: Vec<ShownMessage> },
    // Creates or finds the direct chat with a user. Reply: `Names`, with its group and its channel.
    OpenDirect { user: String },
    // Blocks or unblocks a user.
    SetBlock { user: String, blocked: bool },
    // Lists the blocked users. Reply: `Names`.
    Blocked,
    // Sets whether the user gives and sees read receipts; without `sharing`, only reads that. Reply: `FoundSharing`.
    ShareReceipts { sharing: Option<bool> },
    // Reads a page of a group's messages that match a query. Reply: `FoundHits`.
    Search { group: String, query: SearchQuery },
    // Gives pending messages a few seconds, and then releases the socket and the store.
    Background,
    // Reconnects immediately.
    Foreground,
    // Migrates the connection, or reconnects a WebSocket.
    NetworkChanged,
    // Stops or resumes all attempts to connect.
    SetNetworkAvailable { available: bool },
    // Holds a connection until no message is pending, the timeout has passed or the call is released. Reply: `Counted`, with the
    // number still pending.
    Flush { timeout_ms: u64 },
    // Sends a failed message of the outbox again. Reply: `Retried`.
    RetrySend { id: u64 },
    // Removes a message from the outbox. Reply: `Cancelled`.
    CancelSend { id: u64 },
    // Reads a profile from the local store alone. Reply: `FoundProfiles`.
    StoredProfile { user: String },
    // Empties the store of a closed client, as the last step of a sign-out. It logs a failure, and leaves an empty file.
    ClearStore,
    // Closes the client, and deletes its store with all side files.
    EraseStore,
    // Waits until the user's threads differ from `version`, starting with 0. Reply: `FoundThreads`.
    NextThreads { version: u64 },
}

impl Command {
    /// Whether it uses the local store before it makes any request.
    pub(crate) fn starts_on_disk(&self) -> bool {
        matches!(
            self,
            Self::Profiles { .. }
                | Self::StoredProfile { .. }
                | Self::ReviewNotifications { .. }
                | Self::ClearStore
                | Self::EraseStore
                | Self::NextThreads { .. }
                | Self::InGroup {
                    command: GroupCommand::ReadProfile,
                    ..
                }
                | Self::InChannel {
                    command: ChannelCommand::ReadProfile,
                    ..
                }
        )
    }
}

// A command for a group. The reply is `Done` unless another is named.
#[derive(Debug, Clone, uniffi::Enum)]
#[non_exhaustive]
#[rustfmt::skip]
pub enum GroupCommand {
    // Creates the group. Idempotent for its creator.
    Create,
    // Joins the group.
    Join,
    // Leaves the group.
    Leave,
    // Lists all channels that the user can access. Reply: `FoundChannels`.
    ListChannels,
    // Reads the user's permissions and roles. Reply: `FoundRights`.
    ReadRights,
    // Removes a user. Reply: `Fenced`.
    Kick { user: String, reason: String },
    // Mutes a user. Reply: `Fenced`.
    Mute { user: String, duration_ms: u64, reason: String },
    // Ends a user's mute. Reply: `Fenced`.
    Unmute { user: String },
    // Sends a signal to the subscribers of one channel or of any, or only to `users` if there are any.
    SendSignal {
        channel: Option<String>,
        content_type: String,
        body: Vec<u8>,
        users: Vec<String>,
        low_priority: bool,
    },
    // Reads a page of the user's mentions, starting with an empty cursor. Reply: `FoundMentions`.
    ReadMentions {
        cursor: String,
        only_new: bool,
        limit: u32,
    },
    // Reads the unread counts of all channels. Reply: `ChannelCounts`.
    UnreadChannels,
    // Reads a page of the members of the group or of a private channel. Reply: `FoundMembers`.
    Members {
        channel: Option<String>,
        cursor: Option<String>,
        limit: u32,
    },
    // Looks up members by name; other users are omitted. Reply: `NamedMembers`.
    FindMembers { users: Vec<String> },
    // Checks whether members are online. Reply: `FoundOnline`, in the order of `users`.
    ReadOnline { users: Vec<String> },
    // Counts the members. Reply: `Counted`.
    MemberCount,
    // Reads the title and topic. Reply: `FoundHeading`.
    ReadProfile,
    // Sets the given fields; an empty text clears one.
    SetProfile {
        title: Option<String>,
        topic: Option<String>,
    },
    // Bans a user. Reply: `Fenced`.
    Ban { user: String, terms: BanTerms, reason: String },
    // Lifts a ban.
    Unban { user: String },
    // Lists up to `limit` bans; with 0, all. Reply: `FoundBans`.
    ReadBans { limit: u32 },
    // Lists up to `limit` open reports that match the filters; with 0, all. Reply: `FoundReports`.
    ReadReports { limit: u32, reasons: Vec<String>, sender: Option<String> },
    // Reads the only reactions that the group allows, if it restricts them. Reply: `FoundAllowedReactions`.
    ReadAllowedReactions,
    // Creates the group closed or open, whatever the app's default.
    CreateWithPolicy { closed: bool },
    // Closes or opens the group.
    SetJoinPolicy { closed: bool },
    // Reads who may join. Reply: `FoundJoinPolicy`.
    ReadJoinPolicy,
    // Gives the creator's rights to another member. Reply: `Fenced`.
    HandOver { user: String },
    // Creates an invitation, by default for a week and any number of uses. Reply: `FoundInvitations`, with exactly one.
    CreateInvitation { lifetime_ms: Option<u64>, uses_max: Option<u32> },
    // Lists the valid invitations that the user may revoke. Reply: `FoundInvitations`.
    ReadInvitations,
    // Ends an invitation.
    RevokeInvitation { code: String },
    // Reads the group's title and size with a code. Reply: `FoundPreview`.
    PreviewInvitation { code: String },
    // Joins the group with a code.
    AcceptInvitation { code: String },
    // Searches the members of the group or of a private channel by name. Reply: `FoundMatches`.
    SearchMembers { prefix: String, channel: Option<String>, limit: u32 },
}

// A command for a channel. The reply is `Done` unless another is named. A `limit` of 0 selects the server's default.
#[derive(Debug, Clone, uniffi::Enum)]
#[non_exhaustive]
#[rustfmt::skip]
pub enum ChannelCommand {
    // Creates the channel.
    Create,
    // Sends a message. Reply: `Stored`.
    Send { outgoing: Outgoing },
    // Looks up the entry that the user stored under an idempotency key. Reply: `FoundPlace`.
    QuerySend { id: u64 },
    // Reads a page before or after `anchor` (exclusive); before seq 0, the newest. Reply: `FoundEntries`.
    History { anchor: Anchor, after: bool, limit: u32 },
    // Reads the entries after a position. Reply: `FoundEntries`.
    SyncAfter { place: Place, limit: u32 },
    // Reads the entries after a time. Reply: `FoundEntries`.
    SyncAfterTime { ts_ms: u64, limit: u32 },
    // Reads messages by ascending sequence number. Reply: `FoundEntries`.
    Messages { epoch: u32, seqs: Vec<u64> },
    // Reads the messages in `first..=last` that have changed after the entry `since`. Reply: `FoundEntries`.
    Changes { first: Place, last: u64, since: u64 },
    // Reads the blocks in `first..=last` that have changed after the entry `since`. Reply: `FoundVersions`.
    Versions { first: Place, last: u64, since: u64 },
    // Sends a typing indicator, at most every 3 s.
    Typing,
    // Hides messages from this user, permanently.
    Hide { epoch: u32, seqs: Vec<u64> },
    // Lists all messages that the user has hidden. Reply: `FoundHidden`.
    Hidden,
    // Advances the read position.
    MarkRead { place: Place },
    // Marks the messages after `place` as unread.
    MarkUnread { place: Place },
    // Pins the channel to the top of the list, or unpins it.
    Pin { pinned: bool },
    // Hides the channel from the list until it has a message after `up_to`.
    HideChannel { up_to: Place },
    // Returns the channel to the list.
    UnhideChannel,
    // Saves a draft for all devices; an empty body deletes it.
    KeepDraft { body: Vec<u8> },
    // Reads the saved draft. Reply: `FoundDraft`.
    ReadDraft,
    // Reads the title and topic. Reply: `FoundHeading`.
    ReadProfile,
    // Sets the given fields; an empty text clears one.
    SetProfile {
        title: Option<String>,
        topic: Option<String>,
    },
    // Reads the user's reactions to messages, and omits those without any. Reply: `FoundOwnReactions`.
    ReadOwnReactions { epoch: u32, seqs: Vec<u64> },
    // Reads a page of the roots of threads, latest reply first, starting with 0. Reply: `FoundIndexed`.
    ReadThreads { before: u64, limit: u32 },
    // Reads all pinned messages, latest pin first. Reply: `FoundIndexed`.
    ReadPins,
    // Reads how far the other members have read. Reply: `FoundReceipts`.
    ReadReceipts,
    // Starts an upload, or completes it after the `PUT`. Reply: `FoundUpload`, or `Done` once the file is stored.
    PrepareUpload { id: u64, size: u64, media_type: String },
    // Puts a message and copies of its files into the outbox. Reply: `Enqueued`.
    Enqueue {
        outgoing: Outgoing,
        files: Vec<LocalFile>,
    },
}

// A command for a message. The reply is `Stored` unless another is named.
#[derive(Debug, Clone, uniffi::Enum)]
#[non_exhaustive]
#[rustfmt::skip]
pub enum MessageCommand {
    // Replaces the body, and the mentions if they are given.
    Modify {
        body: Vec<u8>,
        mentions: Option<Mentions>,
    },
    // Recalls the message.
    Recall,
    // Deletes the message for everyone.
    Delete,
    // Sets and removes key-value extensions.
    Expand {
        set: HashMap<String, String>,
        remove: Vec<String>,
    },
    // Stores the user's reaction as an extension key. `AddReaction` supersedes it.
    React { reaction: String },
    // Removes the key that `React` has set.
    Unreact { reaction: String },
    // Reads all key-value extensions. Reply: `FoundExpansion`.
    ReadExpansion,
    // Reports the message, with the name of a reason such as `spam`. Reply: `Done`.
    Report { reason: String },
    // Closes the message's report. Reply: `Done`.
    CloseReport,
    // Adds the user's reaction. Reply: `Done`.
    AddReaction { reaction: String },
    // Removes the user's reaction. Reply: `Done`.
    RemoveReaction { reaction: String },
    // Removes one reaction of all users. Reply: `Done`.
    ClearReaction { reaction: String },
    // Reads a page of the users who have added a reaction. Reply: `FoundReactors`, whose `next` is the next cursor.
    ReadReactors {
        reaction: String,
        cursor: Option<u64>,
        limit: u32,
    },
    // Pins the message for all readers. Reply: `Done`.
    PinMessage,
    // Unpins the message. Reply: `Done`.
    UnpinMessage,
    // Reads a page of the message's replies before or after `anchor`, starting with 0. Reply: `FoundIndexed`.
    ReadThread { anchor: u64, after: bool, limit: u32 },
    // Reads download URLs for the attachments and their thumbnails, or for those of the message's report. Reply: `FoundFiles`.
    ReadFiles { reported: bool },
    // Follows or unfollows the message's thread, and marks its replies up to `read` as read; 0 for none. Reply: `Done`.
    UpdateThread { follow: Option<bool>, read: u64 },
}

// A point in a channel's log.
#[derive(Debug, Clone, Copy, uniffi::Enum)]
#[non_exhaustive]
#[rustfmt::skip]
pub enum Anchor {
    // A sequence number.
    Seq { seq: u64 },
    // A time in Unix milliseconds.
    Time { ts_ms: u64 },
}

// The result of a command.
#[derive(Debug, Clone, uniffi::Enum)]
#[non_exhaustive]
#[expect(
    clippy::large_enum_variant,
    reason = "UniFFI has no boxes, and a reply is moved once"
)]
pub enum Reply {
    // No variant is named like a record: in Kotlin it would shadow that record's class.
    Done,
    Stored {
        ack: Ack,
    },
    Names {
        names: Vec<String>,
    },
    Counted {
        count: u64,
    },
    Fenced {
        fence: Fence,
    },
    GroupCounts {
        groups: Vec<GroupUnread>,
    },
    ChannelCounts {
        channels: Vec<ChannelUnread>,
    },
    FoundChannels {
        channels: Vec<GroupChannel>,
    },
    FoundRights {
        rights: Rights,
    },
    FoundMentions {
        page: MentionPage,
    },
    FoundMembers {
        page: MemberPage,
    },
    NamedMembers {
        members: Vec<Member>,
    },
    FoundOnline {
        states: Vec<OnlineState>,
    },
    FoundProfiles {
        profiles: Vec<Profile>,
    },
    FoundHeading {
        heading: Heading,
    },
    FoundPlace {
        place: Option<Place>,
    },
    FoundEntries {
        page: EntryPage,
    },
    FoundVersions {
        versions: BlockVersions,
    },
    FoundHidden {
        epoch: u32,
        seqs: Vec<u64>,
    },
    FoundDraft {
        body: Vec<u8>,
    },
    FoundExpansion {
        expansion: HashMap<String, String>,
        reactions: Vec<Reaction>,
    },
    FoundNotifications {
        settings: NotificationSettings,
    },
    FoundDevices {
        devices: Vec<ListedDevice>,
    },
    Reviewed {
        obsolete: Vec<u64>,
        badge: u64,
    },
    FoundBans {
        bans: Vec<BannedUser>,
    },
    FoundReports {
        reports: Vec<ReportedMessage>,
    },
    FoundReactors {
        users: Vec<String>,
        next: Option<u64>,
        count: u64,
    },
    FoundOwnReactions {
        reactions: HashMap<u64, Vec<String>>,
    },
    FoundAllowedReactions {
        reactions: Option<Vec<String>>,
    },
    FoundIndexed {
        messages: Vec<LogEntry>,
        next: Option<u64>,
    },
    FoundReceipts {
        receipts: HashMap<String, Place>,
    },
    FoundSharing {
        enabled: bool,
        sharing: bool,
    },
    FoundUpload {
        url: String,
        headers: HashMap<String, String>,
        expires_in_ms: u32,
    },
    FoundFiles {
        urls: HashMap<u64, String>,
        expires_in_ms: u32,
    },
    FoundHits {
        hits: Vec<SearchHit>,
        next: Option<String>,
        missing: u32,
        unindexed: u64,
    },
    Enqueued {
        id: u64,
    },
    Retried {
        found: bool,
    },
    Cancelled {
        outcome: CancelOutcome,
    },
    FoundThreads {
        version: u64,
        threads: Vec<UserThread>,
    },
    FoundJoinPolicy {
        is_closed: bool,
        is_locked: bool,
        is_creator: bool,
    },
    FoundInvitations {
        invitations: Vec<Invitation>,
    },
    FoundPreview {
        title: String,
        members: u64,
        is_member: bool,
    },
    FoundMatches {
        members: Vec<MemberMatch>,
        is_incomplete: bool,
    },
}
