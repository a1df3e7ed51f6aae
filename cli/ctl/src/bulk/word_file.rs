//! Reads the words of a list or a CSV file. An ambiguous file is an error that names the flag to use.

use std::collections::BTreeSet;
use std::io::{self, BufReader, Cursor, Read};
use std::path::Path;

use throng_output::failure::Failure;
use throng_output::text;
use throng_protocol::cluster::moderation::WORD_BYTES_MAX;

use super::records::Records;
use super::{artifact, cell, layout, reader};

/// The largest file: room for the most words, with further columns, in UTF-16.
const FILE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The leading rows that may be the header.
const HEADER_ROWS: usize = 10;

/// The headings of a column of words, in the form of [`layout::fold`] and separated by spaces.
const HEADINGS: &str = "word words keyword keywords term terms phrase phrases badword badwords blockedword blockedwords \
    词 词语 敏感词 关键词 屏蔽词 违禁词 敏感詞 關鍵詞 単語 ngワード 禁止ワード 단어 금칙어 слово слова стопслово стопслова wort mot palabra palavra";

/// The same for a column of exceptions. A file of exceptions that has none of them uses those of words.
const EXCEPTION_HEADINGS: &str = "exception exceptions allowed allowedwords allowlist whitelist 例外 例外词 白名单 白名單 除外ワード 예외 \
    исключение исключения ausnahme ausnahmen excepción excepciones exceção exceções";

/// The labels of a total row besides those of [`cell::is_total`], in lower case and separated by commas.
const TOTALS: &str = "sum,count,subtotal,total count,total words,total result,summe,anzahl,ergebnis,gesamtergebnis,gesamtsumme,insgesamt,\
    total général,total general,total geral,somme,suma,soma,totale,totale complessivo,totaal,summa,razem,celkem,toplam,genel toplam,jumlah,\
    tổng,tổng cộng,итог,итого,общий итог,всего,разом,總計,総計,小计,小計,共计,共計,总数,總數,汇总,集計,합계,총계,총합계,المجموع,الإجمالي,รวม";

/// Labels that count only before a number, as in `共 4 个`.
const COUNT_PREFIXES: [&str; 5] = ["共", "计", "計", "全", "총"];

/// The first words of a footer, in lower case.
const FOOTERS: [&str; 6] = ["exported", "generated", "printed", "created", "updated", "page"];

/// Characters that separate the words of a file with a single line, besides the CSV delimiter.
const SEPARATORS: [char; 4] = ['，', '、', '；', '|'];

/// Flags that override the detection.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct WordLayout {
    /// Heading of the column with the words
    #[arg(long, value_name = "HEADING")]
    column: Option<String>,
    /// The file has no header or title: every cell is a word
    #[arg(long, conflicts_with = "column")]
    no_header: bool,
    /// The file is not CSV: every line is one word, including any commas and quotes
    #[arg(long, conflicts_with_all = ["column", "no_header"])]
    lines: bool,
}

/// The part of a list that a file has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Contents {
    Words,
    /// The file may be empty, and need not have the heading of `--column`.
    Exceptions,
}

/// The words of a file.
#[derive(Debug, Default)]
pub struct WordFile {
    /// In the order of the file, without duplicates.
    pub words: Vec<String>,
    /// The assumptions made, for the operator to check.
    pub notes: Vec<String>,
    /// The rows that look like totals, and their footers.
    pub warnings: Vec<String>,
    /// Whether another column than the one that was read has exceptions.
    pub has_unread_exceptions: bool,
}

/// A non-empty row, with trimmed cells.
#[derive(Debug)]
struct Row {
    line: u64,
    cells: Vec<String>,
}

impl Row {
    fn values(&self) -> impl Iterator<Item = &str> {
        self.cells
            .iter()
            .map(String::as_str)
            .filter(|cell| !cell.is_empty())
    }

    fn is_wide(&self) -> bool {
        self.values().count() > 1
    }

