//! Suspension, erasure, read-only access, damage and the files of earlier releases.

use std::fs;
use std::path::PathBuf;

use rusqlite::Connection;
use tempfile::TempDir;
use throng_client_sqlite::PROFILES_MAX;

use super::*;

/// A directory for one store.
struct Disk {
    dir: TempDir,
    path: PathBuf,
}

impl Disk {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("ann.db");
        Self { dir, path }
    }

    /// A closed store with the pending messages `1..=count`, each about 1 KB.
    fn with_outbox(count: u64) -> Self {
        let disk = Self::new();
        let store = open(&disk.path);
        (1..=count).for_each(|id| store.save_send(&send(id)).expect("saved"));
        disk
    }

    /// The files that a client of 0.2.0 left when it was killed, with three pending messages and all its data in the WAL. The two earlier
    /// releases with a store have the same schema.
    fn of_release() -> Self {
        let disk = Self::new();
        fs::write(&disk.path, include_bytes!("0.2.0/ann.db")).expect("written");
        fs::write(disk.file("ann.db-wal"), include_bytes!("0.2.0/ann.db-wal")).expect("written");
        disk
    }

    fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// SQLite deletes `-wal` and `-shm` with its last connection, so the names show whether the file is open.
    fn names(&self) -> Vec<String> {
        let entries = fs::read_dir(self.dir.path()).expect("a directory");
        let name =
            |entry: std::io::Result<fs::DirEntry>| entry.expect("an entry").file_name().display().to_string();
        let mut names: Vec<_> = entries.map(name).collect();
        names.sort();
        names
    }

    fn bytes(&self) -> Vec<u8> {
        fs::read(&self.path).expect("a file")
    }

    fn edit(&self, change: impl FnOnce(&mut Vec<u8>)) {
        let mut bytes = self.bytes();
        change(&mut bytes);
        fs::write(&self.path, bytes).expect("written");
    }

    /// Overwrites the page that contains `text`.
    fn destroy_page(&self, text: &str) {
        self.edit(|bytes| {
            let has_text = |page: &&mut [u8]| page.windows(text.len()).any(|part| part == text.as_bytes());
            bytes.chunks_mut(4_096).find(has_text).expect("a page").fill(0xff);
        });
    }

    fn sql(&self, sql: &str) -> Connection {
        let connection = Connection::open(&self.path).expect("opened");
        connection.execute_batch(sql).expect("executed");
        connection
    }

    fn recover(&self) -> SqliteStore {
        SqliteStore::open_or_recover(&self.path, &user("ann")).expect("opened")
    }

    fn read_only(&self) -> SqliteStore {
        SqliteStore::open_read_only(&self.path, &user("ann")).expect("opened")
    }
}

fn user(name: &str) -> UserId {
    UserId::new(name).expect("a name")
}

fn send(id: u64) -> StoredSend {
    let (group, channel) = place();
    StoredSend {
        group,
        channel,
        client_message_id: ClientMessageId(id),
        first_attempt_ms: None,
        draft: Draft::from(format!("message {id}.{:1000}", "")),
    }
}

fn outbox(store: &SqliteStore) -> Vec<u64> {
    let unsent = store.load_unsent().expect("read");
    unsent.iter().map(|message| message.id().0).collect()
}

fn position(seq: u64) -> Place {
    let ((group, channel), epoch, seq) = (place(), EPOCH, Seq(seq));
    Place {
        group,
        channel,
        position: Position { epoch, seq },
        ts: Ts(0),
    }
}

fn save_profile(store: &SqliteStore, key: &str, value: Option<&str>) {
    let profile = (key.to_owned(), value.map(str::to_owned));
    store.save_profiles(vec![profile]).expect("saved");
}

fn profile(store: &SqliteStore, key: &str) -> Option<String> {
    store
        .load_profiles(&[key.to_owned()])
        .expect("read")
        .pop()
        .flatten()
}

