//! The chat event loop: prints deliveries and executes input lines in order.
//!
//! ```text
//!  stdin ─► queue (at most LINES_MAX) ─► one at a time ─► the cluster
//!              └─ reads run concurrently: /history, /mentions, /channels, /groups, quoted messages
//! ```

use std::collections::{BTreeSet, VecDeque};
use std::io::IsTerminal;
use std::time::Duration;

use futures_util::future::BoxFuture;
use throng_client::{
    AnnotatedEntry, Client, CloseReason, Code, Draft, Epoch, Event, OutgoingMessage, Position, RequestError,
    SearchQuery, Seq, Signal, Skip, SkipReason, State, Subscription, Update, UserId,
};
use throng_output::failure::Failure;
use throng_output::output;
use throng_output::signals::Signals;
use tokio::io::{AsyncBufRead, BufReader};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::execute::{self, CommandError, CommandResult, ReadResult, Request, execute_request};
use super::history::{History, MESSAGES, PrefetchedHistory};
use super::input::{Input, InputLine};
use super::lines::{Line, parse};
use super::names::token;
use super::open_channel::OpenChannel;
use super::presence::LastAudience;
use super::render::{Renderer, sanitize};
use super::skips::{self, StaleMessages};
use super::stall::{StallReporter, probe_periodically};
use super::threads::Action;
use super::{Room, TYPING, commands, is_interactive, note, print_entry, search};
use crate::sdk;

/// Capacity of the line queue. While it is full, stdin is not read, which applies backpressure to a file or pipe.
const LINES_MAX: usize = 256;

/// The maximum number of concurrent background reads. At the limit, input pauses and quoted messages are not fetched.
const READS_MAX: usize = 32;

/// When a line fails in an outage, the lines that have been queued this long are dropped too. Newer ones are still tried.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(60);

/// The maximum number of dropped lines that are printed individually. The rest are only counted.
const DROPPED_SHOWN_MAX: usize = 10;

/// The maximum number of printed entries that commands can still refer to. It exceeds a terminal's scrollback.
const ON_SCREEN_MAX: usize = 50_000;

/// How long chat delays its exit to wait for the delivery of the user's last message.
const LAST_DELIVERY_TIMEOUT: Duration = Duration::from_secs(1);

/// How long chat waits for the close reason of its session.
const CLOSE_REASON_TIMEOUT: Duration = Duration::from_secs(2);

/// An input line in the queue.
struct QueuedLine {
    line: String,
    parsed: Line,
    since: Instant,
}

/// The state of the event loop for one channel.
pub(super) struct EventLoop {
    client: Client,
    room: Room,
    user: UserId,
    subscription: Subscription,
    /// The epoch of the messages on the screen.
    epoch: Epoch,
    /// The entries that commands can refer to by number.
    on_screen: BTreeSet<Seq>,
    /// The user's hidden messages. Neither they nor their changes are printed.
    hidden: BTreeSet<Seq>,
    renderer: Renderer,
    stale: StaleMessages,
    has_skipped: bool,
    reads: JoinSet<ReadResult>,
    lines: VecDeque<QueuedLine>,
    /// The line in flight, and the future that executes it.
    in_flight: Option<(String, BoxFuture<'static, CommandResult>)>,
    failures: usize,
    /// The query for the next page of the last search.
    next_results: Option<SearchQuery>,
    /// The seq of the user's last acked entry while its delivery is outstanding, and the deadline for that delivery.
    pending_delivery: Option<(Seq, Instant)>,
}

impl EventLoop {
    /// Prints the recent history of a newly opened channel, and a usage hint.
    pub(super) async fn start(client: &Client, opened: OpenChannel) -> Result<Self, Failure> {
        let OpenChannel {
            room,
            subscription: live,
            prefetched,
        } = opened;
        let (user, number) = client.user().expect("invariant: a subscription has a session");
        let mut renderer = Renderer::default();
        // Register the user's own name first, so that a lookalike is marked from its first message on.
        renderer.display_name(&user, number);
        let mut event_loop = Self {
            client: client.clone(),
            user,
            epoch: live.start().epoch,
            on_screen: BTreeSet::new(),
            hidden: BTreeSet::new(),
            renderer,
            stale: StaleMessages::default(),
            has_skipped: false,
            reads: JoinSet::new(),
            lines: VecDeque::new(),
            in_flight: None,
            failures: 0,
            next_results: None,
            pending_delivery: None,
            room,
            subscription: live,
        };
        event_loop
            .show_history(event_loop.subscription.start(), prefetched)
            .await?;
        let Room { group, channel } = &event_loop.room;
        let group = token(group.as_str());
        let channel = token(channel.as_str());
        note(format_args!(
            "{group}/{channel}: type a message and press Enter; /help lists the commands; Ctrl-D exits"
        ));
        Ok(event_loop)
    }

