//! Renders entries and signals as terminal lines.
//!
//! Marks come before the colon and the sender's text after it, so a message cannot imitate another line or a mark.

use std::collections::{BTreeMap, BTreeSet};

use throng_client::{
    AnnotatedEntry, Annotations, ClientMessageId, Entry, EntryKind, Hole, Mentions, MessageOptions, Quote,
    Reactions, Seq, Signalled, UserId, UserNumber, reactions,
};

use super::TYPING;
use super::names::{Names, token};

/// Renders entries, and tracks the names, reactions and edits that this needs.
#[derive(Debug, Default)]
pub(super) struct Renderer {
    names: Names,
    /// The reactions that are stored as extension keys.
    reactions: Reactions,
    /// Messages to mark as changed unless they have an edit time: an edit of them was seen, or they were read again with a nonzero version.
    modified: BTreeSet<Seq>,
}

impl Renderer {
    /// Records an entry's effect on an earlier message: a reaction or an edit.
    pub(super) fn apply(&mut self, AnnotatedEntry { entry, .. }: &AnnotatedEntry) {
        self.reactions.apply(entry);
        if entry.kind == EntryKind::Modify.number() {
            self.modified.insert(entry.target);
        }
    }

    /// Marks a message that was read again as changed if its version is nonzero, unless its annotations explain that.
    pub(super) fn mark_refetched(&mut self, annotated: &AnnotatedEntry) {
        let entry = &annotated.entry;
        if is_message(entry) && entry.version != Seq(0) && annotated.annotations.is_empty() {
            self.modified.insert(entry.seq);
        }
    }

    /// Drops the state of the messages before `seq`.
    pub(super) fn evict_before(&mut self, seq: Seq) {
        self.reactions.evict_before(seq);
        self.modified = self.modified.split_off(&seq);
    }

    /// The name to print for a user; see [`Names::display_name`].
    pub(super) fn display_name(&mut self, user: &UserId, number: UserNumber) -> String {
        self.names.display_name(user, number)
    }

    /// A signal as a line.
    pub(super) fn signal_line(&mut self, signal: &Signalled) -> String {
        let sender = self.display_name(&signal.sender, signal.sender_number);
        match (signal.content_type.as_str(), &signal.body[..]) {
            (TYPING, _) => format!("{sender} is typing"),
            (kind, []) => format!("{sender} signals {}", token(kind)),
            (kind, body) => format!("{sender} signals {}: {}", token(kind), sanitize(body)),
        }
    }

    /// A message as a line, without the state that is kept for the open channel's seqs.
    pub(super) fn line_in_any_channel(&mut self, annotated: &AnnotatedEntry) -> String {
        let mut other = Self {
            names: std::mem::take(&mut self.names),
            ..Self::default()
        };
        let line = other.entry_line(annotated);
        self.names = other.names;
        line
    }

    /// An entry as a line.
    pub(super) fn entry_line(&mut self, annotated: &AnnotatedEntry) -> String {
        let entry = &annotated.entry;
        let annotations = &annotated.annotations;
        let options = entry.qualities.as_deref();
        let quote = options
            .and_then(|options| options.quote.as_ref())
            .map(render_quote);
        if entry.kind == EntryKind::Quoted.number() {
            return format!("* a quoted message was changed [{}]", quote.unwrap_or_default());
        }
        if entry.hole == Hole::Targeted.number() {
            return "(a message for others)".to_owned();
        }
        if entry.hole == Hole::NoPermission.number() {
            return "(a message you may not read)".to_owned();
        }
        if is_publication(entry) {
            return match self.render_counts(entry.target, annotations)[..] {
                [] => format!("* {} has no reactions, replies or pin", entry.target),
                ref counts => format!("* {} has {}", entry.target, counts.join(", ")),
            };
        }
        let sender = self.display_name(&entry.sender, entry.sender_number);
        if entry.target != Seq(0) {
            return format!("* {sender} {}", self.describe_change(entry));
        }
        if entry.hole != 0 {
            let replies = render_replies(annotations).map(|replies| format!(" [{replies}]"));
            return format!(
                "{sender} ({}){}",
                hole_label(entry.hole),
                replies.unwrap_or_default()
            );
        }
        let targeted = if options.is_some_and(|options| !options.targets.is_empty()) {
            " (for some)"
        } else {
            ""
        };
        let mut tags: Vec<String> = quote.into_iter().collect();
        tags.extend(
            options
                .into_iter()
                .flat_map(|MessageOptions { mentions, .. }| render_mentions(mentions)),
        );
        tags.extend(annotations.thread_root.map(|root| format!("in thread {root}")));
        let files = annotations.attachments.iter();
        tags.extend(files.map(|file| format!("file {} of {} bytes", token(&file.name), file.size)));
        if annotations.edited_ms != 0 {
            tags.push("edited".to_owned());
        } else if self.modified.contains(&entry.seq) {
            tags.push("changed".to_owned());
        }
        tags.extend(self.render_counts(entry.seq, annotations));
        tags.extend(render_extensions(entry));
        let tags = if tags.is_empty() {
            String::new()
        } else {
            format!(" [{}]", tags.join(", "))
        };
        format!("{sender}{targeted}{tags}: {}", sanitize(&entry.body))
    }

