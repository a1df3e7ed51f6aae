//! Executes chat commands through the SDK.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use throng_admin::datetime;
use throng_client::{
    Anchor, AnnotatedEntry, BanOptions, Change, ChannelId, ChannelList, Class, Client, Code, Direction,
    Draft, Epoch, Fenced, GroupId, GroupTotal, Mention, OutgoingMessage, Position, Quote, ReadUpTo,
    ReportReason, RequestError, SearchPage, SearchQuery, Seq, Signal, UnreadChannel, UserId,
};
use throng_output::collect::CollectTree as _;

use super::history::{History, PrefetchedHistory};
use super::names::token;
use super::render::sanitize;
use super::{Room, channel_list, files, history, notifications, presence, threads};

/// The maximum number of mentions that `/mentions` shows.
const MENTIONS: u32 = 20;

/// The maximum number of pages that `/mentions` reads to find enough mentions outside hidden messages.
const MENTION_PAGES_MAX: usize = 10;

/// Time between two checks for messages that another device has hidden.
const HIDDEN_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// A queued command, with its message number resolved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Request {
    Message(OutgoingMessage),
    /// A message that quotes one of another channel.
    QuoteIn(ChannelId, Seq, String),
    /// A path and a caption.
    Attach(String, String),
    /// A message and a directory.
    Save(Position, String),
    Block(UserId),
    Unblock(UserId),
    Kick(UserId),
    Ban(UserId),
    Unban(UserId),
    Report(Position, ReportReason),
    Mute(UserId, Duration),
    Change(Position, Change),
    React(Position, String),
    Unreact(Position, String),
    Reactors(Position, String),
    Thread(Position, threads::Action),
    Threads,
    Pins,
    Signal(Signal),
    Hide(Position),
    Online(Vec<UserId>),
    Search(SearchQuery),
    /// Shows the user's channel list.
    List,
    /// Shows unread counts.
    Unread,
    /// Marks this channel as read.
    Read,
    /// Marks all channels as read.
    ReadAll,
    Notifications(notifications::Command),
}

/// The result of a queued command.
#[derive(Debug)]
pub(super) enum CommandResult {
    /// A message was acked. It is printed when it is delivered.
    Stored(Seq),
    /// A change was acked. It is printed when it is delivered.
    Changed(Seq),
    Hidden(Seq),
    /// A heading, and messages of this channel to print below it.
    Messages(String, Vec<AnnotatedEntry>),
    SearchResults(SearchPage, SearchQuery),
    /// Text to print, for a command that causes no delivery.
    Text(String),
    Empty,
    Failed(CommandError),
}

/// The failure of a command.
#[derive(Debug)]
pub(super) struct CommandError {
    pub(super) reason: String,
    /// Whether the command may have taken effect anyway.
    pub(super) is_ambiguous: bool,
    /// Whether the retries timed out, so that the next command would probably fail too.
    pub(super) is_outage: bool,
}

impl From<RequestError> for CommandError {
    fn from(error: RequestError) -> Self {
        Self {
            // The reason of a rejection comes from the app's hook, and may quote the message.
            reason: sanitize(datetime::humanize(&error.text).as_bytes()),
            is_ambiguous: error.outcome_unknown,
            is_outage: error.class == Class::Retryable && error.code != Some(Code::RateLimited),
        }
    }
}

/// Executes one queued command.
pub(super) async fn execute_request(client: Client, room: Room, request: Request) -> CommandResult {
    let is_independent = matches!(request, Request::Signal(_) | Request::Search(_));
    try_execute(&client, &room, request)
        .await
        .unwrap_or_else(|error| {
            let mut failure = CommandError::from(error);
            // A signal gets only one short attempt, and a search has limits of its own, so their failures do not indicate an outage.
            failure.is_outage &= !is_independent;
            CommandResult::Failed(failure)
        })
}

