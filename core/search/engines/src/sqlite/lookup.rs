//! The evaluation of a lookup: a leapfrog join of posting lists in each segment that has the group's messages, newest first.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use rusqlite::{Connection, OptionalExtension as _};
use throng_protocol::cluster::search::Cursor;
use throng_protocol::ids::{ChannelNumber, Seq, Ts};
use throng_search::{Candidate, Lookup, Scope};

use super::block::{Key, Posting};
use super::parts;
use super::segment::Segment;
use super::term::{Tag, age};

/// The postings per term that a clause reads at first, and at most, at a time. A page of hits usually needs few.
const WINDOW_MIN: usize = 64;
const WINDOW_MAX: usize = 4_096;

const KEY_MAX: Key = first_key(i64::MAX);

pub(super) fn find(db: &Connection, lookup: &Lookup, scope: &Scope) -> rusqlite::Result<Vec<Candidate>> {
    let _snapshot = db.unchecked_transaction()?;
    let tag = Tag::of(scope);
    let mut search = Search::new(db, lookup, tag);
    let mut select = db.prepare(
        "SELECT newest, first, last FROM spans WHERE scope = ? AND oldest >= ? ORDER BY newest, part DESC",
    )?;
    let mut spans = select.query([tag.number(), age(lookup.before.ts)])?;
    let mut visited = BTreeSet::new();
    while let Some(span) = spans.next()?
        && first_key(span.get(0)?) < search.end
    {
        for listed in parts::covering(db, span.get(1)?, span.get(2)?)?.iter().rev() {
            // Parts that have shrunk may share a segment.
            if visited.insert(listed.segment.root) {
                search.visit(listed.segment)?;
            }
        }
    }
    let best = search.best.into_iter().rev();
    Ok(best.map(|(cursor, seq)| Candidate { cursor, seq }).collect())
}

struct Search<'a> {
    db: &'a Connection,
    lookup: &'a Lookup,
    /// A match is in all of them. The channels come last, because they may be many.
    clauses: Vec<Clause>,
    /// The clauses of each phrase.
    phrases: Vec<Range<usize>>,
    best: BTreeMap<Cursor, Seq>,
    /// No document from here on can be among the best.
    end: Key,
}

impl<'a> Search<'a> {
    fn new(db: &'a Connection, lookup: &'a Lookup, tag: Tag) -> Self {
        let mut clauses = Vec::new();
        let mut phrases = Vec::new();
        let single = |term: Vec<u8>| Clause::new(vec![term], false);
        for phrase in &lookup.query.phrases {
            phrases.push(clauses.len()..clauses.len() + phrase.len());
            clauses.extend(phrase.iter().map(|word| single(tag.word(word))));
        }
        for prefix in &lookup.query.prefixes {
            clauses.push(Clause::new(vec![tag.word(prefix)], true));
        }
        clauses.extend(lookup.has_attachment.then(|| single(tag.attachment())));
        clauses.extend(lookup.sender.map(|sender| single(tag.sender(sender))));
        let channels = lookup.channels.iter().map(|channel| tag.channel(*channel));
        clauses.push(Clause::new(channels.collect(), false));
        Self {
            db,
            lookup,
            clauses,
            phrases,
            best: BTreeMap::new(),
            end: first_key(age(lookup.since) + 1),
        }
    }

    fn visit(&mut self, segment: Segment) -> rusqlite::Result<()> {
        let mut key = first_key(age(self.lookup.before.ts));
        for clause in &mut self.clauses {
            (clause.window, clause.window_end, clause.window_size) = (Vec::new(), key, WINDOW_MIN);
        }
        'join: loop {
            for clause in &mut self.clauses {
                match clause.seek(self.db, segment, key..self.end)? {
                    None => return Ok(()),
                    Some(found) if found == key => {}
                    Some(found) => {
                        key = found;
                        continue 'join;
                    }
                }
            }
            if self
                .phrases
                .iter()
                .all(|phrase| is_phrase(&mut self.clauses[phrase.clone()], key))
            {
                self.offer(key.document)?;
            }
            key.document += 1;
        }
    }

    /// A removed document has postings until the purge, but no row.
    fn offer(&mut self, document: i64) -> rusqlite::Result<()> {
        let sql = "SELECT channel, seq, ts FROM messages WHERE id = ?";
        let row = self.db.prepare_cached(sql)?.query_row([document], |row| {
            let number = |column: usize| row.get(column).map(i64::cast_unsigned);
            let (channel, ts) = (ChannelNumber(number(0)?), Ts(number(2)?));
            Ok((Cursor { ts, channel }, Seq(number(1)?)))
        });
        if let Some((cursor, seq)) = row.optional()?
            && cursor.ts >= self.lookup.since
            && cursor < self.lookup.before
        {
            self.best.insert(cursor, seq);
        }
        if self.best.len() > self.lookup.limit {
            self.best.pop_first();
        }
        // Within a millisecond, keys are not in the order of cursors, so the last one is read to its end.
        if self.best.len() == self.lookup.limit
            && let Some(oldest) = self.best.keys().next()
        {
            self.end = first_key(age(oldest.ts) + 1);
        }
        Ok(())
    }
}

