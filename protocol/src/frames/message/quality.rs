//! Wire encoding of message options (`qualities`).

use flatbuffers::{ForwardsUOffset, Vector, WIPOffset};

use super::DecodeError;
use super::fields::{Fields, position};
use super::table::{Builder, strings};
use crate::frames::wire::v1;
use crate::model::ids::{ChannelId, ChannelNumber, NameError, RoleId, UserGroupId, UserId};
use crate::model::limits::{MENTIONS_MAX, NAME_BYTES_MAX, TARGETS_MAX};
use crate::model::{Mentions, Qualities, Quote};

type Names<'a> = Option<Vector<'a, ForwardsUOffset<&'a str>>>;

impl Fields<'_> {
    /// What a message is beside its body.
    pub fn qualities(&self, table: Option<v1::Qualities<'_>>) -> Result<Option<Box<Qualities>>, DecodeError> {
        let Some(t) = table else { return Ok(None) };
        let quote = match t.quote() {
            None => None,
            Some(quote) => Some(self.quote(quote)?),
        };
        let qualities = Qualities {
            content_type: self.text("content_type", t.content_type(), NAME_BYTES_MAX)?,
            quote,
            mentions: Mentions {
                all: t.mention_all(),
                roles: self.names("mentioned_roles", t.mentioned_roles(), MENTIONS_MAX, RoleId::new)?,
                user_groups: self.names(
                    "mentioned_user_groups",
                    t.mentioned_user_groups(),
                    MENTIONS_MAX,
                    UserGroupId::new,
                )?,
                users: self.names("mentioned_users", t.mentioned_users(), MENTIONS_MAX, UserId::new)?,
                ..Mentions::default()
            },
            uncounted: t.uncounted(),
            targets: self.names("targets", t.targets(), TARGETS_MAX, UserId::new)?,
            low: self.low(t.priority())?,
            ..Qualities::default()
        };
        let checked = qualities.check();
        checked.map_err(|error| self.error("qualities", error.to_string()))?;
        Ok(qualities.boxed())
    }

    /// Whether something is of low priority.
    pub(super) fn low(&self, priority: u8) -> Result<bool, DecodeError> {
        match priority {
            0 => Ok(false),
            1 => Ok(true),
            other => Err(self.error("priority", format!("{other} is unknown"))),
        }
    }

    fn quote(&self, t: v1::Quote<'_>) -> Result<Quote, DecodeError> {
        let channel = match t.channel() {
            None | Some("") => None,
            name => Some(self.name("channel", name, ChannelId::new)?),
        };
        Ok(Quote {
            channel,
            position: position(t.epoch(), t.seq()),
            number: ChannelNumber(t.number()),
            ..Quote::default()
        })
    }

    pub(super) fn names<T>(
        &self,
        field: &'static str,
        names: Names<'_>,
        most: usize,
        new: fn(&str) -> Result<T, NameError>,
    ) -> Result<Vec<T>, DecodeError> {
        let count = names.map_or(0, |names| names.len());
        if count > most {
            return Err(self.error(field, format!("{count} names are over the limit of {most}")));
        }
        let names = names.iter().flatten();
        names.map(|name| self.name(field, Some(name), new)).collect()
    }
}

/// The table of a message's qualities; absent for an ordinary message.
pub(super) fn build<'a>(
    b: &mut Builder<'a>,
    qualities: Option<&Qualities>,
) -> Option<WIPOffset<v1::Qualities<'a>>> {
    let Qualities {
        content_type,
        quote,
        mentions,
        uncounted,
        targets,
        low,
        ..
    } = qualities?;
    let text = |b: &mut Builder<'a>, text: &str| (!text.is_empty()).then(|| b.create_string(text));
    let content_type = text(b, content_type);
    let quote = quote.as_ref().map(|quote| {
        let channel = quote
            .channel
            .as_ref()
            .map(|channel| b.create_string(channel.as_str()));
        let args = v1::QuoteArgs {
            channel,
            number: quote.number.0,
            epoch: quote.position.epoch.0,
            seq: quote.position.seq.0,
        };
        v1::Quote::create(b, &args)
    });
    let args = v1::QualitiesArgs {
        content_type,
        quote,
        mention_all: mentions.all,
        mentioned_roles: strings(b, mentions.roles.iter().map(RoleId::as_str)),
        mentioned_user_groups: strings(b, mentions.user_groups.iter().map(UserGroupId::as_str)),
        mentioned_users: strings(b, mentions.users.iter().map(UserId::as_str)),
        uncounted: *uncounted,
        targets: strings(b, targets.iter().map(UserId::as_str)),
        priority: u8::from(*low),
    };
    Some(v1::Qualities::create(b, &args))
}
