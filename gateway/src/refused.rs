//! The error that a client receives for a rejected request.

use std::time::Duration;

use throng_protocol::cluster::Reply;
use throng_protocol::code::Code;
use throng_protocol::message::{self, RequestId};
use throng_protocol::rate_limit::{Kind, Limited};

/// Why a request is not carried out.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub(crate) struct Refused {
    pub code: Code,
    pub text: String,
    /// The grant it was judged by is older than a fence: nobody is told before a fresh one says so.
    pub stale: bool,
    /// The grant it was judged by does not let into the channel: told as if there were no such channel.
    pub no_access: bool,
    /// The core nodes that could carry it out are of an older release and were not asked.
    pub older: bool,
    /// The rate limit that refused it.
    pub limited: Option<Box<Limited>>,
    /// The edge answers from a cached refusal, and no leader has seen the request.
    cached: bool,
    /// The wait for the client, unless `limited` determines it.
    retry_after_ms: u16,
}

impl Refused {
    pub fn new(code: Code, text: impl Into<String>) -> Self {
        Self {
            code,
            text: text.into(),
            stale: false,
            no_access: false,
            older: false,
            limited: None,
            cached: false,
            retry_after_ms: 0,
        }
    }

    /// A rate limit is exceeded.
    pub fn rate_limited(limited: Limited) -> Self {
        let refused = Self::new(Code::RateLimited, limited.to_string());
        Self {
            limited: Some(Box::new(limited)),
            ..refused
        }
    }

    /// A rate limit was exceeded a moment ago.
    pub fn cached(limited: Limited) -> Self {
        Self {
            cached: true,
            ..Self::rate_limited(limited)
        }
    }

    /// The edge's budget of list requests is exceeded. It is no limit of an app, so it has no scope or kind.
    pub fn list_budget(retry_after: Duration) -> Self {
        let text = "this edge is at its limit of list requests; retry after the given delay";
        Self {
            retry_after_ms: u16::try_from(retry_after.as_millis()).unwrap_or(u16::MAX),
            ..Self::new(Code::RateLimited, text)
        }
    }

    /// The frame for the client.
    pub fn into_error(self, request: RequestId) -> message::Error {
        let mut error = message::Error::new(request, self.code, self.text);
        error.retry_after_ms = self.retry_after_ms.into();
        if let Some(limited) = self.limited {
            error.limit = Some(limited.exceeded());
            error.retry_after_ms = match self.cached {
                true => limited.cached_retry_after_ms(rand::random()),
                false => limited.retry_after_ms(rand::random()),
            };
        }
        error
    }

    /// The grant given along is older than a fence of its user.
    pub fn stale() -> Self {
        Self {
            stale: true,
            ..Self::new(Code::NotMember, "the right to do this was revoked")
        }
    }

    /// There is no such channel, or none that the user may know of: the two are told alike.
    pub fn channel_unknown() -> Self {
        Self::new(Code::ChannelUnknown, "the group has no such channel")
    }

    /// The grant given along does not let into the channel.
    pub fn no_access() -> Self {
        Self {
            no_access: true,
            ..Self::channel_unknown()
        }
    }

    /// Whether it was computed from a grant, which may be out of date.
    pub fn is_of_grant(&self) -> bool {
        self.no_access
            || matches!(
                self.code,
                Code::NotMember | Code::Forbidden | Code::Muted | Code::GroupLimit
            )
    }

    /// Whether it is of a rate limit from which a permission exempts: slow mode, or the limit on changes for a moderator's removal.
    pub fn may_be_exempt(&self) -> bool {
        let limited = self.limited.as_ref();
        limited.is_some_and(|limited| matches!(limited.kind, Kind::SlowMode | Kind::Change))
    }

    /// Nobody could carry it out in time; the client may try again.
    pub fn unavailable(text: impl Into<String>) -> Self {
        Self::new(Code::Unavailable, text)
    }

    /// Nobody was asked, as the core nodes do not know it yet.
    pub fn older() -> Self {
        Self {
            older: true,
            ..Self::unavailable(
                "the cluster is being upgraded, and its core nodes do not support this request yet",
            )
        }
    }

    /// Makes [`Self::older`] final for a feature of cluster version 3, named by a plural noun. Other refusals pass unchanged.
    pub fn needing_third_level(self, feature: &str) -> Self {
        if !self.older {
            return self;
        }
        let text = format!(
            "{feature} need cluster version 3; upgrade all core nodes, then run `throng ctl upgrade finish`"
        );
        Self::new(Code::NotSupported, text)
    }

    /// A core node gave a reply to another request.
    pub fn unexpected(reply: &Reply) -> Self {
        tracing::error!(?reply, "a core node's reply type does not match the request");
        Self::new(Code::Internal, "unexpected reply type from the core")
    }
}