#[test]
fn a_suspended_store_has_written_everything_and_holds_no_file() {
    let disk = Disk::new();
    let store = open(&disk.path);
    // The second client starts before the first has ended.
    store.resume();
    store.resume();
    store.suspend().unwrap();
    assert_eq!(disk.names(), ["ann.db", "ann.db-shm", "ann.db-wal"]);
    store.save_position(&position(1)).unwrap();
    store.suspend().unwrap();
    assert_eq!(disk.names(), ["ann.db"]);
    assert_eq!(open(&disk.path).load().unwrap().positions, [position(1)]);

    // No write is left to the background thread.
    store.save_position(&position(2)).unwrap();
    store.save_send(&send(1)).unwrap();
    assert_eq!(open(&disk.path).load().unwrap().positions, [position(2)]);
    assert_eq!(
        (outbox(&store), disk.names()),
        (vec![1], vec!["ann.db".to_owned()])
    );

    store.resume();
    store.save_position(&position(3)).unwrap();
    store.close().unwrap();
    store.resume();
    assert!(store.load().unwrap_err().0.contains("closed"));
    assert_eq!(disk.names(), ["ann.db"]);
    assert_eq!(open(&disk.path).load().unwrap().positions, [position(3)]);
}

#[test]
fn a_write_that_is_queued_while_the_store_suspends_is_not_left_in_memory() {
    for _ in 0..10 {
        let disk = Disk::new();
        let store = open(&disk.path);
        store.save_send(&send(1)).unwrap();
        // Not `bytes`: closing any descriptor of the file would release SQLite's locks.
        let length = || fs::metadata(&disk.path).unwrap().len();
        let before = length();
        std::thread::scope(|scope| {
            let suspension = scope.spawn(|| store.suspend().unwrap());
            // The file grows when it is closed, after the queue was flushed.
            while length() == before && !suspension.is_finished() {}
            save_profile(&store, "bob", Some("Bob"));
        });
        assert_eq!(profile(&disk.read_only(), "bob").unwrap(), "Bob");
    }
}

#[test]
fn a_suspended_store_neither_recreates_a_deleted_file_nor_loses_one_in_memory() {
    let disk = Disk::new();
    let store = open(&disk.path);
    store.suspend().unwrap();
    fs::remove_file(&disk.path).unwrap();
    store.save_position(&position(1)).unwrap_err();
    drop(store);
    assert!(disk.names().is_empty());

    let store = open(Path::new(":memory:"));
    store.save_send(&send(1)).unwrap();
    store.suspend().unwrap();
    assert_eq!((outbox(&store), store.files_dir()), (vec![1], None));
}

#[test]
fn an_erased_store_leaves_no_file_and_none_comes_back() {
    let disk = Disk::new();
    fs::write(&disk.path, "damaged").unwrap();
    let store = disk.recover();
    store.create_files_dir().unwrap();
    fs::write(store.files_dir().unwrap().join("photo"), "pixels").unwrap();
    store.save_send(&send(1)).unwrap();
    store.save_position(&position(1)).unwrap();
    assert_eq!(disk.names().len(), 5);
    store.erase().unwrap();

    store.resume();
    store.save_position_at_once(&position(2)).unwrap();
    store.save_checkpoint(b"late").unwrap();
    store.save_send(&send(2)).unwrap_err();
    store.create_files_dir().unwrap_err();
    assert_eq!(store.load(), Ok(Default::default()));
    assert!(disk.names().is_empty());

    // The next user has the same path.
    drop(SqliteStore::open(&disk.path, &user("bob")).unwrap());
    store.erase().unwrap();
    drop(store);
    assert_eq!(disk.names(), ["ann.db"]);
    for _ in 0..2 {
        SqliteStore::delete(&disk.path).unwrap();
    }
    assert!(disk.names().is_empty());
}

#[test]
fn after_a_sign_out_a_program_can_delete_the_file_or_start_another_client() {
    let disk = Disk::with_outbox(1);
    let store = open(&disk.path);
    store.clear().unwrap();
    store.save_position(&position(1)).unwrap();
    assert_eq!((disk.names().len(), disk.bytes().len()), (1, 0));
    fs::remove_file(&disk.path).unwrap();

    store.resume();
    assert_eq!(store.load(), Ok(Default::default()));
    store.save_send(&send(2)).unwrap();
    assert_eq!(outbox(&open(&disk.path)), [2]);
}

