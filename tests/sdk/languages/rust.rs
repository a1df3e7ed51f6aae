//! The Rust SDK against a real cluster: its driver, its example, and the FFI entry points with frozen types, which no
//! language layer uses any more.

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use serde_json::Value;
use throng_client::{ChannelId, Client, ClientConfig, Code, DeviceId, From, GroupId, StaticToken, Trust};
use throng_ffi::{Answer, Config, Event, Failure, NoToken, Request, Row, Start, Tokens};

use crate::example;
use crate::stage::{Stage, built};

/// How long the checks may take together on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The number of channels to create: more than fit in one page.
const CHANNELS: usize = 101;

/// The scenario's driver, without its arguments.
pub fn driver() -> Option<Command> {
    Some(Command::new(built("examples/rust-driver")))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_example_system_cas_paging_and_the_released_ffi_work() {
    let stage = Stage::set();
    system_cas_are_trusted(&stage);
    let checks = async {
        let trust = Trust::ca_file(Path::new(&stage.ca)).unwrap();
        let token = Arc::new(StaticToken(stage.token("ann")));
        let config = ClientConfig::new(
            vec![stage.edge.clone()],
            trust,
            token,
            DeviceId::new("test").unwrap(),
        );
        let ann = Client::start(config).unwrap();
        all_pages_are_read(&ann).await;
        a_channel_has_one_subscription(&ann).await;
        released_entry_points_work(&stage).await;
    };
    tokio::time::timeout(TIMEOUT, checks).await.expect("in time");
    example::answers_a_mention(&stage, Command::new(built("examples/bot"))).await;
    // `.ci/release examples` names the bots that it has installed outside the checkout.
    for installed in std::env::var("THRONG_BOTS").unwrap_or_default().lines() {
        let mut bot = Command::new("sh");
        bot.args(["-c", &format!("exec {installed} \"$@\""), "bot"]);
        example::answers_a_mention(&stage, bot).await;
    }
}

fn town() -> (GroupId, ChannelId) {
    (
        GroupId::new("town").expect("a name"),
        ChannelId::new("c000").expect("a name"),
    )
}

fn system_cas_are_trusted(stage: &Stage) {
    let first_line = |ca_file: &Path| -> Value {
        let mut driver = driver().expect("Rust is present");
        driver
            .arg(stage.cluster_file())
            .args(["ann", &stage.token("ann")]);
        driver
            .env("THRONG_SYSTEM_CA", "1")
            .env("SSL_CERT_FILE", ca_file)
            .env_remove("SSL_CERT_DIR");
        serde_json::from_slice(&driver.stdin(Stdio::null()).output().expect("it runs").stdout).expect("JSON")
    };
    assert_eq!(first_line(Path::new(&stage.ca))["ready"], true);

    let other = tempfile::tempdir().expect("a directory");
    let other_ca = throng_transport::dev_ca::DevCa::open(other.path()).expect("a CA");
    let error = &first_line(&other_ca.ca_file())["error"];
    assert_eq!(error["code"], "untrusted");
    assert!(error["message"].to_string().contains("private CA"), "{error}");

    let error = &first_line(&other.path().join("missing.pem"))["error"];
    assert!(error["message"].to_string().contains("SSL_CERT_FILE"), "{error}");
}

async fn all_pages_are_read(ann: &Client) {
    let (group, _) = &town();
    let name = |number| ChannelId::new(&format!("c{number:03}")).expect("a name");
    let names: Vec<_> = (0..CHANNELS).map(name).collect();
    ann.create_group(group).await.expect("a group");
    let created = names.iter().map(|channel| ann.create_channel(group, channel));
    try_join_all(created).await.expect("channels");
    assert!(ann.channels(group, None).await.expect("a page").more);
    let listed = ann.group_channels(group).await.expect("all pages");
    assert!(listed.iter().map(|of| &of.channel).eq(&names));
    let counted = ann.unread_channels(group).await.expect("all pages");
    assert!(counted.iter().map(|of| &of.channel).eq(&names));
}

async fn a_channel_has_one_subscription(ann: &Client) {
    let (group, channel) = &town();
    let _first = ann.subscribe(group, channel, From::Head).await.expect("entries");
    let second = ann.subscribe(group, channel, From::Head).await;
    assert_eq!(second.expect_err("refused").code, Some(Code::AlreadyExists));
    ann.send(group, channel, "hi").await.expect("sent");
}

struct Token(String);

impl Tokens for Token {
    fn token(&self) -> Result<String, NoToken> {
        Ok(self.0.clone())
    }
}

async fn released_entry_points_work(stage: &Stage) {
    let config = Config {
        edges: vec![stage.edge.clone()],
        ca: stage.ca.clone(),
        server_name: None,
        device: "test".to_owned(),
        store: None,
        user: None,
        sends_wait_s: None,
    };
    let client = throng_ffi::Client::start(config, Arc::new(Token(stage.token("bob")))).expect("a client");
    let (town, hall) = (|| "town".to_owned(), || "c001".to_owned());
    let ask = async |request| client.request(request).await.expect("an answer");
    ask(Request::Join { group: town() }).await;

    let entries = client
        .subscribe(town(), hall(), Start::Head)
        .await
        .expect("entries");
    let send = Request::Send {
        group: town(),
        channel: hall(),
        body: b"hi".to_vec(),
        id: Some(7),
    };
    let Answer::Stored { ack } = ask(send).await else {
        panic!("no ack")
    };
    let Event::Delivery { entry } = entries.next(0).await.expect("an event").event else {
        panic!("a gap")
    };
    assert_eq!(
        (entry.place, entry.kind, entry.id, &entry.body[..]),
        (ack.place, 1, 7, &b"hi"[..])
    );
    assert_eq!(entries.next(0).await.map(|again| again.number), Some(1));

    let history = Request::History {
        group: town(),
        channel: hall(),
        anchor: 0,
        after: false,
        limit: 0,
    };
    assert!(matches!(ask(history).await, Answer::Read { page } if page.entries == [entry.clone()]));
    let rest = Request::Channels {
        group: town(),
        after: Some("c099".to_owned()),
    };
    assert!(matches!(ask(rest).await, Answer::Names { names, more: false } if names == ["c100"]));

    let list = client.channels();
    list.refresh().await.expect("the list");
    assert_eq!(list.rows().len(), CHANNELS);
    let chat = client.chat(town(), "c000".to_owned()).expect("a chat");
    let mut shown = chat.shown().expect("a snapshot");
    while shown.rows.is_empty() {
        chat.changed(shown.version).await.expect("an update");
        shown = chat.shown().expect("a snapshot");
    }
    assert!(matches!(&shown.rows[0], Row::Message { entry } if entry.sender == "ann"));

    let invalid = client.request(Request::Join { group: String::new() }).await;
    assert!(matches!(invalid, Err(Failure::Refused { code: Some(code), .. }) if code == "invalid_field"));
    ask(Request::Leave { group: town() }).await;
    assert!(entries.next(1).await.is_none() && entries.ended().await.is_some());
    let ended = entries.receive(1).await;
    assert!(matches!(ended, Err(Failure::Refused { code: Some(code), .. }) if code == "not_member"));
}
