//! The evidence of reports, from cluster version 5.

use throng_protocol::limits::{BODY_BYTES_MAX, REPORTED_VERSIONS_MAX};
use throng_state::files::Queue;
use throng_state::limits::{TRUNCATED_VERSION_BYTES, VERSIONS_PER_REPORTER_MAX};

use super::*;
use crate::files::{photo, queued, store};

const TEXT: &str = "an insult";

/// A shard whose only message is a captioned photo of user 1.
fn with_photo(level: u16) -> MapView {
    let mut shard = message_shard_at(1, level);
    (1..=2).for_each(|id| store(&mut shard, 1, id));
    let mut sent = photo(1, 1);
    sent.body = TEXT.into();
    crate::threads::options(&mut sent).said.content_type = "caption".into();
    appends(&mut shard, &sent);
    shard
}

/// Changes the first message as a user with all permissions.
fn alter(shard: &mut MapView, by: u64, change: Change) {
    let mut change = crate::changes::change(by, 100 + shard.index, 1, change);
    change.claims.permissions = Permissions::ALL;
    applies_change(shard, &command(&change));
}

fn evict(shard: &mut MapView) {
    appends(shard, &message(2, 9, "later"));
    take(shard, retention_delivery(ChannelNumber(1), last_entries(1), 2));
    run_sweeps(shard, NOW);
}

fn expire(shard: &mut MapView, before_ms: u64) {
    let expire = MessageCommand::ExpireEvidence {
        app: app(),
        before_ms,
        proposed_ms: NOW,
    };
    assert_eq!(shard.reply(&Command::Message(expire)), Reply::Done);
}

/// The bodies in the first report.
fn versions(shard: &MapView) -> Vec<String> {
    let versions = open(shard).remove(0).evidence.versions.into_iter();
    Vec::from_iter(versions.map(|version| String::from_utf8(version.body.to_vec()).expect("text")))
}

fn released_files(shard: &MapView) -> Vec<u64> {
    queued(shard, Queue::FirstDeletion, u64::MAX)
}

#[test]
fn evidence_outlasts_whatever_the_sender_does_and_leaves_nothing_when_it_goes() {
    for removal in ["recall", "own deletion", "retention"] {
        let mut kept = with_photo(5);
        report(&mut kept, 2, (1, 1));
        match removal {
            "recall" => alter(&mut kept, 1, Change::Recall),
            "own deletion" => alter(&mut kept, 1, Change::Delete),
            _ => evict(&mut kept),
        }
        expire(&mut kept, NOW);
        assert_eq!(versions(&kept), [TEXT], "{removal}");
        let evidence = open(&kept).remove(0).evidence;
        assert_eq!(evidence.content_type, "caption");
        assert_eq!(evidence.attachments, photo(1, 1).attachments());
        let files =
            |by| query::report_files(&kept, ChannelNumber(1), at_seq(1), &claims(by)).expect("readable");
        assert_eq!(files(MODERATOR).map(|files| files.len()), Ok(2), "{removal}");
        assert!(files(2).is_err() && released_files(&kept).is_empty(), "{removal}");
        assert_eq!(query::oldest_evidence(&kept, None).present(), (app(), NOW));

        for end in ["close", "channel deletion", "expiry", "erasure"] {
            let shard = &mut kept.clone();
            match end {
                "close" => drop(shard.reply(&change(MODERATOR, (1, 1), ReportChange::Close))),
                "channel deletion" => delete_log(shard, ChannelNumber(1)),
                "expiry" => expire(shard, NOW + 1),
                _ => drop(shard.reply(&erase(Task::Scrub, 1))),
            }
            purge(shard);
            assert!(
                !has_text(shard, TEXT) && !has_text(shard, "secret.png"),
                "{removal}, {end}"
            );
            assert_eq!(released_files(shard), [1, 2], "{removal}, {end}");
            let stays = ["expiry", "erasure"].contains(&end) && removal != "retention";
            assert_eq!(stored(shard), 3 * usize::from(stays), "{removal}, {end}");
        }
    }
}

#[test]
fn the_senders_own_report_copies_nothing() {
    let shard = &mut with_photo(5);
    report(shard, 1, (1, 1));
    assert!(versions(shard).is_empty());
    report(shard, 2, (1, 1));
    assert_eq!(versions(shard), [TEXT]);
}

#[test]
fn a_removal_by_another_ends_a_report_and_a_close_keeps_the_files_of_the_message() {
    let mut reported = with_photo(5);
    report(&mut reported, 2, (1, 1));
    for changes in [
        vec![(MODERATOR, Change::Recall)],
        vec![(1, Change::Recall), (0, Change::Delete)],
    ] {
        let shard = &mut reported.clone();
        changes
            .into_iter()
            .for_each(|(by, change)| alter(shard, by, change));
        assert_eq!(
            (stored(shard), has_text(shard, TEXT), released_files(shard)),
            (0, false, vec![1, 2])
        );
    }
    reported.reply(&change(MODERATOR, (1, 1), ReportChange::Close));
    assert_eq!((stored(&reported), released_files(&reported)), (0, vec![]));
}