#[test]
fn a_read_only_store_follows_the_app_and_never_sees_its_outbox() {
    let disk = Disk::new();
    SqliteStore::open_read_only(&disk.path, &user("ann")).unwrap_err();
    assert!(disk.names().is_empty());
    let app = open(&disk.path);
    SqliteStore::open_read_only(&disk.path, &user("bob")).unwrap_err();
    let extension = disk.read_only();
    extension.resume();
    save_profile(&app, "bob", Some("Bob"));
    app.save_send(&send(1)).unwrap();
    assert_eq!(outbox(&app), [1]);
    assert_eq!((outbox(&extension), extension.files_dir()), (Vec::new(), None));
    {
        let _writer = disk.sql("BEGIN IMMEDIATE");
        assert_eq!(profile(&extension, "bob").unwrap(), "Bob");
    }
    app.suspend().unwrap();
    assert_eq!(disk.names(), ["ann.db"], "the extension holds no connection");
    assert_eq!(profile(&extension, "bob").unwrap(), "Bob");
    app.erase().unwrap();
    extension.load_list().unwrap_err();
    assert!(disk.names().is_empty());
}

#[test]
fn a_read_only_store_changes_nothing_in_the_files_of_a_killed_app() {
    let (disk, (group, channel)) = (Disk::of_release(), place());
    let contents = || (disk.bytes(), fs::read(disk.file("ann.db-wal")).unwrap());
    let before = contents();
    let extension = disk.read_only();
    assert_eq!(all(&extension).messages().count(), 1);
    assert_eq!(extension.load_list().unwrap().rows().count(), 1);
    assert_eq!(profile(&extension, "bob"), None);
    save_profile(&extension, "bob", Some("Bob"));
    extension.save_position_at_once(&position(7)).unwrap();
    extension.save_checkpoint(b"version").unwrap();
    extension.save_send(&send(4)).unwrap_err();
    extension.forget(&group, &channel).unwrap_err();
    extension.erase().unwrap_err();
    drop(extension);
    assert!(contents() == before);
}

#[test]
fn the_store_of_a_release_opens_with_its_outbox_and_cache() {
    let disk = Disk::of_release();
    let store = disk.recover();
    let (stored, unsent) = (store.load().unwrap(), store.load_unsent().unwrap());
    let bodies: Vec<_> = stored.sends.iter().map(|send| &send.draft.body).collect();
    assert_eq!(bodies, ["plain", "reply", "photo"]);
    assert_eq!(outbox(&store), [1, 2, 3]);
    assert_eq!(unsent[2].attachments()[0].name, "cat.jpg");
    assert_eq!(stored.positions[0].position.seq, Seq(1));
    assert_eq!(all(&store).messages().next().unwrap().body, "stored");
    assert_eq!(store.load_list().unwrap().rows().count(), 1);
    save_profile(&store, "bob", Some("Bob"));
    assert_eq!(
        (profile(&store, "bob").unwrap().as_str(), store.damage()),
        ("Bob", None)
    );
}