    /// The signed-in user.
    pub(super) fn user(&self) -> &UserId {
        &self.user
    }

    /// Prints the newest messages up to `start`. Later ones arrive through the subscription.
    async fn show_history(&mut self, start: Position, prefetched: PrefetchedHistory) -> Result<(), Failure> {
        let Room { group, channel } = &self.room;
        let history = History::read(&self.client, group, channel, start, prefetched).await?;
        if let Some(stopped_at) = history.stopped_at {
            note(format_args!("for earlier messages: /history {stopped_at}"));
        }
        self.print_history(&history);
        Ok(())
    }

    fn print_history(&mut self, history: &History) {
        for entry in &history.entries {
            self.renderer.apply(entry);
        }
        self.hidden.extend(&history.hidden);
        for entry in history.visible() {
            self.show(entry);
        }
    }

    /// Prints the response to `/history` between two notes, which set it apart from deliveries.
    fn print_earlier(&mut self, before: Seq, history: &History) {
        let messages = history.visible();
        let Some(first) = messages.first().map(|first| &first.entry) else {
            match history.stopped_at {
                Some(stopped_at) => note(format_args!(
                    "no messages found yet; to search on: /history {stopped_at}"
                )),
                None => note(format_args!("no messages found before {before}")),
            }
            return;
        };
        // Mark changed messages by their version, because the entries that changed them may have been skipped.
        for entry in &messages {
            self.renderer.mark_refetched(entry);
        }
        note(format_args!("history before {before}:"));
        self.print_history(history);
        let has_more = messages.len() >= MESSAGES && first.seq != Seq(1);
        match history.stopped_at.or(has_more.then_some(first.seq)) {
            Some(next) => note(format_args!("for earlier messages: /history {next}")),
            None => note("end of history"),
        }
    }

    /// Prints an entry, unless it or the message that it changes is hidden. If it quotes a message that is not on the screen, fetches that
    /// message in the background, subject to [`READS_MAX`].
    fn show(&mut self, annotated: &AnnotatedEntry) {
        let entry = &annotated.entry;
        if self.pending_delivery.is_some_and(|(seq, _)| seq <= entry.seq) {
            self.pending_delivery = None;
        }
        if self.hidden.contains(&entry.seq) || self.hidden.contains(&entry.target) {
            return;
        }
        self.on_screen.insert(entry.seq);
        if self.on_screen.len() > ON_SCREEN_MAX
            && let Some(oldest) = self.on_screen.pop_first()
        {
            self.renderer.evict_before(oldest.next());
        }
        print_entry(entry.seq, self.renderer.entry_line(annotated));
        let quote = entry
            .qualities
            .as_deref()
            .and_then(|options| options.quote.clone());
        if let Some(quote) = quote {
            let is_seen = quote.channel.is_none() && self.on_screen.contains(&quote.position.seq);
            if !is_seen && self.reads.len() < READS_MAX {
                self.reads.spawn(execute::fetch_original(
                    self.client.clone(),
                    self.room.clone(),
                    quote,
                ));
            }
        }
    }

    /// Runs until the input has ended and all lines are executed, or the process is interrupted. Fails if the subscription ends first.
    /// If stdin is not a terminal, it also fails at the end of the input if any line has failed.
    pub(super) async fn run_until_end(
        mut self,
        reporter: &mut StallReporter,
        signals: &mut Signals,
    ) -> Result<(), Failure> {
        let stdin = std::io::stdin();
        let is_terminal = stdin.is_terminal();
        let input = Input::new(BufReader::new(tokio::io::stdin()), is_terminal);
        let client = self.client.clone();
        let room = self.room.clone();
        let outcome = tokio::select! {
            outcome = self.run_loop(input) => outcome,
            never = reporter.run() => match never {},
            () = probe_periodically(&client, &room.group, &room.channel) => Ok(()),
            () = signals.next() => {
                self.abandon("chat was interrupted");
                return Ok(());
            }
        };
        self.abandon("chat has ended");
        outcome?;
        match self.failures {
            // An interactive user has already seen the errors, so only scripts get a failure.
            0 => Ok(()),
            _ if is_terminal => Ok(()),
            lines => Err(Failure::new(
                format!("{lines} of the input lines failed"),
                format!("{}/{}", token(room.group.as_str()), token(room.channel.as_str())),
                "see the reasons above, and send those lines again",
            )),
        }
    }

