//! The actors and reasons of sanctions, and locked bans, from cluster version 5.

use throng_protocol::cluster::erased_user;
use throng_protocol::cluster::events::{EventFilter, EventStart};
use throng_protocol::cluster::sanctions::Attribution;
use throng_protocol::model::Change;

use super::*;

/// The attributions of the ban of user 2, of the mute of user 3, and of all events.
fn attributions(shard: &MapView) -> Vec<Option<Attribution>> {
    let (app, group) = (&app(), &group("g"));
    let page = query::bans(shard, GroupRef { app, group }, None, UserNumber(0), 9, NOW);
    let bans = page.expect("readable").expect("allowed").bans.into_iter();
    let members = query::members(shard, app, group, UserNumber(2), 1).expect("readable");
    let events = crate::events::all(shard, EventStart::Time(0), &EventFilter::default(), 99);
    let boxed = members.into_iter().map(|member| member.muted_by);
    let boxed = boxed.chain(events.into_iter().map(|event| event.attribution));
    Vec::from_iter(
        bans.map(|ban| ban.attribution)
            .chain(boxed.map(|boxed| boxed.map(|found| *found))),
    )
}

/// Gives a sanction the sample note, and turns events on.
fn noted(mut command: Command) -> Command {
    use ManagementCommand::{Bans, Kick, Mute};
    match &mut command {
        Command::Management(Bans(BanCommand::Ban { request, .. })) => request.note = note(),
        Command::Management(
            Kick { note: field, .. } | Mute { note: field, .. } | Bans(BanCommand::Unban { note: field, .. }),
        ) => *field = note(),
        Command::Message(MessageCommand::Change(change)) => change.note = Some(Box::new(note())),
        other => panic!("{other:?}"),
    }
    recorded(&command)
}

#[test]
fn sanctions_record_their_actor_and_reason_until_an_erasure() {
    let [old, mut shard] = [4, 5].map(|level| {
        let mut shard = town(4);
        raise(&mut shard, level);
        shard.reply(&ban(9, None));
        for sanction in [
            ban(2, Some(1)),
            mute("g", 3, NOW + 9, Some(1)),
            kick("g", 4, Some(1)),
            unban(9, Some(1)),
        ] {
            shard.reply(&noted(sanction));
        }
        shard
    });
    // Two records, and five events: a ban also has that of the removal.
    assert_eq!(attributions(&old), vec![None; 7]);
    let by = |user| {
        vec![
            Some(Attribution {
                by: Some((user, UserNumber(1))),
                note: note()
            });
            7
        ]
    };
    assert_eq!(attributions(&shard), by(user(1)));
    let message = &mut shard_at(Plane::Message, 5);
    for task in [Task::Mark, Task::Leave, Task::Scrub] {
        shard.reply(&erase(task, 1));
        deliver_outbox(&mut shard, message, usize::MAX);
        assert_eq!(attributions(&shard), by(erased_user()), "{task:?}");
    }
    assert!(!has_text(&shard, "user-1"));
    // A reason describes the sanctioned user.
    for task in [Task::Mark, Task::Leave, Task::Scrub] {
        shard.reply(&Command::Erase(erasure(task, &[2, 3, 4, 9], false)));
    }
    assert!(!has_text(&shard, &note().reason));
}

#[test]
fn the_event_of_a_deletion_has_its_note() {
    let shard = &mut message_shard_at(1, 5);
    shard.reply(&recorded(&append(&message(2, 1, "spam"))));
    shard.reply(&noted(crate::changes::command(&moderation(
        2,
        1,
        Change::Delete.into(),
    ))));
    let events = crate::events::all(shard, EventStart::Time(0), &EventFilter::default(), 9);
    let notes = events
        .into_iter()
        .map(|event| event.attribution.map(|found| found.note));
    assert_eq!(Vec::from_iter(notes), [None, Some(note())]);
}

#[test]
fn only_the_app_lifts_or_replaces_a_locked_ban() {
    let shard = &mut town(2);
    raise(shard, 5);
    let locked = ban_at(
        NOW,
        BanUsers {
            is_locked: true,
            ..terms(&[2], None)
        },
    );
    assert_eq!(bans(shard, &locked), (1, 1));
    for command in [unban(2, Some(1)), ban_until(2, NOW + 1)] {
        refused(shard, &command, Code::Forbidden);
    }
    let lifted = Reply::Bans(BanOutcome::Lifted { existed: true });
    assert_eq!(shard.clone().reply(&unban(2, None)), lifted);
    assert_eq!(bans(shard, &ban(2, None)), (1, 0), "it is unlocked");
    assert_eq!(shard.reply(&unban(2, Some(1))), lifted);
}
