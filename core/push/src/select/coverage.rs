//! Finds the few messages beyond a list's bound that some user needs, because all newer ones are the user's own or not for the user. Pure.

use std::collections::BTreeMap;

use throng_protocol::cluster::push::{Audience, Candidate};
use throng_protocol::ids::{UserId, UserNumber};
use throng_protocol::push::RoundKind;

/// The wide mentions and the targets of a message. Messages of one class notify the same users, apart from those that each excludes by name.
type Class = (Vec<Audience>, Vec<UserNumber>);

/// For each class of a list's messages, the users that all of them exclude.
#[derive(Debug, Default)]
pub(super) struct Coverage(BTreeMap<Class, Vec<UserId>>);

impl Coverage {
    pub fn of<'a>(kind: RoundKind, messages: impl Iterator<Item = &'a Candidate>) -> Self {
        let mut coverage = Self::default();
        for message in messages {
            coverage.add(kind, message);
        }
        coverage
    }

    /// Adds an older message. Returns whether it may notify a user whom no earlier one does.
    pub fn add(&mut self, kind: RoundKind, message: &Candidate) -> bool {
        let mut broadcast = Vec::new();
        let mut excluded = Vec::new();
        excluded.extend((message.sender_number != UserNumber(0)).then(|| message.sender.clone()));
        if kind != RoundKind::Named {
            excluded.extend_from_slice(message.followers());
        }
        for mention in &message.mentions {
            match &mention.audience {
                Audience::User(_) if kind == RoundKind::Named => {}
                // The user gets this message in a named round instead.
                Audience::User(user) => excluded.push(user.clone()),
                audience => broadcast.push(audience.clone()),
            }
        }
        let class = (broadcast, message.targets.clone());
        let Some(excluded_by_all) = self.0.get_mut(&class) else {
            self.0.insert(class, excluded);
            return true;
        };
        let before = excluded_by_all.len();
        excluded_by_all.retain(|user| excluded.contains(user));
        excluded_by_all.len() < before
    }

    /// The users that all messages without wide mentions and targets exclude; `None` if there is no such message.
    pub fn uncovered(&self) -> Option<&[UserId]> {
        self.0.get(&Class::default()).map(Vec::as_slice)
    }
}
