use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::model;

/// Every container of serde's data model around a `T`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum Nested<T> {
    Unit,
    Newtype(Option<Box<T>>),
    Tuple(Pair<T>, (T, i64)),
    Struct {
        list: Vec<T>,
        map: BTreeMap<u16, Newtype<T>>,
    },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Pair<T>(bool, T);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Newtype<T>(T);

fn nested<T: Clone>(value: &T) -> Vec<Nested<T>> {
    let value = || value.clone();
    vec![
        Nested::Unit,
        Nested::Newtype(None),
        Nested::Newtype(Some(Box::new(value()))),
        Nested::Tuple(Pair(true, value()), (value(), -300)),
        Nested::Struct {
            list: vec![value(), value()],
            map: [(300, Newtype(value()))].into(),
        },
    ]
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct Grown {
    name: String,
    #[serde(with = "Since::<3, Option<Permissions>>")]
    third: Option<model::Permissions>,
    #[serde(with = "Since::<2>")]
    second: u64,
}

#[test]
fn a_field_exists_from_its_level_on_in_every_container() {
    let name = "name".to_owned();
    let third = Some(model::Permissions(5));
    let second = 300;
    let newest = Grown {
        name: name.clone(),
        third,
        second,
    };
    let older = Grown {
        third: None,
        ..newest.clone()
    };
    let oldest = Grown {
        second: 0,
        ..older.clone()
    };
    for (level, bytes, decoded) in [
        (ClusterVersion::V1, postcard::to_vec(&nested(&name)), oldest),
        (
            ClusterVersion::V2,
            postcard::to_vec(&nested(&(&name, second))),
            older,
        ),
        (
            ClusterVersion::V3,
            postcard::to_vec(&nested(&(&name, Some(5_u32), second))),
            newest.clone(),
        ),
    ] {
        let bytes = bytes.unwrap();
        assert_eq!(encode(&[], &nested(&newest), level), bytes, "{level}");
        assert_eq!(decode(&bytes, level), Ok((nested(&decoded), &[][..])), "{level}");
    }
}

#[test]
fn a_length_beyond_the_input_is_an_error() {
    let huge = postcard::to_vec(&u64::MAX).unwrap();
    assert!(decode::<Vec<u64>>(&huge, ClusterVersion::NEWEST).is_err());
    assert!(decode::<BTreeMap<u8, u8>>(&huge, ClusterVersion::NEWEST).is_err());
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::with_cases(throng_tools::cases(2_000)) })]

    #[test]
    fn damaged_input_decodes_as_in_postcard(text in ".{0,4}", number: u64, at: prop::sample::Index, byte: u8) {
        type Value = Vec<Nested<(String, u64)>>;
        let mut bytes = encode(&[], &nested(&(text, number)), ClusterVersion::NEWEST).to_vec();
        *at.get_mut(&mut bytes) = byte;
        prop_assert_eq!(decode::<Value>(&bytes, ClusterVersion::NEWEST), postcard::take_from_bytes::<Value>(&bytes));
    }
}
