//! The tables of the embedded `client.fbs`. Only the syntax that this schema uses is parsed.
use std::collections::BTreeMap;
use std::sync::LazyLock;

const SCHEMA: &str = include_str!("../../../protocol/schema/client.fbs");

#[derive(Debug)]
pub struct Field {
    pub name: &'static str,
    pub kind: Type,
}

#[derive(Debug)]
pub enum Type {
    Bool,
    /// An unsigned integer of this many bytes.
    Int(usize),
    /// A byte, with the names of its values from 0.
    Enum(Vec<&'static str>),
    Text,
    Bytes,
    List(Box<Self>),
    Table(&'static str),
}

impl Type {
    /// The size and alignment inside a table or vector.
    pub fn size(&self) -> usize {
        match self {
            Self::Bool | Self::Enum(_) => 1,
            Self::Int(size) => *size,
            Self::Text | Self::Bytes | Self::List(_) | Self::Table(_) => 4,
        }
    }
}

/// The fields of a table in the order of their ids; none if the schema lacks it.
pub fn fields(table: &str) -> &'static [Field] {
    static TABLES: LazyLock<BTreeMap<&str, Vec<Field>>> = LazyLock::new(|| {
        let enums = declarations("enum ");
        let field = |line: &'static str| {
            let (name, kind) = line.strip_suffix(';')?.split_once(": ")?;
            Some(Field {
                name,
                kind: parse_type(kind, &enums),
            })
        };
        let tables = declarations("table ").into_iter();
        tables
            .map(|(name, lines)| (name, lines.into_iter().filter_map(field).collect()))
            .collect()
    });
    TABLES.get(table).map_or(&[], Vec::as_slice)
}

pub fn has_field(table: &str, name: &str) -> bool {
    fields(table).iter().any(|field| field.name == name)
}

/// The body lines of declarations, by name.
type Declarations = BTreeMap<&'static str, Vec<&'static str>>;

fn declarations(keyword: &str) -> Declarations {
    let mut lines = SCHEMA
        .lines()
        .map(str::trim)
        .filter(|line| !line.starts_with("//"));
    let mut found = BTreeMap::new();
    while let Some(header) = lines.find_map(|line| line.strip_prefix(keyword)) {
        found.insert(
            first_word(header),
            lines.by_ref().take_while(|line| *line != "}").collect(),
        );
    }
    found
}

fn first_word(line: &str) -> &str {
    line.split(' ').next().unwrap_or(line)
}

fn parse_type(name: &'static str, enums: &Declarations) -> Type {
    match name {
        "bool" => Type::Bool,
        "ubyte" => Type::Int(1),
        "ushort" => Type::Int(2),
        "uint" => Type::Int(4),
        "ulong" => Type::Int(8),
        "string" => Type::Text,
        "[ubyte]" => Type::Bytes,
        _ if name.starts_with('[') => Type::List(Box::new(parse_type(name.trim_matches(['[', ']']), enums))),
        _ => match enums.get(name) {
            Some(values) => Type::Enum(values.iter().copied().map(first_word).collect()),
            None => Type::Table(name),
        },
    }
}
