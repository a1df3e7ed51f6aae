//! Domain types for users, groups and messages, shared by both wire protocols, the SDK and the state
//! machines.
//!
//! Domain types are separate from their encodings and cannot be serialised directly;
//! [`encoding`](crate::encoding) defines the versioned formats. Adding a field to a domain type therefore changes
//! no wire or storage format. The exceptions derive `serde` themselves, so the order of their fields and variants is fixed: the types
//! of the public submodules, [`Anchor`], [`Attachment`], [`AttachmentKind`], [`Direction`], [`InboxState`], [`ChannelPrefsChange`],
//! [`MessageIndex`], [`ReactionAction`], [`ReactionName`], [`ReadUpTo`] and [`ResolvedReply`].

pub mod block;
pub mod code;
pub mod device;
pub mod ids;
pub mod limits;
pub mod notify;
pub mod profile;
pub mod push;
pub mod rate_limit;

mod access;
mod annotations;
mod attachment;
mod change;
mod channel;
mod cluster_version;
mod delivery;
mod fence;
mod grant;
mod group_limits;
mod history;
mod keys;
mod mention;
mod online;
mod options;
mod permissions;
mod reaction;
mod report;
mod resolved;
mod retention;
mod thread;
mod user_state;

#[doc(hidden)]
pub use crate::compat::model::*;
pub use access::AccessChange;
pub use annotations::Annotations;
pub use attachment::{Attachment, AttachmentKind, check_attachments, check_upload, inline_type};
pub use change::{Change, ChangeError, Hole, check_extension_key, check_extensions};
pub use channel::{ChannelInfo, EntryKind};
pub use cluster_version::ClusterVersion;
pub use delivery::{DeliveryMode, DeliveryPolicy};
pub use fence::{Fence, FenceKind, PENDING_CHANNELS_MAX};
pub use grant::{GrantClaims, MEMBER_ROLES_MAX};
pub use group_limits::{CHANNELS_PER_GROUP_MAX, GroupLimits, LimitTooHigh, OverLimit};
pub use history::{Anchor, Direction};
pub use keys::{ApiKey, AppKey, TokenAlgorithm};
pub use mention::{EVERYONE, MemberPrincipal, Mention, MentionFlags};
pub use online::OnlineState;
pub use options::{Mentions, MessageOptions, OptionsError, Quote};
pub use permissions::Permissions;
pub use reaction::{ReactionAction, ReactionCounts, ReactionName, ReactionNameError};
pub use report::{ReportReason, ReportedVersion};
pub use resolved::{ResolvedMentions, StoredChange, StoredMentions, StoredOptions, StoredQuote};
pub use retention::{RETENTION_AGE_MS_MIN, RETENTION_ENTRIES_MIN, Retention, RetentionError};
pub use thread::{MessageIndex, ResolvedReply, ThreadSummary};
pub use user_state::{ChannelPrefsChange, InboxState, ReadUpTo};
