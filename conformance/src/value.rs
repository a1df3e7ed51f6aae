//! The dynamic field values of a frame. Reading a missing or mistyped field yields its default.
use std::fmt;
use std::ops::Index;

/// Bytes of a text, and items of a list, that are displayed.
const DISPLAYED_MAX: usize = 120;

/// A field value. Texts and bytes with the same content are equal.
#[derive(Clone, Default)]
pub enum Value {
    #[default]
    Null,
    Bool(bool),
    Int(u64),
    Text(String),
    Bytes(Vec<u8>),
    List(Vec<Self>),
    Table(Vec<(String, Self)>),
}

/// Builds a table from borrowed values: `table! { group, seq: 1 }`.
macro_rules! table {
    (@value $field:ident) => { $crate::value::ToValue::to_value(&$field) };
    (@value $field:ident $value:expr) => { $crate::value::ToValue::to_value(&$value) };
    ($($field:ident $(: $value:expr)?),* $(,)?) => {
        $crate::value::Value::table(&mut [$((stringify!($field), $crate::value::table!(@value $field $($value)?))),*])
    };
}
pub(crate) use table;

impl Value {
    pub fn table(fields: &mut [(&str, Self)]) -> Self {
        Self::Table(
            fields
                .iter_mut()
                .map(|(name, value)| ((*name).to_owned(), std::mem::take(value)))
                .collect(),
        )
    }

    /// The value at a dotted path of field names and list indexes, such as `entries.0.seq`.
    pub fn get(&self, path: &str) -> &Self {
        let found = path.split('.').try_fold(self, |value, step| match value {
            Self::Table(fields) => fields.iter().find(|field| field.0 == step).map(|field| &field.1),
            Self::List(items) => items.get(step.parse::<usize>().ok()?),
            _ => None,
        });
        found.unwrap_or(&Self::Null)
    }

    pub fn u64(&self, path: &str) -> u64 {
        self.get(path).as_u64()
    }

    pub fn bool(&self, path: &str) -> bool {
        self.u64(path) != 0
    }

    pub fn str(&self, path: &str) -> &str {
        self.get(path).as_str()
    }

    pub fn bytes(&self, path: &str) -> &[u8] {
        self.get(path).as_bytes()
    }

    pub fn list(&self, path: &str) -> &[Self] {
        self.get(path).as_list()
    }

    /// One field of each table in a list.
    pub fn column(&self, path: &str, field: &str) -> Vec<Self> {
        self.list(path)
            .iter()
            .map(|item| item.get(field).clone())
            .collect()
    }

    /// The seqs of `entries`.
    pub fn seqs(&self) -> Vec<u64> {
        self.list("entries")
            .iter()
            .map(|entry| entry.u64("seq"))
            .collect()
    }

    pub fn as_u64(&self) -> u64 {
        match self {
            Self::Int(number) => *number,
            Self::Bool(flag) => u64::from(*flag),
            _ => 0,
        }
    }

