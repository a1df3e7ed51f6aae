//! Codec of the packed rows of `List` and `ListNews` (SPEC §5.10), in both directions.
//!
//! Decoding is strict. Encoding never fails and keeps the order of its input, so that a case can also build invalid rows.

/// A row of a `List`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Row {
    pub name: String,
    pub private: bool,
    pub pinned: bool,
    pub hidden: bool,
    pub draft: bool,
    /// 0 in a placeholder.
    pub epoch: u64,
    pub head: u64,
    pub oldest: u64,
    pub unread: u64,
    pub mentions: u64,
    /// The last seq read, if anything of this log was read.
    pub read: Option<u64>,
    pub generation: u64,
    pub last: Option<Last>,
    pub title: Option<String>,
    pub level: Option<Level>,
}

/// The last message of a row.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Last {
    pub seq: u64,
    pub age_s: u64,
    pub gone: bool,
    pub content: Option<Content>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    pub sender: String,
    pub content_type: String,
    pub body: Vec<u8>,
}

/// The optional part that `levels` requests (§5.11).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Level {
    pub level: u64,
    pub rule: u64,
    pub until_ms: u64,
    pub named: u64,
}

/// A row of a `ListNews`, base or personal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Update {
    pub name: String,
    pub epoch: u64,
    pub from: u64,
    pub head: u64,
    pub oldest: u64,
    pub entries: Vec<Item>,
    pub last: Option<Last>,
    pub deleted: bool,
    pub busy: bool,
}

/// An entry of an [`Update`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Item {
    pub seq: u64,
    /// The sender's number. In a personal update: 2 × (run length − 1), + 1 for a mention by name.
    pub sender: u64,
    /// For a removal, the seq of the message.
    pub removes: Option<u64>,
    pub mention: bool,
    pub uncounted: bool,
}

const PRIVATE: u64 = 1;
const PINNED: u64 = 2;
const HIDDEN: u64 = 4;
const DRAFT: u64 = 8;
const LAST: u64 = 16;
const GONE: u64 = 32;
const CONTENT: u64 = 64;
const TITLE: u64 = 128;
const LEVEL: u64 = 256;

const UPDATE_LAST: u64 = 1;
const UPDATE_CONTENT: u64 = 2;
const UPDATE_GONE: u64 = 4;
const UPDATE_DELETED: u64 = 8;
const UPDATE_BUSY: u64 = 16;

/// Longest channel name (§9). It also bounds the memory that shared prefixes expand to.
const NAME_BYTES_MAX: usize = 64;
/// Longest LEB128 number: a sender number of 64 bits with three flags.
const NUMBER_BYTES_MAX: usize = 10;

pub fn pack(rows: &[Row]) -> Vec<u8> {
    let mut out = Writer::default();
    for row in rows {
        out.number(
            flag(row.private, PRIVATE)
                | flag(row.pinned, PINNED)
                | flag(row.hidden, HIDDEN)
                | flag(row.draft, DRAFT)
                | last_flags(row.last.as_ref(), [LAST, GONE, CONTENT])
                | flag(row.title.is_some(), TITLE)
                | flag(row.level.is_some(), LEVEL),
        );
        out.name(&row.name);
        let read = row
            .read
            .map_or(0, |seq| row.head.wrapping_sub(seq).wrapping_add(1));
        out.numbers(&[
            row.epoch,
            row.head,
            row.oldest,
            row.unread,
            row.mentions,
            read,
            row.generation,
        ]);
        out.last(row.head, row.last.as_ref());
        if let Some(title) = &row.title {
            out.bytes(title.as_bytes());
        }
        if let Some(part) = row.level {
            out.numbers(&[part.level, part.rule, part.until_ms, part.named]);
        }
    }
    out.packed
}

pub fn unpack(packed: &[u8]) -> Result<Vec<Row>, String> {
    let rows = Reader::all(packed, Reader::row)?;
    match rows.is_sorted_by(|a, b| a.name < b.name) {
        true => Ok(rows),
        false => Err("the rows are not in byte order of their names".into()),
    }
}

pub fn pack_updates(updates: &[Update]) -> Vec<u8> {
    let mut out = Writer::default();
    for update in updates {
        out.name(&update.name);
        let span = update.head.wrapping_sub(update.from);
        out.numbers(&[
            update.epoch,
            update.from,
            span,
            update.oldest,
            update.entries.len() as u64,
        ]);
        let mut previous = update.from;
        for item in &update.entries {
            out.number(item.seq.wrapping_sub(previous));
            let flags = flag(item.removes.is_some(), 1) | flag(item.mention, 2) | flag(item.uncounted, 4);
            out.number(u128::from(item.sender) << 3 | u128::from(flags));
            if let Some(message) = item.removes {
                out.number(item.seq.wrapping_sub(message));
            }
            previous = item.seq;
        }
        out.number(
            last_flags(update.last.as_ref(), [UPDATE_LAST, UPDATE_GONE, UPDATE_CONTENT])
                | flag(update.deleted, UPDATE_DELETED)
                | flag(update.busy, UPDATE_BUSY),
        );
        out.last(update.head, update.last.as_ref());
    }
    out.packed
}

