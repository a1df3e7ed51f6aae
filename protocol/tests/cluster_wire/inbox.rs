//! The requests, replies and events of inboxes.

use throng_protocol::cluster::Reply;
use throng_protocol::cluster::inbox::*;
use throng_protocol::ids::Seq;

use super::sample::Samples;
use super::values::*;

const AT: JournalPosition = JournalPosition {
    index: 300,
    channel: CHANNEL.0,
};

pub fn add(samples: &mut Samples) {
    let states = [InboxState::Active, InboxState::Uncapped, InboxState::Removed];
    let store = InboxRequest::Store {
        batch: ReferenceBatch {
            source: SHARD,
            expected: JournalPosition::default(),
            to: AT,
            channels: vec![ChannelReferences {
                app: app(),
                channel: row().channel,
                references: states.map(reference).to_vec(),
            }],
        },
        live: [(CHANNEL, live())].into(),
    };
    let missed = InboxRequest::Missed {
        ranges: vec![MissedRange {
            grant: grant(),
            row: row(),
            after: AT,
        }],
        bytes: 65_536,
    };
    samples.requests(vec![store, read(), missed], |request| request.to(SHARD));
    let page = InboxReply::Page(InboxPage {
        rows: vec![row()],
        more: true,
        version: 9,
        watermarks: [(SHARD, AT)].into(),
        purged: 3,
        origin: InboxOrigin {
            cluster: [1; 4],
            incarnation: [2; 4],
        },
    });
    let missed = MissedEntries {
        prev: Seq(4),
        oldest: Seq(1),
        entries: entries(),
        more: true,
    };
    let missed = InboxReply::Missed(vec![Ok(missed), Err(refusal())]);
    samples.answers(vec![watermark(), page, missed], |reply| {
        Ok(Reply::Inbox(Box::new(reply)))
    });
}

pub fn read() -> InboxRequest {
    let range = InboxRange {
        after: 2,
        before: 9,
        newest_first: true,
        limit: 200,
    };
    InboxRequest::Read {
        app: app(),
        user: user(),
        number: NUMBER,
        range,
    }
}

pub fn watermark() -> InboxReply {
    InboxReply::Watermark(AT)
}

pub fn update() -> InboxUpdate {
    let rows = vec![RowUpdate {
        channel: CHANNEL,
        reference: Some(reference(InboxState::Active)),
        is_new: true,
    }];
    InboxUpdate {
        watermarks: [(SHARD, AT)].into(),
        channels: [(CHANNEL, (row().channel, live()))].into(),
        users: vec![UserUpdate {
            user: NUMBER,
            after: 8,
            version: 9,
            rows,
        }],
    }
}

fn reference(state: InboxState) -> Reference {
    Reference {
        user: NUMBER,
        prev: Seq(4),
        head: Seq(300),
        state,
    }
}

fn row() -> InboxRow {
    InboxRow {
        version: 8,
        channel: InboxChannel {
            group: group(),
            name: channel(),
            number: CHANNEL,
            shard: SHARD,
            epoch: EPOCH,
        },
        floor: Seq(2),
        head: Seq(300),
        state: InboxState::Active,
    }
}

fn live() -> LiveEntries {
    LiveEntries {
        entries: vec![(entries().remove(0), Some(vec![OTHER]))],
        through: Seq(300),
        touched: true,
    }
}

#[test]
fn an_edge_gets_only_the_rows_and_targeted_entries_of_its_users() {
    assert_eq!(update().restricted_to(|_| true), update());
    let without_target = update().restricted_to(|user| user == NUMBER);
    assert_eq!(without_target.channels[&CHANNEL].1.entries, []);
    let without_row = update().restricted_to(|user| user == OTHER);
    assert!(without_row.users.is_empty() && without_row.channels.is_empty());
}
