//! Reads the references to users from a record, for erasure and both recoveries. A table's declaration names its reader.

use sha2::{Digest as _, Sha256};
use throng_protocol::cluster::ERASED_NAME;
use throng_protocol::cluster::sanctions::Attribution;

use super::schema::{Table, Users};
use super::*;
use crate::error::ApplyError;
use crate::record::{
    BanRecord, BlockedUserRecord, EntryRecord, EventRecord, EventReference, FenceRecord, LedgerRecord,
    MemberRecord, MentionRecord, PinReference, ReactionReference, ReactorRecord, Record as _, ReportRecord,
    ReportReference, SuspensionRecord, UserRecord,
};

/// Adds the references of a record, given its key and value.
pub type Reader = fn(&[u8], &[u8], &mut References) -> Read;

type Read = Result<(), ApplyError>;

/// The users that one record refers to.
#[derive(Debug)]
pub struct References {
    pub(crate) app: AppSource,
    /// Each has a name, a number or both. Anonymized references are left out.
    pub(crate) users: Vec<(Option<UserId>, Option<UserNumber>)>,
}

/// A user in the keys of the user index: by number, or by name where a record has none, as in a mention.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum UserRef {
    Number(UserNumber),
    /// 128 bits of the name's SHA-256. The index outlives a deleted mention, and must not keep its text.
    Name([u8; 16]),
}

impl UserRef {
    pub(crate) fn name(name: &UserId) -> Self {
        let digest = Sha256::digest(name.as_str());
        Self::Name(std::array::from_fn(|index| digest[index]))
    }
}

/// Where to find the app of a record's users.
#[derive(Debug)]
pub(crate) enum AppSource {
    Unknown,
    Known(AppId),
    /// That of a channel, unless its log is deleted.
    Channel(ChannelNumber),
    /// That of the user who owns a block.
    Blocker(UserNumber),
}

/// The references in a record of any table.
pub(crate) fn references(key: &[u8], value: &[u8]) -> Result<References, ApplyError> {
    let mut refs = References {
        app: AppSource::Unknown,
        users: Vec::new(),
    };
    if let Some((app, user)) = owner_name(key) {
        refs.app = AppSource::Known(app);
        refs.add_name(user, None);
    }
    if let Some(Users::Numbers(_, read) | Users::Names(_, read)) = Table::of(key).map(|table| table.users) {
        read(key, value, &mut refs)?;
    }
    Ok(refs)
}

impl References {
    pub(crate) fn numbers(&self) -> impl Iterator<Item = UserNumber> {
        self.users.iter().filter_map(|(_, number)| *number)
    }

    /// Adds a reference that an erasure anonymizes.
    fn add_name(&mut self, user: UserId, number: Option<UserNumber>) {
        if user.as_str() != ERASED_NAME {
            self.users.push((Some(user), number));
        }
    }

    /// Adds the user whose number ends the key. An erasure removes such a record, so it counts even with the anonymous name.
    fn add_key_end(&mut self, key: &[u8], user: Option<UserId>) {
        let user = user.filter(|user| user.as_str() != ERASED_NAME);
        self.users.push((user, last_number(key).map(UserNumber)));
    }

    /// Adds the member who imposed a sanction.
    fn add_actor(&mut self, attribution: Option<&Attribution>) {
        if let Some((user, number)) = attribution.and_then(|attribution| attribution.by.clone()) {
            self.add_name(user, Some(number));
        }
    }

    /// Takes the app from the start of the key.
    fn in_app(&mut self, key: &[u8]) -> &mut Self {
        self.app = first_app(key).map_or(AppSource::Unknown, AppSource::Known);
        self
    }

    /// Takes the channel from the start of the key.
    fn in_channel(&mut self, key: &[u8]) -> &mut Self {
        self.app = first_part(key).map_or(AppSource::Unknown, AppSource::Channel);
        self
    }
}

fn first_part<'a, T: Parse<'a>>(key: &'a [u8]) -> Option<T> {
    T::parse(&mut key.get(1..)?)
}

pub(super) fn key_start(key: &[u8], _: &[u8], refs: &mut References) -> Read {
    refs.users.push((None, first_part(key)));
    Ok(())
}

pub(super) fn key_end(key: &[u8], _: &[u8], refs: &mut References) -> Read {
    refs.add_key_end(key, None);
    Ok(())
}

pub(super) fn import_record(key: &[u8], value: &[u8], refs: &mut References) -> Read {
    match last_number(key) {
        Some(0) => Ok(()),
        _ => key_end(key, value, refs),
    }
}

