//! The state of a page of users, as offline push reads it.

use throng_protocol::cluster::push::{ReadState, Recipient, RecipientChannel, RecipientsRequest};
use throng_protocol::cluster::{ChannelPrefsChange, encode_at};
use throng_protocol::device::{DEVICES_MAX, PUSH_TOKEN_BYTES_MAX};
use throng_protocol::ids::{ChannelNumber, Epoch, Seq, ShardId, UserNumber};
use throng_protocol::notify::NotifyLevel;
use throng_state::Command;
use throng_state::command::{SessionCommand, UserRead};
use throng_state::limits::PUSH_RECIPIENTS_BYTES_MAX;
use throng_state::query::PushRecipients;

use crate::devices::{SHARDS, Sessions, register};
use crate::hidden::hide;
use crate::notification_settings::set;
use crate::support::*;

/// A request to the first shard, whose users have multiples of 3. Its channels are `(number, epoch)`.
fn request(users: &[u64], channels: &[(u64, u32)]) -> RecipientsRequest {
    let channel = |(number, epoch): &(u64, u32)| RecipientChannel {
        channel: ChannelNumber(*number),
        shard: MESSAGE,
        epoch: Epoch(*epoch),
        after: Seq(6),
    };
    RecipientsRequest {
        shard: SHARDS[0],
        app: app(),
        group: Some(group("g")),
        channels: channels.iter().map(channel).collect(),
        providers: Some(vec!["fcm".to_owned()]),
        users: users
            .iter()
            .map(|number| (user(*number), UserNumber(*number)))
            .collect(),
        at_ms: NOW,
    }
}

fn read(cluster: &Sessions, request: &RecipientsRequest) -> Option<Vec<Recipient>> {
    let mut query = PushRecipients::new(request);
    while query.step(&cluster.shards[0]).expect("readable") {}
    query.finish()
}

/// User 3 reads a channel, or marks it as unread.
fn mark(channel: u64, seq: u64, back: bool) -> Command {
    let read = UserRead {
        app: app(),
        user: user(3),
        channel: ChannelNumber(channel),
        position: at_seq(seq),
        generation: 0,
        back,
        inbox: None,
        head: Seq(0),
    };
    Command::Session(SessionCommand::Read { reads: vec![read] })
}

#[test]
fn only_devices_that_own_a_token_of_a_requested_provider_are_read() {
    let mut cluster = Sessions::new();
    for (number, name, token) in [
        (3, "phone", "a"),
        (3, "desk", ""),
        (6, "desk", ""),
        (12, "phone", "b"),
    ] {
        cluster.change(number, register(name, token));
    }
    cluster.settle();
    cluster.change(9, register("pending", "a"));
    let names = |providers: Option<&str>| {
        let request = RecipientsRequest {
            providers: providers.map(|name| vec![name.to_owned()]),
            ..request(&[12, 3, 6, 9], &[])
        };
        let names = |found: Recipient| {
            let names: Vec<_> = found.devices.iter().map(|(name, ..)| name.as_str()).collect();
            format!("{}:{}", found.number.0, names.join(","))
        };
        let found = read(&cluster, &request).expect("fits");
        found.into_iter().map(names).collect::<Vec<_>>()
    };
    assert_eq!(names(Some("fcm")), ["12:phone", "3:phone"]);
    assert_eq!(names(Some("apns")), [""; 0]);
    assert_eq!(names(None), ["12:phone", "3:desk,phone", "6:desk", "9:"]);
}

#[test]
fn positions_and_settings_are_those_of_the_requested_channels_and_epochs() {
    let mut cluster = Sessions::new();
    cluster.change(3, register("phone", "a"));
    cluster.settle();
    let read_all = SessionCommand::ReadAll {
        app: app(),
        user: user(3),
        shards: vec![(ShardId(100), 70), (MESSAGE, 77)],
    };
    for command in [
        mark(1, 4, false),
        Command::Session(read_all),
        mark(2, 2, true),
        keep_for(3, ChannelNumber(1), ChannelPrefsChange::Hide(at_seq(5))),
        hide(3, 1, 1, &[3, 6, 7, 9]),
        set(3, ("g", 1), Some(1), Some(NotifyLevel::All)),
        set(3, ("g", 1), Some(8), Some(NotifyLevel::All)),
        set(3, ("other", 1), None, Some(NotifyLevel::All)),
    ] {
        cluster.shards[0].reply(&command);
    }
    let found = read(&cluster, &request(&[3], &[(1, 1), (2, 1), (1, 2)]));
    let found = found.expect("fits").remove(0);
    let seen = |read, read_index, hidden_through, hidden: &[u64]| ReadState {
        read: Seq(read),
        read_index,
        hidden_through: Seq(hidden_through),
        hidden: hidden.iter().copied().map(Seq).collect(),
    };
    let expected = [seen(4, 77, 5, &[7, 9]), seen(2, 0, 0, &[]), seen(0, 77, 0, &[])];
    assert_eq!(found.channels, expected);
    let groups = found.settings.groups.iter();
    let settings: Vec<_> = groups
        .flat_map(|(name, own)| own.channels.keys().map(move |at| (name.as_str(), at.0)))
        .collect();
    assert_eq!((found.settings.groups.len(), settings), (1, vec![("g", 1)]));
}

#[test]
fn a_reply_that_would_be_too_large_is_refused() {
    let mut cluster = Sessions::new();
    for n in 0..DEVICES_MAX {
        let token = format!("{n:x<PUSH_TOKEN_BYTES_MAX$}");
        cluster.change(3, register(&format!("device-{n}"), &token));
    }
    cluster.settle();
    assert_eq!(read(&cluster, &request(&[3; 125], &[(1, 1)])), None);
    let half = read(&cluster, &request(&[3; 63], &[(1, 1)])).expect("fits");
    assert_eq!(half.len(), 63);
    assert!(encode_at(&half, 11).len() <= PUSH_RECIPIENTS_BYTES_MAX);
}
