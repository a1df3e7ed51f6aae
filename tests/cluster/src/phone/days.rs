//! One seed: a random sequence of what happens to a phone and of what its user does. The seed fixes the steps, but not their timing.

use std::cell::RefCell;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rustix::net::{SocketType, sockopt};
use throng_harness::cluster_file::ClusterFile;
use tokio::time::sleep;

use super::app::{Call, Launch, Uploads};
use super::audit::{Fate, Peer, Written};
use super::device::Process;
use super::{Orders, Report};
use crate::ctl::Ctl;
use crate::deployment::eventually;
use crate::proxy::{Net, Party, Weather};

const DAYS: usize = 3;
const STEPS_PER_DAY: usize = 30;

/// The retry window of every third seed, in which messages fail, and that of the others.
const SHORT_WINDOW: Duration = Duration::from_millis(1_500);
const LONG_WINDOW: Duration = Duration::from_secs(30 * 24 * 3_600);

/// The SDK's ten seconds, and a margin for the send itself.
const UPLOAD_WAIT_MAX: Duration = Duration::from_secs(13);

const PHONE: Party = Party::Clients(1);
const EDGE: Party = Party::Edge(1);

#[derive(Debug, Clone, Copy)]
enum Step {
    Text,
    Photo,
    Cancel,
    Retry,
    PeerWrites,
    /// The user locks or unlocks the phone.
    Toggle,
    /// The system suspends the app without notice.
    Freeze,
    Kill,
    /// The network goes or returns.
    Outage,
    NetworkChanges,
    TokensFail,
    UploadsFail,
    UploadHangs,
    /// A background task, or a check that the session opens.
    Sync,
}

const STEPS: [(Step, u32); 14] = [
    (Step::Text, 22),
    (Step::Photo, 10),
    (Step::Cancel, 5),
    (Step::Retry, 4),
    (Step::PeerWrites, 8),
    (Step::Toggle, 10),
    (Step::Freeze, 5),
    (Step::Kill, 8),
    (Step::Outage, 7),
    (Step::NetworkChanges, 4),
    (Step::TokensFail, 4),
    (Step::UploadsFail, 2),
    (Step::UploadHangs, 1),
    (Step::Sync, 10),
];

struct Phone<'a> {
    orders: &'a Orders,
    report: &'a RefCell<Report>,
    random: StdRng,
    net: Net,
    weather: Weather,
    has_network: bool,
    /// The current state, in which the app is launched again.
    launch: Launch,
    app: Process,
    peer: Peer,
    written: Vec<Written>,
}

pub(super) async fn play(
    orders: &Orders,
    ctl: &Ctl,
    seed: u64,
    home: PathBuf,
    report: &RefCell<Report>,
) -> Result<()> {
    let (mut random, file) = (StdRng::seed_from_u64(seed), ClusterFile::read(&ctl.cluster)?);
    let (mut net, front) = (Net::new(seed), throng_harness::free_ports(1)?[0]);
    let edge = file.edges.choose(&mut random).context("no edge")?;
    net.front(front, EDGE, edge.parse()?, Some(PHONE)).await?;
    std::fs::create_dir_all(&home)?;
    let user = format!("ann-{seed}");
    let launch = Launch {
        edge: front.to_string(),
        ca: file.ca_cert,
        token: ctl.token(&user)?,
        user,
        group: format!("family-{seed}"),
        home,
        retry_window: if seed.is_multiple_of(3) {
            SHORT_WINDOW
        } else {
            LONG_WINDOW
        },
        in_background: false,
        token_failures: random.random_range(0..3),
        uploads: Uploads::Work,
    };
    let mut phone = Phone {
        weather: Weather {
            loss: random.random_range(0..20),
            delay: Duration::from_millis(random.random_range(0..40)),
            ..Weather::default()
        },
        peer: Peer::join(ctl, &launch).await?,
        app: Process::launch(&orders.app_args, &launch)?,
        has_network: true,
        written: Vec::new(),
        orders,
        report,
        random,
        net,
        launch,
    };
    phone.set_network(true).await?;
    for turn in 0..STEPS_PER_DAY * if orders.quick { 1 } else { DAYS } {
        let (step, _) = *STEPS.choose_weighted(&mut phone.random, |(_, weight)| *weight)?;
        report.borrow_mut().count(&format!("{step:?}"));
        let outcome = phone.take(step, turn).await;
        outcome.with_context(|| format!("step {turn}, {step:?}"))?;
        sleep(phone.moment()).await;
    }
    phone.finish().await
}