    async fn run_loop(&mut self, mut input: Input<impl AsyncBufRead + Unpin>) -> Result<(), Failure> {
        let mut incoming_signals = self.client.signals();
        let mut audience = self.subscription.audience();
        let mut printed = LastAudience::default();
        let mut has_ended = false;
        let mut hidden = self.poll_hidden();
        loop {
            self.start_next_line();
            self.refetch();
            // If stdout has failed, stop reading input, but still execute the queued lines.
            has_ended |= output::check_stdout().is_err();
            let is_idle = self.in_flight.is_none() && self.reads.is_empty();
            let until = self.pending_delivery.map(|(_, until)| until);
            if has_ended && is_idle && until.is_none_or(|until| until <= Instant::now()) {
                return Ok(());
            }
            let has_capacity = self.lines.len() < LINES_MAX && self.reads.len() < READS_MAX;
            tokio::select! {
                update = self.subscription.recv_annotated() => match update {
                    Some(Update::Entry { entry, .. }) => self.deliver(&entry),
                    Some(Update::Event(event)) => self.handle_event(event).await?,
                    Some(Update::Skipped(skip)) => self.skip(&skip).await,
                    Some(_) => {}
                    None => {
                        if self.subscription.ended().is_none() {
                            until_closed(&self.client).await;
                        }
                        return Err(self.end_failure());
                    }
                },
                input_line = input.next(), if !has_ended && has_capacity => match input_line {
                    Ok(InputLine::Line(line)) => {
                        // A script's input does not mean that the user is watching.
                        self.client.set_active(input.is_terminal());
                        self.handle_line(line);
                    }
                    Ok(InputLine::Invalid(line, why)) => self.report_failed_line(&line, &why, "not sent"),
                    // Queued lines are still executed.
                    Ok(InputLine::End) => has_ended = true,
                    Err(error) => {
                        note(format_args!("cannot read input: {error}"));
                        has_ended = true;
                    }
                },
                result = async { self.in_flight.as_mut().expect("invariant: guarded").1.as_mut().await },
                    if self.in_flight.is_some() => self.finish(result),
                Some(read_result) = self.reads.join_next() => if let Ok(read_result) = read_result {
                    self.show_read(read_result);
                },
                (epoch, seqs) = &mut hidden => {
                    self.hide(epoch, &seqs);
                    hidden = self.poll_hidden();
                }
                Some(signal) = incoming_signals.recv() => {
                    let Room { group, channel } = &self.room;
                    if signal.group == *group && signal.channel.as_ref().is_none_or(|of| of == channel) {
                        note(self.renderer.signal_line(&signal));
                    }
                }
                Ok(()) = audience.changed() => printed.update(&audience.borrow()).into_iter().for_each(note),
                () = sleep_until(until.unwrap_or_else(Instant::now)), if has_ended && is_idle && until.is_some() => {}
            }
        }
    }

    /// Returns the future of the next check for messages on the screen that another device has hidden.
    fn poll_hidden(&self) -> BoxFuture<'static, (Epoch, Vec<Seq>)> {
        let seq = self
            .on_screen
            .first()
            .copied()
            .unwrap_or(self.subscription.position().seq);
        let from = Position {
            epoch: self.epoch,
            seq,
        };
        Box::pin(execute::poll_hidden(self.client.clone(), self.room.clone(), from))
    }

    /// Records messages as hidden. Lines that are already printed stay, but later edits of the messages and reactions to them are omitted.
    fn hide(&mut self, epoch: Epoch, seqs: &[Seq]) {
        for seq in seqs {
            if epoch == self.epoch && self.hidden.insert(*seq) && self.on_screen.contains(seq) {
                note(format_args!(
                    "{seq} is hidden from you, and will not be shown again"
                ));
            }
        }
    }