pub fn unpack_updates(packed: &[u8]) -> Result<Vec<Update>, String> {
    Reader::all(packed, Reader::update)
}

fn flag(set: bool, flag: u64) -> u64 {
    if set { flag } else { 0 }
}

fn last_flags(last: Option<&Last>, [present, gone, content]: [u64; 3]) -> u64 {
    last.map_or(0, |last| {
        present | flag(last.gone, gone) | flag(last.content.is_some(), content)
    })
}

#[derive(Default)]
struct Writer {
    packed: Vec<u8>,
    previous_name: String,
}

impl Writer {
    fn number(&mut self, number: impl Into<u128>) {
        let mut rest = number.into();
        while rest >= 0x80 {
            self.packed.push(rest.to_le_bytes()[0] | 0x80);
            rest >>= 7;
        }
        self.packed.push(rest.to_le_bytes()[0]);
    }

    fn numbers(&mut self, numbers: &[u64]) {
        numbers.iter().for_each(|number| self.number(*number));
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        self.packed.extend_from_slice(bytes);
    }

    fn name(&mut self, name: &str) {
        let shared = name
            .bytes()
            .zip(self.previous_name.bytes())
            .take_while(|(a, b)| a == b)
            .count();
        self.number(shared as u64);
        self.bytes(&name.as_bytes()[shared..]);
        name.clone_into(&mut self.previous_name);
    }

    fn last(&mut self, head: u64, last: Option<&Last>) {
        let Some(last) = last else { return };
        self.numbers(&[head.wrapping_sub(last.seq), last.age_s]);
        if let Some(content) = &last.content {
            self.bytes(content.sender.as_bytes());
            self.bytes(content.content_type.as_bytes());
            self.bytes(&content.body);
        }
    }
}

type Parsed<T> = Result<T, &'static str>;

struct Reader<'a> {
    rest: &'a [u8],
    previous_name: Vec<u8>,
}

impl<'a> Reader<'a> {
    fn all<T>(rest: &'a [u8], one: fn(&mut Self) -> Parsed<T>) -> Result<Vec<T>, String> {
        let mut reader = Reader {
            rest,
            previous_name: Vec::new(),
        };
        let mut rows = Vec::new();
        while !reader.rest.is_empty() {
            let row = one(&mut reader).map_err(|error| format!("packed row {}: {error}", rows.len() + 1))?;
            rows.push(row);
        }
        Ok(rows)
    }

    fn row(&mut self) -> Parsed<Row> {
        let flags = self.flags(LEVEL)?;
        let name = self.name()?;
        let [epoch, head, oldest, unread, mentions, read, generation] = self.numbers()?;
        let last = self.last(head, flags, [LAST, GONE, CONTENT])?;
        let title = (flags & TITLE != 0).then(|| self.text()).transpose()?;
        let level = (flags & LEVEL != 0).then(|| self.numbers::<4>()).transpose()?;
        Ok(Row {
            name,
            private: flags & PRIVATE != 0,
            pinned: flags & PINNED != 0,
            hidden: flags & HIDDEN != 0,
            draft: flags & DRAFT != 0,
            epoch,
            head,
            oldest,
            unread,
            mentions,
            read: read
                .checked_sub(1)
                .map(|distance| before(head, distance))
                .transpose()?,
            generation,
            last,
            title,
            level: level.map(|[level, rule, until_ms, named]| Level {
                level,
                rule,
                until_ms,
                named,
            }),
        })
    }

    fn update(&mut self) -> Parsed<Update> {
        let name = self.name()?;
        let [epoch, from, span, oldest, count] = self.numbers()?;
        let head = from.checked_add(span).ok_or("the head overflows")?;
        let (mut entries, mut seq) = (Vec::new(), from);
        for _ in 0..count {
            seq = seq
                .checked_add(self.number()?)
                .filter(|seq| *seq <= head)
                .ok_or("an entry is after the head")?;
            let packed = self.wide_number()?;
            entries.push(Item {
                seq,
                sender: u64::try_from(packed >> 3).map_err(|_| "a sender number exceeds 64 bits")?,
                removes: (packed & 1 != 0)
                    .then(|| before(seq, self.number()?))
                    .transpose()?,
                mention: packed & 2 != 0,
                uncounted: packed & 4 != 0,
            });
        }
        let flags = self.flags(UPDATE_BUSY)?;
        Ok(Update {
            name,
            epoch,
            from,
            head,
            oldest,
            entries,
            last: self.last(head, flags, [UPDATE_LAST, UPDATE_GONE, UPDATE_CONTENT])?,
            deleted: flags & UPDATE_DELETED != 0,
            busy: flags & UPDATE_BUSY != 0,
        })
    }