#[test]
fn a_report_after_an_edit_adds_a_version_within_the_bounds() {
    let shard = &mut with_photo(5);
    for round in 0..15 {
        // Each of three users reports five versions, and then a fourth user two.
        alter(shard, 1, modify(&round.to_string()));
        report(shard, 2 + round / 5, (1, 1));
        unchanged(
            shard,
            &recorded(&change(2 + round / 5, (1, 1), SPAM)),
            &Reply::Done,
        );
    }
    assert_eq!(versions(shard).len(), 3 * VERSIONS_PER_REPORTER_MAX);
    for text in ["last", "too many"] {
        alter(shard, 1, modify(text));
        report(shard, 5, (1, 1));
    }
    assert_eq!(versions(shard).join(" "), "0 1 2 5 6 7 10 11 12 last");
    assert_eq!(events(shard).len(), REPORTED_VERSIONS_MAX);
}

#[test]
fn a_version_after_a_large_one_is_truncated_between_characters() {
    let shard = &mut with_photo(5);
    for text in ["x".repeat(BODY_BYTES_MAX), "€".repeat(TRUNCATED_VERSION_BYTES)] {
        alter(shard, 1, modify(&text));
        report(shard, 2, (1, 1));
    }
    let versions = open(shard).remove(0).evidence.versions;
    let sizes = versions
        .iter()
        .map(|version| (version.body.len(), version.truncated));
    assert_eq!(
        Vec::from_iter(sizes),
        [(BODY_BYTES_MAX, false), (TRUNCATED_VERSION_BYTES / 3 * 3, true)]
    );
}

#[test]
fn a_report_without_evidence_survives_a_recall_but_not_retention() {
    // It is from version 4, or its app keeps no evidence.
    for (level, keeps_evidence) in [(4, true), (5, false)] {
        let shard = &mut with_photo(level);
        let add = ReportCommand {
            keeps_evidence,
            ..report_command(2, (1, 1), SPAM)
        };
        shard.reply(&Command::Message(MessageCommand::Report(add)));
        raise(shard, 5);
        let mut again = shard.clone();
        report(&mut again, 2, (1, 1));
        assert_eq!(versions(&again), [TEXT]);
        alter(shard, 1, Change::Recall);
        assert_eq!(open(shard)[0].sender, Some((user(1), UserNumber(1))));
        assert_eq!(
            (has_text(shard, TEXT), released_files(shard)),
            (false, vec![1, 2])
        );
        evict(shard);
        assert_eq!(stored(shard), 0);
    }
}

#[test]
fn a_moderator_neither_lists_nor_closes_the_reports_of_own_messages() {
    let shard = &mut message_shard_at(1, 4);
    (1..=2).for_each(|id| appends(shard, &message(MODERATOR, id, TEXT)));
    report(shard, 2, (1, 1));
    let close = |seq| change(MODERATOR, (1, seq), ReportChange::Close);
    assert_eq!(shard.clone().reply(&close(1)), Reply::Done, "version 4 allows it");
    raise(shard, 5);
    (1..=2).for_each(|seq| refused(shard, &close(seq), Code::Forbidden));
    assert_eq!(
        [MODERATOR, 0].map(|by| pages(shard, Some(by), 9)[0].reports.len()),
        [0, 1]
    );
}

#[test]
fn a_queue_is_filtered_by_reason_sender_and_message() {
    let shard = &mut message_shard_at(1, 5);
    for (seq, sender, reason) in [
        (1, 1, ReportReason::Spam),
        (2, 1, ReportReason::Other),
        (3, 3, ReportReason::Spam),
    ] {
        appends(shard, &message(sender, seq, TEXT));
        shard.reply(&change(2, (1, seq), ReportChange::Add(reason)));
    }
    for (reasons, sender, position, expected) in [
        (vec![ReportReason::Spam], None, None, vec![(1, 1), (1, 3)]),
        (
            vec![ReportReason::Spam, ReportReason::Other],
            Some(user(1)),
            None,
            vec![(1, 1), (1, 2)],
        ),
        (vec![], None, Some(at_seq(2)), vec![(1, 2)]),
        (vec![], None, Some(in_epoch(2, 2)), vec![]),
    ] {
        let message = position.map(|position| (ChannelNumber(1), position));
        let filter = &ReportFilter {
            reasons,
            sender,
            message,
        };
        let page = query::reports(
            shard,
            ReportQuery {
                filter,
                limit: 9,
                ..first(&app(), Some(&claims(MODERATOR)))
            },
        );
        assert_eq!(
            places(&page.expect("readable").expect("permitted").reports),
            expected
        );
    }
}
