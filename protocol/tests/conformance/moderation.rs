//! The vectors of the frames for bans and reports.

use serde_json::{Value as Json, json};
use throng_protocol::cluster::Direction;
use throng_protocol::ids::{ChannelId, Position, Seq, Ts, UserId};
use throng_protocol::limits::*;
use throng_protocol::message::{
    Ban, BannedUser, Bans, CloseReport, History, Kick, Message, Mute, ReadBans, ReadReports, Report,
    ReportReason, ReportedMessage, Reports, Unban,
};
use throng_protocol::model::ReportedVersion;

use super::files::{attachments, largest};
use super::json::{hex, long, with_position};
use super::malformed::{Malformed, field};
use super::raw::{Value, text};
use super::samples::{Sample, channel, group, user};
use super::support::{at, read};

const TIME_MS: u64 = 1_700_000_000_000;

fn banned(name: &str, until_ms: u64) -> BannedUser {
    let user = user(name);
    BannedUser {
        user,
        until_ms,
        by: None,
        reason: String::new(),
        locked: false,
    }
}

fn reported(channel: ChannelId, position: Position, reasons: &[ReportReason]) -> ReportedMessage {
    ReportedMessage {
        channel,
        position,
        reported_ms: TIME_MS,
        reasons: reasons.to_vec(),
        sender: None,
        versions: Vec::new(),
        content_type: String::new(),
        attachments: Vec::new(),
    }
}

pub fn samples() -> Vec<Sample> {
    [bans(), reports(), of_cluster_version_5()].concat()
}

fn version(body: &[u8], truncated: bool) -> ReportedVersion {
    ReportedVersion::new(TIME_MS, body.to_vec().into(), truncated)
}

#[rustfmt::skip]
fn of_cluster_version_5() -> Vec<Sample> {
    let (request, until_ms, reason) = (72, TIME_MS, || "спам".to_owned());
    let longest = "r".repeat(SANCTION_REASON_BYTES_MAX);
    let bans = vec![
        BannedUser { by: Some(user("ann")), reason: reason(), ..banned("bob", until_ms) },
        BannedUser { locked: true, ..banned("жора", 0) },
    ];
    let reasons = vec![ReportReason::Other, ReportReason::Spam];
    let reports = vec![ReportedMessage {
        sender: Some(user("bob")), versions: vec![version(b"first", false), version(b"sec", true)], content_type: "text/plain".into(),
        attachments: largest(1), ..reported(channel(), at(1, 1), &reasons)
    }];
    let history = History {
        request, group: group(), channel: channel(), anchor: Seq(42), direction: Direction::After, limit: 0, ts: Ts(0),
        skip_publications: false, skip_replies: false, skip_removed: true, skip_superseded: false,
    };
    vec![
        ("kick_with_a_reason", Kick { request, group: group(), user: user("bob"), reason: reason() }.into()),
        ("mute_with_a_reason", Mute { request, group: group(), user: user("bob"), until_ms, reason: reason() }.into()),
        ("ban_with_reason_512", Ban { request, group: group(), user: user("bob"), until_ms, delete_messages_s: 0, reason: longest }.into()),
        ("bans_with_actor_reason_and_lock", Bans { request, bans, next: 0 }.into()),
        ("read_reports_with_filters", ReadReports { request, group: group(), cursor: String::new(), reasons, sender: Some(user("bob")) }.into()),
        ("reports_with_evidence", Reports { request, reports, next: String::new() }.into()),
        ("history_skipping_removed", history.into()),
    ]
}

fn bans() -> Vec<Sample> {
    let request = 70;
    let ban = |user, until_ms, delete_messages_s| {
        Message::from(Ban {
            request,
            group: group(),
            user,
            until_ms,
            delete_messages_s,
            reason: String::new(),
        })
    };
    let unban = |user| {
        Message::from(Unban {
            request,
            group: group(),
            user,
        })
    };
    let read = |after| {
        Message::from(ReadBans {
            request,
            group: group(),
            after,
        })
    };
    let page = |bans, next| Message::from(Bans { request, bans, next });
    let listed = vec![banned("bob", 0), banned("жора", TIME_MS)];
    vec![
        ("permanent_ban", ban(user("bob"), 0, 0)),
        (
            "timed_ban_that_deletes",
            ban(user("жора"), TIME_MS, DELETE_MESSAGES_S_MAX),
        ),
        ("unban", unban(user("bob"))),
        ("unban_in_cyrillic", unban(user("жора"))),
        ("read_bans", read(0)),
        ("read_bans_after_a_page", read(1 << 40)),
        ("bans", page(listed, 0)),
        ("bans_empty_but_not_last", page(Vec::new(), 1 << 40)),
    ]
}

