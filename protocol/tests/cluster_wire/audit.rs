//! Samples of the audit log.

use throng_protocol::cluster::Request;
use throng_protocol::cluster::audit::*;

use super::sample::Samples;
use super::values::*;

const AFTER: AuditPosition = AuditPosition { at_ms: NOW_MS, id: 7 };

#[rustfmt::skip]
pub fn entry() -> AuditEntry {
    AuditEntry {
        position: AFTER, key: "key".into(), role: Some("admin".into()), staff: Some("kim".into()), operation: "ban_user".into(),
        target: vec![("group".into(), "town".into())], users: vec![(NUMBER, Some(user()))], status: Some(200),
    }
}

#[rustfmt::skip]
pub fn add(samples: &mut Samples) {
    let read = AuditRequest::Read { app: app(), after: Some(AFTER), limit: 100 };
    samples.requests(vec![AuditRequest::Write { app: app(), entry: entry() }, read], Request::from);
}