    pub fn as_str(&self) -> &str {
        std::str::from_utf8(self.as_bytes()).unwrap_or_default()
    }

    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Text(text) => text.as_bytes(),
            Self::Bytes(bytes) => bytes,
            _ => &[],
        }
    }

    pub fn as_list(&self) -> &[Self] {
        match self {
            Self::List(items) => items,
            _ => &[],
        }
    }

    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// Whether this is what an absent field decodes to.
    pub fn is_default(&self) -> bool {
        !matches!(self, Self::Table(_))
            && self.as_u64() == 0
            && self.as_bytes().is_empty()
            && self.as_list().is_empty()
    }

    /// Equality, except that tables at any depth may have more fields than `expected` names.
    pub fn has(&self, expected: &Self) -> bool {
        match (self, expected) {
            (Self::Table(_), Self::Table(fields)) => {
                fields.iter().all(|(name, value)| self.get(name).has(value))
            }
            (Self::List(ours), Self::List(theirs)) => {
                ours.len() == theirs.len() && ours.iter().zip(theirs).all(|(ours, theirs)| ours.has(theirs))
            }
            (Self::Text(_) | Self::Bytes(_), Self::Text(_) | Self::Bytes(_)) => {
                self.as_bytes() == expected.as_bytes()
            }
            (Self::Bytes(bytes), list @ Self::List(_)) | (list @ Self::List(_), Self::Bytes(bytes)) => {
                list.has(&Self::List(bytes.iter().map(ToValue::to_value).collect()))
            }
            (Self::Int(ours), Self::Int(theirs)) => ours == theirs,
            (Self::Bool(ours), Self::Bool(theirs)) => ours == theirs,
            (Self::Null, Self::Null) => true,
            _ => false,
        }
    }

    /// Sets the value at a path, and creates the tables and list items on the way.
    pub fn set(&mut self, path: &str, value: impl ToValue) {
        *self.slot(path) = value.to_value();
    }

    pub fn with(mut self, path: &str, value: impl ToValue) -> Self {
        self.set(path, value);
        self
    }

    pub fn list_mut(&mut self, path: &str) -> &mut Vec<Self> {
        self.slot(path).make_list()
    }

    /// The value as JSON, with bytes in base16.
    pub fn to_json(&self) -> serde_json::Value {
        match self {
            Self::Null => serde_json::Value::Null,
            Self::Bool(flag) => (*flag).into(),
            Self::Int(number) => (*number).into(),
            Self::Text(text) => text.as_str().into(),
            Self::Bytes(bytes) => hex(bytes).into(),
            Self::List(items) => items.iter().map(Self::to_json).collect(),
            Self::Table(fields) => fields
                .iter()
                .map(|(name, value)| (name.clone(), value.to_json()))
                .collect(),
        }
    }

    fn slot(&mut self, path: &str) -> &mut Self {
        path.split('.').fold(self, |value, step| {
            if let Ok(index) = step.parse::<usize>() {
                let items = value.make_list();
                items.resize(items.len().max(index + 1), Self::Null);
                return &mut items[index];
            }
            let fields = value.make_table();
            let index = fields
                .iter()
                .position(|field| field.0 == step)
                .unwrap_or_else(|| {
                    fields.push((step.to_owned(), Self::Null));
                    fields.len() - 1
                });
            &mut fields[index].1
        })
    }

    fn make_list(&mut self) -> &mut Vec<Self> {
        if let Self::List(items) = self {
            return items;
        }
        *self = Self::List(Vec::new());
        self.make_list()
    }

    fn make_table(&mut self) -> &mut Vec<(String, Self)> {
        if let Self::Table(fields) = self {
            return fields;
        }
        *self = Self::Table(Vec::new());
        self.make_table()
    }
}

impl Index<&str> for Value {
    type Output = Self;

    fn index(&self, path: &str) -> &Self {
        self.get(path)
    }
}

impl<T: ToValue + ?Sized> PartialEq<T> for Value {
    fn eq(&self, other: &T) -> bool {
        let other = other.to_value();
        self.has(&other) && other.has(self)
    }
}

/// Abbreviates long values. The alternate form (`{:#}`) also omits fields with default values.
impl fmt::Display for Value {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => out.write_str("null"),
            Self::Bool(flag) => write!(out, "{flag}"),
            Self::Int(number) => write!(out, "{number}"),
            Self::Text(_) | Self::Bytes(_) => {
                let bytes = self.as_bytes();
                let shown = &bytes[..bytes.len().min(DISPLAYED_MAX)];
                if matches!(self, Self::Text(_)) || shown.iter().all(|byte| (b' '..=b'~').contains(byte)) {
                    write!(out, "{:?}", String::from_utf8_lossy(shown))?;
                } else {
                    write!(out, "0x{}", hex(shown))?;
                }
                if shown.len() < bytes.len() {
                    write!(out, "… ({} bytes)", bytes.len())?;
                }
                Ok(())
            }
            Self::List(items) => {
                out.write_str("[")?;
                for (index, item) in items.iter().take(DISPLAYED_MAX).enumerate() {
                    out.write_str(if index == 0 { "" } else { ", " })?;
                    fmt::Display::fmt(item, out)?;
                }
                if items.len() > DISPLAYED_MAX {
                    write!(out, ", … ({} items)", items.len())?;
                }
                out.write_str("]")
            }
            Self::Table(fields) => {
                let all = !out.alternate();
                out.write_str("{")?;
                for (index, (name, value)) in fields
                    .iter()
                    .filter(|field| all || !field.1.is_default())
                    .enumerate()
                {
                    write!(out, "{}{name}: ", if index == 0 { "" } else { ", " })?;
                    fmt::Display::fmt(value, out)?;
                }
                out.write_str("}")
            }
        }
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, out)
    }
}