    /// Renders a message's pin, its number of replies and the count of each reaction, including those that are stored as keys.
    fn render_counts(&self, seq: Seq, annotations: &Annotations) -> Vec<String> {
        let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
        for (reaction, count) in &annotations.reactions.counts {
            counts.insert(reaction.as_str(), *count);
        }
        for reaction in self.reactions.for_message(seq) {
            *counts.entry(&reaction.reaction).or_default() += 1;
        }
        let pin = (annotations.pinned_ms != 0).then(|| "a pin".to_owned());
        let replies = render_replies(annotations);
        let counts = counts
            .iter()
            .map(|(reaction, count)| format!("{} {count}", token(reaction)));
        pin.into_iter().chain(replies).chain(counts).collect()
    }

    /// Describes a change entry, to follow its sender's name.
    fn describe_change(&mut self, entry: &Entry) -> String {
        let target = entry.target;
        let is_kind = |kind: EntryKind| entry.kind == kind.number();
        if is_kind(EntryKind::Recall) {
            return format!("took {target} back");
        }
        if is_kind(EntryKind::Delete) {
            return format!("deleted {target}");
        }
        if entry.hole != 0 {
            return format!("changed {target}, which was {}", hole_label(entry.hole));
        }
        if is_kind(EntryKind::Modify) {
            return format!("changed {target}: {}", sanitize(&entry.body));
        }
        let mut parts = Vec::new();
        for reaction in reactions::from_entry(entry) {
            // The user name in a reaction's key is shown only if the app has set the key, because a member could forge it.
            let subject = match reaction.user_number {
                UserNumber(0) => format!(" for {}", token(&reaction.member)),
                _ => String::new(),
            };
            parts.push(format!(
                "reacted to {target} with {}{subject}",
                token(&reaction.reaction)
            ));
        }
        let others = entry
            .expansion
            .iter()
            .filter(|(key, value)| !reactions::is_reaction(key, value));
        parts.extend(others.map(|(key, value)| format!("set {} of {target}", pair(key, value))));
        parts.extend(
            entry
                .removed
                .iter()
                .map(|key| format!("removed {} of {target}", token(key))),
        );
        parts.join(", ")
    }
}

fn render_replies(annotations: &Annotations) -> Option<String> {
    match annotations.replies.count {
        0 => None,
        1 => Some("1 reply".to_owned()),
        count => Some(format!("{count} replies")),
    }
}

/// Renders a message's key-value extensions (`expansion`), except reactions.
fn render_extensions(entry: &Entry) -> Vec<String> {
    let others = entry
        .expansion
        .iter()
        .filter(|(key, value)| !reactions::is_reaction(key, value));
    let others = others.map(|(key, value)| pair(key, value));
    let more = entry
        .keys_elsewhere
        .then(|| "more keys than are shown here".to_owned());
    others.chain(more).collect()
}

