//! `throng chat` with pasted and piped input, in a terminal, and during an outage.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Instant;

use rustix::process::Signal;
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use serde_json::{Value, json};

use crate::observed::processes;
use crate::support::{Cluster, Finished, PATIENCE, TempCluster, until};

/// A group that only one scenario uses, in the shared cluster.
#[derive(Debug, Clone, Copy)]
struct Town<'a> {
    cluster: &'a Cluster,
    group: &'a str,
}

#[test]
fn chat_works_with_files_pipes_and_terminals() {
    let cluster = &TempCluster::up(1);
    let town = |group| Town { cluster, group };
    pasted_lines_and_commands_take_effect_in_order(town("pasted"));
    the_initial_history_pages_past_invisible_entries(town("seen"));
    reactions_are_counted_listed_and_restricted(town("liked"));
    threads_are_answered_followed_and_read_and_messages_pinned(town("threaded"));
    a_file_is_attached_and_saved_without_overwriting(town("filed"));
    a_returning_member_creates_nothing_and_sends_each_request_once(town("known"));
    chat_joins_only_where_the_policy_and_access_list_allow(town("open"));
    a_chat_started_during_traffic_shows_each_message_once(town("busy"));
    a_line_truncated_by_the_terminal_is_not_sent(town("typed"));
    a_terminal_skips_and_shows_presence_while_a_pipe_gets_everything(town("hot"));
    notification_settings_are_set_shown_and_listed(town("quiet"));
    direct_chats_are_opened_by_name_listed_and_blocked(cluster);
    chat_falls_back_to_web_socket_and_reports_it(town("blocked"));
    chat_reports_an_outage_and_its_end(town("waiting"));
}

fn chat_command(town: Town<'_>, user: &str, channel: &str) -> Command {
    let args = [
        "chat",
        "--user",
        user,
        "--group",
        town.group,
        "--channel",
        channel,
    ];
    town.cluster.command(&args)
}

/// Runs chat to completion, with `lines` as its input.
fn chat(town: Town<'_>, user: &str, channel: &str, lines: &str) -> Finished {
    with_input(chat_command(town, user, channel), lines)
}

pub fn with_input(mut command: Command, lines: &str) -> Finished {
    let mut file = tempfile::tempfile().expect("a file");
    file.write_all(lines.as_bytes()).expect("written");
    std::io::Seek::rewind(&mut file).expect("rewound");
    Finished::of(command.stdin(file))
}

/// Calls the Server API at a path below the group.
fn api(town: Town<'_>, method: &str, path: &str, body: Value) -> Value {
    town.cluster
        .api(method, &format!("groups/{}{path}", town.group), body)
}

fn direct_chats_are_opened_by_name_listed_and_blocked(cluster: &Cluster) {
    let direct = |user: &str, peer: &str, lines: &str| {
        with_input(cluster.command(&["chat", "--user", user, "--with", peer]), lines)
    };
    direct("ida", "joe", "").fails("who has signed in before");
    let notes = |line| direct("joe", "ida", line).exits(0).stderr;
    direct("kay", "kay", "").fails("name another user");
    assert!(notes("bye\n/block kay\n/block ida\n").contains("ida is blocked"));
    direct("kay", "joe", "").fails("does not accept");
    // A blocked user finds an existing chat in the channel list, which is updated asynchronously.
    until(
        || direct("ida", "joe", "").stdout,
        |shown| shown.contains("joe: bye"),
    );
    assert!(notes("/unblock ida\n").contains("ida is unblocked"));
    direct("ida", "joe", "hello\n").ok();
    // The channel list is updated asynchronously after the ack, so poll it.
    let list = || direct("joe", "ida", "/list\n").stderr;
    until(list, |list| list.contains(" ida (direct): ida: hello"));
    let opened = cluster.api("PUT", "direct/ida/joe", json!({}));
    let group = opened["group"].as_str().expect("a name");
    let town = Town { cluster, group };
    chat(town, "ida", "hall", "").fails("only channel of a direct chat is `chat`");
    open_default(town, "ann").fails("no such direct chat");
}

