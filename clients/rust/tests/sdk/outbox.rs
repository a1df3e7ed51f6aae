//! The outbox: files, order, retry and cancel, across restarts. Links are simulated, and the clock is paused.

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU32;
use std::sync::{Mutex, OnceLock};

use futures_util::future::{BoxFuture, FutureExt, pending};
use throng_client::{
    CancelOutcome, FileId, LocalFile, Outbox, OutgoingMessage, PersistedState, Place, SendStatus,
    StartOptions, StoreError, TransferError, UnsentMessage, Upload, Uploader,
};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::failover::client_of;
use super::net::{Admission, Net, TestEdge};
use super::*;

const WINDOW: Duration = Duration::from_secs(3_600);

/// Persists encoded messages, as a store on disk does.
#[derive(Debug)]
struct Disk {
    messages: Mutex<Vec<Bytes>>,
    /// The first record that was ever saved.
    first: OnceLock<Bytes>,
    files: PathBuf,
    window: Mutex<Duration>,
    owner: OnceLock<UserId>,
}

impl Disk {
    fn place(&self, id: ClientMessageId) -> Option<usize> {
        self.load_unsent()
            .unwrap()
            .iter()
            .position(|other| other.id() == id)
    }
}

impl LocalStore for Disk {
    fn load(&self) -> Result<PersistedState, StoreError> {
        Ok(PersistedState::default())
    }

    fn save_send(&self, send: &StoredSend) -> Result<(), StoreError> {
        self.save_unsent(&send.clone().into())
    }

    fn save_unsent(&self, message: &UnsentMessage) -> Result<(), StoreError> {
        let _ = self.first.set(message.encode()?);
        let (place, mut messages) = (self.place(message.id()), self.messages.lock().unwrap());
        match place {
            Some(place) => messages[place] = message.encode()?,
            None => messages.push(message.encode()?),
        }
        Ok(())
    }

    fn load_unsent(&self) -> Result<Vec<UnsentMessage>, StoreError> {
        self.messages
            .lock()
            .unwrap()
            .iter()
            .map(|bytes| UnsentMessage::decode(bytes))
            .collect()
    }

    fn remove_send(&self, _: &GroupId, _: &ChannelId, id: ClientMessageId) -> Result<(), StoreError> {
        if let Some(place) = self.place(id) {
            self.messages.lock().unwrap().remove(place);
        }
        Ok(())
    }

    fn save_position(&self, _: &Place) -> Result<(), StoreError> {
        Ok(())
    }

    fn sends_wait(&self) -> Option<Duration> {
        Some(*self.window.lock().unwrap())
    }

    fn owner(&self) -> Option<&UserId> {
        self.owner.get()
    }

    fn files_dir(&self) -> Option<&Path> {
        Some(&self.files)
    }
}

/// The way to the fake server's file store. Its requests fail or hang as a test orders.
struct Uplink {
    world: Arc<World>,
    failures: AtomicU32,
    hangs: AtomicU32,
    /// Each hanging request holds a receiver.
    hanging: watch::Sender<()>,
}

impl Uploader for Uplink {
    fn put(&self, upload: Upload) -> BoxFuture<'_, Result<u16, TransferError>> {
        async move {
            if server::take(&self.hangs) {
                let _running = self.hanging.subscribe();
                upload.progress.report(1);
                return pending().await;
            }
            if server::take(&self.failures) {
                return Ok(503);
            }
            let (id, content) = (
                FileId::new(upload.url.parse().unwrap()),
                std::fs::read(upload.path)?,
            );
            self.world.sends.lock().unwrap().files.insert(id, content);
            Ok(200)
        }
        .boxed()
    }
}

struct Phone {
    world: Arc<World>,
    edge: Arc<TestEdge>,
    config: ClientConfig,
    disk: Arc<Disk>,
    uplink: Arc<Uplink>,
    dir: tempfile::TempDir,
}

impl Phone {
    fn new() -> Self {
        let (world, dir) = (World::new(), tempfile::tempdir().unwrap());
        world.has_capabilities.store(true, Ordering::SeqCst);
        let net = Net::new(&world);
        let (address, edge) = net.edge("edge", 20);
        let disk = Arc::new(Disk {
            messages: Mutex::default(),
            first: OnceLock::new(),
            files: dir.path().join("outbox"),
            window: Mutex::new(WINDOW),
            owner: OnceLock::new(),
        });
        std::fs::create_dir(&disk.files).unwrap();
        let mut config = client_of(&net, &[&address], 7);
        config.store = disk.clone();
        let uplink = Arc::new(Uplink {
            world: world.clone(),
            failures: AtomicU32::new(0),
            hangs: AtomicU32::new(0),
            hanging: watch::Sender::new(()),
        });
        Self {
            world,
            edge,
            config,
            disk,
            uplink,
            dir,
        }
    }

