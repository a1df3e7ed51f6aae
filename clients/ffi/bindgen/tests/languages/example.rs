//! The check of an SDK's example bot.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use throng_client::{
    ChannelId, Client, ClientConfig, DeviceId, From, GroupId, OutgoingMessage, ProfileUpdate, StaticToken,
    Trust, UserId, reactions,
};
use throng_cluster::process::Running;

use crate::stage::Stage;

/// How long the check may take on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Starts a bot, given without its arguments, and mentions it.
pub async fn answers_a_mention(stage: &Stage, bot: Command) {
    let trust = Trust::ca_file(Path::new(&stage.ca)).expect("the CA");
    let token = Arc::new(StaticToken(stage.token("una")));
    let device = DeviceId::new("test").expect("a name");
    let config = ClientConfig::new(vec![stage.edge.clone()], trust, token, device);
    let una = Client::start(config).expect("a client");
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

    bot.arg(stage.cluster_file());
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
    let reaction = entries.recv().await.expect("a reaction");
    assert_eq!(reaction.expansion, [reactions::set("👍", "bot")]);
    let reply = entries.recv().await.expect("a reply").qualities.expect("options");
    assert_eq!(reply.quote.map(|quote| quote.position), Some(mention));
    assert_eq!(reply.mentions.users, [UserId::new("una").expect("a name")]);
    let typing = signals.recv().await.expect("a signal");
    assert!(typing.is_typing() && typing.sender.as_str() == "bot");
}