fn chat_falls_back_to_web_socket_and_reports_it(town: Town<'_>) {
    let silent = std::net::UdpSocket::bind("127.0.0.1:0").expect("a port");
    let dir = tempfile::tempdir().expect("a directory");
    let chat_with = |key: &str, address: String| {
        let mut file = town.cluster.file();
        file[key] = json!([address]);
        let cluster = &Cluster::with_file(dir.path(), &file);
        chat(Town { cluster, ..town }, "ann", "hall", "hello\n")
    };
    let blocked = chat_with("edges", silent.local_addr().expect("bound").to_string());
    let notes = blocked.exits(0).stderr;
    assert_eq!(notes.matches("connected by WebSocket").count(), 1, "{notes}");
    chat_with("web_sockets", "wss://127.0.0.1:0/".to_owned()).fails("`web_sockets` in cluster.json");
}

fn notification_settings_are_set_shown_and_listed(town: Town<'_>) {
    let lines = "/notify group named\n/notify none 3600\n/quiet 22:00-07:00 Europe/Berlin sat,sun\n/list\n/devices\n\
                 /quiet 22:00-07:00 Mars/Olympus\n/notify unset\n";
    let printed = chat(town, "sleeper", "hall", lines).stderr;
    for expected in [
        "notifications here: named (group setting)",
        "notifications here: none (channel setting)\n  channel setting: none until 2",
        "  quiet hours: none, 22:00-07:00 Europe/Berlin sat,sun",
        "quiet/hall (notify: none)",
        "; badge 0",
        "no registered devices",
        "not done: /quiet 22:00-07:00 Mars/Olympus\n     why: ",
        "1 of the input lines failed",
    ] {
        assert!(printed.contains(expected), "no {expected:?} in {printed}");
    }
}

fn pasted_lines_and_commands_take_effect_in_order(town: Town<'_>) {
    api(town, "PUT", "", json!({"creator": "ann"}));
    api(town, "POST", "/members", json!({"users": ["bob"]}));
    let lines: Vec<String> = (0..200).map(|n| format!("line {n}")).collect();
    chat(town, "ann", "hall", &lines.join("\n")).ok();
    let page = api(town, "GET", "/channels/hall/messages?limit=300", Value::Null);
    let stored = page["messages"].as_array().expect("messages").iter();
    let stored: Vec<&str> = stored.filter_map(|message| message["text"].as_str()).collect();
    assert_eq!(stored, lines);

    // Lines must run in order: the last unmute must win, and `/set` and `/recall` refer to the message sent just before.
    let mutes = "/mute bob 600\n/mute bob 0\n".repeat(10);
    let lines = format!("{mutes}hello\n/set 1 pinned yes\n/recall 1\n");
    let reported = chat(town, "ann", "order", &lines).ok();
    let bob = api(town, "GET", "/members/bob", Value::Null);
    assert_eq!(bob["muted_until_ms"], Value::Null);
    // Only the seqs are compared, because the message may already be recalled when it is delivered.
    let numbers: Vec<&str> = reported
        .lines()
        .filter_map(|line| line.split_whitespace().next())
        .collect();
    assert_eq!(numbers, ["1", "2", "3"], "{reported}");
    assert!(reported.ends_with("3  * ann took 1 back\n"), "{reported}");

    let done = chat(town, "ann", "order", "/recat 7\nstill here\n").prints(3, "did you mean /react?");
    assert!(done.stdout.ends_with("ann: still here\n"), "{done}");

    // A muted user sees the end of the mute as a time and a duration.
    api(town, "PUT", "/members/bob/mute", json!({"seconds": 600}));
    let printed = chat(town, "bob", "order", "may I?\n").stderr;
    assert!(printed.contains(" UTC (for 9 minutes "), "{printed}");
}

