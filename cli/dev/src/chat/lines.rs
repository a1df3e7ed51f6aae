//! Parses an input line into a message or a slash command.

use std::time::Duration;

use throng_client::{
    Change, ChannelId, Mentions, NameError, ReportReason, RoleId, SearchQuery, Seq, UserGroupId, UserId,
};

use super::commands::{unknown, usage};
use super::names::parse_token;
use super::notifications::{self, parse_notify, parse_quiet};
use super::threads::Action;
use super::{TYPING, search};

/// A parsed input line.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Line {
    Message(String),
    /// A message that quotes the one with this number.
    Quote(Seq, String),
    /// A message that quotes one in another channel.
    QuoteIn(ChannelId, Seq, String),
    /// A message with mentions.
    Mention(Mentions, String),
    /// A low-priority message.
    LowPriority(String),
    /// A message that does not count as unread.
    Uncounted(String),
    /// A message without a push notification.
    Silent(String),
    /// A message with a push text.
    Push {
        push_text: String,
        text: String,
    },
    /// A signal with its recipients, content type and body. Without recipients, it goes to the channel's subscribers.
    Signal(Vec<UserId>, String, String),
    /// A message for these members only.
    Targeted(Vec<UserId>, String),
    /// A message with the file at this path, and its caption.
    Attach(String, String),
    /// Downloads the files of a message into a directory.
    Save(Seq, String),
    /// A reaction to the message with this number.
    React(Seq, String),
    Unreact(Seq, String),
    /// Lists the users who have added a reaction.
    Reactors(Seq, String),
    /// A command for the thread or the pin of the message with this number.
    Thread(Seq, Action),
    /// Lists the user's threads.
    Threads,
    /// Shows the pinned messages.
    Pins,
    /// Lists the group's channels.
    Channels,
    /// Lists the user's groups.
    Groups,
    /// Shows the user's channel list across all groups.
    List,
    /// Marks all channels as read.
    ReadAll,
    /// Shows unread counts.
    Unread,
    /// Marks this channel as read.
    Read,
    /// Notification settings or devices.
    Notifications(notifications::Command),
    Block(UserId),
    Unblock(UserId),
    Kick(UserId),
    Ban(UserId),
    Unban(UserId),
    Report(Seq, ReportReason),
    Mute(UserId, Duration),
    /// An edit, recall, deletion or key-value change of the message with this number.
    Change(Seq, Change),
    /// Sends a typing indicator.
    Typing,
    /// Whether these users are online; without any, the group's members.
    Online(Vec<UserId>),
    /// Lists the user's mentions.
    Mentions,
    Search(SearchQuery),
    /// The next page of the last search.
    NextResults,
    /// The messages before a position.
    History(Seq),
    /// Hides a message from the user.
    Hide(Seq),
    /// Help for all commands, or for the named one.
    Help(Option<String>),
    /// An invalid command, with the error to print.
    Invalid(String),
}

/// Parses a line. A leading `//` escapes a message that begins with a slash.
pub(super) fn parse(line: &str) -> Line {
    match line.strip_prefix('/') {
        None => Line::Message(line.to_owned()),
        Some(message) if message.starts_with('/') => Line::Message(message.to_owned()),
        Some(command) => parse_command(command).unwrap_or_else(Line::Invalid),
    }
}

/// A parsed command, or the error to print.
type ParseResult = Result<Line, String>;

/// The argument of a command that takes one user.
fn single_user(name: &str, rest: &str) -> Result<UserId, String> {
    match member(name, rest)? {
        (user, "") => Ok(user),
        _ => Err(usage(name)),
    }
}