impl Phone<'_> {
    /// A time that lets the next step meet a handshake, an upload or a send at any stage.
    fn moment(&mut self) -> Duration {
        let longest = 1 << self.random.random_range(1..10);
        Duration::from_millis(self.random.random_range(0..longest))
    }

    async fn call(&mut self, call: Call) -> Result<()> {
        self.app.call(call).await
    }

    async fn take(&mut self, step: Step, turn: usize) -> Result<()> {
        let (coin, count) = (self.random.random_bool(0.5), self.random.random_range(1..4));
        match step {
            Step::Text => self.write(false).await.map(drop),
            Step::Photo => self.write(true).await.map(drop),
            Step::Cancel => {
                let cancelled: Option<(String, bool)> = self.app.call(Call::Cancel(turn)).await?;
                if let Some((text, is_certain)) = cancelled {
                    self.record(&text)?.fate = if is_certain {
                        Fate::Cancelled
                    } else {
                        Fate::Unknown
                    };
                }
                Ok(())
            }
            Step::Retry => {
                for text in self.app.call::<Vec<String>>(Call::Retry).await? {
                    self.record(&text)?.is_retried = true;
                }
                Ok(())
            }
            Step::PeerWrites => self.peer.write(turn).await,
            Step::Toggle if self.launch.in_background => self.unlock().await,
            Step::Toggle => self.lock().await,
            Step::Freeze => {
                if self.app.reclaim_sockets()? > 0 {
                    self.report.borrow_mut().count("reclaimed");
                }
                if coin { self.unlock().await } else { Ok(()) }
            }
            Step::Kill => self.kill(coin, count - 1).await,
            Step::Outage => {
                self.set_network(!self.has_network).await?;
                // The system does not notice every outage, but it reports every new network.
                match self.has_network || coin {
                    true => self.report_network().await,
                    false => Ok(()),
                }
            }
            Step::NetworkChanges => self.call(Call::NetworkChanged).await,
            Step::TokensFail => self.call(Call::FailTokens(count)).await,
            Step::UploadsFail => self.set_uploads(Uploads::Fail).await,
            Step::UploadHangs => self.overtake_upload().await,
            Step::Sync if !self.launch.in_background && self.has_network => {
                self.call(Call::AwaitSession).await
            }
            Step::Sync if !self.launch.in_background => Ok(()),
            Step::Sync if coin => {
                let after = self.moment();
                self.launch.in_background = false;
                self.call(Call::OpenDuringFlush(after)).await
            }
            Step::Sync => self.flush().await,
        }
    }

    fn record(&mut self, text: &str) -> Result<&mut Written> {
        let found = self.written.iter_mut().find(|written| written.text == text);
        found.with_context(|| format!("the outbox has {text:?}, which nobody wrote"))
    }

    fn compose(&mut self, has_photo: bool, fate: Fate) -> (String, Call) {
        let text = format!("message {}", self.written.len());
        self.written.push(Written {
            text: text.clone(),
            has_photo,
            fate,
            is_retried: false,
        });
        (text.clone(), Call::Write { text, has_photo })
    }

    async fn write(&mut self, has_photo: bool) -> Result<String> {
        let (text, call) = self.compose(has_photo, Fate::Queued);
        self.call(call).await.map(|()| text)
    }

    async fn lock(&mut self) -> Result<()> {
        self.launch.in_background = true;
        self.call(Call::Background).await?;
        self.check_suspended().await
    }

    async fn unlock(&mut self) -> Result<()> {
        self.launch.in_background = false;
        self.call(Call::Foreground).await
    }

    /// A reply from a notification. If nothing is in its way, the flush must send everything.
    async fn flush(&mut self) -> Result<()> {
        self.write(false).await?;
        let is_clear = self.has_network && self.launch.uploads == Uploads::Work;
        let timeout = if is_clear {
            crate::PATIENCE / 2
        } else {
            self.moment()
        };
        let pending: usize = self.app.call(Call::Flush(timeout)).await?;
        ensure!(pending == 0 || !is_clear, "a flush leaves {pending} messages");
        self.check_suspended().await
    }

    async fn check_suspended(&self) -> Result<()> {
        let is_udp = |socket| sockopt::socket_type(socket) == Ok(SocketType::DGRAM);
        ensure!(
            !self.app.sockets()?.iter().any(is_udp),
            "a suspended client has a UDP socket"
        );
        // The HTTP client closes its connection on a task of its own, and the chat may be reading the store.
        eventually(async || {
            let files = self.app.descriptors()?;
            let has_store = files.iter().any(|(_, target)| target.contains("chat.db"));
            ensure!(
                !has_store && self.app.sockets()?.is_empty(),
                "a suspended client holds {files:?}"
            );
            Ok(())
        })
        .await
    }

    /// Kills the app, in half of the cases while it enqueues a photo, and launches it again.
    async fn kill(&mut self, while_writing: bool, token_failures: u32) -> Result<()> {
        let moment = self.moment() / 16;
        if while_writing {
            let (_, call) = self.compose(true, Fate::Unknown);
            self.app.begin(&call).await?;
            sleep(moment).await;
        }
        self.app.kill().await?;
        self.launch.in_background = self.random.random_bool(0.3);
        self.launch.token_failures = token_failures;
        self.app = Process::launch(&self.orders.app_args, &self.launch)?;
        self.call(Call::Uploads(self.launch.uploads)).await?;
        match self.launch.in_background {
            true => self.check_suspended().await,
            false => Ok(()),
        }
    }

    async fn set_network(&mut self, has_network: bool) -> Result<()> {
        self.has_network = has_network;
        let weather = if has_network { self.weather } else { Weather::CUT };
        self.net.set(PHONE, EDGE, weather);
        self.net.set(EDGE, PHONE, weather);
        self.set_uploads(if has_network { Uploads::Work } else { Uploads::Fail })
            .await
    }

    async fn report_network(&mut self) -> Result<()> {
        self.call(Call::NetworkAvailable(self.has_network)).await?;
        match self.has_network {
            true => self.call(Call::NetworkChanged).await,
            false => Ok(()),
        }
    }

    async fn set_uploads(&mut self, mode: Uploads) -> Result<()> {
        self.launch.uploads = mode;
        self.call(Call::Uploads(mode)).await
    }

    /// Brings the app online and into the foreground, unless it is.
    async fn go_online(&mut self) -> Result<()> {
        if !self.has_network {
            self.set_network(true).await?;
            self.report_network().await?;
        }
        if self.launch.in_background {
            self.unlock().await?;
        }
        self.set_uploads(Uploads::Work).await?;
        self.call(Call::AwaitSession).await
    }

    /// A text must be stored although the upload of an earlier photo never ends.
    async fn overtake_upload(&mut self) -> Result<()> {
        if self.launch.retry_window == SHORT_WINDOW {
            return Ok(());
        }
        self.go_online().await?;
        let earlier = self.write(false).await?;
        self.call(Call::AwaitSent(earlier)).await?;
        self.set_uploads(Uploads::Hang).await?;
        self.write(true).await?;
        let (began, text) = (Instant::now(), self.write(false).await?);
        self.call(Call::AwaitSent(text)).await?;
        let waited = began.elapsed();
        ensure!(
            self.orders.quick || waited <= UPLOAD_WAIT_MAX,
            "a text has waited {waited:?} for an upload"
        );
        self.report.borrow_mut().note_wait(waited);
        self.set_uploads(Uploads::Work).await
    }

    async fn finish(mut self) -> Result<()> {
        self.go_online().await?;
        let lines = eventually(async || {
            let lines: Vec<_> = self.app.call(Call::Show).await?;
            self.peer.check_view(&lines).await.map(|()| lines)
        });
        let lines = lines.await?;
        self.peer.audit(&self.written, &lines, self.report).await?;
        self.app.kill().await
    }
}
