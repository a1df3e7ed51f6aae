//! Code generated from the message list: the frame types, which of them are requests, and the response to
//! each.
//!
//! Each message file lists its frames in a macro named after the file. After its type number, a frame
//! declares its role:
//!
//! - `request RESPONSE in SCOPE`: a request made by applications. SCOPE is what must exist: a `channel`,
//!   a `group`, `either` of them, `anywhere` if the group is optional too, or `nothing`.
//! - `control RESPONSE`: a request by which the client maintains its subscriptions.
//! - `response FIELD`: a response; the field holds the request id.

use bytes::Bytes;

use super::table::{Builder, Payload, Table};
use super::*;
use crate::frames::frame::{self, Frame};
use crate::model::ids::{ChannelId, GroupId};

const INBOX_KIND: u8 = 93;
const INBOX_UPDATE_KIND: u8 = 94;

macro_rules! messages {
    ($(
        $(#[$doc:meta])*
        $name:ident = $kind:literal
        $(request $response:ident in $scope:ident)? $(control $control:ident)? $(response $field:ident)?,
    )*) => {
        /// A decoded frame of the client protocol.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Message {
            $($(#[$doc])* $name($name),)*
            /// Server: a [`Message::Page`] with the annotations of its entries. [`Message::decode`] never returns it.
            AnnotatedPage(Annotated<Page>),
            /// Server: a [`Message::Inbox`] with the annotations of its entries. [`Message::decode`] never returns it.
            AnnotatedInbox(annotated_inbox::Inbox),
            /// Server: a [`Message::InboxNews`] with the annotations of its entries. [`Message::decode`] never returns it.
            AnnotatedInboxNews(annotated_inbox::InboxNews),
        }

        impl Message {
            /// The type byte of the message's frame.
            pub fn kind(&self) -> u8 {
                match self {
                    $(Self::$name(_) => $kind,)*
                    Self::AnnotatedPage(_) => Annotated::<Page>::KIND,
                    Self::AnnotatedInbox(_) => INBOX_KIND,
                    Self::AnnotatedInboxNews(_) => INBOX_UPDATE_KIND,
                }
            }

            /// The name of a frame type, for logs and test vectors; `None` if it is unknown.
            pub fn kind_name(kind: u8) -> Option<&'static str> {
                match kind { $($kind => Some(stringify!($name)),)* _ => None }
            }

            /// Verifies and decodes a frame. Returns `None` for an unknown type that may be skipped.
            pub fn decode(frame: &Frame) -> Result<Option<Self>, DecodeError> {
                let payload = Payload { kind: frame.kind, bytes: &frame.payload };
                match frame.kind {
                    $($kind => $name::read(&payload).map(|message| Some(Self::$name(message))),)*
                    kind @ CRITICAL_KINDS_FROM.. => Err(DecodeError::UnknownCritical { kind }),
                    _ => Ok(None),
                }
            }

            /// Like [`Self::decode`], for frames from an edge. It also returns `None` for requests, so that clients do not link their
            /// decoders, which would be 2% of the mobile library.
            pub fn decode_of_edge(frame: &Frame) -> Result<Option<Self>, DecodeError> {
                let payload = Payload { kind: frame.kind, bytes: &frame.payload };
                match frame.kind {
                    $($kind => decode_server_frame! { $name payload $($response)? $($control)? },)*
                    kind @ CRITICAL_KINDS_FROM.. => Err(DecodeError::UnknownCritical { kind }),
                    _ => Ok(None),
                }
            }

            /// Like [`Self::decode_of_edge`], but keeps the annotations in the frames of the inbox.
            pub fn decode_with_inbox_annotations(frame: &Frame) -> Result<Option<Self>, DecodeError> {
                let payload = Payload { kind: frame.kind, bytes: &frame.payload };
                match frame.kind {
                    INBOX_KIND => Ok(Some(Self::AnnotatedInbox(Table::read(&payload)?))),
                    INBOX_UPDATE_KIND => Ok(Some(Self::AnnotatedInboxNews(Table::read(&payload)?))),
                    _ => Self::decode_of_edge(frame),
                }
            }

            /// Encodes the whole frame. The caller must keep bodies, pages and texts within their limits, which keeps the payload within
            /// `FRAME_BYTES_MAX`.
            pub fn encode(&self) -> Bytes {
                let mut builder = Builder::with_capacity(256);
                match self {
                    $(Self::$name(message) => message.build(&mut builder),)*
                    Self::AnnotatedPage(page) => page.frame.build_annotated(&mut builder, &page.annotations),
                    Self::AnnotatedInbox(inbox) => inbox.build(&mut builder),
                    Self::AnnotatedInboxNews(news) => news.build(&mut builder),
                }
                frame::encode(self.kind(), builder.finished_data())
            }

            /// The id of the request that this message responds to; `None` for other messages, including `Error`.
            pub fn answers(&self) -> Option<RequestId> {
                match self {
                    $($(Self::$name(answer) => Some(answer.$field),)?)*
                    Self::AnnotatedPage(page) => Some(page.frame.request),
                    Self::AnnotatedInbox(inbox) => Some(inbox.request),
                    _ => None,
                }
            }
        }

        $(
            impl $name {
                /// Verifies and decodes a frame that must be of this type.
                pub fn decode(frame: &Frame) -> Result<Self, DecodeError> {
                    match frame.kind {
                        $kind => Self::read(&Payload { kind: $kind, bytes: &frame.payload }),
                        kind => Err(DecodeError::Malformed { kind }),
                    }
                }
            }

            impl From<$name> for Message {
                fn from(message: $name) -> Self {
                    Self::$name(message)
                }
            }

            impl TryFrom<Message> for $name {
                type Error = Message;

                fn try_from(message: Message) -> Result<Self, Message> {
                    match message {
                        Message::$name(message) => Ok(message),
                        other => Err(other),
                    }
                }
            }
        )*

        requests! { $($($name $kind $response,)? $($name $kind $control,)?)* }
        operations! { $($($name $response $scope,)?)* }
    };
}

macro_rules! decode_server_frame {
    ($name:ident $payload:ident) => {
        $name::read(&$payload).map(|message| Some(Message::$name(message)))
    };
    ($name:ident $payload:ident $response:ident) => {
        Ok(None)
    };
}

macro_rules! requests {
    ($($name:ident $kind:literal $response:ident,)*) => {
        /// A client request: a message that has a request id and gets a response.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Request {
            $(
                #[doc = concat!("See [`Message::", stringify!($name), "`]; `", stringify!($response), "` answers it.")]
                $name($name),
            )*
        }

        impl Request {
            /// Whether `kind` is the frame type of a request.
            pub fn is_kind(kind: u8) -> bool {
                matches!(kind, $($kind)|*)
            }

            /// The frame type.
            pub fn kind(&self) -> u8 {
                match self { $(Self::$name(_) => $kind,)* }
            }

            /// The request id, or [`UNSENT`](super::UNSENT).
            pub fn request(&self) -> RequestId {
                match self { $(Self::$name(request) => request.request,)* }
            }

            /// The request's name, for logs and metrics.
            pub fn name(&self) -> &'static str {
                match self { $(Self::$name(_) => stringify!($name),)* }
            }

            /// Converts a message into a request; `None` if it is not one.
            pub fn from_message(message: Message) -> Option<Self> {
                match message {
                    $(Message::$name(request) => Some(Self::$name(request)),)*
                    _ => None,
                }
            }

            /// Converts the request into a message with the request id `id`.
            pub fn into_message(self, id: RequestId) -> Message {
                match self {
                    $(Self::$name(mut request) => {
                        request.request = id;
                        Message::$name(request)
                    })*
                }
            }

            /// Dispatches the request to the handler's [`RequestHandler`] implementation for its type.
            pub fn carry_out_by<H, T>(self, handler: H) -> T
            where
                $(H: RequestHandler<$name, T>,)*
            {
                match self { $(Self::$name(request) => handler.carry_out(request),)* }
            }

            /// Whether `answer` has the type of this request's success response.
            pub fn takes(&self, answer: &Message) -> bool {
                // An annotated page has the name of a page.
                let expected = match self { $(Self::$name(_) => stringify!($response),)* };
                Message::kind_name(answer.kind()) == Some(expected)
            }
        }
    };
}