fn reports() -> Vec<Sample> {
    let (request, first, late) = (71, at(1, 1), at(7, 1 << 40));
    let report = |position, reason| {
        Message::from(Report {
            request,
            group: group(),
            channel: channel(),
            position,
            reason,
        })
    };
    let close = |position| {
        Message::from(CloseReport {
            request,
            group: group(),
            channel: channel(),
            position,
        })
    };
    let read = |cursor| {
        Message::from(ReadReports {
            request,
            group: group(),
            cursor,
            reasons: Vec::new(),
            sender: None,
        })
    };
    let page = |reports, next| {
        Message::from(Reports {
            request,
            reports,
            next,
        })
    };
    let open = vec![
        reported(channel(), first, &[ReportReason::Spam]),
        reported(channel(), late, &[ReportReason::Illegal, ReportReason::Other]),
    ];
    vec![
        ("report_as_spam", report(first, ReportReason::Spam)),
        ("report_for_another_reason", report(late, ReportReason::Other)),
        ("close_report", close(first)),
        ("close_report_of_a_large_seq", close(late)),
        ("read_reports", read(String::new())),
        ("read_reports_after_a_page", read("opaque".to_owned())),
        ("reports", page(open, String::new())),
        (
            "reports_empty_but_not_last",
            page(Vec::new(), "opaque".to_owned()),
        ),
    ]
}

fn reasons(all: &[ReportReason]) -> String {
    hex(&Vec::from_iter(all.iter().map(|reason| reason.number())))
}

fn name(user: Option<&UserId>) -> &str {
    user.map_or("", UserId::as_str)
}

fn reported_fields(m: &ReportedMessage) -> Json {
    let version = |m: &ReportedVersion| json!({"reported_ms": long(m.reported_ms), "body": hex(&m.body), "truncated": m.truncated});
    let fields = json!({
        "channel": m.channel, "reported_ms": long(m.reported_ms), "reasons": reasons(&m.reasons), "sender": name(m.sender.as_ref()),
        "versions": m.versions.iter().map(version).collect::<Json>(), "content_type": m.content_type,
        "attachments": attachments(&m.attachments),
    });
    with_position(fields, m.position)
}

pub fn fields(message: &Message) -> Option<Json> {
    Some(match message {
        Message::Ban(m) => json!({
            "request": long(m.request), "group": m.group, "user": m.user, "until_ms": long(m.until_ms),
            "delete_messages_s": m.delete_messages_s, "reason": m.reason,
        }),
        Message::Unban(m) => json!({"request": long(m.request), "group": m.group, "user": m.user}),
        Message::ReadBans(m) => json!({"request": long(m.request), "group": m.group, "after": long(m.after)}),
        Message::Bans(m) => {
            let ban = |ban: &BannedUser| {
                json!({
                    "user": ban.user, "until_ms": long(ban.until_ms), "by": name(ban.by.as_ref()), "reason": ban.reason, "locked": ban.locked,
                })
            };
            let bans: Json = m.bans.iter().map(ban).collect();
            json!({"request": long(m.request), "bans": bans, "next": long(m.next)})
        }
        Message::Report(m) => {
            let fields = json!({
                "request": long(m.request), "group": m.group, "channel": m.channel, "reason": m.reason.number(),
            });
            with_position(fields, m.position)
        }
        Message::ReadReports(m) => json!({
            "request": long(m.request), "group": m.group, "cursor": m.cursor, "reasons": reasons(&m.reasons),
            "sender": name(m.sender.as_ref()),
        }),
        Message::Reports(m) => {
            let reports: Json = m.reports.iter().map(reported_fields).collect();
            json!({"request": long(m.request), "reports": reports, "next": m.next})
        }
        Message::CloseReport(m) => {
            let fields = json!({"request": long(m.request), "group": m.group, "channel": m.channel});
            with_position(fields, m.position)
        }
        _ => return None,
    })
}

