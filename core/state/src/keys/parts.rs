//! The order-preserving encoding of the parts of a key.
//!
//! Numbers are big-endian. Names end with a zero byte, which cannot occur in a name, so no key is a prefix of another and a table scan
//! returns names in order.

use super::*;

/// A value that can be part of a key.
pub(super) trait Part {
    fn append_to(&self, key: &mut Key);
}

/// The inverse of [`Part`].
pub(super) trait Parse<'a>: Sized {
    /// Consumes the value from the start of `rest`.
    fn parse(rest: &mut &'a [u8]) -> Option<Self>;
}

/// Implements [`Part`] for types, from the sequence of parts that encodes each.
macro_rules! parts {
    ($($type:ty: |$value:ident| $($part:expr),+;)*) => {$(
        impl Part for $type {
            fn append_to(&self, key: &mut Key) {
                let $value = self;
                $($part.append_to(key);)+
            }
        }
    )*};
}

/// Implements [`Parse`] for types, from a conversion of the parts that encode each.
macro_rules! parsed {
    ($($type:ty: $convert:expr;)*) => {$(
        impl Parse<'_> for $type {
            fn parse(rest: &mut &[u8]) -> Option<Self> {
                Parse::parse(rest).and_then($convert)
            }
        }
    )*};
}

/// Implements both traits for wrappers of one part.
macro_rules! newtypes {
    ($($type:ident),*) => {
        parts! { $($type: |wrapper| wrapper.0;)* }
        parsed! { $($type: |inner| Some($type(inner));)* }
    };
}

/// Implements both traits for validated names.
macro_rules! names {
    ($($type:ident),*) => {
        parts! { $($type: |name| name.as_str();)* }
        parsed! { $($type: |name: &str| $type::new(name).ok();)* }
    };
}

newtypes! { PrincipalId, Block, ChannelNumber, ClientMessageId, Epoch, NameDigest, NodeId, Seq, ShardId, Stream, TokenDigest, Ts, UserNumber }
names! { AppId, ChannelId, DeviceId, GroupId, RoleId, UserGroupId, UserId }

parts! {
    u8: |number| [*number];
    u32: |number| number.to_be_bytes();
    u64: |number| number.to_be_bytes();
    str: |name| name.as_bytes(), [0_u8];
    Option<&ChannelId>: |channel| channel.map_or("", ChannelId::as_str);
    [UserNumber; 2]: |users| users[0], users[1];
    GroupRef<'_>: |of| of.app, of.group;
    Position: |at| at.epoch, at.seq;
    JournalPosition: |at| at.index, at.channel;
    QueuePosition: |at| at.ts, at.channel, at.seq;
    FileId: |id| id.0;
    FileKey: |file| file.channel, file.user, file.id;
    Queue: |queue| *queue as u64;
    Kind: |kind| *kind as u8;
    // Offset by one, because a zero byte ends a name.
    RoundKey: |round| round.app, round.group, round.kind as u8 + 1;
}

parsed! {
    u32: |bytes| Some(u32::from_be_bytes(bytes));
    u64: |bytes| Some(u64::from_be_bytes(bytes));
    Position: |(epoch, seq)| Some(Position { epoch, seq });
    JournalPosition: |(index, channel)| Some(JournalPosition { index, channel });
    FileKey: |(channel, user, id)| Some(FileKey::new(channel, user, FileId::new(id)));
}

impl Part for [u8] {
    fn append_to(&self, key: &mut Key) {
        key.extend_from_slice_copy(self);
    }
}

impl<T: Part + ?Sized> Part for &T {
    fn append_to(&self, key: &mut Key) {
        T::append_to(self, key);
    }
}

impl Part for UserRef {
    fn append_to(&self, key: &mut Key) {
        let (tag, value): (u8, &[u8]) = match self {
            Self::Number(number) => (0, &number.0.to_be_bytes()),
            Self::Name(hash) => (1, hash),
        };
        key.push(tag);
        value.append_to(key);
    }
}

impl Part for Target {
    fn append_to(&self, key: &mut Key) {
        let (tag, value): (u8, &dyn Part) = match self {
            Self::Operator(scope) => (0, &(*scope as u8)),
            Self::Each(scope) => (1, &(*scope as u8)),
            Self::Group(group) => (2, group),
            Self::Channel(channel) => (3, channel),
            Self::User(user) => (4, user),
        };
        key.push(tag);
        value.append_to(key);
    }
}

impl<const N: usize> Parse<'_> for [u8; N] {
    fn parse(rest: &mut &[u8]) -> Option<Self> {
        rest.split_off(..N)?.try_into().ok()
    }
}

impl<'a> Parse<'a> for &'a str {
    fn parse(rest: &mut &'a [u8]) -> Option<Self> {
        let end = rest.iter().position(|byte| *byte == 0)?;
        std::str::from_utf8(&rest.split_off(..=end)?[..end]).ok()
    }
}

impl<'a, A: Parse<'a>, B: Parse<'a>> Parse<'a> for (A, B) {
    fn parse(rest: &mut &'a [u8]) -> Option<Self> {
        Some((A::parse(rest)?, B::parse(rest)?))
    }
}

impl<'a, A: Parse<'a>, B: Parse<'a>, C: Parse<'a>> Parse<'a> for (A, B, C) {
    fn parse(rest: &mut &'a [u8]) -> Option<Self> {
        Some((A::parse(rest)?, B::parse(rest)?, C::parse(rest)?))
    }
}