fn parse_command(command: &str) -> ParseResult {
    let (name, rest) = split_word(command);
    // Returns `line` if no arguments follow the command, and its usage otherwise.
    let without_args = |line| {
        if rest.trim().is_empty() {
            Ok(line)
        } else {
            Err(usage(name))
        }
    };
    match name {
        "block" => single_user(name, rest).map(Line::Block),
        "unblock" => single_user(name, rest).map(Line::Unblock),
        "kick" => single_user(name, rest).map(Line::Kick),
        "ban" => single_user(name, rest).map(Line::Ban),
        "unban" => single_user(name, rest).map(Line::Unban),
        "mute" => {
            let (user, seconds) = member(name, rest)?;
            match seconds.parse() {
                Ok(seconds) => Ok(Line::Mute(user, Duration::from_secs(seconds))),
                Err(_) => Err(format!("{}; SECONDS is a whole number", usage(name))),
            }
        }
        TYPING => without_args(Line::Typing),
        "online" => parse_online(rest),
        "history" => match rest.trim().parse() {
            Ok(before) => Ok(Line::History(Seq(before))),
            Err(_) => Err(usage(name)),
        },
        "search" if rest.trim().is_empty() => Ok(Line::NextResults),
        "search" => search::parse(rest).map(Line::Search),
        "mentions" => without_args(Line::Mentions),
        "threads" => without_args(Line::Threads),
        "pins" => without_args(Line::Pins),
        "channels" => without_args(Line::Channels),
        "groups" => without_args(Line::Groups),
        "list" => without_args(Line::List),
        "readall" => without_args(Line::ReadAll),
        "unread" => without_args(Line::Unread),
        "read" => without_args(Line::Read),
        "notify" => parse_notify(rest).map(Line::Notifications),
        "quiet" => parse_quiet(rest).map(Line::Notifications),
        "devices" => without_args(Line::Notifications(notifications::Command::Devices)),
        "help" => match split_word(rest) {
            ("", _) => Ok(Line::Help(None)),
            (command, _) => Ok(Line::Help(Some(command.to_owned()))),
        },
        "low" => text(name, rest).map(Line::LowPriority),
        "uncounted" => text(name, rest).map(Line::Uncounted),
        "silent" => plain_text(name, rest).map(Line::Silent),
        "attach" => match self::name(rest, char::is_whitespace) {
            (path, _) if path.is_empty() => Err(usage(name)),
            (path, caption) => Ok(Line::Attach(path, caption.trim_start().to_owned())),
        },
        "push" => parse_push(rest),
        "signal" => parse_signal(Vec::new(), rest),
        "all" => {
            let all = Mentions {
                all: true,
                ..Mentions::default()
            };
            mention(all, text(name, rest)?)
        }
        "to" | "mention" | "role" | "usergroup" => parse_message(name, rest),
        "hide" | "modify" | "recall" | "delete" | "set" | "unset" | "quote" | "react" | "unreact"
        | "reactors" | "report" | "save" | "reply" | "thread" | "follow" | "unfollow" | "pin" | "unpin" => {
            parse_change(name, rest)
        }
        _ => Err(unknown(name)),
    }
}

/// Splits off the first word. The rest keeps all whitespace but the separator.
fn split_word(text: &str) -> (&str, &str) {
    let text = text.trim_start();
    text.split_once(char::is_whitespace).unwrap_or((text, ""))
}

/// The rest of the line, which must not be empty.
fn text(name: &str, rest: &str) -> Result<String, String> {
    match rest.is_empty() {
        true => Err(usage(name)),
        false => Ok(rest.to_owned()),
    }
}

/// The text of a message, which must not be a second command.
fn plain_text(name: &str, rest: &str) -> Result<String, String> {
    match rest.trim_start().strip_prefix('/') {
        None => text(name, rest),
        Some(escaped) if escaped.starts_with('/') => Ok(escaped.to_owned()),
        Some(_) => Err(format!(
            "/{name} cannot be combined with another command; write // for a text that begins with a slash"
        )),
    }
}

/// Splits off a name, which is either bare or quoted as chat prints unusual names.
pub(super) fn name(text: &str, ends: impl Fn(char) -> bool) -> (String, &str) {
    let text = text.trim_start();
    if let Some((name, rest)) = parse_token(text)
        && rest.chars().next().is_none_or(&ends)
    {
        return (name, rest);
    }
    let end = text.find(ends).unwrap_or(text.len());
    (text[..end].to_owned(), &text[end..])
}

/// Parses a user name, and returns it with the trimmed rest of the line.
fn member<'a>(command: &str, rest: &'a str) -> Result<(UserId, &'a str), String> {
    match name(rest, char::is_whitespace) {
        (name, _) if name.is_empty() => Err(usage(command)),
        (name, rest) => Ok((valid_name(UserId::new(&name), "user")?, rest.trim())),
    }
}

