//! Detects the separator, header and user column from the start of a file. An ambiguous file is an error that names the flag to use.

use throng_output::failure::Failure;

use super::records::Records;

/// Non-empty rows that are examined.
const SAMPLE_ROWS: usize = 20;

/// Headings that identify the user column of a table, in the form of [`fold`].
const USER_HEADINGS: [&str; 3] = ["user", "username", "userid"];

/// Headings that are recognised only above a single column. In a table, `name` or `id` may mean something else.
const LIST_HEADINGS: [&str; 16] = [
    "users",
    "usernames",
    "userids",
    "member",
    "members",
    "memberid",
    "membername",
    "name",
    "names",
    "id",
    "ids",
    "uid",
    "login",
    "account",
    "email",
    "handle",
];

/// Flags that override the detection.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct LayoutArgs {
    /// Heading of the column with the user names; with --no-header, its number, from 1
    #[arg(long)]
    pub column: Option<String>,
    /// The file has no header or title: every row is a user
    #[arg(long)]
    pub no_header: bool,
    /// The file is not CSV: every line is one name, including any commas and quotes
    #[arg(long, conflicts_with_all = ["column", "no_header"])]
    pub lines: bool,
}

/// Where the names are.
#[derive(Debug)]
pub struct Layout {
    /// `None` if each line is a name.
    pub delimiter: Option<u8>,
    /// The index of the user column.
    pub column: usize,
    /// The number of columns. A row with a value beyond them was split in the wrong place.
    pub width: usize,
    /// The data starts after this line.
    pub header_line: u64,
    /// The assumptions made, for the operator to check.
    pub notes: Vec<String>,
}

/// A non-empty row of the sample, with trimmed cells.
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

    fn filled(&self) -> usize {
        self.values().count()
    }

    fn first(&self) -> &str {
        self.values().next().unwrap_or_default()
    }

    /// The indexes of the cells that match one of the folded headings.
    fn find(&self, headings: &[&str]) -> Vec<usize> {
        let cells = self.cells.iter().enumerate();
        let matching = cells.filter(|(_, cell)| headings.contains(&fold(cell).as_str()));
        matching.map(|(index, _)| index).collect()
    }

    /// The row for a message: quoted, escaped and shortened.
    fn shown(&self) -> String {
        let text = self.values().collect::<Vec<_>>().join(", ");
        format!("{:?}", text.chars().take(120).collect::<String>())
    }
}

/// A heading without case, spaces, quotes, hyphens and underscores.
fn fold(heading: &str) -> String {
    heading.to_lowercase().replace([' ', '_', '-', '"'], "")
}

/// Detects the layout from the first bytes of the file named `place`.
pub fn detect(start: &[u8], args: &LayoutArgs, place: &str) -> Result<Layout, Failure> {
    let mut layout = Layout {
        delimiter: None,
        column: 0,
        width: 1,
        header_line: 0,
        notes: Vec::new(),
    };
    if args.lines {
        return Ok(layout);
    }
    let declared = declared_delimiter(start);
    let delimiter = declared.unwrap_or_else(|| guess_delimiter(start));
    layout.delimiter = Some(delimiter);
    layout.header_line = u64::from(declared.is_some());
    let mut rows = sample(start, delimiter);
    rows.retain(|row| row.line > layout.header_line);
    let sample = Sample { rows, place };
    match (args.column.as_deref(), args.no_header) {
        (Some(number), true) => {
            let column = number
                .parse::<usize>()
                .ok()
                .and_then(|number| number.checked_sub(1));
            let what = "with --no-header, a column is chosen by its number";
            layout.column =
                column.ok_or_else(|| Failure::usage(what, "--column", "pass 1 for the first column"))?;
            layout.width = usize::MAX;
        }
        (Some(heading), false) => sample.use_named_header(heading, &mut layout)?,
        (None, true) => sample.use_single_column(&mut layout)?,
        (None, false) => sample.use_any_header(&mut layout)?,
    }
    Ok(layout)
}

/// The delimiter of Excel's first line `sep=;`.
fn declared_delimiter(start: &[u8]) -> Option<u8> {
    let start = start.strip_prefix(b"\"").unwrap_or(start);
    let (key, rest) = start.split_at_checked(4)?;
    let delimiter = *rest.first()?;
    let is_valid = delimiter == b'\t' || delimiter.is_ascii_punctuation();
    (key.eq_ignore_ascii_case(b"sep=") && is_valid).then_some(delimiter)
}

/// The delimiter that splits the most rows.
fn guess_delimiter(start: &[u8]) -> u8 {
    let mut best = (b',', 0);
    for delimiter in *b"\t;," {
        let rows = sample(start, delimiter);
        let split = rows.iter().filter(|row| row.cells.len() > 1).count();
        if split > best.1 {
            best = (delimiter, split);
        }
    }
    best.0
}

fn sample(start: &[u8], delimiter: u8) -> Vec<Row> {
    let mut records = Records::new(start, Some(delimiter));
    let mut rows = Vec::new();
    // An error is reported when the whole file is read.
    while rows.len() < SAMPLE_ROWS && records.advance().unwrap_or(false) {
        let cells = records.record.iter();
        let row = Row {
            line: records.line,
            cells: cells
                .map(|cell| String::from_utf8_lossy(cell).trim().to_owned())
                .collect(),
        };
        if row.filled() > 0 {
            rows.push(row);
        }
    }
    rows
}

#[derive(Debug)]
struct Sample<'a> {
    rows: Vec<Row>,
    place: &'a str,
}

