//! Versioned binary encoding of stored records, commands and cluster messages.
//!
//! The format is [postcard]: fields and variants are identified by position, without names. A type is declared once for all versions.
//! A field that was added later is marked with [`Since`]; [`encode`] omits it below that [`ClusterVersion`], and [`decode`] fills in its
//! default. The level reaches nested types, so a new field needs no copy of the types around it.
//!
//! ```
//! # use serde::{Deserialize, Serialize};
//! # use throng_protocol::encoding::{self, As, Since};
//! # use throng_protocol::model::{Fence, ClusterVersion};
//! #[derive(Serialize, Deserialize)]
//! struct Fences {
//!     #[serde(with = "As::<Vec<encoding::Fence>>")]
//!     fences: Vec<Fence>,
//!     #[serde(with = "Since::<3>")]
//!     floor: u64,
//! }
//!
//! let value = Fences { fences: Vec::new(), floor: 7 };
//! assert_eq!(encoding::encode(&[], &value, ClusterVersion::V2), [0].as_slice());
//! assert_eq!(encoding::encode(&[], &value, ClusterVersion::V3), [0, 7].as_slice());
//! ```
//!
//! The domain types of [`model`](crate::model) and [`placement`](crate::placement) have no `serde`, because they are also the SDK's
//! API. Each has an encoding type of the same name in this module, which a field names with `#[serde(with)]`.
//! `docs/internals/versioning.md` has the rules.

mod de;
mod message;
mod model;
mod ser;
mod since;

use std::marker::PhantomData;

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize};
use serde_with::ser::SerializeAsWrap;

use crate::model::ClusterVersion;
use crate::util::compact;

pub use de::Error;
pub use message::{Annotations, Change, Mentions, MessageOptions, Quote, ReaderOptions};
pub use model::*;
pub use serde_with::{As, Same};
#[doc(hidden)]
pub use serde_with::{DeserializeAs, SerializeAs};
pub use since::Since;
pub(crate) use since::with_fallback;

/// Encodes `value` after `prefix`, with the fields that exist at `level`.
pub fn encode<T: Serialize + ?Sized>(prefix: &[u8], value: &T, level: ClusterVersion) -> Bytes {
    let mut encoder = ser::Encoder::new(compact::Buffer::new(prefix), level);
    value.serialize(&mut encoder).expect(compact::INFALLIBLE);
    encoder.finish().expect(compact::INFALLIBLE)
}

/// Decodes a value that was encoded at `level`. Returns it with the remaining bytes.
pub fn decode<'a, T: Deserialize<'a>>(
    bytes: &'a [u8],
    level: ClusterVersion,
) -> Result<(T, &'a [u8]), Error> {
    let mut decoder = de::Decoder::new(bytes, level);
    let value = T::deserialize(&mut decoder)?;
    Ok((value, decoder.remainder()?))
}

/// Implements `serde_with`'s traits for a `#[serde(remote)]` encoding, so that it works inside lists, options and boxes.
#[macro_export]
macro_rules! shape_of {
    ($($encoding:ident$(<$part:ident>)? => $domain:ty;)*) => {$(
        impl$(<$part: serde::Serialize>)? $crate::encoding::SerializeAs<$domain> for $encoding$(<$part>)? {
            fn serialize_as<S: serde::Serializer>(value: &$domain, to: S) -> Result<S::Ok, S::Error> {
                Self::serialize(value, to)
            }
        }

        impl<'de$(, $part: serde::Deserialize<'de>)?> $crate::encoding::DeserializeAs<'de, $domain> for $encoding$(<$part>)? {
            fn deserialize_as<D: serde::Deserializer<'de>>(from: D) -> Result<$domain, D::Error> {
                Self::deserialize(from)
            }
        }
    )*};
}

/// The same for an encoding whose fields differ from the domain type's and that converts with `From`.
#[macro_export]
macro_rules! shape_by_way_of {
    ($($encoding:ty => $domain:ty;)*) => {$(
        impl $crate::encoding::SerializeAs<$domain> for $encoding {
            fn serialize_as<S: serde::Serializer>(value: &$domain, to: S) -> Result<S::Ok, S::Error> {
                serde::Serialize::serialize(&Self::from(value.clone()), to)
            }
        }

        impl<'de> $crate::encoding::DeserializeAs<'de, $domain> for $encoding {
            fn deserialize_as<D: serde::Deserializer<'de>>(from: D) -> Result<$domain, D::Error> {
                <Self as serde::Deserialize>::deserialize(from).map(<$domain>::from)
            }
        }
    )*};
}

#[doc(hidden)]
pub use crate::compat::cluster_encoding::*;
use {shape_by_way_of, shape_of};

/// Serializes a domain value with the encoding `E`.
pub fn encoded<E, T>(value: &T) -> impl Serialize
where
    E: SerializeAs<T>,
{
    SerializeAsWrap::<T, E>::new(value)
}

/// Deserializes a domain value with the encoding `E`.
#[derive(Debug)]
pub struct Decoded<E, T>(pub T, PhantomData<E>);

impl<'de, E: DeserializeAs<'de, T>, T> Deserialize<'de> for Decoded<E, T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        E::deserialize_as(deserializer).map(|value| Self(value, PhantomData))
    }
}

#[cfg(test)]
mod tests;
