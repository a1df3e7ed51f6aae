//! The vectors of hidden messages, which a user has deleted only for themselves.

use serde_json::{Value as Json, json};
use throng_protocol::ids::{ChannelNumber, Epoch, Seq};
use throng_protocol::message::{Hidden, Hide, Message, ReadHidden};

use super::json::long;
use super::malformed::{Malformed, field};
use super::raw::{Table, Value, text};
use super::samples::{Sample, channel, group};

pub fn samples() -> Vec<Sample> {
    let hide = |seqs: Vec<u64>| Hide {
        request: 20,
        group: group(),
        channel: channel(),
        epoch: Epoch(1),
        seqs: seqs.into_iter().map(Seq).collect(),
    };
    let read = |after| ReadHidden {
        request: 21,
        group: group(),
        channel: channel(),
        after: Seq(after),
    };
    let hidden = |seqs: Vec<u64>, more| Hidden {
        request: 21,
        channel: ChannelNumber((3 << 40) | 7),
        epoch: Epoch(1),
        seqs: seqs.into_iter().map(Seq).collect(),
        more,
    };
    vec![
        ("hide", hide(vec![42]).into()),
        ("hide_a_screen", hide((1..=300).collect()).into()),
        ("read_hidden", read(0).into()),
        ("read_more_hidden", read(42).into()),
        ("hidden", hidden(vec![42, 44], true).into()),
        ("nothing_hidden", hidden(Vec::new(), false).into()),
    ]
}

pub fn fields(message: &Message) -> Option<Json> {
    let places = |seqs: &[Seq]| seqs.iter().map(|seq| long(seq.0)).collect::<Vec<_>>();
    Some(match message {
        Message::Hide(m) => json!({
            "request": long(m.request), "group": m.group.as_str(), "channel": m.channel.as_str(),
            "epoch": m.epoch.0, "seqs": places(&m.seqs),
        }),
        Message::ReadHidden(m) => json!({
            "request": long(m.request), "group": m.group.as_str(), "channel": m.channel.as_str(),
            "after": long(m.after.0),
        }),
        Message::Hidden(m) => json!({
            "request": long(m.request), "channel": long(m.channel.0), "epoch": m.epoch.0,
            "seqs": places(&m.seqs), "more": m.more,
        }),
        _ => return None,
    })
}

pub fn malformed() -> Vec<Malformed> {
    let names = || vec![(0, Value::U64(8)), (1, text("g")), (2, text("c"))];
    let hide = |name, epoch, seqs| {
        let places = vec![(3, Value::U32(epoch)), (4, Value::Longs(seqs))];
        field(name, 40, 8, &[names(), places].concat())
    };
    let hidden = |name, seqs| {
        let table: Table = vec![(0, Value::U64(8)), (2, Value::U32(1)), (3, Value::Longs(seqs))];
        field(name, 42, 8, &table)
    };
    vec![
        hide("hide_nothing", 1, Vec::new()),
        hide("hide_301_messages", 1, (1..=301).collect()),
        hide("hide_from_0", 1, vec![0, 1]),
        hide("hide_backwards", 1, vec![2, 1]),
        hide("hide_one_twice", 1, vec![2, 2]),
        hide("hide_of_epoch_0", 0, vec![1]),
        field("read_hidden_without_a_channel", 41, 8, &names()[..2].to_vec()),
        hidden("hidden_301_times", (1..=301).collect()),
        hidden("hidden_backwards", vec![2, 1]),
    ]
}