pub fn malformed() -> Vec<Malformed> {
    let with = |name, kind, slots: &[(u16, Value)]| {
        let mut table = vec![(0, Value::U64(8))];
        table.extend_from_slice(slots);
        field(name, kind, 8, &table)
    };
    let page = |name, kind, row, count| with(name, kind, &[(1, Value::Tables(vec![row; count]))]);
    let of_group = [(1, text("g"))];
    let too_old = [
        (1, text("g")),
        (2, text("u")),
        (4, Value::U32(DELETE_MESSAGES_S_MAX + 1)),
    ];
    let cursor = [
        (1, text("g")),
        (2, text("c".repeat(REPORTS_CURSOR_BYTES_MAX + 1))),
    ];
    let named = vec![(0, text("n"))];
    // A string has the layout of a vector of bytes.
    let crowded = vec![(0, text("c")), (4, text("\u{1}".repeat(REPORTERS_MAX + 1)))];
    let reason = || text("r".repeat(SANCTION_REASON_BYTES_MAX + 1));
    let sanction = |name, kind, slot| with(name, kind, &[(1, text("g")), (2, text("u")), (slot, reason())]);
    let filter = |name, slot, value| with(name, 105, &[(1, text("g")), (slot, text(value))]);
    let row = |name, kind, slot, value| page(name, kind, vec![(0, text("n")), (slot, value)], 1);
    let eleven = || Value::Tables(vec![vec![(0, Value::U64(1))]; 11]);
    vec![
        with("ban_of_nobody", 108, &of_group),
        with("ban_that_deletes_86401_seconds", 108, &too_old),
        with("unban_of_nobody", 101, &of_group),
        field("read_bans_request_0", 102, 0, &of_group.to_vec()),
        page("bans_201", 103, named.clone(), BANS_LISTED_MAX + 1),
        page("banned_user_without_a_name", 103, Vec::new(), 1),
        with("report_without_a_channel", 104, &of_group),
        with("read_reports_cursor_129", 105, &cursor),
        page("reports_101", 106, named, REPORTS_LISTED_MAX + 1),
        page("reported_message_with_21_reasons", 106, crowded, 1),
        with("close_report_without_a_channel", 107, &of_group),
        sanction("kick_reason_513", 25, 3),
        sanction("mute_reason_513", 26, 4),
        sanction("ban_reason_513", 108, 5),
        row("banned_user_by_65", 103, 2, text("n".repeat(65))),
        row("banned_user_reason_513", 103, 3, reason()),
        filter("read_reports_with_21_reasons", 3, "\u{1}".repeat(21)),
        filter("read_reports_sender_65", 4, "n".repeat(65)),
        row("reported_message_sender_65", 106, 5, text("n".repeat(65))),
        row("reported_message_with_11_versions", 106, 6, eleven()),
        row("reported_message_content_type_65", 106, 7, text("t".repeat(65))),
        row("reported_message_with_11_attachments", 106, 8, eleven()),
    ]
}

#[test]
fn the_largest_pages_of_bans_and_reports_fit_in_a_frame() {
    let name = "n".repeat(NAME_BYTES_MAX);
    let channel = ChannelId::new(&name).expect("valid");
    let report = reported(
        channel,
        at(u32::MAX, u64::MAX),
        &[ReportReason::Spam; REPORTERS_MAX],
    );
    let ban = BannedUser {
        by: Some(user(&name)),
        reason: "r".repeat(SANCTION_REASON_BYTES_MAX),
        ..banned(&name, u64::MAX)
    };
    let mut versions = vec![version(&[0; 4096], true); REPORTED_VERSIONS_MAX];
    versions[0] = version(&vec![0; BODY_BYTES_MAX], false);
    let with_evidence = ReportedMessage {
        versions,
        attachments: largest(ATTACHMENTS_MAX),
        ..report.clone()
    };
    let bans = Bans {
        request: 1,
        bans: vec![ban; BANS_LISTED_MAX],
        next: u64::MAX,
    };
    let reports = Reports {
        request: 1,
        reports: vec![report; REPORTS_LISTED_MAX],
        next: "c".repeat(REPORTS_CURSOR_BYTES_MAX),
    };
    let single = Reports {
        reports: vec![with_evidence],
        ..reports.clone()
    };
    for page in [Message::from(bans), reports.into(), single.into()] {
        assert_eq!(read(&page.encode()), page);
    }
}