fn the_initial_history_pages_past_invisible_entries(town: Town<'_>) {
    api(town, "PUT", "", json!({"creator": "ann"}));
    let like_the_app = "demo\u{a0}(the\u{200b} app)";
    let long_name = "n".repeat(64);
    let users = json!({"users": ["bob", "eve", like_the_app, long_name]});
    api(town, "POST", "/members", users);
    api(town, "PUT", "/channels/hall", Value::Null);
    let pay = |sender: &str| json!({"text": "pay here", "sender": sender});
    api(
        town,
        "POST",
        "/channels/hall/messages",
        json!({"text": "pay here"}),
    );
    api(town, "POST", "/channels/hall/messages", pay(like_the_app));
    for user in ["eve", &long_name] {
        // Reactions as released clients store them.
        let keys = format!("/set 1 👍/{user:.8} yes\n/set 1 🎉/{user:.8} yes\n");
        chat(town, user, "hall", &keys.repeat(10)).ok();
    }
    // Eve sets the reaction key of Ann, who has not reacted.
    chat(town, "eve", "hall", "/set 1 👍/ann yes\n").ok();
    // Create more than a page of entries that Bob does not see: hidden, recalled and targeted messages.
    let hides: String = (44..74).map(|seq| format!("to hide\n/hide {seq}\n")).collect();
    chat(town, "bob", "hall", &hides).ok();
    let recalls: String = (0..30)
        .map(|n| format!("oops\n/recall {}\n", 74 + 2 * n))
        .collect();
    let others = "/to eve psst\n".repeat(40);
    chat(town, "ann", "hall", &(recalls + &others)).ok();
    let seen = chat(town, "bob", "hall", "").stdout;
    let seen: Vec<&str> = seen.lines().map(str::trim).collect();
    assert_eq!(
        seen,
        [
            "1  demo (the app) [🎉 2, 👍 2]: pay here",
            "2  \"demo\\u{a0}(the\\u{200b} app)\": pay here"
        ]
    );
}

fn a_file_is_attached_and_saved_without_overwriting(town: Town<'_>) {
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path().display();
    std::fs::write(directory.path().join("my plan.txt"), "north").expect("written");
    chat(
        town,
        "ann",
        "hall",
        &format!("/attach \"{at}/my plan.txt\" look\n"),
    )
    .ok();
    let save = format!("/save 1 {at}\n");
    let shown = chat(town, "bob", "hall", &save).ok();
    assert_eq!(shown.trim(), "1  ann [file my plan.txt of 5 bytes]: look");
    let saved = std::fs::read(directory.path().join("1-1-my plan.txt"));
    assert_eq!(saved.expect("saved"), b"north");
    chat(town, "bob", "hall", &save).prints(3, "already exists");
}

fn threads_are_answered_followed_and_read_and_messages_pinned(town: Town<'_>) {
    let run = |user, lines| chat(town, user, "hall", lines).exits(0);
    run("ann", "lunch?\n");
    run("bob", "/mention ann /reply 1 yes\n/reply 2 at noon\n");
    let listed = run("ann", "/threads\n").stderr;
    assert!(
        listed.contains("      2 threaded/hall thread 1 (@1)\n"),
        "{listed}"
    );
    let read = run("ann", "/thread 1\n/threads\n/pin 1\n/pins\n/unpin 1\n/pins\n");
    let replies = read.stdout.matches("in thread 1]: at noon").count();
    assert!(
        replies == 2 && read.stdout.contains("ann [a pin"),
        "{}",
        read.stdout
    );
    for expected in [
        "      0 threaded/hall thread 1\n",
        "pinned messages:",
        "no pinned messages",
    ] {
        assert!(
            read.stderr.contains(expected),
            "no {expected:?} in {}",
            read.stderr
        );
    }
    let is_listed = |lines| run("eve", lines).stderr.contains("threaded/hall thread 1");
    assert!(is_listed("/follow 2\n/threads\n") && !is_listed("/unfollow 1\n/threads\n"));
    run("ann", "/delete 1\n");
    until(
        || run("eve", "").stdout,
        |shown| shown.contains("1  ann (deleted) [2 replies]"),
    );
}

