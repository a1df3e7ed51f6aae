//! The vectors of the frames for bans and reports.

use serde_json::{Value as Json, json};
use throng_protocol::ids::{ChannelId, Position};
use throng_protocol::limits::{
    BANS_LISTED_MAX, DELETE_MESSAGES_S_MAX, NAME_BYTES_MAX, REPORTERS_MAX, REPORTS_CURSOR_BYTES_MAX,
    REPORTS_LISTED_MAX,
};
use throng_protocol::message::{
    Ban, BannedUser, Bans, CloseReport, Message, ReadBans, ReadReports, Report, ReportReason,
    ReportedMessage, Reports, Unban,
};

use super::json::{hex, long, with_position};
use super::malformed::{Malformed, field};
use super::raw::{Value, text};
use super::samples::{Sample, channel, group, user};
use super::support::{at, read};

const TIME_MS: u64 = 1_700_000_000_000;

fn banned(name: &str, until_ms: u64) -> BannedUser {
    let user = user(name);
    BannedUser { user, until_ms }
}

fn reported(channel: ChannelId, position: Position, reasons: &[ReportReason]) -> ReportedMessage {
    ReportedMessage {
        channel,
        position,
        reported_ms: TIME_MS,
        reasons: reasons.to_vec(),
    }
}

pub fn samples() -> Vec<Sample> {
    [bans(), reports()].concat()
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

fn reported_fields(m: &ReportedMessage) -> Json {
    let reasons: Vec<u8> = m.reasons.iter().map(|reason| reason.number()).collect();
    let fields = json!({"channel": m.channel, "reported_ms": long(m.reported_ms), "reasons": hex(&reasons)});
    with_position(fields, m.position)
}

pub fn fields(message: &Message) -> Option<Json> {
    Some(match message {
        Message::Ban(m) => json!({
            "request": long(m.request), "group": m.group, "user": m.user, "until_ms": long(m.until_ms),
            "delete_messages_s": m.delete_messages_s,
        }),
        Message::Unban(m) => json!({"request": long(m.request), "group": m.group, "user": m.user}),
        Message::ReadBans(m) => json!({"request": long(m.request), "group": m.group, "after": long(m.after)}),
        Message::Bans(m) => {
            let ban = |ban: &BannedUser| json!({"user": ban.user, "until_ms": long(ban.until_ms)});
            let bans: Json = m.bans.iter().map(ban).collect();
            json!({"request": long(m.request), "bans": bans, "next": long(m.next)})
        }
        Message::Report(m) => {
            let fields = json!({
                "request": long(m.request), "group": m.group, "channel": m.channel, "reason": m.reason.number(),
            });
            with_position(fields, m.position)
        }
        Message::ReadReports(m) => json!({"request": long(m.request), "group": m.group, "cursor": m.cursor}),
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
    let bans = Bans {
        request: 1,
        bans: vec![banned(&name, u64::MAX); BANS_LISTED_MAX],
        next: u64::MAX,
    };
    let reports = Reports {
        request: 1,
        reports: vec![report; REPORTS_LISTED_MAX],
        next: "c".repeat(REPORTS_CURSOR_BYTES_MAX),
    };
    for page in [Message::from(bans), Message::from(reports)] {
        assert_eq!(read(&page.encode()), page);
    }
}