    /// Whether it is the label of a total, alone or with numbers: `Total`, `Summe;4` or `合计：4 个`.
    fn is_total(&self) -> bool {
        let mut values = self.values();
        let first = values.next().unwrap_or_default().to_lowercase();
        let label = first.split(char::is_numeric).next().unwrap_or_default();
        let has_number = label.len() < first.len();
        let label = label.trim_matches(|c: char| c.is_whitespace() || ":：=(（".contains(c));
        let is_label = cell::is_total(label)
            || TOTALS.split(',').any(|total| total == label)
            || (has_number && COUNT_PREFIXES.contains(&label));
        is_label
            && values.all(|value| value.starts_with(char::is_numeric) || !value.contains(char::is_alphabetic))
    }

    /// Whether it is a remark such as `Exported by Ann`, or a single value with a date.
    fn is_footer(&self) -> bool {
        let first = self.values().next().unwrap_or_default().to_lowercase();
        let label = first.split([' ', ':']).next().unwrap_or_default();
        let numbers = first.split(|c: char| !c.is_ascii_digit()).map(str::len);
        let digits: Vec<usize> = numbers.filter(|&digits| digits > 0).collect();
        let is_date = |digits: &[usize]| matches!(digits, [4, 1..=2, 1..=2] | [1..=2, 1..=2, 4]);
        FOOTERS.contains(&label) || (self.values().count() == 1 && digits.windows(3).any(is_date))
    }

    /// The start of its values, for a message.
    fn excerpt(&self) -> String {
        let values = self.values().collect::<Vec<_>>().join(", ");
        values.chars().take(60).collect()
    }

    fn error(&self, location: &str, message: &str, next: &str) -> Failure {
        Failure::usage(
            format!("{message}: {:?}", self.excerpt()),
            format!("{location}, line {}", self.line),
            next,
        )
    }
}

/// The heading of the column to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Heading<'a> {
    Named(&'a str),
    Words,
    Exceptions,
}

impl<'a> Heading<'a> {
    fn new(rows: &[Row], args: &'a WordLayout, contents: Contents) -> Self {
        let named = args.column.as_deref().map(Self::Named);
        let is_present = |heading: &Self| {
            let mut cells = rows.iter().take(HEADER_ROWS).flat_map(Row::values);
            cells.any(|cell| heading.matches(cell))
        };
        let chosen = match contents {
            Contents::Words => named,
            Contents::Exceptions => [Some(Self::Exceptions), named]
                .into_iter()
                .flatten()
                .find(is_present),
        };
        chosen.unwrap_or(Self::Words)
    }

    fn matches(self, cell: &str) -> bool {
        let folded = layout::fold(cell);
        match self {
            Self::Named(name) => folded == layout::fold(name),
            Self::Words => HEADINGS.split(' ').any(|heading| heading == folded),
            Self::Exceptions => EXCEPTION_HEADINGS.split(' ').any(|heading| heading == folded),
        }
    }
}

impl WordFile {
    /// `location` names the input in messages.
    pub fn read(
        input: impl Read,
        args: &WordLayout,
        contents: Contents,
        location: &str,
    ) -> Result<Self, Failure> {
        let mut rows = read_rows(&decode(input, location)?, args.lines, location)?;
        let mut file = Self::default();
        let cells = if args.lines || args.no_header {
            all_cells(&rows)
        } else {
            file.skip_totals(&mut rows);
            let mut cells = file.select(&rows, Heading::new(&rows, args, contents), location)?;
            // A spreadsheet's total of a single column has no label, or only a unit: `4` or `4 words`.
            let count = cells.len().saturating_sub(1);
            let is_count = |word: &str| {
                let unit = word.strip_prefix(&count.to_string());
                count > 1 && unit.is_some_and(|unit| unit.is_empty() || Heading::Words.matches(unit))
            };
            if let Some((total, _)) = cells.pop_if(|(_, word)| is_count(word)) {
                file.warn_of_skipped(total, "a total row");
            }
            cells
        };
        if let Some((row, _)) = cells.iter().find(|(row, _)| row.is_total()) {
            let (line, text) = (row.line, row.excerpt());
            file.warnings.push(format!(
                "line {line} looks like a total row, but is loaded: {text:?}"
            ));
        }
        let mut seen = BTreeSet::new();
        for &(row, word) in &cells {
            if let Some((message, next)) = problem(word, args.lines) {
                return Err(row.error(location, message, next));
            }
            if seen.insert(word) {
                file.words.push(word.to_owned());
            }
        }
        if cells.is_empty() && contents == Contents::Words {
            let next = "check the file; `throng ctl words remove` removes a list";
            return Err(Failure::usage("the file has no words", location, next));
        }
        if seen.len() < cells.len() {
            file.notes
                .push(format!("duplicates skipped: {}", cells.len() - seen.len()));
        }
        Ok(file)
    }

