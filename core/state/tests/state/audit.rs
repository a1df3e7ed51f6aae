//! The retention of the audit log.

use throng_protocol::cluster::audit::{AUDIT_RETENTION_MS, AuditEntry, AuditPosition};
use throng_protocol::ids::UserNumber;
use throng_protocol::placement::Plane;
use throng_state::command::ManagementCommand;
use throng_state::testing::MapView;
use throng_state::{Command, query};

use crate::support::*;

pub fn entry(at_ms: u64, number: u64) -> AuditEntry {
    AuditEntry {
        position: AuditPosition { at_ms, id: 7 },
        key: "key".to_owned(),
        role: Some("moderator".to_owned()),
        staff: Some("kim".to_owned()),
        operation: "ban_user".to_owned(),
        target: vec![("group".to_owned(), "town".to_owned())],
        users: vec![(UserNumber(number), Some(user(number)))],
        status: Some(200),
    }
}

pub fn write(now_ms: u64, number: u64) -> Command {
    let (app, entry) = (app(), Box::new(entry(now_ms, number)));
    Command::Management(ManagementCommand::WriteAudit { app, entry, now_ms })
}

#[test]
fn an_entry_is_hidden_when_it_expires_and_deleted_by_the_next_write() {
    let mut shard = MapView::new(Plane::Management);
    raise(&mut shard, 5);
    let later = NOW + AUDIT_RETENTION_MS + 1;
    shard.reply(&write(NOW, 1));
    shard.reply(&write(NOW + 2, 2));
    let read = |shard: &_, now_ms| query::audit_log(shard, &app(), None, 10, now_ms).unwrap();
    assert_eq!(read(&shard, NOW), [entry(NOW + 2, 2), entry(NOW, 1)]);
    assert_eq!(read(&shard, later), [entry(NOW + 2, 2)]);
    shard.reply(&write(later, 3));
    assert_eq!(read(&shard, NOW), [entry(later, 3), entry(NOW + 2, 2)]);
}
