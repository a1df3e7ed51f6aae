//! A FlatBuffers writer that works front to back, so its layout differs from that of the usual builders.
//!
//! Field names and types come from cases, never from a peer: a mismatch is a bug in the case and panics.
use super::schema::{self, Field, Type};
use crate::value::Value;

pub fn payload(table: &'static str, fields: &Value, extended: bool) -> Vec<u8> {
    let mut writer = Writer {
        bytes: vec![0; 4],
        extended,
    };
    writer.fill(0, &Type::Table(table), fields);
    writer.bytes
}

struct Writer {
    bytes: Vec<u8>,
    extended: bool,
}

impl Writer {
    /// Writes a scalar into its reserved slot, or appends an object and writes its offset there.
    fn fill(&mut self, slot: usize, kind: &Type, value: &Value) {
        let number = match (kind, value) {
            (Type::Bool | Type::Int(_) | Type::Enum(_), Value::Int(_) | Value::Bool(_) | Value::Null) => {
                value.as_u64()
            }
            (Type::Enum(names), Value::Text(name)) => names
                .iter()
                .position(|known| known.eq_ignore_ascii_case(name))
                .expect("the enum has this value")
                as u64,
            _ => (self.object(kind, value) - slot) as u64,
        };
        self.put(slot, kind.size(), number);
    }

    fn object(&mut self, kind: &Type, value: &Value) -> usize {
        match (kind, value) {
            (Type::Table(name), Value::Table(_) | Value::Null) => self.table(name, value),
            (Type::List(item), Value::List(items)) => self.vector(item, items),
            (Type::Bytes, Value::List(items)) => self.vector(&Type::Int(1), items),
            (Type::Text | Type::Bytes, Value::Text(_) | Value::Bytes(_) | Value::Null) => {
                let start = self.reserve(4, 4);
                self.put(start, 4, value.as_bytes().len() as u64);
                self.bytes.extend_from_slice(value.as_bytes());
                self.bytes.push(0);
                start
            }
            _ => panic!("{value} does not fit a field of type {kind:?}"),
        }
    }

    fn vector(&mut self, item: &Type, items: &[Value]) -> usize {
        // The length directly precedes the aligned items.
        self.reserve(4, 4);
        let first = self.reserve(item.size() * items.len(), item.size());
        self.put(first - 4, 4, items.len() as u64);
        for (index, value) in items.iter().enumerate() {
            self.fill(first + index * item.size(), item, value);
        }
        first - 4
    }

    fn table(&mut self, name: &str, value: &Value) -> usize {
        assert!(!schema::fields(name).is_empty(), "the schema has no table {name}");
        if let Value::Table(given) = value {
            for (field, value) in given {
                assert!(
                    value.is_default() || schema::has_field(name, field),
                    "{name} has no field {field}"
                );
            }
        }
        let typed = |field: &'static Field| (&field.kind, value.get(field.name));
        let mut fields: Vec<_> = schema::fields(name).iter().map(typed).collect();
        if self.extended {
            fields.push((&Type::Int(4), &Value::Int(u64::MAX)));
        }
        let vtable_size = 4 + 2 * fields.len();
        let vtable = self.reserve(vtable_size, 2);
        let start = self.reserve(4, 4);
        let mut slots = Vec::new();
        for (id, (kind, value)) in fields.into_iter().enumerate() {
            if !value.is_default() {
                let slot = self.reserve(kind.size(), kind.size());
                self.put(vtable + 4 + 2 * id, 2, (slot - start) as u64);
                slots.push((slot, kind, value));
            }
        }
        self.put(vtable, 2, vtable_size as u64);
        self.put(vtable + 2, 2, (self.bytes.len() - start) as u64);
        self.put(start, 4, (start - vtable) as u64);
        for (slot, kind, value) in slots {
            self.fill(slot, kind, value);
        }
        start
    }

    fn reserve(&mut self, size: usize, alignment: usize) -> usize {
        let start = self.bytes.len().next_multiple_of(alignment);
        self.bytes.resize(start + size, 0);
        start
    }

    fn put(&mut self, at: usize, size: usize, number: u64) {
        self.bytes[at..at + size].copy_from_slice(&number.to_le_bytes()[..size]);
    }
}