    /// Removes the total rows at the end, and the footers below them. The first row always stays.
    fn skip_totals(&mut self, rows: &mut Vec<Row>) {
        let last = rows.iter().rposition(|row| !row.is_total() && !row.is_footer());
        let Some(start) = (last.unwrap_or(0) + 1..rows.len()).find(|&at| rows[at].is_total()) else {
            return;
        };
        for row in rows.drain(start..) {
            self.warn_of_skipped(&row, if row.is_total() { "a total row" } else { "a footer" });
        }
    }

    fn warn_of_skipped(&mut self, row: &Row, kind: &str) {
        let (line, text) = (row.line, row.excerpt());
        self.warnings.push(format!(
            "line {line} is skipped as {kind}: {text:?}; if it is a word, move it up"
        ));
    }

    /// The cells below the header, or all cells of a plain list.
    fn select<'a>(
        &mut self,
        rows: &'a [Row],
        heading: Heading<'_>,
        location: &str,
    ) -> Result<Vec<(&'a Row, &'a str)>, Failure> {
        let is_table = is_table(rows, heading);
        let mut leading = rows.iter().take(HEADER_ROWS).enumerate();
        let found = leading.find_map(|(at, row)| {
            let index = row.cells.iter().position(|cell| heading.matches(cell))?;
            (!is_table || row.is_wide()).then_some((at, index))
        });
        let Some((at, index)) = found.filter(|_| rows.len() > 1) else {
            return self.without_header(rows, heading, location);
        };
        let header = &rows[at];
        if !matches!(heading, Heading::Named(_)) && !are_titles(rows, at, is_table) {
            let message = "this row looks like a header, but the rows above it look like words";
            let next = "if it is the header, pass --column HEADING; if every row is a word, pass --no-header";
            return Err(header.error(location, message, next));
        }
        for row in &rows[..=at] {
            let kind = if row.line == header.line {
                "the header"
            } else {
                "a title"
            };
            let note = format!("line {} is skipped as {kind}: {:?}", row.line, row.excerpt());
            self.notes.push(note);
        }
        let exceptions = header
            .cells
            .iter()
            .position(|cell| Heading::Exceptions.matches(cell));
        let exceptions = exceptions.filter(|&column| column != index);
        let mut cells = Vec::new();
        // Concatenated files repeat the header.
        for row in rows[at + 1..].iter().filter(|row| row.cells != header.cells) {
            let is_split = row
                .cells
                .iter()
                .skip(header.cells.len())
                .any(|cell| !cell.is_empty());
            let exception = exceptions.and_then(|column| row.cells.get(column));
            let has_exception = exception.is_some_and(|cell| !cell.is_empty());
            self.has_unread_exceptions |= has_exception;
            match row.cells.get(index) {
                Some(word) if !word.is_empty() && !is_split => cells.push((row, word.as_str())),
                // In one table with the words, a row may have only a word or only an exception.
                _ if (heading == Heading::Exceptions || has_exception) && !is_split => {}
                _ => {
                    let next = "correct the row; put a phrase that contains the separator in quotes";
                    return Err(row.error(
                        location,
                        "the row has no word, or more cells than the header",
                        next,
                    ));
                }
            }
        }
        Ok(cells)
    }

    fn without_header<'a>(
        &mut self,
        rows: &'a [Row],
        heading: Heading<'_>,
        location: &str,
    ) -> Result<Vec<(&'a Row, &'a str)>, Failure> {
        let wide = rows.iter().find(|row| row.is_wide());
        match (rows, wide) {
            ([], _) => Ok(Vec::new()),
            ([first, ..], _) if matches!(heading, Heading::Named(_)) => {
                Err(first.error(location, "no words are below that heading", "check --column"))
            }
            ([only], _) if only.values().any(|cell| heading.matches(cell)) => Err(only.error(
                location,
                "the file has only a header",
                "if these are words, pass --no-header",
            )),
            ([only], _) => {
                let words = only
                    .values()
                    .flat_map(|cell| cell.split(SEPARATORS))
                    .map(str::trim);
                Ok(words
                    .filter(|word| !word.is_empty())
                    .map(|word| (only, word))
                    .collect())
            }
            (_, Some(wide)) => {
                let next = "pass --column HEADING, or --no-header if every cell is a word, or --lines if every line is one";
                Err(wide.error(
                    location,
                    "the file has several columns, and none has the heading `word`",
                    next,
                ))
            }
            ([first, second, third, ..], _)
                if first.line + 1 < second.line && second.line + 1 == third.line =>
            {
                let next = "delete the title; if every row is a word, pass --no-header";
                Err(first.error(location, "the first row looks like a title", next))
            }
            ([first, ..], _) => {
                let word = first.values().next().unwrap_or_default();
                self.notes
                    .push(format!("no header was found; the first word is {word:?}"));
                Ok(all_cells(rows))
            }
        }
    }
}