fn reactions_are_counted_listed_and_restricted(town: Town<'_>) {
    chat(town, "ann", "hall", "helo\n/modify 1 hello\n/react 1 👍\n").ok();
    api(town, "PUT", "/reactions", json!({"allowed": ["👍"]}));
    assert_eq!(
        api(town, "GET", "", Value::Null)["allowed_reactions"],
        json!(["👍"])
    );
    let notes = chat(town, "bob", "hall", "/react 1 👍\n/reactors 1 👍\n").stderr;
    assert!(notes.contains("1 has 👍 2: ") && notes.contains("bob"), "{notes}");
    // The edge has Ann's grant from before each change of the set.
    chat(town, "ann", "hall", "/react 1 🎉\n").prints(3, "does not allow the reaction 🎉");
    api(town, "DELETE", "/reactions", Value::Null);
    let mut running = chat_command(town, "ann", "hall")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("it runs");
    let mut input = running.stdin.take().expect("piped");
    input
        .write_all("/react 1 🎉\n/unreact 1 👍\n".as_bytes())
        .expect("written");
    OutputLines::of(running.stdout.take().expect("piped")).wait_for("* 1 has 🎉 1, 👍 1");
    drop(input);
    running.wait().expect("it ends");
    assert_eq!(
        chat(town, "bob", "hall", "").ok().trim(),
        "1  ann [edited, 🎉 1, 👍 1]: hello"
    );
}

/// The number of requests of a kind that the only edge has handled.
fn requests(town: Town<'_>, kind: &str) -> u64 {
    let processes = processes(&town.cluster.dir);
    let edge = processes.iter().find(|process| process.name.starts_with("edge-"));
    let (_, metrics) = edge.and_then(|edge| edge.get("/metrics")).expect("metrics");
    let sample = format!("throng_gateway_requests_total{{kind=\"{kind}\"}} ");
    let mut counts = metrics.lines().filter_map(|line| line.strip_prefix(&sample));
    counts.next().map_or(0, |count| count.parse().expect("a number"))
}

fn a_returning_member_creates_nothing_and_sends_each_request_once(town: Town<'_>) {
    let kinds = [
        "CreateGroup",
        "Join",
        "CreateChannel",
        "Subscribe",
        "History",
        "ReadHidden",
    ];
    let count_requests = |user, lines| {
        let before = kinds.map(|kind| requests(town, kind));
        let seen = chat(town, user, "hall", lines).ok();
        let mut after = kinds.map(|kind| requests(town, kind));
        after
            .iter_mut()
            .zip(before)
            .for_each(|(after, before)| *after -= before);
        (after, seen)
    };
    let (counts, _) = count_requests("ann", "hello\nto hide\n/hide 2\n");
    assert_eq!(counts[..3], [1, 0, 1], "there was nothing");
    let hello = "     1  ann: hello\n".to_owned();
    assert_eq!(count_requests("ann", ""), ([0, 0, 0, 1, 1, 1], hello.clone()));
    let (counts, seen) = count_requests("bob", "");
    assert_eq!(counts[..3], [1, 1, 1], "he was no member");
    assert_eq!(seen, hello + "     2  ann: to hide\n");
}

/// Opens the default channel without any input.
fn open_default(town: Town<'_>, user: &str) -> Finished {
    town.cluster.run(&["chat", "--user", user, "--group", town.group])
}