#[expect(clippy::too_many_lines, reason = "one short arm for each command")]
async fn try_execute(client: &Client, room: &Room, request: Request) -> Result<CommandResult, RequestError> {
    use CommandResult::{Stored, Text};
    let Room { group, channel } = room;
    Ok(match request {
        Request::Message(message) => Stored(client.send_message(group, channel, message).await?.seq),
        Request::QuoteIn(source, seq, text) => {
            let epoch = epoch_of(client, group, &source).await?;
            let draft = Draft::from(text).quoting_in(source, Position { epoch, seq });
            Stored(client.send(group, channel, draft).await?.seq)
        }
        Request::Change(target, change) => {
            CommandResult::Changed(client.change(group, channel, target, change).await?.position.seq)
        }
        Request::Search(query) => CommandResult::SearchResults(client.search(group, &query).await?, query),
        Request::Attach(path, caption) => files::attach(client, room, &path, caption).await?,
        Request::Save(target, directory) => files::save(client, room, target, &directory).await?,
        Request::React(target, name) => {
            let state = client.add_reaction(group, channel, target, &name).await?;
            Text(tally(target, &name, state.count))
        }
        Request::Unreact(target, name) => {
            let state = client.remove_reaction(group, channel, target, &name).await?;
            Text(tally(target, &name, state.count))
        }
        Request::Reactors(target, name) => Text(reactors(client, room, target, &name).await?),
        Request::Thread(target, action) => threads::execute(client, room, target, action).await?,
        Request::Threads => Text(threads::list(client).await?),
        Request::Pins => threads::pins(client, room).await?,
        Request::Signal(signal) => {
            // A signal with recipients has no channel, so it reaches them wherever they are online.
            let channel = signal.users.is_empty().then_some(channel);
            client.signal(group, channel, signal).await?;
            CommandResult::Empty
        }
        Request::Hide(Position { epoch, seq }) => {
            client.hide(group, channel, epoch, vec![seq]).await?;
            CommandResult::Hidden(seq)
        }
        Request::Online(users) => Text(presence::online(client, group, users).await?),
        Request::List => Text(channel_list::list(client).await?),
        Request::ReadAll => Text(channel_list::read_all(client).await?),
        Request::Notifications(command) => Text(notifications::execute(client, room, command).await?),
        Request::Unread => Text(unread(client, group).await?),
        Request::Read => {
            read_all(client, group, channel).await?;
            Text(format!("{} marked as read", token(channel.as_str())))
        }
        Request::Block(user) => {
            client.block(&user).await?;
            Text(format!("{} is blocked", token(user.as_str())))
        }
        Request::Unblock(user) => {
            client.unblock(&user).await?;
            Text(format!("{} is unblocked", token(user.as_str())))
        }
        Request::Kick(user) => {
            let summary = format!("{} is kicked", token(user.as_str()));
            fenced(summary, &client.kick(group, &user).await?)
        }
        Request::Ban(user) => {
            let summary = format!("{} is banned", token(user.as_str()));
            fenced(summary, &client.ban(group, &user, BanOptions::default()).await?)
        }
        Request::Unban(user) => {
            client.unban(group, &user).await?;
            Text(format!("{} may join again", token(user.as_str())))
        }
        Request::Report(target, reason) => {
            client.report(group, channel, target, reason).await?;
            Text(format!("{} is reported", target.seq))
        }
        Request::Mute(user, span) => mute(client, group, &user, span).await?,
    })
}

async fn mute(
    client: &Client,
    group: &GroupId,
    user: &UserId,
    span: Duration,
) -> Result<CommandResult, RequestError> {
    let name = token(user.as_str());
    if span.is_zero() {
        let message = format!("{name} may send again");
        return Ok(fenced(message, &client.mute_until(group, user, 0).await?));
    }
    let message = format!("{name} is muted for {}", datetime::format_duration(span));
    Ok(fenced(message, &client.mute(group, user, span).await?))
}

/// A reaction's current count, which is ahead of the published one.
fn tally(target: Position, reaction: &str, count: u64) -> String {
    format!("{} has {} {count}", target.seq, token(reaction))
}

/// Renders a reaction's count, and the first page of its reactors.
async fn reactors(
    client: &Client,
    room: &Room,
    target: Position,
    reaction: &str,
) -> Result<String, RequestError> {
    let Room { group, channel } = room;
    let page = client.reactors(group, channel, target, reaction, None, 0).await?;
    let mut names: Vec<String> = page.users.iter().map(|user| token(user.as_str())).collect();
    names.extend(page.next.map(|_| "…".to_owned()));
    let colon = if names.is_empty() { "" } else { ": " };
    Ok(tally(target, reaction, page.count) + colon + &names.join(", "))
}

/// A channel's epoch, which any page of its history carries.
async fn epoch_of(client: &Client, group: &GroupId, channel: &ChannelId) -> Result<Epoch, RequestError> {
    let first = client.history(group, channel, Anchor::Seq(Seq(0)), Direction::After, 1);
    Ok(first.await?.epoch)
}

/// The confirmation of a kick, ban or mute, with the channels in which it is still pending.
fn fenced(message: String, fenced: &Fenced) -> CommandResult {
    let names: Vec<String> = fenced
        .pending
        .iter()
        .map(|channel| token(channel.as_str()))
        .collect();
    CommandResult::Text(match (fenced.is_done(), fenced.more) {
        (true, _) => message,
        (false, 0) => format!("{message}, but not yet in {}", names.join(", ")),
        (false, more) => format!("{message}, but not yet in {} and {more} more", names.join(", ")),
    })
}