/// Whether the file has several columns, so that a leading row with one value is a title.
fn is_table(rows: &[Row], heading: Heading<'_>) -> bool {
    let has_header = |heading: Heading<'_>| {
        let mut leading = rows.iter().take(HEADER_ROWS);
        leading.any(|row| row.is_wide() && row.values().any(|cell| heading.matches(cell)))
    };
    let ends_as_table = |last: &Row| last.is_wide() || (last.cells.len() > 1 && has_header(heading));
    rows.last().is_some_and(ends_as_table) || has_header(Heading::Exceptions)
}

/// Whether the rows above the header at `at` are no words. Above a single column, that is one title with a gap that the words do not have.
fn are_titles(rows: &[Row], at: usize, is_table: bool) -> bool {
    match (&rows[..at], &rows[at..]) {
        ([], _) => true,
        (above, _) if is_table => above.iter().all(|row| row.values().count() == 1),
        ([title], [header, first, ..]) => title.line + 1 < header.line && header.line + 1 == first.line,
        _ => false,
    }
}

fn all_cells(rows: &[Row]) -> Vec<(&Row, &str)> {
    rows.iter()
        .flat_map(|row| row.values().map(move |word| (row, word)))
        .collect()
}

/// The cause and the remedy, if a cell cannot be a word. `is_literal` accepts one that looks like the debris of another format.
fn problem(word: &str, is_literal: bool) -> Option<(&'static str, &'static str)> {
    Some(if word.contains(char::is_control) {
        (
            "the word has a control character, such as a tab or a line break",
            "remove it or a stray quote; if the file is UTF-16 without a byte order mark, save it as UTF-8",
        )
    } else if word.len() > WORD_BYTES_MAX {
        (
            "the word is longer than 128 bytes",
            "put one word or phrase on each line",
        )
    } else if is_literal {
        return None;
    } else if artifact::is_mojibake(word) {
        (
            "the word looks like text in a wrong encoding",
            "export the file again as UTF-8; if it is correct, pass --lines",
        )
    } else if artifact::is_json(word) || cell::is_artifact(word) || word.starts_with("# ") {
        (
            "this looks like JSON, a comment, a code fence or a spreadsheet's error value",
            "leave only the words, one per line; if it is a word, pass --lines",
        )
    } else {
        return None;
    })
}

/// The whole input as UTF-8.
fn decode(input: impl Read, location: &str) -> Result<Vec<u8>, Failure> {
    let failed = |error: io::Error| Failure::io("reading", Path::new(location), &error);
    let mut raw = Vec::new();
    let mut decoded = Vec::new();
    input
        .take(FILE_BYTES_MAX as u64 + 1)
        .read_to_end(&mut raw)
        .map_err(failed)?;
    reader::check_signature(&raw, location)?;
    if raw.len() > FILE_BYTES_MAX {
        return Err(Failure::usage(
            "the file is larger than 16 MiB",
            location,
            "an app has at most 20,000 words",
        ));
    }
    let mut text = text::utf8(BufReader::new(Cursor::new(raw))).map_err(failed)?;
    text.read_to_end(&mut decoded).map_err(failed)?;
    Ok(decoded)
}