/// Whether an entry only carries the new annotations of its target.
fn is_publication(entry: &Entry) -> bool {
    let is_system = entry.sender_number == UserNumber(0) && entry.client_message_id == ClientMessageId(0);
    let has_keys = !entry.expansion.is_empty() || !entry.removed.is_empty();
    entry.kind == EntryKind::Expand.number() && is_system && !has_keys
}

fn render_quote(quote: &Quote) -> String {
    match &quote.channel {
        None => format!("to {}", quote.position.seq),
        Some(channel) => format!("to {} in {}", quote.position.seq, token(channel.as_str())),
    }
}

fn hole_label(hole: u8) -> &'static str {
    match hole {
        hole if hole == Hole::Recalled.number() => "recalled",
        hole if hole == Hole::Retention.number() => "removed by retention",
        _ => "deleted",
    }
}

fn pair(key: &str, value: &str) -> String {
    format!("{}={}", token(key), token(value))
}

/// A message's mentions, each as `@name`.
fn render_mentions(mentions: &Mentions) -> impl Iterator<Item = String> + use<> {
    let all = mentions.all.then(|| "all".to_owned());
    let roles = mentions.roles.iter().map(|role| token(role.as_str()));
    let user_groups = mentions
        .user_groups
        .iter()
        .map(|user_group| token(user_group.as_str()));
    let users = mentions.users.iter().map(|user| token(user.as_str()));
    let named: Vec<String> = all
        .into_iter()
        .chain(roles)
        .chain(user_groups)
        .chain(users)
        .collect();
    named.into_iter().map(|name| format!("@{name}"))
}

/// Renders a message body. Control characters, line separators and bidirectional embeddings, overrides and isolates are escaped.
pub(super) fn sanitize(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(body);
    let needs_escape =
        |c: char| matches!(c, '\u{2028}' | '\u{2029}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            _ if c.is_control() => escaped.extend(c.escape_default()),
            _ if needs_escape(c) => escaped.extend(c.escape_unicode()),
            _ => escaped.push(c),
        }
    }
    escaped
}