fn chat_joins_only_where_the_policy_and_access_list_allow(town: Town<'_>) {
    chat(town, "ann", "hall", "hello\n").ok();
    open_default(town, "ann")
        .fails("has no default channel")
        .fails("hall");
    api(town, "PUT", "/default-channel", json!({"channel": "hall"}));
    // Bob joins on his first run, and is a member on his second.
    for user in ["ann", "bob", "bob"] {
        let seen = open_default(town, user);
        assert!(seen.stdout.ends_with("ann: hello\n"), "{user}: {seen:?}");
    }
    // A kicked creator rejoins, with and without `--channel`.
    for names_channel in [false, true] {
        api(town, "DELETE", "/members/ann", json!({}));
        let seen = match names_channel {
            true => chat(town, "ann", "hall", ""),
            false => open_default(town, "ann"),
        };
        seen.ok();
    }
    api(town, "PUT", "/policy", json!({"join": "closed"}));
    assert_eq!(
        open_default(town, "eve")
            .fails("the group cannot be joined")
            .stdout,
        ""
    );
    assert!(open_default(town, "bob").is_ok(), "existing members keep access");
    api(town, "PUT", "/channels/hall/access", json!({"private": true}));
    assert_eq!(chat(town, "bob", "hall", "").fails("").stdout, "");
}

fn a_chat_started_during_traffic_shows_each_message_once(town: Town<'_>) {
    const LINES: usize = 400;
    chat(town, "ann", "hall", "hello\n").ok();
    chat(town, "bob", "hall", "").ok();
    let lines: Vec<String> = (0..LINES).map(|n| format!("line {n}")).collect();
    let last = format!("ann: line {}", LINES - 1);
    let join_late = || {
        let mut running = chat_command(town, "bob", "hall")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("it runs");
        let seen = OutputLines::of(running.stdout.take().expect("piped")).until(&last);
        drop(running.stdin.take());
        assert!(running.wait().expect("it ends").success());
        let numbers: Vec<u64> = seen
            .iter()
            .filter_map(|line| line.split_whitespace().next()?.parse().ok())
            .collect();
        let first = numbers[0];
        let all: Vec<u64> = (first..=LINES as u64 + 1).collect();
        assert_eq!(numbers, all, "each once and in order");
    };
    std::thread::scope(|scope| {
        scope.spawn(|| chat(town, "ann", "hall", &lines.join("\n")).ok());
        // The startup times of these chats vary, so they subscribe at different points of the log.
        for _ in 0..4 {
            scope.spawn(join_late);
        }
    });
}

/// The output of a running chat, line by line.
pub struct OutputLines(Receiver<String>);

impl OutputLines {
    pub fn of(output: impl std::io::Read + Send + 'static) -> Self {
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            let lines = BufReader::new(output).lines().map_while(Result::ok);
            lines.for_each(|line| drop(sender.send(line)));
        });
        Self(lines)
    }

    /// Waits for a line that contains `part`.
    pub fn wait_for(&self, part: &str) -> String {
        self.until(part).pop().unwrap_or_default()
    }

    /// Returns all further lines, up to the first that contains `part`.
    fn until(&self, part: &str) -> Vec<String> {
        let deadline = Instant::now() + PATIENCE;
        let mut output = Vec::new();
        while let Ok(line) = self
            .0
            .recv_timeout(deadline.saturating_duration_since(Instant::now()))
        {
            let is_last = line.contains(part);
            output.push(line);
            if is_last {
                return output;
            }
        }
        panic!("no line with {part:?}; the output was:\n{}", output.join("\n"));
    }
}

