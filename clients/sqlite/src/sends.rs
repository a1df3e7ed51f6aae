//! The outbox: unacknowledged messages.

use rusqlite::{Connection, params};
use throng_client::{ChannelId, ClientMessageId, GroupId, StoreError, UnsentMessage};

use crate::failed;

/// Reinterprets an idempotency key as SQLite's signed integer.
fn number(id: ClientMessageId) -> i64 {
    id.0.cast_signed()
}

/// Inserts a message, or updates it with the time of its first attempt. An update keeps its position in the send order.
pub fn save(connection: &Connection, send: &UnsentMessage) -> Result<(), StoreError> {
    let frame = send.encode()?;
    let sql = match send.first_attempt_ms() {
        None => {
            "INSERT INTO sends (in_group, channel, message, frame) VALUES (?1, ?2, ?3, ?4)
             ON CONFLICT (in_group, channel, message) DO UPDATE SET frame = excluded.frame"
        }
        // No insert: another process may have received the ack and deleted the row, and the message must not be sent again.
        Some(_) => "UPDATE sends SET frame = ?4 WHERE in_group = ?1 AND channel = ?2 AND message = ?3",
    };
    let mut save = connection.prepare_cached(sql).map_err(failed)?;
    let (group, channel) = (send.group().as_str(), send.channel().as_str());
    let saved = save.execute(params![group, channel, number(send.id()), &frame[..]]);
    saved.map(drop).map_err(failed)
}

pub fn remove(
    connection: &Connection,
    group: &GroupId,
    channel: &ChannelId,
    id: ClientMessageId,
) -> Result<(), StoreError> {
    let sql = "DELETE FROM sends WHERE in_group = ?1 AND channel = ?2 AND message = ?3";
    let mut remove = connection.prepare_cached(sql).map_err(failed)?;
    let removed = remove.execute(params![group.as_str(), channel.as_str(), number(id)]);
    removed.map(drop).map_err(failed)
}

/// All messages, oldest first. Unreadable ones are logged and deleted, since they can never be sent.
pub fn all(connection: &Connection) -> Result<Vec<UnsentMessage>, StoreError> {
    let mut all = connection
        .prepare("SELECT place, frame FROM sends ORDER BY place")
        .map_err(failed)?;
    let rows = all.query_map([], |row| Ok((row.get::<_, i64>(0)?, row.get::<_, Vec<u8>>(1)?)));
    let rows: Vec<_> = rows.and_then(Iterator::collect).map_err(failed)?;
    let mut sends = Vec::new();
    for (place, frame) in rows {
        match UnsentMessage::decode(&frame) {
            Ok(send) => sends.push(send),
            Err(error) => {
                tracing::warn!(%error, "dropping an unreadable message from the local store");
                let sql = "DELETE FROM sends WHERE place = ?1 AND frame = ?2";
                connection.execute(sql, params![place, frame]).map_err(failed)?;
            }
        }
    }
    Ok(sends)
}