/// Fetches the current state of a quoted message, or the reason why it cannot be shown.
pub(super) async fn fetch_original(client: Client, room: Room, quote: Quote) -> ReadResult {
    let Position { epoch, seq } = quote.position;
    let channel = quote.channel.unwrap_or(room.channel);
    let (read, hidden) = tokio::join!(
        client.messages_annotated(&room.group, &channel, epoch, vec![seq]),
        history::hidden(&client, &room.group, &channel, quote.position, seq.next()),
    );
    let label = format!("{seq} in {}", token(channel.as_str()));
    if hidden.is_ok_and(|hidden| hidden.contains(&seq)) {
        return ReadResult::Text(vec![format!("{label} is hidden from you")]);
    }
    match read {
        Ok(page) => match page.into_entries().next() {
            Some(entry) => ReadResult::Original(label, Box::new(entry)),
            None => ReadResult::Text(vec![format!("{label} is gone")]),
        },
        Err(error) => ReadResult::Text(vec![format!("{label} cannot be read: {}", error.text)]),
    }
}

/// Waits for [`HIDDEN_POLL_INTERVAL`], and then reads which messages from `from` on the user has hidden, on any device. The list is empty
/// if the request fails.
pub(super) async fn poll_hidden(client: Client, room: Room, from: Position) -> (Epoch, Vec<Seq>) {
    tokio::time::sleep(HIDDEN_POLL_INTERVAL).await;
    let hidden = history::hidden(&client, &room.group, &room.channel, from, Seq(u64::MAX)).await;
    (from.epoch, hidden.unwrap_or_default())
}

/// The result of a background read.
#[derive(Debug)]
pub(super) enum ReadResult {
    Text(Vec<String>),
    Original(String, Box<AnnotatedEntry>),
    Mentions(Vec<Mention>),
    /// Messages that are printed again, or late, because of a skip.
    Current(Epoch, Vec<AnnotatedEntry>),
    /// The response to `/history`: the messages up to a position.
    History(Position, History),
}

/// Reads the messages up to a position, for `/history`.
pub(super) async fn history_up_to(client: Client, room: Room, last: Position) -> ReadResult {
    match History::read(
        &client,
        &room.group,
        &room.channel,
        last,
        PrefetchedHistory::default(),
    )
    .await
    {
        Ok(history) => ReadResult::History(last, history),
        Err(failure) => {
            let reason = failure.why.unwrap_or(failure.what);
            ReadResult::Text(vec![format!("not done: /history\n     why: {reason}")])
        }
    }
}

/// Reads the unread counts of all channels of the group.
async fn all_unread(client: &Client, group: &GroupId) -> Result<Vec<UnreadChannel>, RequestError> {
    let mut after = None;
    let mut channels = Vec::new();
    loop {
        let page = client.unread(group, after.as_ref()).await?;
        channels.extend(page.channels);
        after = channels.last().map(|last: &UnreadChannel| last.channel.clone());
        if !page.more {
            return Ok(channels);
        }
    }
}

/// Reads the totals of the user's other groups that have unread messages.
async fn other_unread(client: &Client, group: &GroupId) -> Result<Vec<GroupTotal>, RequestError> {
    let mut after = None;
    let mut groups = Vec::new();
    loop {
        let page = client.unread_groups(after.as_ref()).await?;
        after = page.groups.last().map(|last| last.group.clone());
        groups.extend(
            page.groups
                .into_iter()
                .filter(|total| total.unread > 0 && total.group != *group),
        );
        if !page.more {
            return Ok(groups);
        }
    }
}

/// Renders the unread counts: per channel, the group's total, and other groups. Hidden channels are omitted.
async fn unread(client: &Client, group: &GroupId) -> Result<String, RequestError> {
    let mut channels = all_unread(client, group).await?;
    let mut list = ChannelList::default();
    client.refresh_list(&mut list).await?;
    channels.retain(|unread| !list.get(group, &unread.channel).is_some_and(|row| row.hidden));
    let groups = other_unread(client, group).await?;
    let total: u64 = channels.iter().map(|channel| channel.unread).sum();
    let unread = channels.iter().filter(|channel| channel.unread > 0);
    let line = |channel: &UnreadChannel| format!("{:>7} {}", channel.unread, token(channel.channel.as_str()));
    let others = groups
        .iter()
        .map(|other| format!("{:>7} in {}", other.unread, token(other.group.as_str())));
    let lines = unread.map(line).chain([format!("{total:>7} unread")]);
    Ok(lines.chain(others).collect::<Vec<_>>().join("\n"))
}