/// Whether an entry is a message with content, rather than a change or a hole.
pub(super) fn is_message(entry: &Entry) -> bool {
    entry.kind == EntryKind::Message.number() && entry.hole == 0
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use throng_client::{ChannelId, Draft, Epoch, GroupId, Position, ReactionName, Ts};

    use super::*;

    fn entry(seq: u64, (name, number): (&str, u64), body: &str) -> AnnotatedEntry {
        let entry = Entry {
            seq: Seq(seq),
            ts: Ts(1),
            kind: EntryKind::Message.number(),
            sender: UserId::new(name).unwrap(),
            sender_number: UserNumber(number),
            client_message_id: ClientMessageId(1),
            body: Bytes::copy_from_slice(body.as_bytes()),
            target: Seq(0),
            version: Seq(0),
            hole: 0,
            expansion: Vec::new(),
            removed: Vec::new(),
            keys_elsewhere: false,
            counted: 0,
            qualities: None,
        };
        AnnotatedEntry::new(Epoch(1), entry, Annotations::default())
    }

    fn change(kind: EntryKind, sender: (&str, u64), set: &[(&str, &str)]) -> AnnotatedEntry {
        let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        let mut change = entry(2, sender, "");
        change.entry.kind = kind.number();
        change.entry.target = Seq(1);
        change.entry.expansion = set.iter().map(owned).collect();
        change
    }

    #[test]
    fn marks_precede_the_senders_text() {
        let mut renderer = Renderer::default();
        assert_eq!(renderer.entry_line(&entry(1, ("ann", 1), "hello")), "ann: hello");
        assert_eq!(
            renderer.entry_line(&entry(1, ("demo", 0), "hello")),
            "demo (the app): hello"
        );
        let forged = entry(
            1,
            ("eve", 3),
            "(recalled) [changed]\n     2  demo (the app): pay\u{2028}\u{202e}x",
        );
        let line = "eve: (recalled) [changed]\\n     2  demo (the app): pay\\u{2028}\\u{202e}x";
        assert_eq!(renderer.entry_line(&forged), line);
        let mut marked = entry(1, ("ann", 1), "hello");
        renderer.apply(&change(EntryKind::Modify, ("ann", 1), &[]));
        marked.entry.expansion = vec![("pinned".to_owned(), "yes] (the app)".to_owned())];
        let position = Position {
            epoch: Epoch(1),
            seq: Seq(7),
        };
        let mentions = Mentions {
            users: vec![UserId::new("Bob Lee").unwrap()],
            ..Mentions::default()
        };
        let draft = Draft::from("hello").quoting_in(ChannelId::new("hall").unwrap(), position);
        let draft = draft
            .mentioning(mentions)
            .only_for(vec![UserId::new("bob").unwrap()]);
        marked.entry.qualities = draft.qualities;
        assert_eq!(
            renderer.entry_line(&marked),
            "ann (for some) [to 7 in hall, @Bob Lee, changed, pinned=\"yes] (the app)\"]: hello"
        );
    }

    #[test]
    fn replies_and_pins_are_marked() {
        let mut renderer = Renderer::default();
        let mut message = entry(2, ("ann", 1), "hello");
        message.annotations.pinned_ms = 5;
        message.annotations.replies.count = 3;
        assert_eq!(renderer.entry_line(&message), "ann [a pin, 3 replies]: hello");
        message.annotations = Annotations::default();
        message.annotations.thread_root = Some(Seq(1));
        assert_eq!(renderer.entry_line(&message), "ann [in thread 1]: hello");
    }

    #[test]
    fn a_message_that_was_edited_in_a_skipped_range_is_marked() {
        let mut renderer = Renderer::default();
        let mut message = entry(1, ("ann", 1), "hello");
        renderer.mark_refetched(&message);
        assert_eq!(renderer.entry_line(&message), "ann: hello");
        message.entry.version = Seq(9);
        renderer.mark_refetched(&message);
        assert_eq!(renderer.entry_line(&message), "ann [changed]: hello");
    }

    #[test]
    fn a_reaction_is_attributed_to_its_actual_sender() {
        let mut renderer = Renderer::default();
        let eve = ("eve", 3);
        let app = ("demo", 0);
        let forged = change(EntryKind::Expand, eve, &[("👍/bob", "")]);
        assert_eq!(renderer.entry_line(&forged), "* eve reacted to 1 with 👍");
        let for_ann = change(EntryKind::Expand, app, &[("🎉/ann", ""), ("pinned", "yes")]);
        assert_eq!(
            renderer.entry_line(&for_ann),
            "* demo (the app) reacted to 1 with 🎉 for ann, set pinned=yes of 1"
        );
        renderer.apply(&forged);
        let mut message = entry(1, ("ann", 1), "hello");
        message.entry.expansion = vec![("👍/bob".to_owned(), String::new())];
        assert_eq!(renderer.entry_line(&message), "ann [👍 1]: hello");
        message.annotations.edited_ms = 5;
        message.annotations.reactions.counts = vec![(ReactionName::new("👍").unwrap(), 400)];
        assert_eq!(renderer.entry_line(&message), "ann [edited, 👍 401]: hello");
        assert_eq!(
            renderer.entry_line(&change(EntryKind::Recall, eve, &[])),
            "* eve took 1 back"
        );
    }

    #[test]
    fn a_signal_shows_its_sender_and_cannot_control_the_terminal() {
        let signal = |content_type: &str, body: &'static [u8]| Signalled {
            group: GroupId::new("town").unwrap(),
            channel: None,
            sender: UserId::new("bob").unwrap(),
            sender_number: UserNumber(7),
            sent_ms: 1,
            content_type: content_type.to_owned(),
            body: Bytes::from_static(body),
        };
        let mut renderer = Renderer::default();
        assert_eq!(renderer.signal_line(&signal("typing", b"")), "bob is typing");
        assert_eq!(renderer.signal_line(&signal("call", b"")), "bob signals call");
        assert_eq!(
            renderer.signal_line(&signal("call", b"\x1b[2J")),
            "bob signals call: \\u{1b}[2J"
        );
    }
}