    fn start(&self) -> Client {
        let options = StartOptions::default().uploader(self.uplink.clone());
        Client::start_with(self.config.clone(), options).unwrap()
    }

    async fn start_offline(&self) -> Client {
        let client = self.start();
        client.set_network_available(false).await;
        client
    }

    /// Enqueues a message whose first attempt the server stores if `is_stored`, and leaves the client offline without its ack.
    async fn leave_unanswered(
        &self,
        client: &Client,
        text: &'static str,
        is_stored: bool,
    ) -> ClientMessageId {
        client.opened().await.unwrap();
        self.edge.set(Admission::Silent);
        let fault = if is_stored {
            &self.world.lose_acks
        } else {
            &self.world.refuse_sends
        };
        fault.store(1, Ordering::SeqCst);
        let id = enqueue(client, OutgoingMessage::new(text)).await;
        client.stall_reason().wait_for(Option::is_some).await.unwrap();
        client.set_network_available(false).await;
        self.edge.set(Admission::Open);
        assert_eq!(fault.load(Ordering::SeqCst), 0);
        id
    }

    fn file(&self, name: &str, content: &str) -> LocalFile {
        std::fs::write(self.dir.path().join(name), content).unwrap();
        LocalFile::new(self.dir.path().join(name), "image/jpeg")
    }

    fn photo(&self) -> OutgoingMessage {
        OutgoingMessage::new("photo").attach_file(self.file("photo.jpg", "pixels"))
    }

    fn copies(&self) -> usize {
        std::fs::read_dir(&self.disk.files).unwrap().count()
    }

    /// Waits until the outbox is empty, checks that nothing is left on disk, and returns the channel's messages.
    async fn drained(&self, client: &Client) -> Vec<Bytes> {
        until(client, Outbox::is_empty).await;
        assert_eq!((self.disk.load_unsent().unwrap(), self.copies()), (vec![], 0));
        let (group, channel) = names();
        self.world
            .log(&group, &channel)
            .into_iter()
            .map(|entry| entry.body)
            .collect()
    }
}

async fn enqueue(client: &Client, message: OutgoingMessage) -> ClientMessageId {
    let (group, channel) = names();
    client.enqueue(&group, &channel, message).await.unwrap()
}

async fn until(client: &Client, holds: impl FnMut(&Outbox) -> bool) {
    let mut outbox = client.outbox();
    let is_reached = timeout(2 * WINDOW, outbox.wait_for(holds))
        .await
        .is_ok_and(|waited| waited.is_ok());
    assert!(is_reached, "{:?}", client.outbox().borrow());
}

fn status(client: &Client, id: ClientMessageId) -> SendStatus {
    client.outbox().borrow().get(id).unwrap().status()
}

async fn until_uploading(client: &Client, id: ClientMessageId) {
    until(client, |outbox| {
        matches!(
            outbox.get(id).unwrap().status(),
            SendStatus::Uploading {
                sent: 1,
                total: 6,
                ..
            }
        )
    })
    .await;
}

