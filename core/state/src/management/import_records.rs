//! The records that an app's importer keeps between its runs. Their keys and values are opaque here.

use throng_protocol::cluster::import::{ImportRecord, RECORDS_MAX};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, UserNumber};

use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{ImporterRecord, key_part, scan_records};
use crate::reply::Reply;
use crate::tombstone::is_erased;
use crate::view::View;

pub(super) fn write(
    view: &dyn View,
    app: &AppId,
    records: &[ImportRecord],
    effects: &mut Effects,
) -> Outcome {
    let invalid = |text: String| EarlyExit::refused(Code::InvalidField, text);
    if records.len() > RECORDS_MAX {
        return Err(invalid(format!("a request has at most {RECORDS_MAX} records")));
    }
    for ImportRecord { key, user, value } in records {
        ImportRecord::check_text(key).map_err(invalid)?;
        ImportRecord::check_text(value).map_err(invalid)?;
        let key = keys::import_record(app, key, *user);
        if value.is_empty() {
            effects.delete(key);
        } else if !is_erased(view, *user)? {
            let value = value.clone();
            effects.put(key, &ImporterRecord { value });
        }
    }
    Ok(Reply::Done)
}

/// The next page of the records whose keys have a prefix.
pub fn import_records(
    view: &dyn View,
    app: &AppId,
    prefix: &str,
    after: Option<&(String, UserNumber)>,
) -> Result<Vec<ImportRecord>, ApplyError> {
    let mut page = Vec::new();
    let (from, to) = keys::import_records(app, prefix, after);
    let range = (from.min(to.clone()), to);
    for (stored, ImporterRecord { value }) in scan_records(view, range, RECORDS_MAX)? {
        let parse = |key: &[u8]| keys::import_record_of(key).map(|(key, user)| (key.to_owned(), user));
        let (key, user) = key_part(&stored, parse, "key")?;
        page.push(ImportRecord { key, user, value });
    }
    Ok(page)
}