fn read_rows(bytes: &[u8], is_lines: bool, location: &str) -> Result<Vec<Row>, Failure> {
    let declared = layout::declared_delimiter(bytes).filter(|_| !is_lines);
    let delimiter = declared.unwrap_or_else(|| layout::guess_delimiter(bytes));
    let mut records = Records::new(bytes, (!is_lines).then_some(delimiter));
    let mut rows = Vec::new();
    loop {
        let has_record = records.advance().map_err(|error| {
            let next = "correct the file; if quotes are part of the words, pass --lines";
            Failure::usage(
                format!("the file cannot be read: {error}"),
                format!("{location}, line {}", records.line),
                next,
            )
        })?;
        if !has_record {
            return Ok(rows);
        }
        let mut row = Row {
            line: records.line,
            cells: Vec::new(),
        };
        for cell in &records.record {
            let line = usize::try_from(row.line).unwrap_or(usize::MAX);
            let cell = str::from_utf8(cell).map_err(|_| text::encoding_error(Path::new(location), line))?;
            // Concatenated files have further byte order marks, and text from web pages has zero-width spaces.
            let is_blank = |c: char| c.is_whitespace() || matches!(c, '\u{feff}' | '\u{200b}');
            row.cells.push(cell.trim_matches(is_blank).to_owned());
        }
        if row.values().next().is_some() && (declared.is_none() || row.line > 1) {
            rows.push(row);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WORDS: [&str; 4] = ["spam", "傻瓜", "дурак", "buy now"];

    fn read(bytes: &[u8]) -> Result<Vec<String>, String> {
        let file = WordFile::read(bytes, &WordLayout::default(), Contents::Words, "words.csv");
        file.map(|file| file.words).map_err(|failure| failure.to_string())
    }

    #[test]
    fn the_same_words_are_read_however_the_file_was_saved() {
        for text in [
            "spam\n傻瓜\n\u{200b}\nдурак\nbuy now",
            "spam \r\n傻瓜\r\n\r\n  \r\nдурак\rspam\n\"buy now\"\n",
            "spam, 傻瓜，дурак、buy now\n",
            "Words\nspam\n傻瓜\n\u{feff}Words\nдурак\nbuy now\n",
            "Our list\n\n敏感词\nspam\n傻瓜\nдурак\nbuy now\n",
            "Words;;\nid;Word ;\n1;spam;\n2;傻瓜;\n3;дурак;\n4;\"buy now\";\n;;\n",
            "Blocked words\nWord;Count\nspam;1\n傻瓜;\nдурак;2\nbuy now;\n",
            "word,\nspam,ads\n傻瓜,\nдурак,\nbuy now,\n",
            "word,exception\nspam,spammer\n傻瓜,\nдурак\nbuy now,\n,heckle\n",
            "sep=|\nword|kind\nspam|a\n傻瓜|b\nдурак|b\nbuy now|a\n",
            "word\tkind\nspam\ta, b\n傻瓜\tb\nдурак\tb\nbuy now\ta\n",
        ] {
            let marked = format!("\u{feff}{text}");
            let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
            for bytes in [text.as_bytes(), marked.as_bytes(), &utf16[..]] {
                assert_eq!(read(bytes).unwrap(), WORDS, "{text}");
            }
        }
    }

    #[test]
    fn a_total_row_is_skipped_at_the_end_and_always_causes_a_warning() {
        let read = |text: &str, lines| {
            let layout = WordLayout {
                lines,
                ..WordLayout::default()
            };
            WordFile::read(text.as_bytes(), &layout, Contents::Words, "words.csv").unwrap()
        };
        let list = "spam\n傻瓜\nдурак\nbuy now\n";
        let table = "id;word;hits\n1;spam;2\n2;傻瓜;0\n3;дурак;1\n4;buy now;1\n";
        for (rows, totals) in [
            (
                list,
                "Total|\nTOTAL: 4 words|Total,4|Grand Total (4)|Итого\t4|合计：4|共 4 个|합계|4|4 words",
            ),
            (
                table,
                "Total;;4|Gesamtergebnis;4;1.234,5|;Total général;4|総計;-;4 件\n;;",
            ),
        ] {
            for total in totals.split('|') {
                let file = read(&format!("{rows}{total}"), false);
                assert_eq!(file.words, WORDS, "{total}");
                assert!(file.warnings[0].contains("skipped as a total row"), "{total}");
            }
        }
        for footer in ["Exported 2027-01-04", "Stand: 4.1.2027", "Generated by Ann"] {
            let file = read(
                &format!("word,count\ndarn,1\nheck,2\nTotal,3\n{footer},\n"),
                false,
            );
            assert_eq!(file.words, ["darn", "heck"], "{footer}");
            assert!(file.warnings[0].contains("skipped as a total row"), "{footer}");
            assert!(file.warnings[1].contains(footer), "{footer}");
        }
        for (text, lines) in [
            ("spam\ntotal\nscam\n", false),
            ("word,count\nspam,1\ntotal,1\nscam,\n", false),
            ("spam\nscam\ntotal\n", true),
        ] {
            let file = read(text, lines);
            assert_eq!(file.words.len(), 3);
            assert!(file.warnings[0].contains("but is loaded"), "{text}");
        }
        for last in [
            "total loser,a",
            "total*,1",
            "共,1",
            "88,1",
            "2 faced,1",
            "page,1",
            "total,insult",
        ] {
            let file = read(&format!("word,kind\nspam,a\nscam,b\n{last}"), false);
            assert_eq!((file.words.len(), file.warnings.len()), (3, 0), "{last}");
        }
    }

    #[test]
    fn exceptions_are_in_their_own_column_or_else_in_that_of_words() {
        let layout = WordLayout {
            column: Some("Begriff".to_owned()),
            ..WordLayout::default()
        };
        let read = |text: &str| WordFile::read(text.as_bytes(), &layout, Contents::Exceptions, "allowed.csv");
        for text in [
            "darning\nばかり\n",
            "word,note\ndarning,\nばかり,common\n",
            "Begriff\ndarning\nばかり\nSumme\n",
            "Our list;\nBegriff;Exceptions\ndarn*;darning\nばか;ばかり\nspam;\nscam\n",
            "word,exception\ndarn*,darning\n,ばかり\n",
        ] {
            assert_eq!(read(text).unwrap().words, ["darning", "ばかり"], "{text}");
        }
        assert!(read("").unwrap().words.is_empty());
        for (text, expected) in [
            ("Begriff,exception\n*heck*,\n,heckle\n", true),
            ("Begriff,exception\n*heck*,\n", false),
            ("Begriff,note\n*heck*,mild\n", false),
        ] {
            let file = WordFile::read(text.as_bytes(), &layout, Contents::Words, "words.csv").unwrap();
            assert_eq!(file.has_unread_exceptions, expected, "{text}");
        }
    }

    #[test]
    fn an_ambiguous_or_damaged_file_is_refused_with_its_cause() {
        let files: [(&[u8], &str); 17] = [
            // GBK and Windows-1251.
            (b"spam\n\xc9\xb5\xb9\xcf\n", "line 2\n next: save it as UTF-8"),
            (b"\xe4\xf3\xf0\xe0\xea\n", "neither UTF-8 nor UTF-16"),
            (b"spam\n??\n", "wrong encoding"),
            (b"PK\x03\x04", "workbook"),
            (b"\r\n", "no words"),
            (b"word,kind\n", "only a header"),
            (b"spam,ads\nscam,fraud\n", "--column"),
            (b"word\nbuy, now\nspam\n", "more cells than the header"),
            (b"word,exception,kind\nspam,,a\n,,b\n", "has no word"),
            (b"spam\nterm\nscam\n", "--no-header"),
            (b"spam\nscam\n\nphrase\nfraud\n", "--no-header"),
            (b"spam\n\nterm\n\nscam\n", "--no-header"),
            (b"spam,ads\nterm,ads\nscam,fraud\n", "--no-header"),
            (b"spam\nword, up\nscam\n", "--no-header"),
            (b"Our list\n\nspam\nscam\n", "title"),
            (b"[\"spam\", \"scam\"]", "JSON"),
            (b"\"spam\nscam\n", "quote"),
        ];
        for (bytes, cause) in files {
            let failure = read(bytes).unwrap_err();
            assert!(failure.contains(cause), "{failure}");
        }
    }
}