impl Sample<'_> {
    fn error(&self, row: &Row, what: &str, next: &str) -> Failure {
        let place = format!("{}, line {}", self.place, row.line);
        Failure::usage(format!("{what}: {}", row.shown()), place, next)
    }

    fn use_named_header(&self, heading: &str, layout: &mut Layout) -> Result<(), Failure> {
        let folded = fold(heading);
        let headings = [folded.as_str()];
        let matching = self.rows.iter().filter(|row| !row.find(&headings).is_empty());
        let header = matching.clone().find(|row| !self.is_title_of_table(row));
        if let Some(header) = header.or_else(|| matching.clone().next()) {
            return self.use_header(header, &headings, layout);
        }
        let what = format!("no column has the heading {heading:?}");
        let next = "check --column; a column number needs --no-header";
        self.rows
            .first()
            .map_or(Ok(()), |row| Err(self.error(row, &what, next)))
    }

    fn use_any_header(&self, layout: &mut Layout) -> Result<(), Failure> {
        let is_header = |row: &&Row| {
            let columns = row.find(&USER_HEADINGS);
            columns
                .first()
                .is_some_and(|column| !self.is_category(row, *column))
                && !self.is_title_of_table(row)
        };
        let is_list_header = |row: &&Row| {
            !row.find(&LIST_HEADINGS).is_empty()
                && row.filled() == 1
                && self.below(row).all(|row| row.filled() == 1)
        };
        let (header, headings) = if let Some(header) = self.rows.iter().find(is_header) {
            (header, USER_HEADINGS.as_slice())
        } else if let Some(header) = self.rows.iter().rfind(is_list_header) {
            (header, LIST_HEADINGS.as_slice())
        } else {
            self.use_single_column(layout)?;
            return self.check_first_row(layout);
        };
        let is_set_off = self
            .above(header)
            .last()
            .is_some_and(|row| row.line + 1 < header.line);
        let is_title = |row: &Row| row.filled() < header.filled() || row.first().starts_with(['#', '`']);
        if !is_set_off && !self.above(header).all(is_title) {
            let what = "this row looks like a header, but the rows above it look like users";
            let next = "if it is the header, pass --column HEADING; if every row is a user, pass --no-header";
            return Err(self.error(header, what, next));
        }
        self.use_header(header, headings, layout)
    }

    fn above(&self, row: &Row) -> impl Iterator<Item = &Row> {
        let line = row.line;
        self.rows.iter().filter(move |other| other.line < line)
    }

    fn below(&self, row: &Row) -> impl Iterator<Item = &Row> {
        let line = row.line;
        self.rows.iter().filter(move |other| other.line > line)
    }

    /// Whether a row is a single value above a wider table.
    fn is_title_of_table(&self, row: &Row) -> bool {
        row.filled() == 1 && self.below(row).next().is_some_and(|next| next.filled() > 1)
    }

    /// Whether a cell repeats further down in a later column, as the role `user` does.
    fn is_category(&self, row: &Row, column: usize) -> bool {
        column > 0
            && self
                .below(row)
                .any(|other| other.cells.get(column) == row.cells.get(column))
    }

    fn use_header(&self, header: &Row, headings: &[&str], layout: &mut Layout) -> Result<(), Failure> {
        let [column] = header.find(headings)[..] else {
            let what = "several columns could hold the user names";
            return Err(self.error(
                header,
                what,
                "choose one with --column HEADING; its heading must be unique",
            ));
        };
        for row in self.above(header) {
            layout.notes.push(format!(
                "line {} is skipped as a title: {}",
                row.line,
                row.shown()
            ));
        }
        let (line, number) = (header.line, column + 1);
        layout.notes.push(format!(
            "line {line} is the header, with the user names in column {number}: {}",
            header.shown()
        ));
        layout.column = column;
        layout.width = header.cells.len();
        layout.header_line = line;
        Ok(())
    }

    fn use_single_column(&self, layout: &mut Layout) -> Result<(), Failure> {
        if let Some(row) = self.rows.iter().find(|row| row.filled() > 1) {
            let what = "the file has several columns, and none has the heading `user`";
            let next =
                "pass --column HEADING, or --no-header --column NUMBER, or --lines if each line is one name";
            return Err(self.error(row, what, next));
        }
        let first = self.rows.first();
        let column = first.and_then(|row| row.cells.iter().position(|cell| !cell.is_empty()));
        layout.column = column.unwrap_or(0);
        layout.width = layout.column + 1;
        Ok(())
    }

    /// Refuses a list whose first row differs from the others as a title or an unknown heading would.
    fn check_first_row(&self, layout: &mut Layout) -> Result<(), Failure> {
        let Some((first, rest)) = self.rows.split_first() else {
            return Ok(());
        };
        let shapes: [fn(&str) -> bool; 3] = [
            |name| !name.contains(char::is_whitespace),
            |name| name.contains('@'),
            |name| name.bytes().all(|byte| byte.is_ascii_digit()),
        ];
        let stands_out = shapes
            .iter()
            .any(|has| rest.len() > 1 && !has(first.first()) && rest.iter().all(|row| has(row.first())));
        let is_set_off = matches!(rest, [second, third, ..] if first.line + 1 < second.line && second.line + 1 == third.line);
        if stands_out || is_set_off || first.first().starts_with("# ") {
            let next = "delete a title, or name a header with --column HEADING; if every row is a user, pass --no-header";
            return Err(self.error(first, "the first row looks like a title or a header", next));
        }
        layout.notes.push(format!(
            "no header was found; line {} is the first user: {}",
            first.line,
            first.shown()
        ));
        Ok(())
    }
}