/// Marks the channel as read up to its end.
async fn read_all(client: &Client, group: &GroupId, channel: &ChannelId) -> Result<(), RequestError> {
    let channels = all_unread(client, group).await?;
    if let Some(row) = channels.into_iter().find(|row| row.channel == *channel) {
        let position = Position {
            epoch: row.epoch,
            seq: row.head,
        };
        let generation = row.read.generation;
        let read = ReadUpTo { position, generation };
        client.mark_read(group, channel, read).await?;
    }
    Ok(())
}

/// Lists the user's groups.
pub(super) async fn groups(client: Client, room: Room) -> ReadResult {
    let mut after = None;
    let mut lines = Vec::new();
    loop {
        let page = match client.groups(after.as_ref()).await {
            Ok(page) => page,
            Err(error) => {
                lines.push(format!("not done: /groups\n     why: {}", error.text));
                return ReadResult::Text(lines);
            }
        };
        for group in &page.groups {
            let suffix = if *group == room.group { " (this one)" } else { "" };
            lines.push(format!("{}{suffix}", token(group.as_str())));
        }
        after = page.groups.last().cloned();
        if !page.more {
            return ReadResult::Text(lines);
        }
    }
}

/// Lists the channels of the current group.
pub(super) async fn channels(client: Client, room: Room) -> ReadResult {
    let mut after = None;
    let mut lines = Vec::new();
    loop {
        let page = match client.channels(&room.group, after.as_ref()).await {
            Ok(page) => page,
            Err(error) => {
                lines.push(format!("not done: /channels\n     why: {}", error.text));
                return ReadResult::Text(lines);
            }
        };
        for info in &page.channels {
            let is_default = page.default_channel.as_ref() == Some(&info.channel);
            let tags = [
                (is_default, " (default)"),
                (info.private, " (private)"),
                (info.archived, " (archived)"),
            ];
            let tags = tags.iter().filter(|(is_set, _)| *is_set).map(|(_, tag)| *tag);
            lines.push(format!(
                "{}{}",
                token(info.channel.as_str()),
                tags.collect::<String>()
            ));
        }
        after = page.channels.last().map(|info| info.channel.clone());
        if !page.more {
            return ReadResult::Text(lines);
        }
    }
}

/// Reads up to [`MENTIONS`] of the user's mentions in the group, except those in hidden messages.
pub(super) async fn mentions(client: Client, room: Room) -> ReadResult {
    let mut since = String::new();
    let mut shown = Vec::new();
    for _ in 0..MENTION_PAGES_MAX {
        let page = match client.mentions(&room.group, &since, MENTIONS).await {
            Ok(page) => page,
            Err(error) => {
                return ReadResult::Text(vec![format!("not done: /mentions\n     why: {}", error.text)]);
            }
        };
        shown.extend(without_hidden(&client, &room.group, page.mentions).await);
        if !page.more || page.missing > 0 || shown.len() >= MENTIONS as usize {
            break;
        }
        since = page.next;
    }
    shown.truncate(MENTIONS as usize);
    ReadResult::Mentions(shown)
}

/// Drops the mentions in hidden messages. If a channel cannot be checked, its mentions are kept, since they reveal no message text.
async fn without_hidden(client: &Client, group: &GroupId, mut mentions: Vec<Mention>) -> Vec<Mention> {
    let mut ranges = BTreeMap::new();
    for mention in &mentions {
        let Position { epoch, seq } = mention.position;
        let range = ranges
            .entry((mention.channel.clone(), epoch))
            .or_insert((seq, seq));
        *range = (seq.min(range.0), seq.max(range.1));
    }
    let reads = ranges
        .into_iter()
        .map(|((channel, epoch), (seq, last))| async move {
            let hidden = history::hidden(client, group, &channel, Position { epoch, seq }, last.next()).await;
            let seqs = hidden.unwrap_or_default().into_iter();
            seqs.map(move |seq| (channel.clone(), Position { epoch, seq }))
        });
    let hidden: BTreeSet<_> = join_all(reads).await.into_iter().flatten().collect_tree();
    mentions.retain(|mention| !hidden.contains(&(mention.channel.clone(), mention.position)));
    mentions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_of_a_rejection_is_shown_without_control_characters() {
        let failure = CommandError::from(RequestError {
            code: Some(Code::Rejected),
            number: Code::Rejected.number(),
            class: Class::Fatal,
            text: "no\x1b[2J\nlinks (rejected)".to_owned(),
            outcome_unknown: false,
        });
        assert_eq!(failure.reason, r"no\u{1b}[2J\nlinks (rejected)");
    }
}
