//! Numbered error codes, each with a class that determines whether to retry.
//!
//! The numbers are part of the wire protocol and are never reused; SPEC.md §8 has the same table, and tests
//! pin both. 1xx: framing and order, 2xx: authentication, 3xx: addressing and permissions, 4xx: sends, 5xx:
//! the cluster.

use serde::{Deserialize, Serialize};

/// How the receiver of an error should react.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Class {
    /// The same request may succeed later, after `retry_after_ms` if given.
    Retryable,
    /// Another edge may serve it.
    Redirect,
    /// The same request will never succeed.
    Fatal,
}

macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident = $number:literal, $text:literal, $class:ident, $closes:literal;)*) => {
        /// A protocol error code.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum Code { $($(#[$doc])* $name,)* }

        impl Code {
            /// All codes, in numeric order.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// The number on the wire.
            pub fn number(self) -> u16 {
                match self { $(Self::$name => $number,)* }
            }

            /// Looks up a code by number; `None` if this version does not know it.
            pub fn from_number(number: u16) -> Option<Self> {
                match number { $($number => Some(Self::$name),)* _ => None }
            }

            /// The stable name used in SPEC.md.
            pub fn name(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }

            /// Whether to retry, redirect or give up.
            pub fn class(self) -> Class {
                match self { $(Self::$name => Class::$class,)* }
            }

            /// Whether the side that reports it closes the connection.
            pub fn closes(self) -> bool {
                match self { $(Self::$name => $closes,)* }
            }
        }
    };
}

codes! {
    /// A frame's length prefix is malformed, or its payload does not verify.
    MalformedFrame = 100, "malformed_frame", Fatal, true;
    /// A frame's payload is over the limit.
    FrameTooLarge = 101, "frame_too_large", Fatal, true;
    /// A frame of a known type is not allowed in the current state.
    OutOfOrder = 102, "out_of_order", Fatal, true;
    /// A frame type that must not be skipped is unknown.
    UnknownCriticalFrame = 103, "unknown_critical_frame", Fatal, true;
    /// The two sides share no protocol version.
    VersionUnsupported = 104, "version_unsupported", Fatal, true;
    /// A field is out of range; the error message names it.
    InvalidField = 105, "invalid_field", Fatal, false;
    /// More requests in flight than allowed.
    TooManyRequests = 106, "too_many_requests", Retryable, false;
    /// The client exceeded the idle timeout, or took too long to authenticate or to finish a frame.
    Timeout = 107, "timeout", Retryable, true;
    /// The client floods the edge with transport-level control frames.
    Flooding = 108, "flooding", Fatal, true;
    /// The edge or the cluster is too old for the request; the error message names the next step.
    NotSupported = 109, "not_supported", Fatal, false;
    /// The token is malformed, or its signature is invalid.
    TokenInvalid = 200, "token_invalid", Fatal, true;
    /// The token has expired.
    TokenExpired = 201, "token_expired", Fatal, true;
    /// The token's app is unknown to this cluster.
    AppUnknown = 202, "app_unknown", Fatal, true;
    /// The app has suspended the user. No token is accepted until the suspension ends.
    Suspended = 203, "suspended", Fatal, true;
    /// The group does not exist.
    GroupUnknown = 300, "group_unknown", Fatal, false;
    /// The channel does not exist.
    ChannelUnknown = 301, "channel_unknown", Fatal, false;
    /// The user is not a member of the group.
    NotMember = 302, "not_member", Fatal, false;
    /// The user lacks permission.
    Forbidden = 303, "forbidden", Fatal, false;
    /// A group or channel with this name already exists.
    AlreadyExists = 304, "already_exists", Fatal, false;
    /// The session has reached its subscription limit.
    TooManySubscriptions = 305, "too_many_subscriptions", Fatal, false;
    /// The session is not subscribed to that channel.
    NotSubscribed = 306, "not_subscribed", Fatal, false;
    /// The user is muted in the group; the error message gives the end time.
    Muted = 307, "muted", Fatal, false;
    /// The group has no such role.
    RoleUnknown = 308, "role_unknown", Fatal, false;
    /// The channel is archived and therefore read-only.
    ChannelArchived = 309, "channel_archived", Fatal, false;
    /// The group has no such user group.
    UserGroupUnknown = 310, "user_group_unknown", Fatal, false;
    /// The body is over 128 KiB.
    MessageTooLarge = 400, "message_too_large", Fatal, false;
    /// The idempotency key was already used for a different message.
    IdempotencyConflict = 401, "idempotency_conflict", Fatal, false;
    /// The first attempt is older than the idempotency window.
    RetryTooOld = 402, "retry_too_old", Fatal, false;
    /// The target entry does not exist, belongs to another epoch, or is not a message.
    TargetUnknown = 403, "target_unknown", Fatal, false;
    /// The message to change was recalled or deleted.
    TargetGone = 404, "target_gone", Fatal, false;
    /// The message would have more extension keys than allowed.
    ExpansionFull = 405, "expansion_full", Fatal, false;
    /// No send is stored under the queried idempotency key.
    SendUnknown = 406, "send_unknown", Fatal, false;
    /// The request exceeds one of the group's own limits.
    GroupLimit = 407, "group_limit", Fatal, false;
    /// The request exceeds a rate limit of its app, group, channel or user; retry after the given delay.
    RateLimited = 408, "rate_limited", Retryable, false;
    /// A word list or the app's pre-send hook rejected the text; the error message gives the reason.
    Rejected = 409, "rejected", Fatal, false;
    /// The app's pre-send hook has not answered yet; retry with the same idempotency key.
    UnderReview = 410, "under_review", Retryable, false;
    /// The message already has as many different reactions as allowed.
    ReactionsFull = 411, "reactions_full", Fatal, false;
    /// The app has not turned read receipts on, the user has opted out, or the group is not capped.
    ReceiptsUnavailable = 412, "receipts_unavailable", Fatal, false;
    /// No leader could be reached; retry.
    Unavailable = 500, "unavailable", Retryable, false;
    /// The shard has stopped: its disk is full or its store failed an integrity check.
    StoreFailed = 501, "store_failed", Retryable, false;
    /// The edge is draining; connect to another.
    Draining = 502, "draining", Redirect, true;
    /// The edge or node is overloaded; retry after the given delay.
    Overloaded = 503, "overloaded", Retryable, false;
    /// An internal error in the cluster.
    Internal = 504, "internal", Retryable, false;
}

/// The application close code for a normal shutdown.
pub const CLOSE_NORMAL: u32 = 0;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_names_are_unique_and_read_back() {
        for (index, code) in Code::ALL.iter().enumerate() {
            assert_eq!(Code::from_number(code.number()), Some(*code));
            for other in &Code::ALL[index + 1..] {
                assert!(code.number() < other.number());
                assert_ne!(code.name(), other.name());
            }
        }
        assert_eq!(Code::from_number(99), None);
    }
}