    fn last(&mut self, head: u64, flags: u64, [present, gone, content]: [u64; 3]) -> Parsed<Option<Last>> {
        if flags & present == 0 {
            return match flags & (gone | content) {
                0 => Ok(None),
                _ => Err("a flag describes an absent last message"),
            };
        }
        Ok(Some(Last {
            seq: before(head, self.number()?)?,
            age_s: self.number()?,
            gone: flags & gone != 0,
            content: (flags & content != 0).then(|| self.content()).transpose()?,
        }))
    }

    fn content(&mut self) -> Parsed<Content> {
        Ok(Content {
            sender: self.text()?,
            content_type: self.text()?,
            body: self.bytes()?.to_vec(),
        })
    }

    fn flags(&mut self, highest: u64) -> Parsed<u64> {
        Some(self.number()?)
            .filter(|flags| *flags < 2 * highest)
            .ok_or("a flag is unknown")
    }

    fn name(&mut self) -> Parsed<String> {
        let shared = self.length()?;
        let suffix = self.bytes()?;
        let prefix = self
            .previous_name
            .get(..shared)
            .ok_or("a prefix is longer than the previous name")?;
        self.previous_name = [prefix, suffix].concat();
        match self.previous_name.len() {
            1..=NAME_BYTES_MAX => utf8(&self.previous_name),
            _ => Err("a name is empty or too long"),
        }
    }

    fn text(&mut self) -> Parsed<String> {
        utf8(self.bytes()?)
    }

    fn bytes(&mut self) -> Parsed<&'a [u8]> {
        let length = self.length()?;
        self.rest.split_off(..length).ok_or("it is truncated")
    }

    fn length(&mut self) -> Parsed<usize> {
        usize::try_from(self.number()?).map_err(|_| "a length is too large")
    }

    fn numbers<const N: usize>(&mut self) -> Parsed<[u64; N]> {
        let mut numbers = [0; N];
        for number in &mut numbers {
            *number = self.number()?;
        }
        Ok(numbers)
    }

    fn number(&mut self) -> Parsed<u64> {
        u64::try_from(self.wide_number()?).map_err(|_| "a number exceeds 64 bits")
    }

    fn wide_number(&mut self) -> Parsed<u128> {
        let mut number = 0;
        for index in 0..NUMBER_BYTES_MAX {
            let byte = *self.rest.split_off_first().ok_or("it is truncated")?;
            number |= u128::from(byte & 0x7f) << (7 * index);
            match byte {
                0 if index > 0 => return Err("a number is not in its shortest form"),
                0..0x80 => return Ok(number),
                _ => {}
            }
        }
        Err("a number is too long")
    }
}

fn before(seq: u64, distance: u64) -> Parsed<u64> {
    seq.checked_sub(distance).ok_or("a seq is negative")
}

fn utf8(bytes: &[u8]) -> Parsed<String> {
    String::from_utf8(bytes.to_vec()).map_err(|_| "a text is not UTF-8")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_round_trip_and_truncated_ones_are_rejected() {
        let last = Some(Last {
            seq: 299,
            age_s: 7,
            gone: false,
            content: Some(Content::default()),
        });
        let rows = [Row {
            name: "hall".into(),
            head: 300,
            read: Some(0),
            last: last.clone(),
            title: Some("Hall".into()),
            level: Some(Level::default()),
            ..Row::default()
        }];
        let packed = pack(&rows);
        assert_eq!(unpack(&packed), Ok(rows.to_vec()));
        assert!((1..packed.len()).all(|end| unpack(&packed[..end]).is_err()));

        let entries = vec![Item {
            seq: 300,
            sender: u64::MAX,
            removes: Some(2),
            ..Item::default()
        }];
        let updates = [Update {
            name: "hall".into(),
            head: 300,
            entries,
            last,
            busy: true,
            ..Update::default()
        }];
        let packed = pack_updates(&updates);
        assert_eq!(unpack_updates(&packed), Ok(updates.to_vec()));
        assert!((1..packed.len()).all(|end| unpack_updates(&packed[..end]).is_err()));
    }
}
