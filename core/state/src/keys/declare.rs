//! The macros that build keys and declare tables.

/// Builds a key, or a prefix of keys, from a tag and parts.
macro_rules! key {
    ($tag:expr) => {
        Key::from(&[$tag])
    };
    ($tag:expr, $($part:expr),+) => {{
        let mut key = key!($tag);
        $(Part::append_to(&$part, &mut key);)+
        key
    }};
}

/// Declares all tables: a constant for each tag, a builder for each key, and `TABLES`. No clause is optional.
macro_rules! tables {
    ($(
        $(#[$doc:meta])+
        $table:ident = $tag:literal: $vis:vis fn $builder:tt $parts:tt -> $record:ident,
        on $($plane:ident)|+, since $since:ident,
        owner $owner:ident $(($($removal:tt)+))?, users $users:ident $(($($erasure:tt)+))?;
    )*) => {
        $(
            pub(crate) const $table: u8 = $tag;
            builder! { $table, $(#[$doc])+ $vis fn $builder $parts }
        )*

        /// All tables, ascending by tag.
        #[doc(hidden)]
        pub static TABLES: &[Table] = Table::checked(&[$(Table {
            name: stringify!($table),
            tag: $table,
            planes: &[$(Plane::$plane),+],
            encodings: <record::$record as Stored>::LEVELS,
            since: ClusterVersion::$since,
            owner: Owner::$owner $(($($removal)+))?,
            users: Users::$users $(($($erasure)+))?,
        }),*]);
    };
}

/// The builder of a table's keys. The name `_` declares only the layout, for keys that `derived.rs` builds.
macro_rules! builder {
    ($table:ident, $(#[$doc:meta])+ $vis:vis fn _($($part:ident: $type:ty),*)) => {
        const _: fn($($type),*) -> Key = |$($part),*| key!($table $(, $part)*);
    };
    ($table:ident, $(#[$doc:meta])+ $vis:vis fn $name:ident($($part:ident: $type:ty),*)) => {
        $(#[$doc])+
        $vis fn $name($($part: $type),*) -> Key {
            key!($table $(, $part)*)
        }
    };
}
