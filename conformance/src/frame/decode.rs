//! A FlatBuffers reader that verifies as it reads (MS-2.3-M1). The schema has no recursion, which bounds the depth.
use super::schema::{self, Type};
use crate::value::{ToValue, Value};

const TABLES_MAX: usize = 1024;
/// Shared data counts once per reference (§2.3).
const APPARENT_BYTES_MAX: usize = 393_216;
const OUTSIDE: &str = "an offset points outside the payload";

type Read<T> = Result<T, &'static str>;

pub fn payload(table: &'static str, bytes: &[u8]) -> Read<Value> {
    Reader {
        bytes,
        tables: 0,
        apparent: 0,
    }
    .value(0, &Type::Table(table))
}

struct Reader<'a> {
    bytes: &'a [u8],
    tables: usize,
    apparent: usize,
}

impl<'a> Reader<'a> {
    fn value(&mut self, slot: usize, kind: &Type) -> Read<Value> {
        let number = self.number(slot, kind.size())?;
        let object = slot.saturating_add(number as usize);
        Ok(match kind {
            Type::Bool => Value::Bool(number != 0),
            Type::Int(_) => Value::Int(number),
            Type::Enum(names) => names
                .get(number as usize)
                .map_or(Value::Int(number), ToValue::to_value),
            Type::Bytes => self.vector(object, 1)?.to_value(),
            Type::Text => {
                let bytes = self.vector(object, 1)?;
                if self.number(object + 4 + bytes.len(), 1)? != 0 {
                    return Err("a string has no terminator");
                }
                std::str::from_utf8(bytes)
                    .map_err(|_| "a string is not UTF-8")?
                    .to_value()
            }
            Type::List(item) => {
                let offsets = (0..self.vector(object, item.size())?.len()).step_by(item.size());
                Value::List(
                    offsets
                        .map(|offset| self.value(object + 4 + offset, item))
                        .collect::<Read<_>>()?,
                )
            }
            Type::Table(name) => self.table(object, name)?,
        })
    }

    fn table(&mut self, start: usize, name: &str) -> Read<Value> {
        self.tables += 1;
        if self.tables > TABLES_MAX {
            return Err("it has too many tables");
        }
        let back = i64::from(self.number(start, 4)? as i32);
        let vtable = usize::try_from(start as i64 - back).map_err(|_| OUTSIDE)?;
        let size = self.number(vtable, 2)? as usize;
        if !self.slice(vtable, size)?.len().is_multiple_of(2) {
            return Err("a vtable has an odd size");
        }
        let mut fields = Vec::new();
        for (id, field) in schema::fields(name).iter().enumerate() {
            let entry = 4 + 2 * id;
            let offset = if entry < size {
                self.number(vtable + entry, 2)? as usize
            } else {
                0
            };
            let value = if offset == 0 {
                absent(&field.kind)
            } else {
                self.value(start + offset, &field.kind)?
            };
            fields.push((field.name.to_owned(), value));
        }
        Ok(Value::Table(fields))
    }

    fn vector(&mut self, start: usize, item_size: usize) -> Read<&'a [u8]> {
        let size = (self.number(start, 4)? as usize).saturating_mul(item_size);
        let items = self.slice(start + 4, size)?;
        self.apparent += size;
        if self.apparent > APPARENT_BYTES_MAX {
            return Err("its apparent size is too large");
        }
        Ok(items)
    }

    fn number(&self, at: usize, size: usize) -> Read<u64> {
        let mut bytes = [0; 8];
        bytes[..size].copy_from_slice(self.slice(at, size)?);
        if !at.is_multiple_of(size) {
            return Err("a number is not aligned");
        }
        Ok(u64::from_le_bytes(bytes))
    }

    fn slice(&self, at: usize, size: usize) -> Read<&'a [u8]> {
        self.bytes.get(at..at.saturating_add(size)).ok_or(OUTSIDE)
    }
}

fn absent(kind: &Type) -> Value {
    match kind {
        Type::Bool => Value::Bool(false),
        Type::Int(_) => Value::Int(0),
        Type::Enum(names) => names.first().to_value(),
        Type::Text => Value::Text(String::new()),
        Type::Bytes => Value::Bytes(Vec::new()),
        Type::List(_) => Value::List(Vec::new()),
        Type::Table(_) => Value::Null,
    }
}
