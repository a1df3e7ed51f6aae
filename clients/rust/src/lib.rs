//! The Rust SDK of throng.
//!
//! A [`Client`] is one user's session. It connects to the edge with the lowest latency, fails over to another one,
//! resumes every subscription from its position, and retries sends under their idempotency key until they are
//! acknowledged. It is the only layer between an application and the log that retries. Message bodies are opaque to it,
//! and persistence is delegated to a [`LocalStore`]. Messages with options are built with [`OutgoingMessage`].
//!
//! ```text
//!  Client ── commands ──► driver task ── ClientMachine (throng-protocol, no IO)
//!    │                        │
//!  Subscription ◄─ entries ───┴── Link (throng-transport): control stream, live lanes, bulk
//! ```
//!
//! A bot or service receives with [`Subscription::recv_annotated`], and a user interface displays a [`Chat`].
//!
//! Each client is one tokio task. A slow [`Subscription`] applies backpressure; deliveries are never dropped, unless
//! it allows skipping ([`SubscribeOptions`]), as a [`Chat`] does.
//!
//! Structs with public fields and enums are either frozen or `#[non_exhaustive]`, so later releases do not break code
//! that constructs or matches them.
#![warn(missing_docs)]

mod address;
mod calls;
mod channels;
mod chat;
mod client;
mod compat;
mod config;
mod devices;
mod direct;
mod driver;
mod error;
mod files;
mod groups;
mod hidden;
mod inbox;
mod invitations;
mod lifecycle;
mod list_updates;
mod listing;
mod live_list;
mod members;
mod mentions;
mod moderation;
mod notifications;
mod offline_cache;
mod outbox;
mod outgoing;
mod pages;
mod presence;
mod profiles;
mod proxy;
mod push;
mod rate_limit;
mod react;
pub mod reactions;
mod receipts;
mod refresh;
mod removals;
mod resume;
mod rights;
mod search;
mod session;
mod signals;
mod store;
mod subscription;
mod thread_list;
mod threads;
mod timeline_access;
#[cfg(feature = "files")]
mod transfer;
mod unread;
mod unsent;

pub use address::{AddressError, Transport};
pub use channels::{Channels, GroupChannel};
pub use chat::{Chat, ChatDiff, ChatItem, ChatItemContent, ChatItemKey, ChatSplice, ChatView};
pub use client::{Ack, ChangeAck, Client, Expansion, Fenced, Page, PendingSend};
pub use config::{ClientConfig, StartOptions, StaticToken, TokenError, TokenSource, token_fn};
pub use error::{CloseReason, ConnectError, RequestError, SendError};
pub use files::{FileUrls, UploadUrl};
pub use groups::Groups;
pub use hidden::Hidden;
pub use inbox::Inbox;
pub use invitations::{Invitation, InvitationOptions, InvitationPreview, JoinPolicy};
pub use live_list::{ListItem, LiveList};
pub use members::{Member, MemberMatch, MemberMatches, MemberPage, MemberQuery, MemberSearch};
pub use mentions::MentionResults;
pub use moderation::{BanOptions, BannedUser, ReportedMessage};
pub use notifications::{Notifications, NotifyScope};
pub use outbox::copies::LocalFile;
pub use outbox::upload::{TransferError, Upload, UploadProgress, Uploader};
pub use outbox::{CancelOutcome, Outbox, PendingMessage, SendStatus};
pub use outgoing::OutgoingMessage;
pub use pages::AnnotatedPage;
pub use profiles::{DisplayInfo, DisplayInfoUpdate, Profile, ProfileChange, ProfileChanges, ProfileUpdate};
pub use proxy::{InvalidProxy, Proxy};
pub use push::{NotificationReview, PushedMessage};
pub use rate_limit::RateLimit;
pub use react::{OwnReactions, ReactionChange, ReactionChanges, ReactionState, ReactorPage};
pub use reactions::{Reaction, Reactions};
pub use receipts::{LiveReceipts, ReceiptSharing, Receipts};
pub use rights::Rights;
pub use search::{SearchHit, SearchPage, SearchQuery};
pub use session::{StallReason, State};
pub use signals::Signals;
pub use store::{LocalStore, MemoryStore, PersistedState, StoreError, StoredSend};
pub use subscription::{Delivery, Event, From, SubscribeOptions, Subscription, Update};
pub use thread_list::{ThreadList, UserThread};
pub use threads::IndexedPage;
#[cfg(feature = "files")]
pub use transfer::HttpUploader;
pub use unread::{Unread, UnreadTotals};
pub use unsent::UnsentMessage;

#[doc(hidden)]
pub use crate::compat::root::*;
pub use throng_protocol::block::{Block, BlockVersions, ChangedBlock};
pub use throng_protocol::channel_list::ChannelList;
pub use throng_protocol::cluster::ReadUpTo;
pub use throng_protocol::code::{Class, Code};
pub use throng_protocol::device::{Device, ListedDevice, PushKeys, PushToken};
pub use throng_protocol::ids::{
    ChannelId, ChannelNumber, ClientMessageId, DeviceId, Epoch, FileId, GroupId, MessageId, NameError,
    Position, RoleId, Seq, Ts, UserGroupId, UserId, UserNumber,
};
pub use throng_protocol::inbox::{InboxCursor, InboxEvent, InboxStart, InvalidCursor};
pub use throng_protocol::listing::{LastContent, LastMessage, ListRow};
pub use throng_protocol::message::{
    Anchor, AnnotationMap, Direction, Entry, EntryKind, GroupTotal, Hole, ListedChannel, Mentions,
    MessageOptions, Place, Quote, Signalled, SkipReason, Start, UnreadChannel,
};
pub use throng_protocol::model::{
    Annotations, Attachment, AttachmentKind, Change, Mention, MentionFlags, OnlineState, ReactionCounts,
    ReactionName, ReactionNameError, ReportReason, ReportedVersion, ThreadSummary,
};
pub use throng_protocol::notify::{
    EffectiveLevel, LocalTime, NotifyDecision, NotifyLevel, NotifyRule, NotifySetting, Preferences,
    QuietHours, Relevance,
};
pub use throng_protocol::originals::{Original, Originals, OriginalsQuery};
pub use throng_protocol::rate_limit::{Kind as LimitKind, Scope as LimitScope};
pub use throng_protocol::session::client::{Audience, Draft, Signal, SyncFrom};
pub use throng_protocol::timeline::{
    AnnotatedEntry, Gap, LoadedRange, LoadedRanges, ReactionView, Row, Skip, StaleRange, Timeline,
    TimelineSlot,
};
pub use throng_transport::{ClientEndpoint, TlsError, Trust};