/// Splits off a comma-separated list of names.
fn names(rest: &str) -> (Vec<String>, &str) {
    let mut names = Vec::new();
    let mut rest = rest;
    loop {
        let (next, tail) = name(rest, |c| c == ',' || c.is_whitespace());
        names.push(next);
        match tail.strip_prefix(',') {
            Some(more) => rest = more,
            None => {
                let mut text = tail.chars();
                text.next();
                return (names, text.as_str());
            }
        }
    }
}

/// Turns the error of an invalid name into a message. `kind` is the kind of name, such as `user`.
pub(super) fn valid_name<T>(name: Result<T, NameError>, kind: &str) -> Result<T, String> {
    name.map_err(|error| format!("invalid {kind} name: {error}"))
}

fn parse_online(rest: &str) -> ParseResult {
    match names(rest) {
        _ if rest.trim().is_empty() => Ok(Line::Online(Vec::new())),
        (names, after) if after.trim().is_empty() => {
            let users = names.iter().map(|name| valid_name(UserId::new(name), "user"));
            users.collect::<Result<_, _>>().map(Line::Online)
        }
        _ => Err(usage("online")),
    }
}

/// Parses `TYPE TEXT` into a signal for `users`, or for the channel if there are none.
fn parse_signal(users: Vec<UserId>, rest: &str) -> ParseResult {
    match split_word(rest) {
        ("", _) => Err(usage("signal")),
        (kind, text) => Ok(Line::Signal(users, kind.to_owned(), text.to_owned())),
    }
}

/// Parses `/to`, `/mention`, `/role` and `/usergroup`: the names, and then the text verbatim.
fn parse_message(command: &str, rest: &str) -> ParseResult {
    let (names, message) = names(rest);
    let message = text(command, message)?;
    let users = || {
        let users = names.iter().map(|name| valid_name(UserId::new(name), "user"));
        users.collect::<Result<Vec<_>, _>>()
    };
    let mut mentions = Mentions::default();
    match command {
        "to" => {
            return match message.strip_prefix('/').map(split_word) {
                Some(("signal", signal)) => parse_signal(users()?, signal),
                _ => Ok(Line::Targeted(users()?, message)),
            };
        }
        "mention" => mentions.users = users()?,
        "role" => mentions.roles = vec![valid_name(RoleId::new(&names.join(",")), "role")?],
        _ => mentions.user_groups = vec![valid_name(UserGroupId::new(&names.join(",")), "user group")?],
    }
    mention(mentions, message)
}

/// A message with mentions. If the text starts with `/reply` it is a reply, and with `/modify` an edit that replaces the mentions.
fn mention(mentions: Mentions, text: String) -> ParseResult {
    let command = text.strip_prefix('/').and_then(|text| text.split_once(' '));
    let Some((name @ ("modify" | "reply"), rest)) = command else {
        return Ok(Line::Mention(mentions, text));
    };
    match parse_change(name, rest)? {
        Line::Thread(seq, Action::Reply(_, text)) => Ok(Line::Thread(seq, Action::Reply(mentions, text))),
        Line::Change(seq, Change::Modify { body, .. }) => {
            let mentions = Some(Box::new(mentions));
            Ok(Line::Change(seq, Change::Modify { body, mentions }))
        }
        other => Ok(other),
    }
}

