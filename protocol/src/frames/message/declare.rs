//! Macros that derive the decoder and the encoder of a table from its declaration.
//!
//! ```text
//! tables! {
//!     #[derive(Debug, Clone, PartialEq, Eq)]
//!     pub struct Example: Request<ExampleArgs> where check_epoch {
//!         pub request: RequestId,
//!         pub group: GroupId,
//!         pub position: Position as (epoch, seq),
//!         pub users: Vec<UserId> = names(TARGETS_MAX) where check_users,
//!     }
//! }
//! ```
//!
//! The struct has the name of its table in the schema. Its role is followed by the generated `Args` type of that table:
//!
//! | role | is | a decoding error names |
//! |---|---|---|
//! | `Request` | a frame whose `request` must not be 0 | that request |
//! | `Response` | a frame with a `request` | that request |
//! | `Notice` | any other frame | the connection |
//! | `Element` | a table in a list | the same as its frame |
//!
//! A field has three optional parts:
//!
//! * `as (a, b)`: its fields in the schema. The default is the one of the same name.
//! * `= codec`: its [`Codec`](super::codec::Codec). The default is [`Plain`](super::codec::Plain).
//! * `where check`: a function of the [`Fields`](super::fields::Fields) and the generated table that runs after the field is decoded. In
//!   the struct's header, it runs before the first field.
//!
//! Fields are validated and written in the order of their declaration, which therefore determines the first error and the encoded bytes.
//! A frame that needs another order implements [`Table`](super::table::Table) by hand, and so do those of the hot path.

/// Declares structs, each with its [`table!`].
macro_rules! tables {
    ($(
        $(#[$attribute:meta])*
        pub struct $name:ident: $role:ident<$args:ident> $(where $before:ident)? {$(
            $(#[$doc:meta])*
            pub $field:ident: $type:ty $(as $wire:tt)? $(= $codec:ident $(($($arg:expr),*))?)? $(where $after:ident)?,
        )*}
    )*) => {$(
        $(#[$attribute])*
        pub struct $name {
            $($(#[$doc])* pub $field: $type,)*
        }

        table! {
            $name: $role<$args> $(where $before)? {
                $($field $(as $wire)? $(= $codec $(($($arg),*))?)? $(where $after)?,)*
            }
        }
    )*};
}

/// Implements `Table` or `Element` for an existing struct. The syntax is that of [`tables!`], without types.
macro_rules! table {
    (
        $name:ident: $role:ident<$args:ident> $(where $before:ident)? {
            $($field:ident $(as $wire:tt)? $(= $codec:ident $(($($arg:expr),*))?)? $(where $after:ident)?,)*
        }
    ) => {
        const _: () = {
            use $crate::frames::message::{DecodeError, codec, table};
            use $crate::frames::wire::v1;

            // Each pair of brackets gets its default as a last item, and the rules below take the first.
            table! {
                @impl $role $name $args [$($before)?]
                $($field [$($wire)? ($field)] [$({ $codec $(($($arg),*))? })? { codec::Plain }] [$($after)?])*
            }
        };
    };

    (@impl Element $name:ident $args:ident $before:tt $($declared:tt)*) => {
        impl codec::Element for $name {
            type Wire<'a> = v1::$name<'a>;

            fn read(fields: &super::fields::Fields<'_>, _: &'static str, t: v1::$name<'_>) -> Result<Self, DecodeError> {
                table!(@read fields t $before $($declared)*)
            }

            fn build<'b>(&self, b: &mut table::Builder<'b>) -> flatbuffers::WIPOffset<v1::$name<'b>> {
                table!(@build self b $name $args $($declared)*)
            }
        }
    };
    (@impl $role:ident $name:ident $args:ident $before:tt $($declared:tt)*) => {
        impl table::Table for $name {
            fn read(payload: &table::Payload<'_>) -> Result<Self, DecodeError> {
                let t = payload.table::<v1::$name<'_>>()?;
                let fields = &table!(@fields $role payload t);
                table!(@read fields t $before $($declared)*)
            }

            fn build(&self, b: &mut table::Builder<'_>) {
                let table = table!(@build self b $name $args $($declared)*);
                // Without the table's type, all frames share one instance of `finish_minimal`.
                b.finish_minimal(table.as_union_value());
            }
        }
    };

    (@fields Request $payload:ident $t:ident) => { $payload.request($t.request())? };
    (@fields Response $payload:ident $t:ident) => { $payload.fields($t.request()) };
    (@fields Notice $payload:ident $t:ident) => { $payload.fields(0) };

    (
        @read $fields:ident $t:ident [$($before:ident)?]
        $($field:ident [($first:ident $(, $more:ident)*) $($_wire:tt)?] [$codec:tt $($_codec:tt)?] [$($after:ident)?])*
    ) => {{
        $($before($fields, &$t)?;)?
        $(
            let input = ($t.$first() $(, $t.$more())*);
            // `?` would instantiate its conversions for every type of field.
            let $field = match codec::Codec::read(const $codec, $fields, stringify!($first), input) {
                Ok(value) => value,
                Err(error) => return Err(error),
            };
            $($after($fields, &$t)?;)?
        )*
        Ok(Self { $($field),* })
    }};
    (
        @build $self:ident $b:ident $name:ident $args:ident
        $($field:ident [($($wire:ident),+) $($_wire:tt)?] [$codec:tt $($_codec:tt)?] $_after:tt)*
    ) => {{
        $(let table!(@pattern $($wire)+) = codec::Codec::write(const $codec, $b, &$self.$field);)*
        v1::$name::create($b, &v1::$args { $($($wire),+),* })
    }};
    (@pattern $one:ident) => { $one };
    (@pattern $($several:ident)+) => { ($($several),+) };
}