/// Waits until nothing is pending, and returns the code of a failed message and whether it may be stored.
async fn failure(client: &Client, id: ClientMessageId) -> (&'static str, bool) {
    until(client, |outbox| outbox.pending() == 0).await;
    match status(client, id) {
        SendStatus::Failed(error) => (error.code_name(), error.outcome_unknown),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_photo_that_is_queued_offline_survives_a_restart_and_failing_uploads() {
    let phone = Phone::new();
    let client = phone.start_offline().await;
    let file = phone.file("a.jpg", "pixels").name("beach.jpg").dimensions(4, 3);
    let photo = OutgoingMessage::new("photo").attach_file(file.thumbnail(phone.file("b", "dots")));
    // The text keeps its place although it is stored first.
    let (id, _) = tokio::join!(
        enqueue(&client, photo),
        enqueue(&client, OutgoingMessage::new("text"))
    );
    std::fs::remove_file(phone.dir.path().join("a.jpg")).unwrap();
    let before = Vec::from_iter(client.outbox().borrow().iter().cloned());
    client.close().await;

    phone.uplink.failures.store(2, Ordering::SeqCst);
    let client = phone.start();
    assert!(client.outbox().borrow().iter().eq(&before) && client.take_restored().is_empty());
    let preview = before[0].local_path(before[0].attachments()[0].id).unwrap();
    assert_eq!(
        (before[0].id(), std::fs::read(preview).unwrap()),
        (id, b"pixels".to_vec())
    );
    assert_eq!(phone.drained(&client).await, ["photo", "text"]);
    let sends = phone.world.sends.lock().unwrap();
    let [sent] = &sends.attached[..] else {
        panic!("{:?}", sends.attached)
    };
    assert_eq!((&*sent.name, sent.size, sent.width), ("beach.jpg", 6, 4));
    assert_eq!(
        Vec::from_iter(sent.files().map(|id| &sends.files[&id][..])),
        [&b"pixels"[..], b"dots"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_kill_during_the_copy_leaves_no_message_and_no_file() {
    let (phone, (group, channel)) = (Phone::new(), names());
    let client = phone.start_offline().await;
    // The dropped future does not cancel the call.
    assert!(
        client
            .enqueue(&group, &channel, phone.photo())
            .now_or_never()
            .is_none()
    );
    until(&client, |outbox| !outbox.is_empty()).await;
    client.close().await;
    // First before the copy is recorded, and then between the removal of the message and that of its file.
    for messages in [vec![phone.disk.first.get().unwrap().clone()], Vec::new()] {
        *phone.disk.messages.lock().unwrap() = messages;
        std::fs::write(phone.disk.files.join("0123456789abcdef.jpg"), "orphan").unwrap();
        assert_eq!(phone.drained(&phone.start()).await, [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn texts_overtake_a_hanging_upload_in_order_and_after_a_bounded_time() {
    let (phone, (group, channel)) = (Phone::new(), names());
    phone.uplink.hangs.store(2, Ordering::SeqCst);
    let client = phone.start();
    client.opened().await.unwrap();
    let began = Instant::now();
    for message in [
        phone.photo(),
        OutgoingMessage::new("one"),
        OutgoingMessage::new("two"),
    ] {
        enqueue(&client, message).await;
    }
    until(&client, |outbox| outbox.pending() == 1).await;
    assert_eq!(began.elapsed().as_secs(), 10);
    enqueue(&client, phone.photo()).await;
    enqueue(&client, OutgoingMessage::new("three")).await;
    client.send(&group, &channel, "four").await.unwrap();
    assert_eq!(began.elapsed().as_secs(), 10, "`send` waits for no upload");
    assert_eq!(
        phone.drained(&client).await,
        ["one", "two", "three", "four", "photo", "photo"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_suspension_sends_the_waiting_texts_and_pauses_the_upload_until_a_flush() {
    let phone = Phone::new();
    phone.uplink.hangs.store(1, Ordering::SeqCst);
    let client = phone.start();
    let photo = enqueue(&client, phone.photo()).await;
    enqueue(&client, OutgoingMessage::new("text")).await;
    until_uploading(&client, photo).await;
    client.background().await;
    assert_eq!(
        (status(&client, photo), phone.uplink.hanging.receiver_count()),
        (SendStatus::Waiting, 0)
    );
    assert_eq!(client.flush(WINDOW).await, 0);
    assert_eq!(phone.drained(&client).await, ["text", "photo"]);
}

#[tokio::test(start_paused = true)]
async fn an_abandoned_upload_is_repeated_under_a_new_id() {
    let phone = Phone::new();
    let client = phone.start();
    phone.world.refuse_sends.store(3, Ordering::SeqCst);
    let id = enqueue(&client, phone.photo()).await;
    until(&client, |outbox| {
        outbox.get(id).unwrap().status() == SendStatus::Sending
    })
    .await;
    phone.world.abandon_uploads();
    assert_eq!(phone.drained(&client).await, ["photo"]);
}

#[tokio::test(start_paused = true)]
async fn a_refused_message_stays_failed_across_a_restart_until_it_is_retried_or_cancelled() {
    let phone = Phone::new();
    phone.world.sends.lock().unwrap().refusal = Some(Code::Muted);
    let client = phone.start();
    let (photo, text) = (
        enqueue(&client, phone.photo()).await,
        enqueue(&client, OutgoingMessage::new("text")).await,
    );
    let damaged = enqueue(&client, phone.photo()).await;
    assert_eq!(client.retry_send(damaged).await, Ok(false));
    assert_eq!(failure(&client, text).await, ("muted", false));
    client.close().await;

    phone.world.sends.lock().unwrap().refusal = None;
    let client = phone.start();
    assert_eq!(failure(&client, photo).await, ("muted", false));
    let row = client.outbox().borrow().get(damaged).cloned().unwrap();
    std::fs::remove_file(row.local_path(row.attachments()[0].id).unwrap()).unwrap();
    for id in [photo, text, damaged] {
        assert_eq!(client.retry_send(id).await, Ok(true));
    }
    assert_eq!(failure(&client, damaged).await, ("invalid_field", false));
    assert_eq!(client.cancel_send(damaged).await, Ok(CancelOutcome::Cancelled));
    assert_eq!(phone.drained(&client).await, ["photo", "text"]);
}

#[tokio::test(start_paused = true)]
async fn a_cancel_reports_whether_the_message_is_stored() {
    let (phone, (group, channel)) = (Phone::new(), names());
    phone.uplink.hangs.store(1, Ordering::SeqCst);
    let client = phone.start();
    let photo = enqueue(&client, phone.photo()).await;
    until_uploading(&client, photo).await;
    assert_eq!(client.cancel_send(photo).await, Ok(CancelOutcome::Cancelled));
    assert_eq!(phone.uplink.hanging.receiver_count(), 0);
    assert_eq!(client.cancel_send(photo).await, Ok(CancelOutcome::NotFound));

    let in_flight = enqueue(&client, OutgoingMessage::new("in flight")).await;
    assert!(matches!(client.cancel_send(in_flight).await, Ok(CancelOutcome::Stored(at)) if at.seq == Seq(1)));
    let unanswered = phone.leave_unanswered(&client, "unanswered", false).await;
    assert_eq!(
        client.cancel_send(unanswered).await,
        Ok(CancelOutcome::MayBeStored)
    );

    let id = ClientMessageId(7);
    let send = || client.send_with_id(&group, &channel, id, "awaited");
    let (sent, repeated, cancelled) = tokio::join!(send(), send(), async {
        until(&client, |outbox| outbox.get(id).is_some()).await;
        client.cancel_send(id).await
    });
    assert_eq!(
        (sent.unwrap_err().code_name(), cancelled),
        ("cancelled", Ok(CancelOutcome::Cancelled))
    );
    assert_eq!(repeated.unwrap_err().code_name(), "cancelled");
    client.set_network_available(true).await;
    enqueue(&client, OutgoingMessage::new("last")).await;
    assert_eq!(phone.drained(&client).await, ["in flight", "last"]);
}

#[tokio::test(start_paused = true)]
async fn a_failed_message_with_an_unknown_outcome_is_resolved_or_stored_once_by_a_retry() {
    for (is_stored, is_retried, is_too_old) in [
        (true, false, false),
        (true, false, true),
        (true, true, false),
        (true, true, true),
        (false, true, true),
    ] {
        let phone = Phone::new();
        let client = phone.start();
        let id = phone.leave_unanswered(&client, "one", is_stored).await;
        assert_eq!(
            failure(&client, id).await,
            (if is_stored { "timeout" } else { "unavailable" }, true)
        );
        if is_too_old {
            phone.world.expire_keys();
        }
        if is_retried {
            assert_eq!(client.retry_send(id).await, Ok(true));
        }
        enqueue(&client, OutgoingMessage::new("two")).await;
        client.set_network_available(true).await;
        assert_eq!(
            phone.drained(&client).await,
            ["one", "two"],
            "{is_stored} {is_retried} {is_too_old}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_message_is_not_resent_if_the_history_is_too_long_to_search() {
    let (phone, (group, channel)) = (Phone::new(), names());
    phone.world.append(&group, &channel, 100 * server::PAGE, 1);
    let client = phone.start();
    let id = phone.leave_unanswered(&client, "one", true).await;
    phone.world.expire_keys();
    client.set_network_available(true).await;
    for _ in 0..2 {
        assert_eq!(failure(&client, id).await, ("retry_too_old", true));
        assert_eq!(client.retry_send(id).await, Ok(true));
    }
    assert_eq!(phone.world.log(&group, &channel).len(), 100 * server::PAGE + 1);
}

#[tokio::test(start_paused = true)]
async fn the_retry_window_covers_the_upload_and_the_time_between_runs() {
    let phone = Phone::new();
    phone.uplink.failures.store(u32::MAX, Ordering::SeqCst);
    let (client, began) = (phone.start(), Instant::now());
    let photo = enqueue(&client, phone.photo()).await;
    assert_eq!(failure(&client, photo).await, ("timeout", false));
    assert!((WINDOW / 2..=WINDOW + Duration::from_secs(1)).contains(&began.elapsed()));
    assert!(
        u32::MAX - phone.uplink.failures.load(Ordering::SeqCst) < 25,
        "uploads back off"
    );
    client.close().await;

    let client = phone.start_offline().await;
    let text = enqueue(&client, OutgoingMessage::new("text")).await;
    client.close().await;
    // Only the wall clock measures the time between runs. A window that started anew would not be over yet.
    let closed_ms = throng_transport::clock::now_ms();
    *phone.disk.window.lock().unwrap() = Duration::from_millis(5);
    while throng_transport::clock::now_ms() <= closed_ms + 5 {}
    assert!(matches!(status(&phone.start(), text), SendStatus::Failed(_)));
}

#[tokio::test(start_paused = true)]
async fn a_restored_send_that_nobody_has_taken_fails_visibly() {
    let (phone, (group, channel), id) = (Phone::new(), names(), ClientMessageId(7));
    for is_taken in [true, false] {
        let client = phone.start_offline().await;
        assert!(
            client
                .send_with_id(&group, &channel, id, "text")
                .now_or_never()
                .is_none()
        );
        client.close().await;
        phone.world.sends.lock().unwrap().refusal = Some(Code::Muted);
        let client = phone.start();
        if is_taken {
            client.take_restored().remove(0).ack().await.unwrap_err();
            assert_eq!(phone.drained(&client).await, [""; 0]);
        } else {
            assert_eq!(failure(&client, id).await, ("muted", false));
            phone.world.sends.lock().unwrap().refusal = None;
            client.send_with_id(&group, &channel, id, "text").await.unwrap();
            assert_eq!(phone.drained(&client).await, ["text"]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn enqueue_refuses_what_it_cannot_send_and_keeps_nothing_of_it() {
    let (mut phone, (group, channel)) = (Phone::new(), names());
    // Enqueued messages do not count against it.
    phone.config.requests_max = 1;
    let client = phone.start_offline().await;
    let refusal = async |client: &Client, message| {
        client
            .enqueue(&group, &channel, message)
            .await
            .unwrap_err()
            .code_name()
    };
    let at = |name: &str, media_type: &str| LocalFile::new(phone.dir.path().join(name), media_type);
    std::fs::File::create(phone.dir.path().join("huge"))
        .unwrap()
        .set_len(6 << 30)
        .unwrap();
    for (file, code) in [
        (at("missing", "image/png"), "invalid_field"),
        (at("outbox", "image/png"), "invalid_field"),
        (at("photo.jpg", "png"), "invalid_field"),
        (phone.file("empty", ""), "invalid_field"),
        (at("huge", "video/mp4"), "message_too_large"),
    ] {
        assert_eq!(refusal(&client, phone.photo().attach_file(file)).await, code);
    }
    let sent = client.send_message(&group, &channel, phone.photo()).await;
    assert_eq!(sent.unwrap_err().code_name(), "invalid_field");
    assert_eq!(phone.drained(&client).await, [""; 0]);

    phone.config.store = Arc::new(MemoryStore::default());
    let client = phone.start_offline().await;
    assert_eq!(refusal(&client, phone.photo()).await, "not_supported");
    let numbered = |text: &'static str, id| OutgoingMessage::new(text).id(ClientMessageId(id));
    for id in (1..=500).chain([1]) {
        enqueue(&client, numbered("text", id)).await;
    }
    assert_eq!(refusal(&client, numbered("other", 1)).await, "already_exists");
    assert_eq!(refusal(&client, numbered("text", 501)).await, "too_many_requests");
}

#[tokio::test(start_paused = true)]
async fn the_token_of_another_user_sends_nothing_from_the_store() {
    let (phone, (group, channel)) = (Phone::new(), names());
    phone.disk.owner.set(UserId::new("previous").unwrap()).unwrap();
    let client = phone.start_offline().await;
    enqueue(&client, OutgoingMessage::new("private")).await;
    client.set_network_available(true).await;
    assert_eq!(client.opened().await.unwrap_err().code_name(), "token_invalid");
    assert!(phone.world.log(&group, &channel).is_empty());
    assert_eq!(phone.disk.load_unsent().unwrap()[0].first_attempt_ms(), None);
}

#[tokio::test(start_paused = true)]
async fn a_suspension_closes_the_client_and_the_next_one_sends_its_outbox() {
    let phone = Phone::new();
    phone.world.sends.lock().unwrap().refusal = Some(Code::Suspended);
    let client = phone.start();
    enqueue(&client, OutgoingMessage::new("later")).await;
    let is_suspended =
        |state: &State| matches!(state, State::Closed(reason) if reason.code_name() == "suspended");
    client.state().wait_for(is_suspended).await.unwrap();

    phone.world.sends.lock().unwrap().refusal = None;
    assert_eq!(phone.drained(&phone.start()).await, ["later"]);
}