/// Conversion by reference, so that cases need no `clone`.
pub trait ToValue {
    fn to_value(&self) -> Value;

    /// Lets `[u8]` become bytes, and every other slice a list.
    fn slice_to_value(items: &[Self]) -> Value
    where
        Self: Sized,
    {
        Value::List(items.iter().map(Self::to_value).collect())
    }
}

impl ToValue for u8 {
    fn to_value(&self) -> Value {
        Value::Int(u64::from(*self))
    }

    fn slice_to_value(items: &[Self]) -> Value {
        Value::Bytes(items.to_vec())
    }
}

macro_rules! conversions {
    ($([$($generics:tt)*] $type:ty: $it:ident => $value:expr;)*) => {$(
        impl<$($generics)*> ToValue for $type {
            fn to_value(&self) -> Value {
                let $it = self;
                $value
            }
        }
    )*};
}

conversions! {
    [] Value: it => it.clone();
    [] bool: it => Value::Bool(*it);
    [] u16: it => Value::Int(u64::from(*it));
    [] u32: it => Value::Int(u64::from(*it));
    [] u64: it => Value::Int(*it);
    [] usize: it => Value::Int(*it as u64);
    [] i32: it => Value::Int(*it as u64);
    [] str: it => Value::Text(it.to_owned());
    [] String: it => Value::Text(it.clone());
    [T: ToValue + ?Sized] &T: it => (**it).to_value();
    [T: ToValue] Option<T>: it => it.as_ref().map_or(Value::Null, T::to_value);
    [T: ToValue] [T]: it => T::slice_to_value(it);
    [T: ToValue] Vec<T>: it => T::slice_to_value(it);
    [T: ToValue, const N: usize] [T; N]: it => T::slice_to_value(it);
    [T: ToValue] std::collections::BTreeSet<T>: it => Value::List(it.iter().map(T::to_value).collect());
    [A: ToValue, B: ToValue] (A, B): it => Value::List(vec![it.0.to_value(), it.1.to_value()]);
    [A: ToValue, B: ToValue, C: ToValue] (A, B, C): it => Value::List(vec![it.0.to_value(), it.1.to_value(), it.2.to_value()]);
}

impl ToValue for serde_json::Value {
    fn to_value(&self) -> Value {
        match self {
            Self::Null => Value::Null,
            Self::Bool(flag) => Value::Bool(*flag),
            Self::Number(number) => number
                .as_u64()
                .map_or_else(|| Value::Text(number.to_string()), Value::Int),
            Self::String(text) => text.to_value(),
            Self::Array(items) => items.to_value(),
            Self::Object(fields) => Value::Table(
                fields
                    .iter()
                    .map(|(name, value)| (name.clone(), value.to_value()))
                    .collect(),
            ),
        }
    }
}

pub fn hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits
        .filter_map(|digit| char::from_digit(digit.into(), 16))
        .collect()
}

/// Decodes base16, and ignores other characters.
pub fn unhex(text: &str) -> Vec<u8> {
    let digits: Vec<u32> = text.chars().filter_map(|digit| digit.to_digit(16)).collect();
    let (pairs, _) = digits.as_chunks();
    pairs.iter().map(|[high, low]| (high * 16 + low) as u8).collect()
}
