//! UniFFI bindings of the Rust SDK. Applications use the idiomatic Kotlin, Python or Swift layer on top of them.
//!
//! Requests share one entry point, [`Client::submit`], because each exported function adds generated code to every
//! application. The crate has no session logic: it delegates to [`throng_client`]. The entry points with frozen types,
//! such as [`Client::request`], are translations of the current ones.
//!
//! Exported items have plain comments, because UniFFI would store doc comments in the library for phones.

mod call;
mod channels;
mod chat;
mod client;
mod command;
mod devices;
mod direct;
mod entries;
mod execute;
mod failure;
mod files;
mod fork;
mod invitations;
mod log;
mod logs;
mod members;
mod moderation;
mod notices;
mod notifications;
mod outbox;
mod presence;
mod push;
mod rate_limits;
mod reactions;
mod receipts;
mod records;
mod requests;
mod runtime;
mod search;
mod start;
mod state;
mod stream;
mod subscriber;
mod threads;
mod types;
mod unsent;
mod uploads;

pub use call::Call;
pub use channels::{Channels, Last, ListRow, ListView, Listed, Preview};
pub use chat::{
    Chat, ChatRow, ChatView, KeyedRow, Row, RowContent, RowDiff, RowReader, RowSplice, Shown, ViewKind,
};
pub use client::{Client, Start};
pub use command::{Anchor, ChannelCommand, Command, GroupCommand, MessageCommand, Reply};
pub use devices::{ListedDevice, Registration};
pub use entries::{Entries, Next};
pub use failure::{Failure, NoToken};
pub use files::Attachment;
pub use fork::{Paused, pause_for_fork};
pub use invitations::Invitation;
pub use log::{
    BlockVersions, ChangedBlock, EntryKind, EntryPage, GoneReason, LogEntry, Mentions, Outgoing, Quote,
    Reaction,
};
pub use logs::{LogLevel, LogRecord, next_log, set_log_level};
pub use members::{Heading, Member, MemberMatch, MemberPage, Profile};
pub use moderation::{BanTerms, BannedUser, ReportedMessage, ReportedVersion};
pub use notices::Notices;
pub use notifications::{EffectiveLevel, NotificationSettings, NotifyCommand, NotifySetting, QuietHours};
pub use outbox::{CancelOutcome, LocalFile, Outbox, OutboxView, PendingMessage, SendStatus};
pub use presence::{Audience, OnlineState};
pub use push::ShownMessage;
pub use rate_limits::{RateLimit, rate_limit_of};
pub use reactions::{ReactionCount, ShownReaction};
pub use receipts::LiveReceipts;
pub use records::{ChannelUnread, Fence, GroupChannel, GroupUnread, Mention, MentionPage, Rights};
pub use requests::{Answer, Request};
pub use search::{SearchHit, SearchQuery};
pub use start::{Config, StartOptions, Tokens, delete_store};
pub use state::{SessionState, Transport};
pub use stream::{Received, Signal, Skip, SkipReason, StreamEvent};
pub use subscriber::Subscriber;
pub use threads::{ThreadSummary, UserThread};
pub use types::{Ack, Entry, Event, Page, Place, Unread};
pub use unsent::Unsent;
pub use uploads::{Upload, UploadRequest, Uploads};

uniffi::setup_scaffolding!("throng");
