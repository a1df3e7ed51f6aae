//! Synchronising a cache: changed messages, large expansions and block versions (§5.3).
use super::{EMPTY, RECALL, Scene, column, names, other_epoch, scene};
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    scenes! { cases:
        "CH-5.3-M1" changes_are_selected_by_range_and_version;
        "CH-5.3-M1" changes_of_targeted_messages_reach_only_readers.also(&["CH-5.3-M5"]);
        "CH-5.3-M4" large_expansion_is_read_separately;
        "CH-5.3-M5" blocks_are_selected_by_range_and_version;
    }
    for (name, request) in [
        ("CH-5.3-M3/changes", frame!(Changes { from: 1, to: 1 })),
        ("CH-5.3-M3/expansion", frame!(ReadExpansion { seq: 1 })),
        ("CH-5.3-M6/versions", frame!(ReadVersions { from: 1, to: 1 })),
        ("QT-5.5-M4/messages", frame!(ReadMessages { seqs: [1] })),
    ] {
        scene(cases, format!("{name}-of-another-epoch"), move |t| {
            let message = t.post()?;
            t.accepts(request.clone().with("epoch", &message["epoch"]))?;
            t.rejects(
                request.clone().with("epoch", other_epoch(&message)),
                "target_unknown",
            )
        });
    }
}

fn changes_are_selected_by_range_and_version(t: &Scene) -> Check {
    let acks = t.fill(5)?;
    t.ok(t.modify(&acks[3], "new"))?;
    t.ok(t.room.change(RECALL, &acks[1]))?;
    t.ok(t.expand(&acks[4], &["a"], "1"))?;
    let changed = |from, to, since| {
        t.changed(
            &t.owner,
            &frame!(Changes {
                epoch: acks[0]["epoch"],
                from,
                to,
                since
            }),
        )
    };
    let all = [
        table! { seq: 2, version: 7, hole: 1 },
        table! { seq: 4, version: 6, body: "new" },
        table! { seq: 5, version: 8, keys: ["a"] },
    ];
    t.entries(&changed(1, 300, 0)?, &all)?;
    t.entries(&changed(2, 4, 0)?, &all[..2])?;
    t.entries(&changed(3, 5, 5)?, &all[1..])?;
    t.entries(&changed(1, 5, 7)?, &all[2..])?;
    let none = frame!(Changes {
        epoch: acks[0]["epoch"],
        from: 1,
        to: 5,
        since: 8
    });
    t.responds(none, table! { head: 8, entries: EMPTY })
}

fn changes_of_targeted_messages_reach_only_readers(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    let (public, targeted) = (t.post()?, t.post_with(table! { targets: [&t.owner.user] })?);
    t.ok(t.modify(&public, "new"))?;
    t.ok(t.modify(&targeted, "new"))?;
    let epoch = &public["epoch"];
    for (reader, seqs, version) in [(&t.owner, vec![1, 2], 4), (&bob, vec![1], 3)] {
        let changed = t.changed(
            reader,
            &frame!(Changes {
                epoch,
                from: 1,
                to: 4
            }),
        )?;
        t.equal(THIS, "the changed messages", column(&changed, "seq"), seqs)?;
        let blocks = reader.ok(t.room.at(frame!(ReadVersions {
            epoch,
            from: 1,
            to: 4
        })))?;
        t.fields("CH-5.3-M5", &blocks, table! { blocks: [0], versions: [version] })?;
    }
    Ok(())
}

fn large_expansion_is_read_separately(t: &Scene) -> Check {
    let (message, keys, value) = (t.post()?, names(20), "x".repeat(4092));
    // Four keys with their values have exactly 16384 bytes.
    t.ok(t.expand(&message, &keys[16..], &value))?;
    t.fields(
        THIS,
        &t.read(&message)?,
        table! { keys_elsewhere: false, values: [&value; 4] },
    )?;
    t.ok(t.expand(&message, &["z"], ""))?;
    t.fields(
        THIS,
        &t.read(&message)?,
        table! { keys_elsewhere: true, keys: EMPTY, values: EMPTY },
    )?;
    t.ok(t.expand(&message, &keys[..16], &value).with("removed", ["z"]))?;
    let mut read = 0;
    while read < keys.len() {
        let page = t.accepts(frame!(ReadExpansion {
            epoch: message["epoch"],
            seq: 1,
            after: keys[..read].last()
        }))?;
        let count = page.list("keys").len().clamp(1, keys.len() - read);
        t.fields(
            THIS,
            &page,
            table! { keys: keys[read..][..count], values: vec![&value; count] },
        )?;
        read += count;
        t.fields(THIS, &page, table! { version: 4, more: read < keys.len() })?;
    }
    Ok(())
}

fn blocks_are_selected_by_range_and_version(t: &Scene) -> Check {
    let acks = t.fill(301)?;
    for index in [0, 300, 299] {
        t.ok(t.modify(&acks[index], "new"))?;
    }
    for (from, to, since) in [
        (1, 304, 0),
        (2, 2, 0),
        (301, 304, 0),
        (1, 304, 303),
        (1, 304, 304),
    ] {
        let response = t.accepts(frame!(ReadVersions {
            epoch: acks[0]["epoch"],
            from,
            to,
            since
        }))?;
        let through = response.u64("through");
        t.check(
            THIS,
            (from..=to).contains(&through),
            "`through` is outside the range",
        )?;
        let overlapping = (from - 1) / 300..=(through - 1) / 300;
        let (blocks, versions): (Vec<u64>, Vec<u64>) = [(0, 304), (1, 303)]
            .into_iter()
            .filter(|(block, version)| overlapping.contains(block) && *version > since)
            .unzip();
        t.fields(THIS, &response, table! { blocks, versions, head: 304, oldest: 1 })?;
    }
    Ok(())
}
