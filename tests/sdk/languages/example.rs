//! The checks of the example bots.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use throng_client::{
    ChannelId, Client, ClientConfig, DeviceId, From, GroupId, OutgoingMessage, Position, ProfileUpdate,
    ReactionName, StaticToken, Trust, Update, UserId,
};
use throng_harness::process::Running;

use crate::stage::Stage;

/// How long the check may take on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);

fn una(stage: &Stage) -> Client {
    let trust = Trust::ca_file(Path::new(&stage.ca)).expect("the CA");
    let token = Arc::new(StaticToken(stage.token("una")));
    let device = DeviceId::new("test").expect("a name");
    let config = ClientConfig::new(vec![stage.edge.clone()], trust, token, device);
    Client::start(config).expect("a client")
}

/// Starts the bot of docs/direct-chats.md, given without its arguments, kills it and starts it again.
pub async fn echoes_across_a_restart(stage: &Stage, mut bot: Command) {
    bot.args([&stage.addresses(), &stage.ca, &stage.token("echo")]);
    bot.current_dir(stage.dir());
    let (una, echo) = (una(stage), UserId::new("echo").expect("a name"));
    stage.call("PUT", "direct/una/echo", &serde_json::json!({}));
    let (group, channel) = una.open_direct(&echo).await.expect("the chat");
    let mut entries = una
        .subscribe(&group, &channel, From::Head)
        .await
        .expect("entries");
    let mut next_echo = async || loop {
        let entry = tokio::time::timeout(TIMEOUT, entries.recv()).await;
        let entry = entry.expect("in time").expect("an entry");
        if entry.sender == echo {
            break entry.body;
        }
    };
    let mut running = Running::start(&mut bot).expect("it starts");
    for text in ["one", "two"] {
        una.send(&group, &channel, text).await.expect("sent");
        assert_eq!(next_echo().await, text);
    }
    running.kill().expect("it ends");

    let oops = una.send(&group, &channel, "oops").await.expect("sent");
    let (epoch, seq) = (oops.epoch, oops.seq);
    una.recall(&group, &channel, Position { epoch, seq })
        .await
        .expect("recalled");
    una.send(&group, &channel, "three").await.expect("sent");
    let mut running = Running::start(&mut bot).expect("it starts");
    // The kill may have preceded the cursor after "two", but not the one before it.
    assert_ne!(
        running.wait_for_line("una:", TIMEOUT).expect("a line"),
        "una: one"
    );
    assert_eq!(next_echo().await, "three");
}

/// Starts a bot, given without its arguments, on a network that drops UDP, and mentions it.
pub async fn answers_a_mention(stage: &Stage, bot: Command) {
    let una = una(stage);
    let conversation = tokio::time::timeout(TIMEOUT, converse(stage, &una, bot));
    conversation.await.expect("in time");
}

async fn converse(stage: &Stage, una: &Client, mut bot: Command) {
    let group = &GroupId::new("example").expect("a name");
    let channel = &ChannelId::new("hall").expect("a name");
    una.create_group(group).await.expect("a group");
    una.create_channel(group, channel).await.expect("a channel");
    let profile = ProfileUpdate::default().display_name("Una Lee");
    una.set_profile(profile).await.expect("a profile");
    let mut signals = una.signals();
    let mut entries = una.subscribe(group, channel, From::Head).await.expect("entries");

    bot.arg(stage.cluster_file_without_udp());
    bot.args([&stage.token("bot"), "example", "hall"]);
    let mut bot = Running::start(&mut bot).expect("it starts");
    let mut prints = |line: &str| bot.wait_for_line(line, TIMEOUT).expect("the bot's output");
    prints("listening as bot");
    una.typing(group, channel).await.expect("typing");
    prints("Una Lee is typing");
    let mention = OutgoingMessage::new("hi").mention_users([UserId::new("bot").expect("a name")]);
    una.send_message(group, channel, mention).await.expect("sent");
    prints("Una Lee: hi");

    let mention = entries.recv().await.expect("the mention").position();
    let mut next = async || match entries.recv_annotated().await {
        Some(Update::Entry { entry, .. }) => *entry,
        other => panic!("no entry: {other:?}"),
    };
    // The counts are published in the background, so they may follow the reply.
    let mut both = [next().await, next().await];
    both.sort_by_key(|one| one.entry.kind);
    let [reply, publication] = both;
    let thumb = ReactionName::new("👍").expect("a name");
    assert_eq!(publication.annotations.reactions.counts, [(thumb, 1)]);
    let reply = reply.entry.qualities.expect("options");
    assert_eq!(reply.quote.map(|quote| quote.position), Some(mention));
    assert_eq!(reply.mentions.users, [UserId::new("una").expect("a name")]);
    let typing = signals.recv().await.expect("a signal");
    assert!(typing.is_typing() && typing.sender.as_str() == "bot");
}
