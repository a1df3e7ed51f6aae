//! A postcard serializer that carries a level to nested values.
//!
//! Postcard writes the scalars. Containers are handled here, because postcard would pass its own serializer to their elements.

use std::convert::Infallible;

use bytes::Bytes;
use postcard::SerializerError;
use serde::{Serialize, Serializer, ser};

use super::since::is_absent;
use crate::model::ClusterVersion;
use crate::util::compact::Buffer;

type Error = SerializerError<Infallible, Infallible>;
type Result<T> = std::result::Result<T, Error>;

pub(super) struct Encoder {
    postcard: postcard::Serializer<Buffer>,
    level: ClusterVersion,
}

impl Encoder {
    #[inline]
    pub fn new(output: Buffer, level: ClusterVersion) -> Self {
        let postcard = postcard::Serializer::from_flavor(output);
        Self { postcard, level }
    }

    #[inline]
    pub fn finish(self) -> Result<Bytes> {
        self.postcard.finalize()
    }

    /// Writes the length of a sequence or map.
    #[inline]
    fn length(&mut self, length: Option<usize>) -> Result<&mut Self> {
        let length = length.ok_or(Error::SeqLengthUnknown)?;
        self.postcard.serialize_u64(length as u64)?;
        Ok(self)
    }

    /// Writes the position of a variant.
    #[inline]
    fn variant(&mut self, index: u32) -> Result<&mut Self> {
        self.postcard.serialize_u32(index)?;
        Ok(self)
    }
}

macro_rules! scalars {
    ($($method:ident($($value:ident: $type:ty)?))*) => {$(
        #[inline]
        fn $method(self $(, $value: $type)?) -> Result<()> {
            self.postcard.$method($($value)?)
        }
    )*};
}

impl<'a> Serializer for &'a mut Encoder {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = TupleStruct<'a>;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    scalars! {
        serialize_bool(value: bool) serialize_char(value: char) serialize_str(value: &str) serialize_bytes(value: &[u8])
        serialize_u8(value: u8) serialize_u16(value: u16) serialize_u32(value: u32) serialize_u64(value: u64)
        serialize_i8(value: i8) serialize_i16(value: i16) serialize_i32(value: i32) serialize_i64(value: i64)
        serialize_u128(value: u128) serialize_i128(value: i128) serialize_f32(value: f32) serialize_f64(value: f64)
        serialize_none() serialize_unit() serialize_unit_struct(name: &'static str)
    }

    #[inline]
    fn is_human_readable(&self) -> bool {
        false
    }

    #[inline]
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<()> {
        self.postcard.serialize_bool(true)?;
        value.serialize(self)
    }

    #[inline]
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<()> {
        value.serialize(self)
    }

    #[inline]
    fn serialize_unit_variant(self, _: &'static str, index: u32, _: &'static str) -> Result<()> {
        self.variant(index).map(drop)
    }

    #[inline]
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        index: u32,
        _: &'static str,
        value: &T,
    ) -> Result<()> {
        value.serialize(self.variant(index)?)
    }

    #[inline]
    fn serialize_tuple_variant(self, _: &'static str, index: u32, _: &'static str, _: usize) -> Result<Self> {
        self.variant(index)
    }

    #[inline]
    fn serialize_struct_variant(
        self,
        _: &'static str,
        index: u32,
        _: &'static str,
        _: usize,
    ) -> Result<Self> {
        self.variant(index)
    }

    #[inline]
    fn serialize_seq(self, length: Option<usize>) -> Result<Self> {
        self.length(length)
    }

    #[inline]
    fn serialize_map(self, length: Option<usize>) -> Result<Self> {
        self.length(length)
    }

    #[inline]
    fn serialize_tuple(self, _: usize) -> Result<Self> {
        Ok(self)
    }

    #[inline]
    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Self> {
        Ok(self)
    }

    #[inline]
    fn serialize_tuple_struct(self, name: &'static str, length: usize) -> Result<TupleStruct<'a>> {
        let is_present = !is_absent(name, length, self.level);
        Ok(TupleStruct(is_present.then_some(self)))
    }
}

/// The fields of a tuple struct. `None` discards them: the struct is a [`Since`](super::Since) field of a later level.
pub(super) struct TupleStruct<'a>(Option<&'a mut Encoder>);

impl ser::SerializeTupleStruct for TupleStruct<'_> {
    type Ok = ();
    type Error = Error;

    #[inline]
    fn serialize_field<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.0
            .as_deref_mut()
            .map_or(Ok(()), |encoder| value.serialize(encoder))
    }

    #[inline]
    fn end(self) -> Result<()> {
        Ok(())
    }
}

/// The elements of every other container are written one after another, without names or separators.
macro_rules! containers {
    ($($container:ident: $($method:ident($($name:ty)?)),+;)*) => {$(
        impl ser::$container for &mut Encoder {
            type Ok = ();
            type Error = Error;

            $(#[inline]
            fn $method<T: Serialize + ?Sized>(&mut self, $(_: $name,)? value: &T) -> Result<()> {
                value.serialize(&mut **self)
            })+

            #[inline]
            fn end(self) -> Result<()> {
                Ok(())
            }
        }
    )*};
}

containers! {
    SerializeSeq: serialize_element();
    SerializeTuple: serialize_element();
    SerializeTupleVariant: serialize_field();
    SerializeMap: serialize_key(), serialize_value();
    SerializeStruct: serialize_field(&'static str);
    SerializeStructVariant: serialize_field(&'static str);
}