/// The union of the posting lists of some terms, or of all terms with a prefix, in one segment.
struct Clause {
    /// Ascending.
    terms: BTreeSet<Vec<u8>>,
    is_prefix: bool,
    /// All postings from the last seek until `window_end`. They are in descending order, so a seek pops them.
    window: Vec<Posting>,
    window_end: Key,
    window_size: usize,
}

impl Clause {
    fn new(terms: Vec<Vec<u8>>, is_prefix: bool) -> Self {
        Self {
            terms: terms.into_iter().collect(),
            is_prefix,
            window: Vec::new(),
            window_end: Key::default(),
            window_size: WINDOW_MIN,
        }
    }

    /// The first key in a range. Within a segment, no range may begin before an earlier one.
    fn seek(
        &mut self,
        db: &Connection,
        segment: Segment,
        range: Range<Key>,
    ) -> rusqlite::Result<Option<Key>> {
        loop {
            while let Some(&Posting { key, .. }) = self.window.last() {
                if key >= range.start {
                    return Ok((key < range.end).then_some(key));
                }
                self.window.pop();
            }
            let start = range.start.max(self.window_end);
            if start >= range.end {
                return Ok(None);
            }
            self.fill(db, segment, start..range.end)?;
        }
    }

    /// Reads the beginning of a range. The window ends where the first term reaches its size.
    fn fill(&mut self, db: &Connection, segment: Segment, range: Range<Key>) -> rusqlite::Result<()> {
        let mut cursor = segment.cursor(db);
        self.window.clear();
        self.window_end = range.end;
        for wanted in &self.terms {
            cursor.skip_to(wanted, range.start)?;
            while let Some((term, _)) = cursor.current()
                && (term == wanted || self.is_prefix && term.starts_with(wanted))
            {
                let term = term.to_vec();
                cursor.skip_to(&term, range.start)?;
                let full = self.window.len() + self.window_size;
                while let Some((current, posting)) = cursor.current()
                    && current == term
                    && posting.key < self.window_end
                {
                    // A document's positions stay together.
                    if self.window.len() >= full
                        && self.window.last().is_some_and(|last| last.key != posting.key)
                    {
                        self.window_end = posting.key;
                        break;
                    }
                    self.window.push(posting);
                    cursor.advance()?;
                }
                if !self.is_prefix {
                    break;
                }
                cursor.skip_to(&term, KEY_MAX)?;
            }
        }
        self.window.retain(|posting| posting.key < self.window_end);
        self.window.sort_unstable();
        self.window.reverse();
        self.window_size = WINDOW_MAX.min(self.window_size * 2);
        Ok(())
    }

    /// Drops the postings before a position in the document of the last seek, and returns the next position in it.
    fn seek_position(&mut self, key: Key, position: u32) -> Option<u32> {
        loop {
            let posting = self.window.last()?;
            if posting.key != key {
                return None;
            } else if posting.position >= position {
                return Some(posting.position);
            }
            self.window.pop();
        }
    }
}

/// Whether a document that is in all clauses has their terms in a row.
fn is_phrase(clauses: &mut [Clause], key: Key) -> bool {
    let mut start: u32 = 0;
    'join: loop {
        for (clause, offset) in clauses.iter_mut().zip(0..) {
            let wanted = start.saturating_add(offset);
            match clause.seek_position(key, wanted) {
                None => return false,
                Some(found) if found == wanted => {}
                Some(found) => {
                    start = found - offset;
                    continue 'join;
                }
            }
        }
        return true;
    }
}

const fn first_key(age: i64) -> Key {
    Key { age, document: 0 }
}