    fn deliver(&mut self, entry: &AnnotatedEntry) {
        self.renderer.apply(entry);
        self.show(entry);
    }

    async fn handle_event(&mut self, event: Event) -> Result<(), Failure> {
        match event {
            // Entries arrive as `Update::Entry`.
            Event::Delivery(_) => {}
            Event::Reset { from, to } if from.epoch == to.epoch => note(format_args!(
                "you were out of the channel: messages between {} and {} are not shown",
                from.seq, to.seq
            )),
            Event::Reset { to, .. } => {
                note("the channel was recreated; its log starts again here");
                self.epoch = to.epoch;
                self.on_screen.clear();
                self.hidden.clear();
                self.stale.clear();
                self.renderer.evict_before(Seq(u64::MAX));
                self.show_history(to, PrefetchedHistory::default()).await?;
            }
            Event::Gone { from, to } => note(format_args!(
                "messages between {} and {} are no longer retained",
                from.seq, to.seq
            )),
        }
        Ok(())
    }

    async fn skip(&mut self, skip: &Skip) {
        if let Some(label) = skips::label(skip, !self.has_skipped) {
            note(label);
        }
        self.has_skipped |= skip.messages > 0;
        // Within the range, only the user's own acknowledged entries count as on the screen.
        let acked = self.on_screen.range(skip.from.seq.next()..=skip.to.seq);
        let changed = skip.changed.iter().filter(|seq| self.on_screen.contains(seq));
        for seq in changed.chain(acked) {
            self.stale.add(*seq);
        }
        // Deliveries continue even if the history is unavailable.
        if !matches!(skip.reason, SkipReason::Busy | SkipReason::Overload)
            && let Err(failure) = self.show_history(skip.to, PrefetchedHistory::default()).await
        {
            let reason = failure.why.unwrap_or(failure.what);
            note(format_args!("cannot load the newest messages: {reason}"));
        }
    }

    fn refetch(&mut self) {
        if let Some(seqs) = self.stale.next_batch() {
            let read = skips::refetch(self.client.clone(), self.room.clone(), self.epoch, seqs);
            self.reads.spawn(read);
        }
    }

    /// Parses a line. Help and the reads that need no ordering start at once; everything else is queued.
    fn handle_line(&mut self, line: String) {
        let client = self.client.clone();
        let room = self.room.clone();
        match parse(&line) {
            _ if line.is_empty() => {}
            Line::History(before) => {
                // Read no further than the subscription's position, because it will still deliver the later entries.
                let seq = Seq(before.0.saturating_sub(1)).min(self.subscription.position().seq);
                let epoch = self.epoch;
                self.reads
                    .spawn(execute::history_up_to(client, room, Position { epoch, seq }));
            }
            Line::Mentions => drop(self.reads.spawn(execute::mentions(client, room))),
            Line::Channels => drop(self.reads.spawn(execute::channels(client, room))),
            Line::Groups => drop(self.reads.spawn(execute::groups(client, room))),
            Line::Help(command) => match commands::help(command.as_deref()) {
                Some(lines) => note(lines.join("\n")),
                None => note(commands::unknown(command.as_deref().unwrap_or_default())),
            },
            parsed => self.lines.push_back(QueuedLine {
                line,
                parsed,
                since: Instant::now(),
            }),
        }
    }

    /// Starts the next queued line, unless one is in flight.
    fn start_next_line(&mut self) {
        while self.in_flight.is_none()
            && let Some(QueuedLine { line, parsed, .. }) = self.lines.pop_front()
        {
            match self.resolve(parsed) {
                Ok(parsed) => {
                    let work = execute_request(self.client.clone(), self.room.clone(), parsed);
                    self.in_flight = Some((line, Box::pin(work)));
                }
                Err(reason) => self.report_failed_line(&line, &reason, "not done"),
            }
        }
    }

