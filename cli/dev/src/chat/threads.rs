//! The commands for threads and pinned messages.

use throng_client::{
    AnnotatedEntry, Class, Client, Code, Direction, Draft, Mentions, OutgoingMessage, Position, RequestError,
    Seq, UserThread,
};
use tokio::time::timeout;

use super::execute::CommandResult;
use super::names::token;
use super::{RETRY_TIMEOUT, Room, history};

/// The maximum number of replies that `/thread` shows.
const REPLIES_MAX: u32 = 100;

/// A command that takes the number of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Action {
    Reply(Mentions, String),
    /// Shows the thread, and marks it as read.
    Show,
    Follow(bool),
    Pin(bool),
}

pub(super) async fn execute(
    client: &Client,
    room: &Room,
    target: Position,
    action: Action,
) -> Result<CommandResult, RequestError> {
    let Room { group, channel } = room;
    let text = match action {
        Action::Pin(true) => {
            client.pin_message(group, channel, target).await?;
            format!("{} is pinned", target.seq)
        }
        Action::Pin(false) => {
            client.unpin_message(group, channel, target).await?;
            format!("{} is not pinned", target.seq)
        }
        Action::Follow(true) => {
            let root = root_of(client, room, target).await?;
            client.follow_thread(group, channel, root).await?;
            format!("you follow thread {}", root.seq)
        }
        Action::Follow(false) => {
            let root = root_of(client, room, target).await?;
            client.unfollow_thread(group, channel, root).await?;
            format!("you do not follow thread {}", root.seq)
        }
        Action::Reply(mentions, text) => {
            let root = root_of(client, room, target).await?;
            let reply = OutgoingMessage::from(Draft::from(text).mentioning(mentions));
            let ack = client.reply(group, channel, root, reply);
            return Ok(CommandResult::Stored(ack.await?.seq));
        }
        Action::Show => return show(client, room, root_of(client, room, target).await?).await,
    };
    Ok(CommandResult::Text(text))
}

async fn message(client: &Client, room: &Room, at: Position) -> Result<Option<AnnotatedEntry>, RequestError> {
    let read = client.messages_annotated(&room.group, &room.channel, at.epoch, vec![at.seq]);
    Ok(read.await?.into_entries().next())
}

/// The number of a reply stands for its thread.
async fn root_of(client: &Client, room: &Room, target: Position) -> Result<Position, RequestError> {
    let root = message(client, room, target)
        .await?
        .and_then(|message| message.annotations.thread_root);
    let seq = root.unwrap_or(target.seq);
    Ok(Position { seq, ..target })
}

async fn show(client: &Client, room: &Room, root: Position) -> Result<CommandResult, RequestError> {
    let Room { group, channel } = room;
    let page = client
        .thread(group, channel, root, Seq(0), Direction::Before, REPLIES_MAX)
        .await?;
    let Some(last) = page.messages.last().map(|last| last.entry.seq) else {
        return Ok(CommandResult::Text(format!("{} has no replies", root.seq)));
    };
    match client.mark_thread_read(group, channel, root, last).await {
        // An older cluster has no read positions in threads.
        Err(error) if error.code != Some(Code::NotSupported) => return Err(error),
        _ => {}
    }
    let part = page.next.map_or("", |_| ", newest replies");
    let messages = message(client, room, root)
        .await?
        .into_iter()
        .chain(page.messages);
    let visible = without_hidden(client, room, messages.collect()).await;
    Ok(CommandResult::Messages(
        format!("thread {}{part}:", root.seq),
        visible,
    ))
}

pub(super) async fn pins(client: &Client, room: &Room) -> Result<CommandResult, RequestError> {
    let mut pins = without_hidden(client, room, client.pins(&room.group, &room.channel).await?).await;
    // The latest pin is printed last, like all other output.
    pins.reverse();
    let heading = if pins.is_empty() {
        "no pinned messages"
    } else {
        "pinned messages:"
    };
    Ok(CommandResult::Messages(heading.to_owned(), pins))
}

/// Drops the messages that the user has hidden. If those cannot be read, all are shown, as in the history.
async fn without_hidden(
    client: &Client,
    room: &Room,
    mut messages: Vec<AnnotatedEntry>,
) -> Vec<AnnotatedEntry> {
    if let Some(first) = messages.iter().map(AnnotatedEntry::position).min() {
        let hidden = history::hidden(client, &room.group, &room.channel, first, Seq(u64::MAX));
        let hidden = hidden.await.unwrap_or_default();
        messages.retain(|message| !hidden.contains(&message.entry.seq));
    }
    messages
}

/// Renders the user's threads, with the latest reply last.
pub(super) async fn list(client: &Client) -> Result<String, RequestError> {
    let mut list = client.thread_list();
    let timed_out = |_| RequestError {
        code: None,
        number: 0,
        class: Class::Retryable,
        text: "request timed out".to_owned(),
        outcome_unknown: false,
    };
    timeout(RETRY_TIMEOUT, list.changed())
        .await
        .map_err(timed_out)??;
    let total = format!("{:>7} unread in threads; badge {}", list.unread(), list.badge());
    let lines: Vec<String> = list.threads().iter().rev().map(line).chain([total]).collect();
    Ok(lines.join("\n"))
}

fn line(thread: &UserThread) -> String {
    let (group, channel) = (token(thread.group.as_str()), token(thread.channel.as_str()));
    let mentions = match thread.mentions {
        0 => String::new(),
        count => format!(" (@{count})"),
    };
    let state = if thread.following { "" } else { " (not followed)" };
    format!(
        "{:>7} {group}/{channel} thread {}{mentions}{state}",
        thread.unread, thread.root.seq
    )
}
