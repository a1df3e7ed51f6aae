//! Prefetch hints that a client sends while opening its session.

use flatbuffers::{ForwardsUOffset, Vector, WIPOffset};

use super::DecodeError;
use super::fields::Fields;
use super::table::Builder;
use crate::frames::wire::v1;
use crate::model::ids::{ChannelId, GroupId};
use crate::model::limits::INTENTS_MAX;

/// A group, or a channel of it, that a client is about to ask for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Intent {
    /// The group.
    pub group: GroupId,
    /// The channel; `None` for the group alone.
    pub channel: Option<ChannelId>,
}

pub(super) type Intents<'a> = Vector<'a, ForwardsUOffset<v1::Intent<'a>>>;

pub(super) fn decode(fields: &Fields<'_>, intents: Option<Intents<'_>>) -> Result<Vec<Intent>, DecodeError> {
    let count = intents.map_or(0, |intents| intents.len());
    if count > INTENTS_MAX {
        let reason = format!("{count} hints are over the limit of {INTENTS_MAX}");
        return Err(fields.error("opens", reason));
    }
    let mut out = Vec::with_capacity(count);
    for intent in intents.iter().flatten() {
        let channel = match intent.channel() {
            None | Some("") => None,
            given => Some(fields.name("channel", given, ChannelId::new)?),
        };
        let group = fields.name("group", intent.group(), GroupId::new)?;
        out.push(Intent { group, channel });
    }
    Ok(out)
}

/// Absent if there are none, as released clients have it.
pub(super) fn build<'a>(b: &mut Builder<'a>, intents: &[Intent]) -> Option<WIPOffset<Intents<'a>>> {
    if intents.is_empty() {
        return None;
    }
    let mut tables = Vec::with_capacity(intents.len());
    for intent in intents {
        let group = Some(b.create_string(intent.group.as_str()));
        let channel = intent
            .channel
            .as_ref()
            .map(|channel| b.create_string(channel.as_str()));
        tables.push(v1::Intent::create(b, &v1::IntentArgs { group, channel }));
    }
    Some(b.create_vector(&tables))
}