    /// Handles the result of the line in flight.
    fn finish(&mut self, result: CommandResult) {
        let Some((line, _)) = self.in_flight.take() else {
            return;
        };
        match result {
            CommandResult::Stored(seq) | CommandResult::Changed(seq) => {
                // The next input line may refer to this entry before it is delivered.
                let is_new = self.on_screen.insert(seq);
                let is_shown = self.subscription.position().seq >= seq;
                if is_new && is_shown && is_interactive() {
                    // The subscription skipped this entry before its ack arrived, so it has to be fetched.
                    self.stale.add(seq);
                }
                self.pending_delivery = (!is_shown).then(|| (seq, Instant::now() + LAST_DELIVERY_TIMEOUT));
            }
            CommandResult::Hidden(seq) => {
                self.hidden.remove(&seq);
                self.hide(self.epoch, &[seq]);
            }
            CommandResult::SearchResults(page, mut query) => {
                note(search::lines(&page, &mut self.renderer).join("\n"));
                query.cursor = page.next;
                self.next_results = query.cursor.is_some().then_some(query);
            }
            CommandResult::Messages(heading, messages) => {
                note(heading);
                messages.iter().for_each(|message| self.show(message));
            }
            CommandResult::Text(message) => note(message),
            CommandResult::Empty => {}
            CommandResult::Failed(CommandError {
                reason,
                is_ambiguous,
                is_outage,
            }) => {
                let message = if is_ambiguous {
                    "perhaps not done"
                } else {
                    "not done"
                };
                self.report_failed_line(&line, &reason, message);
                if is_outage {
                    let later = self
                        .lines
                        .partition_point(|queued| queued.since.elapsed() >= QUEUE_TIMEOUT);
                    let later = self.lines.split_off(later);
                    self.abandon("the previous line got no response");
                    self.lines = later;
                }
            }
        }
    }

    fn report_failed_line(&mut self, line: &str, reason: &str, message: &str) {
        self.failures += 1;
        note(format_args!(
            "{message}: {}\n     why: {reason}",
            sanitize(line.as_bytes())
        ));
    }

    /// Abandons the line in flight and all queued lines, and reports them.
    fn abandon(&mut self, reason: &str) {
        if let Some((line, _)) = self.in_flight.take() {
            self.report_failed_line(&line, reason, "perhaps not done");
        }
        let lines = std::mem::take(&mut self.lines);
        for queued in lines.iter().take(DROPPED_SHOWN_MAX) {
            self.report_failed_line(&queued.line, reason, "not done");
        }
        if let Some(more @ 1..) = lines.len().checked_sub(DROPPED_SHOWN_MAX) {
            self.failures += more;
            note(format_args!("not done: {more} more lines"));
        }
    }

    /// Converts a parsed line into a request, and resolves its message number to a position.
    fn resolve(&self, line: Line) -> Result<Request, String> {
        let position_of = |seq| {
            if self.on_screen.contains(&seq) {
                Ok(Position {
                    epoch: self.epoch,
                    seq,
                })
            } else {
                Err("no message with that number is shown here".to_owned())
            }
        };
        let send = |draft: Draft| Request::Message(draft.into());
        Ok(match line {
            Line::Message(text) => send(text.into()),
            Line::Mention(mentions, text) => send(Draft::from(text).mentioning(mentions)),
            Line::LowPriority(text) => send(Draft::from(text).low_priority()),
            Line::Uncounted(text) => send(Draft::from(text).uncounted()),
            Line::Silent(text) => Request::Message(OutgoingMessage::new(text).silent()),
            Line::Push { push_text, text } => {
                Request::Message(OutgoingMessage::new(text).push_text(push_text))
            }
            Line::Targeted(users, text) => send(Draft::from(text).only_for(users)),
            Line::Quote(seq, text) => send(Draft::from(text).quoting(position_of(seq)?)),
            Line::QuoteIn(channel, seq, text) => Request::QuoteIn(channel, seq, text),
            Line::Signal(users, kind, text) => Request::Signal(Signal {
                users,
                ..Signal::new(kind).body(text)
            }),
            Line::Typing => Request::Signal(Signal::new(TYPING)),
            Line::Attach(path, caption) => Request::Attach(path, caption),
            Line::Save(seq, directory) => Request::Save(position_of(seq)?, directory),
            Line::React(seq, reaction) => Request::React(position_of(seq)?, reaction),
            Line::Unreact(seq, reaction) => Request::Unreact(position_of(seq)?, reaction),
            Line::Reactors(seq, reaction) => Request::Reactors(position_of(seq)?, reaction),
            // `/threads` names roots that are not on the screen.
            Line::Thread(seq, action @ (Action::Show | Action::Follow(_))) => {
                let epoch = self.epoch;
                Request::Thread(Position { epoch, seq }, action)
            }
            Line::Thread(seq, action) => Request::Thread(position_of(seq)?, action),
            Line::Threads => Request::Threads,
            Line::Pins => Request::Pins,
            Line::Change(seq, change) => Request::Change(position_of(seq)?, change),
            Line::Hide(seq) => Request::Hide(position_of(seq)?),
            Line::Online(users) => Request::Online(users),
            Line::Block(user) => Request::Block(user),
            Line::Unblock(user) => Request::Unblock(user),
            Line::Kick(user) => Request::Kick(user),
            Line::Ban(user) => Request::Ban(user),
            Line::Unban(user) => Request::Unban(user),
            Line::Report(seq, reason) => Request::Report(position_of(seq)?, reason),
            Line::Mute(user, span) => Request::Mute(user, span),
            // These are queued, so that unread counts reflect an earlier `/read`.
            Line::List => Request::List,
            Line::ReadAll => Request::ReadAll,
            Line::Unread => Request::Unread,
            Line::Read => Request::Read,
            Line::Notifications(command) => Request::Notifications(command),
            Line::Search(query) => Request::Search(query),
            Line::NextResults => {
                let query = self.next_results.clone();
                Request::Search(query.ok_or("no search has another page; /search WORDS starts one")?)
            }
            Line::Invalid(cause) => return Err(cause),
            Line::History(_) | Line::Mentions | Line::Channels | Line::Groups | Line::Help(_) => {
                return Err("this command is not queued".to_owned());
            }
        })
    }