fn chat_reports_an_outage_and_its_end(town: Town<'_>) {
    let all = processes(&town.cluster.dir);
    let signal = |role: &str, signal| {
        for process in all.iter().filter(|process| process.name.starts_with(role)) {
            process.signal(signal);
        }
    };
    let mut running = chat_command(town, "ann", "hall")
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("it runs");
    let output = OutputLines::of(running.stderr.take().expect("piped"));
    output.wait_for("/help lists the commands");
    // The session stays open and idle, so chat must detect the outage without a send.
    signal("core-", Signal::STOP);
    output.wait_for("waiting: the cluster is unavailable");
    let edge = town.cluster.file()["edges"][0]
        .as_str()
        .expect("an edge")
        .to_owned();
    signal("edge-", Signal::STOP);
    // This chat cannot even connect.
    let mut late = chat_command(town, "bob", "hall")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("it runs");
    let late_output = OutputLines::of(late.stderr.take().expect("piped"));
    assert!(late_output.wait_for("waiting for an edge").contains(&edge));
    signal("edge-", Signal::CONT);
    signal("core-", Signal::CONT);
    output.wait_for("the cluster responds again");
    late_output.wait_for("the cluster responds again");
    drop(running.stdin.take());
    assert!(running.wait().expect("it ends").success());
    assert!(late.wait().expect("it ends").success());
}

/// Starts chat in a terminal, and waits for its prompt. Returns the process, the keyboard and the screen.
fn in_terminal(town: Town<'_>, user: &str) -> (std::process::Child, File, OutputLines) {
    let master = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).expect("a terminal");
    grantpt(&master).expect("granted");
    unlockpt(&master).expect("unlocked");
    let name = ptsname(&master, Vec::new()).expect("its name");
    let name = name.to_str().expect("text");
    let terminal = File::options().read(true).write(true).open(name).expect("opened");
    let ours = || Stdio::from(terminal.try_clone().expect("cloned"));
    let running = chat_command(town, user, "hall")
        .stdin(ours())
        .stdout(ours())
        .stderr(ours())
        .spawn()
        .expect("it runs");
    drop(terminal);
    let typed = File::from(master);
    let output = OutputLines::of(typed.try_clone().expect("cloned"));
    output.wait_for("/help lists the commands");
    (running, typed, output)
}

fn a_terminal_skips_and_shows_presence_while_a_pipe_gets_everything(town: Town<'_>) {
    chat(town, "ann", "hall", "").ok();
    api(town, "PUT", "/delivery", json!({"max_rate": 2}));
    api(town, "PUT", "/presence", json!({"visible": true}));
    let (mut running, mut typed, output) = in_terminal(town, "bob");
    typed.write_all(b"/online bob,stranger\n").expect("typed");
    output.wait_for("online: bob");
    output.wait_for("unknown: stranger");
    let lines: String = (1..=40).map(|number| format!("line {number}\n")).collect();
    let piped = chat(town, "ann", "hall", &lines);
    assert_eq!(piped.stdout.matches("ann: line ").count(), 40, "{piped:?}");
    let notice = output.wait_for(" skipped");
    output.wait_for("ann: line 40");
    // The command in the notice prints the end of the skipped range. Line N has the position N.
    let (_, rest) = notice
        .split_once("/history ")
        .expect("the notice names the command");
    let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
    let before: u64 = digits.parse().expect("a position");
    writeln!(typed, "/history {before}").expect("typed");
    output.wait_for(&format!("history before {before}:"));
    output.wait_for(&format!("ann: line {}", before - 1));
    typed.write_all(&[4]).expect("Ctrl-D");
    assert!(running.wait().expect("it ends").success());
}

fn a_line_truncated_by_the_terminal_is_not_sent(town: Town<'_>) {
    let (mut running, mut typed, output) = in_terminal(town, "李小龍");
    typed.write_all(&[b'x'; 6_000]).expect("typed");
    typed.write_all("\nthe next one\n".as_bytes()).expect("typed");
    output.wait_for("the terminal truncates lines at 4095 bytes");
    assert!(output.wait_for("李小龍: ").ends_with("the next one"));
    typed.write_all(&[4]).expect("Ctrl-D");
    assert!(
        running.wait().expect("it ends").success(),
        "in a terminal, a refused line does not fail the run"
    );
}