/// Parses the commands that take a message number. A body or a value is the rest of the line, verbatim.
fn parse_change(command: &str, rest: &str) -> ParseResult {
    let (number, tail) = split_word(rest);
    let Ok(seq) = number.parse().map(Seq) else {
        return match command {
            "quote" => parse_quote(rest),
            _ => Err(format!("{}; N is the number before the message", usage(command))),
        };
    };
    let expand = |set, remove| Line::Change(seq, Change::Expand { set, remove });
    let reaction = || match name(tail.trim_end(), char::is_whitespace) {
        (reaction, "") => Ok(reaction),
        _ => Err(usage(command)),
    };
    match (command, tail.trim().is_empty()) {
        ("recall", true) => Ok(Line::Change(seq, Change::Recall)),
        ("delete", true) => Ok(Line::Change(seq, Change::Delete)),
        ("save", _) => match name(tail.trim_end(), char::is_whitespace) {
            (directory, "") => Ok(Line::Save(seq, directory)),
            _ => Err(usage(command)),
        },
        ("hide", true) => Ok(Line::Hide(seq)),
        ("report", true) => Ok(Line::Report(seq, ReportReason::Other)),
        ("report", false) => match ReportReason::from_name(tail.trim()) {
            Some(reason) => Ok(Line::Report(seq, reason)),
            None => Err(format!("{}; /help report lists the reasons", usage(command))),
        },
        ("reply", false) => Ok(Line::Thread(
            seq,
            Action::Reply(Mentions::default(), plain_text(command, tail)?),
        )),
        ("thread", true) => Ok(Line::Thread(seq, Action::Show)),
        ("follow" | "unfollow", true) => Ok(Line::Thread(seq, Action::Follow(command == "follow"))),
        ("pin" | "unpin", true) => Ok(Line::Thread(seq, Action::Pin(command == "pin"))),
        ("quote", false) => Ok(Line::Quote(seq, tail.to_owned())),
        ("react", false) => reaction().map(|reaction| Line::React(seq, reaction)),
        ("unreact", false) => reaction().map(|reaction| Line::Unreact(seq, reaction)),
        ("reactors", false) => reaction().map(|reaction| Line::Reactors(seq, reaction)),
        ("modify", false) => {
            let body = tail.to_owned().into();
            let mentions = None;
            Ok(Line::Change(seq, Change::Modify { body, mentions }))
        }
        ("set", false) => match tail.split_once(' ') {
            Some((key, value)) => Ok(expand(vec![(key.to_owned(), value.to_owned())], Vec::new())),
            None => Err(usage(command)),
        },
        ("unset", false) if !tail.contains(' ') => Ok(expand(Vec::new(), vec![tail.to_owned()])),
        _ => Err(usage(command)),
    }
}

fn parse_push(rest: &str) -> ParseResult {
    let (push_text, body) = rest.split_once('|').unwrap_or_default();
    Ok(Line::Push {
        push_text: text("push", push_text.trim())?,
        text: plain_text("push", body.trim_start())?,
    })
}

