//! How words are written in postcard: on the wire between nodes, in logs and on disks.
//!
//! Postcard writes fields and variants by their place in the source, without names. So each word of [`model`](crate::model) and
//! [`placement`](crate::placement) has a shape here that says what is written of it, and in which order. A released shape is never changed:
//! a field that a word gets later is marked `#[serde(skip)]` in it, and written by a shape of a new version, which whoever writes it goes
//! by from a level or a version of the wire on.
//!
//! A field of a word names its shape:
//!
//! ```
//! # use serde::{Deserialize, Serialize};
//! # use throng_protocol::{model, encoding::{self, As}};
//! #[derive(Serialize, Deserialize)]
//! struct Fences {
//!     #[serde(with = "As::<Vec<encoding::Fence>>")]
//!     fences: Vec<model::Fence>,
//! }
//! ```

mod message;
mod model;

use std::marker::PhantomData;

use serde::{Deserialize, Deserializer, Serialize};
use serde_with::ser::SerializeAsWrap;

pub use message::{Change, Mentions, Qualities, Quote};
pub use model::*;
pub use serde_with::{As, Same};

/// Lets a shape stand for its word inside of lists, options and boxes.
#[macro_export]
macro_rules! shape_of {
    ($($shape:ident$(<$part:ident>)? => $word:ty;)*) => {$(
        impl$(<$part: serde::Serialize>)? $crate::encoding::SerializeAs<$word> for $shape$(<$part>)? {
            fn serialize_as<S: serde::Serializer>(word: &$word, to: S) -> Result<S::Ok, S::Error> {
                Self::serialize(word, to)
            }
        }

        impl<'de$(, $part: serde::Deserialize<'de>)?> $crate::encoding::DeserializeAs<'de, $word> for $shape$(<$part>)? {
            fn deserialize_as<D: serde::Deserializer<'de>>(from: D) -> Result<$word, D::Error> {
                Self::deserialize(from)
            }
        }
    )*};
}

/// The same for a shape that has other fields than its word, and is made from it.
#[macro_export]
macro_rules! shape_by_way_of {
    ($($shape:ty => $word:ty;)*) => {$(
        impl $crate::encoding::SerializeAs<$word> for $shape {
            fn serialize_as<S: serde::Serializer>(word: &$word, to: S) -> Result<S::Ok, S::Error> {
                serde::Serialize::serialize(&Self::from(word.clone()), to)
            }
        }

        impl<'de> $crate::encoding::DeserializeAs<'de, $word> for $shape {
            fn deserialize_as<D: serde::Deserializer<'de>>(from: D) -> Result<$word, D::Error> {
                <Self as serde::Deserialize>::deserialize(from).map(<$word>::from)
            }
        }
    )*};
}

#[doc(hidden)]
pub use serde_with::{DeserializeAs, SerializeAs};

/// A word as a shape writes it.
pub fn written<S, W>(word: &W) -> impl Serialize
where
    S: SerializeAs<W>,
{
    SerializeAsWrap::<W, S>::new(word)
}

/// A word as a shape reads it.
#[derive(Debug)]
pub struct Read<S, W>(pub W, PhantomData<S>);

impl<'de, S: DeserializeAs<'de, W>, W> Deserialize<'de> for Read<S, W> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        S::deserialize_as(from).map(|word| Self(word, PhantomData))
    }
}