#[test]
fn a_damaged_file_is_set_aside_and_the_readable_messages_are_recovered() {
    type Case = (fn(&Disk), &'static [u64]);
    // A page holds three messages.
    let cases: [Case; 5] = [
        (|disk| disk.edit(|bytes| bytes[..16].fill(b'x')), &[]),
        (
            |disk| disk.edit(|bytes| bytes.truncate(bytes.len() - 4_096)),
            &[1, 2, 3, 4, 5, 6],
        ),
        (|disk| disk.destroy_page("message 5."), &[1, 2, 3, 7, 8, 9]),
        (
            |disk| drop(disk.sql("UPDATE sends SET frame = x'00' WHERE message > 2")),
            &[1, 2],
        ),
        // Without its owner, the outbox might be that of another user.
        (|disk| disk.destroy_page("userann"), &[]),
    ];
    for (case, (damage, recovered)) in cases.into_iter().enumerate() {
        let disk = Disk::with_outbox(9);
        damage(&disk);
        let damaged = disk.bytes();
        drop(SqliteStore::open_read_only(&disk.path, &user("ann")).map(|store| store.load()));
        assert!(!disk.file("ann.db-damaged").exists());

        let store = disk.recover();
        assert_eq!(outbox(&store), recovered, "case {case}");
        let report = store.damage().unwrap();
        assert_eq!(report.recovered_messages, recovered.len());
        assert!(fs::read(report.file).unwrap() == damaged, "case {case}");
        drop(store);
        let store = disk.recover();
        assert_eq!((outbox(&store).as_slice(), store.damage()), (recovered, None));
    }
}

#[test]
fn a_recovery_that_a_kill_has_interrupted_keeps_the_outbox() {
    let disk = Disk::with_outbox(2);
    fs::rename(&disk.path, disk.file("ann.db-new")).unwrap();
    fs::write(disk.file("ann.db-damaged"), "garbage").unwrap();
    assert_eq!(outbox(&disk.recover()), [1, 2]);
}

#[test]
fn a_cached_entry_that_does_not_decode_is_damage() {
    let (disk, place) = (Disk::with_outbox(2), position(1));
    open(&disk.path).save_position_at_once(&place).unwrap();
    drop(disk.sql(
        "UPDATE channels SET epoch = 1;
         INSERT INTO stretches SELECT id, 1, 1, 1 FROM channels;
         INSERT INTO entries SELECT id, 1, 0, 0, x'00' FROM channels",
    ));
    let store = disk.recover();
    let mut timeline = Timeline::default();
    store
        .fill(&place.group, &place.channel, &mut timeline, Seq(0))
        .unwrap();
    assert_eq!(store.damage().unwrap().recovered_messages, 2);
}

#[test]
fn damage_that_a_later_write_finds_costs_only_the_cache() {
    let disk = Disk::with_outbox(2);
    let store = open(&disk.path);
    save_profile(&store, "bob", Some("the old name"));
    store.save_position(&position(4)).unwrap();
    let attempted = StoredSend {
        first_attempt_ms: Some(99),
        ..send(1)
    };
    store.save_send(&attempted).unwrap();
    drop(store);
    disk.destroy_page("the old name");

    let store = disk.recover();
    let before = store.load().unwrap();
    assert_eq!((&before.sends[0], store.damage()), (&attempted, None));
    save_profile(&store, "bob", Some("Bob"));
    assert_eq!(profile(&store, "bob").unwrap(), "Bob");
    assert_eq!(store.damage().unwrap().recovered_messages, 2);
    assert_eq!(store.load().unwrap(), before);
    store.save_checkpoint(b"version").unwrap();
    assert_eq!(
        store.load_checkpoint().unwrap(),
        b"",
        "the next run checks for hidden messages"
    );
}

#[test]
fn a_foreign_newer_locked_or_unwritable_file_is_not_set_aside() {
    let refuse = |disk: &Disk, name: &str, reason: &str| {
        let error = SqliteStore::open_or_recover(&disk.path, &user(name)).unwrap_err();
        assert!(error.0.contains(reason), "{error}");
        assert!(!disk.file("ann.db-damaged").exists());
    };
    let disk = Disk::with_outbox(9);
    let lock = disk.sql("PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE");
    refuse(&disk, "ann", "locked");
    drop(lock);
    // Damage does not make it ours.
    disk.edit(|bytes| bytes.truncate(bytes.len() - 4_096));
    refuse(&disk, "bob", "the store of ann");
    disk.edit(|bytes| bytes[63] = 9);
    refuse(&disk, "ann", "format 9");
    disk.edit(|bytes| bytes[63] = 1);
    // As on a full disk, the replacement cannot be written.
    fs::create_dir(disk.file("ann.db-new")).unwrap();
    refuse(&disk, "ann", "ann.db");
    fs::remove_dir(disk.file("ann.db-new")).unwrap();
    assert_eq!(outbox(&disk.recover()).len(), 6);

    let unreadable = Disk::new();
    fs::create_dir(&unreadable.path).unwrap();
    refuse(&unreadable, "ann", "unable to open");
}

#[test]
fn the_profiles_saved_longest_ago_are_evicted() {
    let disk = Disk::new();
    let store = open(&disk.path);
    let profiles = (0..PROFILES_MAX).map(|number| (number.to_string(), Some(String::new())));
    store.save_profiles(profiles.collect()).unwrap();
    for key in ["0", "0", "new"] {
        save_profile(&store, key, Some("name"));
    }
    save_profile(&store, "3", None);
    let stored = ["0", "1", "2", "3", "new"].map(|key| profile(&store, key).is_some());
    assert_eq!(stored, [true, false, true, false, true]);
}
