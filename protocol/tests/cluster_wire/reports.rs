//! Samples of reports.

use throng_protocol::cluster::reports::*;
use throng_protocol::cluster::sanctions::Note;
use throng_protocol::cluster::{Reply, Request, Requester};
use throng_protocol::ids::{Seq, Ts};
use throng_protocol::model::{ReportReason, ReportedVersion};

use super::sample::Samples;
use super::values::*;

const QUEUED: QueuePosition = QueuePosition {
    ts: Ts(5_000),
    channel: CHANNEL,
    seq: Seq(9),
};

pub fn add(samples: &mut Samples) {
    let as_app = || Requester::App {
        app: app(),
        group: group(),
    };
    let change = |by, change, note| ReportsRequest::Change {
        shard: SHARD,
        channel: CHANNEL,
        position: POSITION,
        by,
        change,
        note,
    };
    let read = |queue, filter| ReportsRequest::Read {
        shard: SHARD,
        queue,
        after: QUEUED,
        limit: 100,
        filter,
    };
    let filter = ReportFilter {
        reasons: vec![ReportReason::Spam],
        sender: Some(user()),
        message: Some((CHANNEL, POSITION)),
    };
    let requests = vec![
        change(
            Requester::Member(grant()),
            ReportChange::Add(ReportReason::Spam),
            Note::default(),
        ),
        change(as_app(), ReportChange::Close, Note::default()),
        change(as_app(), ReportChange::Close, note()),
        read(
            ReportQueue::Group(Requester::Member(grant())),
            ReportFilter::default(),
        ),
        read(ReportQueue::Group(as_app()), ReportFilter::default()),
        read(ReportQueue::App(app()), ReportFilter::default()),
        read(ReportQueue::Group(Requester::Member(grant())), filter),
    ];
    samples.requests(requests, Request::from);
}

pub fn reply() -> Reply {
    let reporter = Reporter {
        user: user(),
        number: NUMBER,
        reason: ReportReason::Spam,
        stamp: Stamp {
            index: 302,
            at_ms: NOW_MS,
        },
    };
    let report = OpenReport {
        queued: QUEUED,
        group: group(),
        channel: channel(),
        position: POSITION,
        sender: Some((user(), OTHER)),
        reporters: vec![reporter],
        evidence: Evidence {
            versions: vec![ReportedVersion::new(NOW_MS, body(), true)],
            content_type: "text".into(),
            attachments: attachments(),
        },
    };
    Reply::Reports(ReportPage {
        reports: vec![report],
        next: Some(QUEUED),
    })
}