/// A handler for requests of type `R`. One that implements this for every request type can handle any [`Request`].
pub trait RequestHandler<R, T> {
    /// Executes the request, or starts executing it.
    fn carry_out(self, request: R) -> T;
}

/// A request that applications issue directly: it has one response, and needs no subscription state.
pub trait Operation: Into<Request> {
    /// The type of its success response.
    type Answer: TryFrom<Message>;
}

/// A type-erased [`Operation`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnyOperation(pub(crate) Request);

impl<A: Operation> From<A> for AnyOperation {
    fn from(operation: A) -> Self {
        Self(operation.into())
    }
}

macro_rules! scope {
    ($ask:ident channel) => {
        Some((&$ask.group, Some(&$ask.channel)))
    };
    ($ask:ident group) => {
        Some((&$ask.group, None))
    };
    ($ask:ident either) => {
        Some((&$ask.group, $ask.channel.as_ref()))
    };
    ($ask:ident anywhere) => {
        $ask.group.as_ref().map(|group| (group, $ask.channel.as_ref()))
    };
    ($ask:ident nothing) => {{
        let _ = $ask;
        None
    }};
}

macro_rules! operations {
    ($($name:ident $response:ident $scope:ident,)*) => {
        $(
            impl From<$name> for Request {
                fn from(ask: $name) -> Self {
                    Self::$name(ask)
                }
            }

            impl Operation for $name {
                type Answer = $response;
            }
        )*

        impl Request {
            /// The group and channel that must exist for the request; `None` if there are none, and for subscription requests.
            pub fn place(&self) -> Option<(&GroupId, Option<&ChannelId>)> {
                match self {
                    $(Self::$name(ask) => scope!(ask $scope),)*
                    Self::Subscribe(_) | Self::Unsubscribe(_) | Self::Resume(_) => None,
                }
            }
        }
    };
}

/// Concatenates the frame lists of the named modules, and passes the result to `messages!`.
macro_rules! list {
    (() $($messages:tt)*) => { messages! { $($messages)* } };
    (($file:ident $($more:ident)*) $($messages:tt)*) => { $file! { ($($more)*) $($messages)* } };
}

list! {
    (opening session group log subscription rights change signal mention version hidden channel service membership unread listing
        member profile notify device skipped presence inbox direct moderation reaction thread receipt file_frames search invitation)
}