    fn show_read(&mut self, read: ReadResult) {
        match read {
            ReadResult::Text(lines) => note(lines.join("\n")),
            ReadResult::Original(label, entry) => note(format_args!(
                "quoted message {label}: {}",
                self.renderer.entry_line(&entry)
            )),
            ReadResult::Current(epoch, entries) => {
                self.stale.is_reading = false;
                if epoch == self.epoch {
                    for entry in &entries {
                        self.renderer.mark_refetched(entry);
                        self.show(entry);
                    }
                }
            }
            ReadResult::History(last, history) => {
                if last.epoch == self.epoch {
                    self.print_earlier(last.seq.next(), &history);
                }
            }
            ReadResult::Mentions(mentions) if mentions.is_empty() => note("no mentions"),
            // Print the newest last, like all other output.
            ReadResult::Mentions(mentions) => mentions.iter().rev().for_each(|mention| {
                let sender = self.renderer.display_name(&mention.sender, mention.sender_number);
                let channel = token(mention.channel.as_str());
                note(format_args!(
                    "{sender} mentioned you in {channel}: {}",
                    mention.position.seq
                ));
            }),
        }
    }

    /// The failure that explains why the subscription has ended.
    fn end_failure(&self) -> Failure {
        let Room { group, channel } = &self.room;
        let with_cause = |failure: Failure, error: &RequestError| failure.with_cause(&error.text);
        match self.subscription.ended() {
            Some(error) if error.code == Some(Code::NotMember) => {
                let message = "you are no longer a member of the group";
                let next = "start chat again to join, unless you are banned; if the app erased this user, that registers the name as a new user";
                with_cause(Failure::new(message, group.as_str(), next), error)
            }
            Some(error) if error.code == Some(Code::ChannelUnknown) => {
                let message = "you lost access to the channel, or it was deleted";
                with_cause(
                    Failure::new(message, channel.as_str(), "contact the app's administrator"),
                    error,
                )
            }
            Some(error) => sdk::request_failure("the subscription has ended", channel.as_str(), error),
            None => {
                let ended = |next| Failure::new("the session has ended", channel.as_str(), next);
                match &*self.client.state().borrow() {
                    State::Closed(CloseReason::Refused { text, .. }) => {
                        ended("get a new token, or contact the app's administrator").with_cause(text)
                    }
                    State::Closed(reason) => ended("start chat again").with_cause(reason.to_string()),
                    _ => ended("start chat again"),
                }
            }
        }
    }
}

/// Waits for the close reason, which the SDK publishes only after it has ended the subscriptions.
async fn until_closed(client: &Client) {
    let mut state = client.state();
    let closed = state.wait_for(|state| matches!(state, State::Closed(_)));
    let _ = timeout(CLOSE_REASON_TIMEOUT, closed).await;
}