/// Parses `/quote CHANNEL N TEXT`.
fn parse_quote(rest: &str) -> ParseResult {
    let (channel, tail) = name(rest, char::is_whitespace);
    let (number, text) = split_word(tail);
    match number.parse() {
        Ok(seq) if !text.is_empty() => {
            let channel = valid_name(ChannelId::new(&channel), "channel")?;
            Ok(Line::QuoteIn(channel, Seq(seq), text.to_owned()))
        }
        _ => Err(usage("quote")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn online_takes_a_list_of_users_or_none() {
        assert_eq!(parse("/online"), Line::Online(Vec::new()));
        assert!(matches!(parse("/online ann,bob"), Line::Online(users) if users.len() == 2));
        assert!(matches!(parse("/online ann bob"), Line::Invalid(_)));
    }

    #[test]
    fn a_line_without_a_single_leading_slash_is_a_message() {
        assert_eq!(
            parse("hello /kick bob"),
            Line::Message("hello /kick bob".to_owned())
        );
        assert_eq!(parse("//etc"), Line::Message("/etc".to_owned()));
    }

    #[test]
    fn a_line_with_a_slash_is_a_command() {
        let user = |name: &str| UserId::new(name).unwrap();
        assert_eq!(
            parse("/quote 7 so  it is"),
            Line::Quote(Seq(7), "so  it is".to_owned())
        );
        assert_eq!(
            parse("/to bob,eve for  you"),
            Line::Targeted(vec![user("bob"), user("eve")], "for  you".to_owned())
        );
        assert_eq!(parse("/low so  it is"), Line::LowPriority("so  it is".to_owned()));
        assert_eq!(
            parse("/uncounted so  it is"),
            Line::Uncounted("so  it is".to_owned())
        );
        assert_eq!(parse("/silent so it is"), Line::Silent("so it is".to_owned()));
        let (push_text, text) = ("a poll".to_owned(), "tea | coffee".to_owned());
        assert_eq!(
            parse("/push a poll | tea | coffee"),
            Line::Push { push_text, text }
        );
        for incomplete in ["/push a poll", "/push a poll |", "/push | tea"] {
            assert_eq!(parse(incomplete), Line::Invalid(usage("push")));
        }
        let signal = |kind: &str, text: &str| Line::Signal(Vec::new(), kind.to_owned(), text.to_owned());
        assert_eq!(
            parse("/signal call now  or never"),
            signal("call", "now  or never")
        );
        assert_eq!(parse("/signal call"), signal("call", ""));
        assert_eq!(
            parse("/to bob,eve /signal call now  or never"),
            Line::Signal(
                vec![user("bob"), user("eve")],
                "call".to_owned(),
                "now  or never".to_owned()
            )
        );
        assert_eq!(
            parse("/to bob /signals are red"),
            Line::Targeted(vec![user("bob")], "/signals are red".to_owned())
        );
        // Some keyboard layouts produce no-break spaces.
        assert_eq!(parse("/signal\u{a0}call\u{a0}now"), signal("call", "now"));
        assert_eq!(
            parse("/low\u{a0}so it is"),
            Line::LowPriority("so it is".to_owned())
        );
        assert_eq!(
            parse("/quote hall 7 so  it is"),
            Line::QuoteIn(ChannelId::new("hall").unwrap(), Seq(7), "so  it is".to_owned())
        );
        assert_eq!(parse("/react 7 👍"), Line::React(Seq(7), "👍".to_owned()));
        assert_eq!(parse("/channels"), Line::Channels);
        assert_eq!(parse("/groups"), Line::Groups);
        assert_eq!(parse("/list"), Line::List);
        assert_eq!(parse("/readall"), Line::ReadAll);
        assert_eq!((parse("/unread"), parse("/read")), (Line::Unread, Line::Read));
        assert_eq!(parse("/kick bob"), Line::Kick(user("bob")));
        assert_eq!(parse("/mentions"), Line::Mentions);
        assert_eq!(parse("/hide 7"), Line::Hide(Seq(7)));
        assert!(matches!(parse("/hide that"), Line::Invalid(_)));
        assert_eq!(
            parse("/mute bob 60"),
            Line::Mute(user("bob"), Duration::from_secs(60))
        );
        assert_eq!(parse("/mute  bob  0 "), Line::Mute(user("bob"), Duration::ZERO));
        assert_eq!(parse("/typing"), Line::Typing);
        assert_eq!(parse("/help"), Line::Help(None));
        assert_eq!(parse("/help kick"), Line::Help(Some("kick".to_owned())));
    }

    #[test]
    fn a_ban_takes_a_user_and_a_report_an_optional_reason() {
        let user = |name: &str| UserId::new(name).unwrap();
        assert_eq!(parse("/ban bob"), Line::Ban(user("bob")));
        assert_eq!(parse("/unban bob"), Line::Unban(user("bob")));
        assert_eq!(parse("/report 7 spam"), Line::Report(Seq(7), ReportReason::Spam));
        assert_eq!(parse("/report 7"), Line::Report(Seq(7), ReportReason::Other));
    }

    #[test]
    fn names_that_are_printed_in_quotes_are_typed_in_quotes() {
        let user = |name: &str| UserId::new(name).unwrap();
        assert_eq!(parse("/kick \"Ann Lee\""), Line::Kick(user("Ann Lee")));
        assert_eq!(
            parse("/kick \"demo\\u{a0}(the app)\""),
            Line::Kick(user("demo\u{a0}(the app)"))
        );
        assert_eq!(
            parse("/mute \"Ann Lee\" 60"),
            Line::Mute(user("Ann Lee"), Duration::from_secs(60))
        );
        assert_eq!(
            parse("/to \"Lee, Ann\",bob,李小龍 for  you"),
            Line::Targeted(
                vec![user("Lee, Ann"), user("bob"), user("李小龍")],
                "for  you".to_owned()
            )
        );
        // An unclosed quote is part of the name.
        assert_eq!(parse("/kick \"ann"), Line::Kick(user("\"ann")));
        let channel = ChannelId::new("the hall").unwrap();
        assert_eq!(
            parse("/quote \"the hall\" 7 look"),
            Line::QuoteIn(channel, Seq(7), "look".to_owned())
        );
    }

    #[test]
    fn mention_commands_apply_to_a_message_or_an_edit() {
        let mentions = |all, users: &[&str]| Mentions {
            all,
            users: users.iter().map(|name| UserId::new(name).unwrap()).collect(),
            ..Mentions::default()
        };
        assert_eq!(
            parse("/all come  here"),
            Line::Mention(mentions(true, &[]), "come  here".to_owned())
        );
        assert_eq!(
            parse("/mention bob look"),
            Line::Mention(mentions(false, &["bob"]), "look".to_owned())
        );
        let role = Mentions {
            roles: vec![RoleId::new("staff").unwrap()],
            ..Mentions::default()
        };
        assert_eq!(parse("/role staff look"), Line::Mention(role, "look".to_owned()));
        let expected = Mentions {
            user_groups: vec![UserGroupId::new("crew").unwrap()],
            ..Mentions::default()
        };
        assert_eq!(
            parse("/usergroup crew look"),
            Line::Mention(expected, "look".to_owned())
        );
        let modified = |mentions| Change::Modify {
            body: "look  there".into(),
            mentions,
        };
        assert_eq!(
            parse("/mention bob /modify 7 look  there"),
            Line::Change(Seq(7), modified(Some(Box::new(mentions(false, &["bob"])))))
        );
        assert_eq!(
            parse("/modify 7 look  there"),
            Line::Change(Seq(7), modified(None))
        );
    }

    #[test]
    fn an_invalid_command_is_not_sent_as_a_message() {
        let long = format!("/kick {}", "x".repeat(65));
        for line in [
            "/",
            "/kick",
            "/kick bob eve",
            "/mute bob",
            "/mute bob soon",
            "/mute bob -1",
            "/banish bob",
            "/report 7 boring",
            "/to bob",
            "/to bob /signal",
            "/mention bob",
            "/role staff",
            "/quote hall 7",
            "/quote hall seven look",
            "/react 7",
            "/react 7 two words",
            &long,
        ] {
            assert!(matches!(parse(line), Line::Invalid(_)), "{line}");
        }
    }

    #[test]
    fn a_change_takes_a_message_number_and_the_rest_of_the_line_verbatim() {
        let expand = |set: &[(&str, &str)], remove: &[&str]| Change::Expand {
            set: set
                .iter()
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
                .collect(),
            remove: remove.iter().map(|key| (*key).to_owned()).collect(),
        };
        let body = "two  spaces".into();
        for (line, seq, change) in [
            (
                "/modify 7 two  spaces",
                7,
                Change::Modify { body, mentions: None },
            ),
            ("/recall 7", 7, Change::Recall),
            ("/delete 12", 12, Change::Delete),
            ("/set 7 like 3 of 5", 7, expand(&[("like", "3 of 5")], &[])),
            ("/unset 7 like", 7, expand(&[], &["like"])),
        ] {
            assert_eq!(parse(line), Line::Change(Seq(seq), change), "{line}");
        }
        for line in [
            "/modify",
            "/modify 7",
            "/modify x y",
            "/quote 7",
            "/all",
            "/recall",
            "/recall 7 8",
            "/set 7 like",
            "/unset 7",
        ] {
            assert!(matches!(parse(line), Line::Invalid(_)), "{line}");
        }
    }

    #[test]
    fn a_push_option_takes_no_second_command() {
        assert_eq!(parse("/silent //etc"), Line::Silent("/etc".to_owned()));
        for combined in ["/silent /mention bob hi", "/push a poll | /all tea?"] {
            assert!(matches!(parse(combined), Line::Invalid(why) if why.contains("cannot be combined")));
        }
    }

    #[test]
    fn history_takes_one_number() {
        assert_eq!(parse("/history 516"), Line::History(Seq(516)));
        for wrong in ["/history", "/history -1", "/history 5 6"] {
            assert_eq!(parse(wrong), Line::Invalid("usage: /history N".to_owned()));
        }
    }
}