pub(super) fn user(key: &[u8], value: &[u8], refs: &mut References) -> Read {
    let number = UserRecord::decode(key, value)?.number;
    refs.in_app(key)
        .users
        .push((user_of(key).map(|(_, user)| user), Some(number)));
    Ok(())
}

pub(super) fn member(key: &[u8], value: &[u8], refs: &mut References) -> Read {
    MemberRecord::decode(key, value).map(|member| refs.in_app(key).add_key_end(key, Some(member.name)))
}

pub(super) fn ledger(key: &[u8], value: &[u8], refs: &mut References) -> Read {
    let ledger = LedgerRecord::decode(key, value)?;
    refs.in_app(key).add_key_end(key, Some(ledger.name));
    refs.add_actor(ledger.muted_by.as_deref());
    Ok(())
}

pub(super) fn ban(key: &[u8], value: &[u8], refs: &mut References) -> Read {
    let ban = BanRecord::decode(key, value)?;
    refs.in_app(key).add_key_end(key, Some(ban.name));
    refs.add_actor(ban.attribution.as_ref());
    Ok(())
}

pub(super) fn suspension(key: &[u8], value: &[u8], refs: &mut References) -> Read {
    SuspensionRecord::decode(key, value)
        .map(|record| refs.in_app(key).add_name(record.user, Some(record.number)))
}

pub(super) fn fence(key: &[u8], value: &[u8], refs: &mut References) -> Read {
    FenceRecord::decode(key, value).map(|fence| refs.in_app(key).add_name(fence.user, Some(fence.number)))
}

pub(super) fn reactor(key: &[u8], value: &[u8], refs: &mut References) -> Read {
    ReactorRecord::decode(key, value).map(|record| refs.in_channel(key).add_key_end(key, Some(record.user)))
}

pub(super) fn block(key: &[u8], value: &[u8], refs: &mut References) -> Read {
    refs.app = first_part(key).map_or(AppSource::Unknown, AppSource::Blocker);
    key_start(key, value, refs)?;
    BlockedUserRecord::decode(key, value).map(|blocked| refs.add_key_end(key, Some(blocked.name)))
}

pub(super) fn entry(key: &[u8], value: &[u8], refs: &mut References) -> Read {
    let entry = EntryRecord::decode(key, value)?;
    refs.in_channel(key)
        .add_name(entry.sender, Some(entry.sender_number));
    if let Some(options) = entry.qualities {
        for user in options.said.targets.iter().chain(&options.said.mentions.users) {
            refs.add_name(user.clone(), None);
        }
    }
    Ok(())
}

pub(super) fn user_thread(key: &[u8], _: &[u8], refs: &mut References) -> Read {
    if let Some((_, user, _)) = user_thread_of(key) {
        refs.in_channel(key).add_name(user, None);
    }
    Ok(())
}

pub(super) fn mention(key: &[u8], value: &[u8], refs: &mut References) -> Read {
    let mention = MentionRecord::decode(key, value)?;
    refs.in_app(key)
        .add_name(mention.sender, Some(mention.sender_number));
    for user in mention.mentions.said.users {
        refs.add_name(user, None);
    }
    Ok(())
}

pub(super) fn report(key: &[u8], value: &[u8], refs: &mut References) -> Read {
    let report = ReportRecord::decode(key, value)?;
    refs.app = AppSource::Known(report.app);
    for reporter in report.reporters {
        refs.add_name(reporter.user, Some(reporter.number));
    }
    if let Some((user, number)) = report.sender.filter(|(_, number)| *number != UserNumber(0)) {
        refs.add_name(user, Some(number));
    }
    Ok(())
}

/// The key has only a hash of the app, so the app stays unknown.
pub(super) fn event(key: &[u8], value: &[u8], refs: &mut References) -> Read {
    let record = EventRecord::decode(key, value)?;
    refs.add_actor(record.attribution.as_deref());
    for reference in record.references {
        let users = match reference {
            EventReference::Report(ReportReference { by, .. })
            | EventReference::Reaction(ReactionReference { by, .. })
            | EventReference::Pin(PinReference { by, .. }) => Vec::from_iter(by),
            EventReference::Members { members, .. } => members,
            EventReference::Suspension { user, number, .. } | EventReference::Profile { user, number } => {
                vec![(user, number)]
            }
            _ => continue,
        };
        for (user, number) in users {
            refs.add_name(user, Some(number));
        }
    }
    Ok(())
}
