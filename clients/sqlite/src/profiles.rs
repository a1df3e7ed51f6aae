//! Cached profiles. The client defines their keys and values.

use rusqlite::{Connection, OptionalExtension as _};

use crate::error::Result;

/// The maximum number of stored profiles: usually under a megabyte. Those that were saved longest ago are evicted.
pub const PROFILES_MAX: u32 = 5_000;

pub fn save(connection: &Connection, profiles: &[(String, Option<String>)]) -> Result<()> {
    let mut save =
        connection.prepare_cached("INSERT OR REPLACE INTO profiles (name, value) VALUES (?1, ?2)")?;
    let mut delete = connection.prepare_cached("DELETE FROM profiles WHERE name = ?1")?;
    for (key, value) in profiles {
        match value {
            Some(value) => save.execute([key.as_str(), value])?,
            None => delete.execute([key.as_str()])?,
        };
    }
    let sql = "DELETE FROM profiles WHERE place <= (SELECT place FROM profiles ORDER BY place DESC LIMIT 1 OFFSET ?1)";
    connection
        .prepare_cached(sql)?
        .execute([i64::from(PROFILES_MAX)])?;
    Ok(())
}

pub fn load(connection: &Connection, keys: &[String]) -> Result<Vec<Option<String>>> {
    // A read-only store does not add the table to the file of an earlier release.
    let mut table = connection.prepare_cached("SELECT 1 FROM sqlite_master WHERE name = 'profiles'")?;
    if !table.exists([])? {
        return Ok(Vec::new());
    }
    let mut find = connection.prepare_cached("SELECT value FROM profiles WHERE name = ?1")?;
    let value = |key: &String| Ok(find.query_row([key.as_str()], |row| row.get(0)).optional()?);
    keys.iter().map(value).collect()
}
