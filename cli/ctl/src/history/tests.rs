use std::fs;
use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;

use super::batch::Log;
use super::*;

/// A message of the group `g`, `ms` after a fixed time.
fn message(channel: &str, id: &str, ms: u64, rest: &str) -> String {
    let at_ms = 1_700_000_000_000 + ms;
    format!(r#"{{"type":"message","group":"g","channel":"{channel}","id":{id},"at_ms":{at_ms}{rest}}}"#)
}

/// The report and the refused file.
async fn dry_run(bytes: impl AsRef<[u8]>) -> Result<(Value, String), Failure> {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join(format::FILE_NAME), bytes).unwrap();
    let args = ImportArgs {
        file: dir.path().to_owned(),
        dry_run: true,
        ..ImportArgs::default()
    };
    let report = import(&args, None).await?;
    let refused = fs::read_to_string(dir.path().join("history.refused.jsonl"));
    Ok((report, refused.unwrap_or_default()))
}

#[tokio::test]
async fn encodings_are_read_alike_and_other_formats_are_named() {
    let text = format!(
        "\u{feff}{}\r\n\r\n{}",
        message("a", "1", 0, ""),
        message("a", "2", 0, r#","text":null"#)
    );
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(text.as_bytes()).unwrap();
    let (gzip, utf16) = (
        gzip.finish().unwrap(),
        text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>(),
    );
    for bytes in [text.as_bytes(), gzip.as_slice(), utf16.as_slice()] {
        assert_eq!(dry_run(bytes).await.unwrap().0["imported"], 2);
    }
    assert!(dry_run(&gzip[..gzip.len() - 4]).await.is_err());
    for (bytes, kind) in [
        ("[{}]", "array"),
        ("PK\x03\x04", "ZIP"),
        ("id,text", "CSV"),
        ("\n", "empty"),
    ] {
        assert!(dry_run(bytes).await.unwrap_err().what.contains(kind), "{kind}");
    }
}

#[tokio::test]
async fn bad_lines_are_refused_with_their_reasons() {
    let direct = |at: &str| format!(r#"{{"type":"message","direct":["b","a"],"id":"x","at":"{at}"}}"#);
    let cases = [
        (message("a", r#""1""#, 0, ""), "duplicate id: line 1"),
        (message("a", "2", 0, r#","txt":"a""#), "unknown field `txt`"),
        (message("a", "3", 0, r#","sender":"""#), "sender: a name"),
        (message("a", "4", 0, r#","edited_ms":1700000000"#), "seconds"),
        (
            message("a", "5", 0, r#","files":[{"path":"../a"}]"#),
            "stay inside",
        ),
        (direct("2023-11-14T22:13:20"), "zone"),
        (" ".repeat(reader::LINE_BYTES_MAX) + "{}", "at most"),
        (
            r#"{"type":"channel","group":"g","channel":"b","privat":true}"#.to_owned(),
            "privat",
        ),
        (message("b", "1", 0, ""), "refused in line 10"),
    ];
    let mut lines = vec![message("a", "1", 0, ""), direct("2023-11-14T22:13:20.123+08:00")];
    lines.extend(cases.iter().map(|case| case.0.clone()));
    let (report, refused) = dry_run(lines.join("\n")).await.unwrap();
    assert_eq!(
        (&report["imported"], &report["refused"]),
        (&json!(2), &json!(cases.len()))
    );
    for (entry, (_, reason)) in refused.lines().map(stage::value).zip(cases) {
        assert!(entry["reason"].as_str().unwrap().contains(reason), "{entry}");
    }
}

#[tokio::test]
async fn a_dry_run_finds_wrong_structure_lines() {
    let cases = [
        (r#""group","creator":"ann""#, None),
        (r#""ban","user":"eve","until_ms":1900000000"#, Some("seconds")),
        (r#""member","user":"bob","roles":["typo"]"#, Some("no role")),
        (r#""channel","channel":"a","roles":["r"]"#, Some("private")),
        (r#""channel","channel":"b""#, Some("private")),
        (r#""access","channel":"b","users":["ann"]"#, Some("no channel")),
        (r#""channel","channel":"c","private":true"#, None),
        (r#""access","channel":"c","users":["ann"]"#, None),
        (r#""access","channel":"c","users":["cat"]"#, Some("no member")),
        (
            r#""message","channel":"b","id":1,"at_ms":1700000000000"#,
            Some("line 5"),
        ),
    ];
    let lines = cases.map(|(fields, _)| format!(r#"{{"group":"g","type":{fields}}}"#));
    let (_, refused) = dry_run(lines.join("\n")).await.unwrap();
    for (line, (_, due)) in (1..).zip(cases) {
        let entry = refused
            .lines()
            .map(stage::value)
            .find(|entry| entry["line"] == line);
        let matches = entry
            .as_ref()
            .map(|entry| due.is_some_and(|due| entry["reason"].to_string().contains(due)));
        assert_eq!(matches, due.map(|_| true), "{line}: {entry:?}");
    }
}

#[tokio::test]
async fn a_dry_run_finds_the_first_line_above_each_limit() {
    let line = |kind: &str, rest: &str| format!(r#"{{"group":"g","type":"{kind}"{rest}}}"#);
    for (kind, rest, max) in [
        ("member", r#","user":"N""#, 2),
        ("channel", r#","channel":"N""#, 100),
        ("role", r#","role":"N""#, 250),
        ("user_group", r#","user_group":"N""#, 500),
        ("user_group", r#","user_group":"N","users":["ann"]"#, 50),
    ] {
        let mut lines = vec![line("group", r#","creator":"ann","members_max":3"#)];
        lines.extend((0..=max).map(|number| line(kind, &rest.replace('N', &number.to_string()))));
        let (report, refused) = dry_run(lines.join("\n")).await.unwrap();
        assert_eq!(report["refused"], 1, "{rest}");
        assert_eq!(stage::value(&refused)["line"], max + 2, "{refused}");
    }
}

#[tokio::test]
async fn a_dry_run_checks_the_value_of_every_setting() {
    let (app, group, channel) = (
        json!({}),
        json!({"group": "g"}),
        json!({"group": "g", "channel": "c"}),
    );
    let named = |name: &str| json!({"name": name});
    let words = |words: &[&str]| json!({"action": "mask", "words": words});
    let rate = |rate: u32| json!({"message": {"rate": rate}});
    let field = |name: &str, valid: Value, invalid: Value| [json!({name: valid}), json!({name: invalid})];
    for (owner, setting, [valid, invalid]) in [
        (
            &app,
            "app",
            field("report_evidence_seconds", json!(1), json!(u32::MAX)),
        ),
        (&named("rude"), "word_list", [words(&["a"]), words(&[""])]),
        (
            &named("rude"),
            "word_list",
            [words(&["a"].repeat(20_000)), words(&["a"].repeat(20_001))],
        ),
        (&app, "moderation", field("word_lists", json!(["a"]), json!("a"))),
        (&named("user"), "rate_limits", [rate(1), rate(0)]),
        (&group, "rate_limits", [rate(1), rate(0)]),
        (
            &channel,
            "rate_limits",
            field("slow_mode", json!({"seconds": 5}), json!({"seconds": u32::MAX})),
        ),
        (
            &group,
            "push_policy",
            field("named_window_s", json!(5), json!(u32::MAX)),
        ),
        (
            &group,
            "limits",
            field("body_bytes", json!(4_000), json!(1 << 30)),
        ),
        (&group, "list_updates", field("interval_s", json!(5), json!(0))),
        (&group, "presence", field("visible", json!(true), json!("yes"))),
        (
            &group,
            "reactions",
            field("allowed", json!(["a"]), json!(["a", "a"])),
        ),
        (&group, "delivery", field("mode", json!("complete"), json!("all"))),
        (
            &channel,
            "notifications",
            field("level", json!("none"), json!("never")),
        ),
        (
            &channel,
            "retention",
            field("max_age_ms", json!(2_592_000_000_u64), json!(30)),
        ),
    ] {
        for (value, refusals) in [(valid, 0), (invalid, 1)] {
            let mut line = owner.clone();
            (line["type"], line["setting"], line["value"]) = (json!("settings"), json!(setting), value);
            let (report, refused) = dry_run(line.to_string()).await.unwrap();
            assert_eq!(report["refused"], refusals, "{setting}: {refused}");
        }
    }
}

#[tokio::test]
async fn a_loss_closes_its_channel_and_an_unreadable_line_all() {
    let whole = [message("a", "1", 0, ""), message("b", "1", 0, "")].join("\n");
    for (line, closed) in [
        (message("a", "1", 0, ""), ""),
        (message("a", "1", 0, r#","text":"other""#), "a"),
        (message("b", "2", 0, r#","txt":"a""#), "b"),
        (message("b", "2", 0, r#","files":[{"path":"gone"}]"#), "b"),
        ("{cut".to_owned(), "ab"),
    ] {
        let (report, _) = dry_run(format!("{whole}\n{line}")).await.unwrap();
        let names = structure::items(&report["closed"]).iter();
        let mut names = Vec::from_iter(names.map(|entry| structure::text(&entry["channel"])));
        names.sort_unstable();
        assert_eq!(names.concat(), closed, "{line}");
    }
}

#[tokio::test]
async fn a_file_is_refused_if_it_would_merge_people_or_miss_a_revocation() {
    let user = |id| format!(r#"{{"type":"user","user":"alex","id":{id}}}"#);
    let source = |name| format!(r#"{{"type":"source","source":"{name}"}}"#);
    for (lines, problem) in [
        ([user(1), user(2)], "different ids"),
        ([source("a"), source("b")], "second source"),
        (
            [
                user(1),
                r#"{"type":"complete","group":"g","list":"member"}"#.to_owned(),
            ],
            "unknown list",
        ),
    ] {
        assert!(
            dry_run(lines.join("\n"))
                .await
                .unwrap_err()
                .what
                .contains(problem),
            "{problem}"
        );
    }
}

#[tokio::test]
async fn a_creator_whom_a_complete_member_list_omits_is_reported() {
    let group = r#"{"type":"group","group":"g","creator":"ann"}"#;
    let complete = r#"{"type":"complete","group":"g","list":"members"}"#;
    let [ann, bob] = ["ann", "bob"].map(|user| format!(r#"{{"type":"member","group":"g","user":"{user}"}}"#));
    for (lines, due) in [
        ([group, bob.as_str(), complete], json!({"kept_unlisted": 1})),
        ([group, ann.as_str(), complete], json!({})),
        ([group, bob.as_str(), ""], json!({})),
    ] {
        let (report, _) = dry_run(lines.join("\n")).await.unwrap();
        assert_eq!(report["differences"], due, "{lines:?}");
    }
}

#[tokio::test]
async fn channels_wait_for_each_other_and_only_a_cycle_or_a_later_original_loses_a_quote() {
    let quoting = |channel: &str, id: u64, ms: u64, other: &str, quoted: u64| {
        message(
            channel,
            &id.to_string(),
            ms,
            &format!(r#","quote":{{"channel":"{other}","id":{quoted}}}"#),
        )
    };
    let mut lines = vec![
        message("b", "0", 0, ""),
        quoting("a", 50, 50, "b", 50),
        quoting("b", 50, 50, "a", 50),
        message("c", "1", 1, ""),
        quoting("d", 0, 0, "c", 1),
    ];
    lines.extend((1..20).flat_map(|id| [quoting("a", id, id, "b", id - 1), quoting("b", id, id, "a", id)]));
    let (report, _) = dry_run(lines.join("\n")).await.unwrap();
    assert_eq!(
        (&report["imported"], &report["dropped"]["quotes"]),
        (&json!(43), &json!(2))
    );
}

#[test]
fn a_batch_is_sorted_and_refers_to_computed_places() {
    let lines = [
        message("a", "4", 3, r#","thread":3,"quote":{"id":3}"#),
        message(
            "a",
            "1700000000.000100",
            1,
            r#","thread":4,"also_in_channel":true,"files":[{"path":"gone"}]"#,
        ),
        message("a", "3", 1, r#","thread":"1700000000.000100","quote":{"id":4}"#),
    ];
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join(format::FILE_NAME);
    fs::write(&path, lines.join("\n")).unwrap();
    let (stage, files) = (Stage::new(&path, None).unwrap(), Files::new(dir.path()).unwrap());
    stage.load(&path, &Renames::default()).unwrap();
    let log = Log {
        epoch: 2,
        head: 10,
        ..Log::default()
    };
    let batch = batch::plan(&stage, &files, 1, &log, false).unwrap();
    let sent = batch.messages.iter().map(|message| {
        let json = stage::value(&message.json);
        json!([
            json["id"],
            json["thread"],
            json["qualities"]["quote"]["place"],
            json["also_in_channel"]
        ])
    });
    let expected = json!([
        ["1700000000.000100", null, null, null],
        ["3", "2-11", null, null],
        ["4", "2-11", "2-12", null]
    ]);
    assert_eq!((sent.collect::<Value>(), batch.seqs), (expected, 5));
    assert_eq!(stage.number("SELECT count(*) FROM dropped", []), Ok(3));

    // The cluster has refused the thread of line 1.
    stage.remove_field(1, "thread").unwrap();
    let batch = batch::plan(&stage, &files, 1, &log, false).unwrap();
    assert!(!batch.messages[2].json.contains("thread") && batch.seqs == 4);
}

#[test]
fn the_fast_path_reads_and_writes_a_message_like_the_general_one() {
    for (rest, is_valid) in [
        (
            r#","text":"a\n\u00e9","text":"b\"","sender":7,"targets":null,"quote":{"id":1.50,"channel":null}"#,
            true,
        ),
        (
            r#","mentions":{"all":false,"users":[1]},"expansion":{"count":2,"x":null},"hole":"deleted""#,
            true,
        ),
        (
            r#","files":[{"path":"a","width":1,"thumbnail":{"path":2}}],"reactions":[{"reaction":"x","count":1}]"#,
            true,
        ),
        (r#","reactions":[["x",1]]"#, false),
        (r#","edited_ms":"1","pinned_ms":2.0"#, true),
        (r#","edited_ms":1.7e12"#, false),
        (r#","type":"user""#, false),
    ] {
        let line = message("a", "1", 0, rest);
        let general = reader::parse(&reader::json(line.as_bytes()).unwrap()).ok();
        let fast = reader::message(line.as_bytes()).map(|message| {
            let mut json = stage::value(&message.to_json());
            json["type"] = json!("message");
            json
        });
        assert_eq!(fast.is_some(), is_valid, "{line}");
        assert_eq!(fast, general.map(|line| format::compact(&line)));
    }
}

#[test]
fn pins_above_the_limit_of_a_channel_are_dropped_and_their_messages_kept() {
    let lines = ["1", "2"].map(|id| message("a", id, 0, r#","pinned_ms":1700000000005"#));
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join(format::FILE_NAME);
    fs::write(&path, lines.join("\n")).unwrap();
    let (stage, files) = (Stage::new(&path, None).unwrap(), Files::new(dir.path()).unwrap());
    stage.load(&path, &Renames::default()).unwrap();
    let log = Log {
        pins: PINS_MAX - 1,
        ..Log::default()
    };
    let batch = batch::plan(&stage, &files, 1, &log, false).unwrap();
    let pins = batch
        .messages
        .iter()
        .map(|message| stage::value(&message.json)["pinned_ms"].is_u64());
    assert_eq!(Vec::from_iter(pins), [true, false]);
    assert_eq!(
        stage.number("SELECT line FROM dropped WHERE kind = 'pinned_ms'", []),
        Ok(2)
    );
}

#[test]
fn erased_users_get_no_rights_and_their_messages_follow_the_erasure() {
    let names = ErasedUsers::from([("a".to_owned(), false), ("b".to_owned(), true)]);
    let nobody = "(erased user)";
    for (line, due) in [
        (json!({"type": "member", "user": "a"}), Value::Null),
        (json!({"type": "direct", "users": ["a", "c"]}), Value::Null),
        (json!({"direct": ["a", "c"], "sender": "c"}), Value::Null),
        (json!({"group": "g", "creator": "a"}), json!({"group": "g"})),
        (json!({"users": ["a", "c"]}), json!({"users": ["c"]})),
        (
            json!({"reactions": [{"count": 3, "users": ["a", "c"]}, {"count": 1, "users": ["b"]}]}),
            json!({"reactions": [{"count": 2, "users": ["c"]}]}),
        ),
        (json!({"targets": ["a"]}), json!({"targets": [nobody]})),
        (
            json!({"sender": "a", "text": "x"}),
            json!({"sender": nobody, "text": "x"}),
        ),
        (
            json!({"sender": "b", "text": "x"}),
            json!({"sender": nobody, "hole": "deleted"}),
        ),
    ] {
        assert_eq!(erased::redact(line, &names).unwrap_or_default(), due);
    }
}
