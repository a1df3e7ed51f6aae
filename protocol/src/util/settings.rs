//! Declarative settings: [`settings!`](crate::settings!) defines a configuration table once, as a struct and as its schema.
//!
//! The command line derives everything else from the schema: known keys, environment variables, example files, the reference
//! page and the reload report. This module is not part of any wire. It is here because core and gateway share no other crate
//! without IO.

use std::fmt::Display;
use std::path::{Path, PathBuf};

/// Declares a configuration table: a struct with public fields, its `serde` form and its [`Value`] implementation.
///
/// A field is `name: Type = default => Reload, option(…), …;` and its doc comment is the description for operators.
///
/// * A field without `= default` is required. The struct implements `Default` if no field is required.
/// * `Reload` is a variant of [`Reload`]. A nested table omits it, because each of its keys has its own.
/// * The options are the builder methods of [`Setting`].
///
/// ```
/// throng_protocol::settings! {
///     /// Rate limits.
///     #[non_exhaustive]
///     pub struct RateSettings {
///         /// Requests per second of one user.
///         per_second: u32 = 50 => Live;
///         /// Size of the token bucket, in requests. Unset: one second of the rate.
///         burst: Option<u32> = None => Restart, commented(200);
///     }
/// }
/// assert_eq!(RateSettings::default().per_second, 50);
/// ```
#[macro_export]
macro_rules! settings {
    (
        $(#[$meta:meta])*
        pub struct $name:ident {$(
            $(#[doc = $doc:literal])* $(#[serde $serde:tt])?
            $field:ident: $type:ty = $default:expr $(=> $reload:ident)? $(, $option:ident $arguments:tt)*;
        )*}
    ) => {
        #[derive(Debug, Clone, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(default)]
        $(#[$meta])*
        pub struct $name {$(
            $(#[doc = $doc])* $(#[serde $serde])?
            pub $field: $type,
        )*}

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: $default,)* }
            }
        }

        $crate::settings!(@schema $name $(
            [$($doc)*] $field: $type = $default $(=> $reload)? $(, $option $arguments)*;
        )*);
    };
    (
        $(#[$meta:meta])*
        pub struct $name:ident {$(
            $(#[doc = $doc:literal])* $(#[serde $serde:tt])?
            $field:ident: $type:ty $(= $default:expr)? $(=> $reload:ident)? $(, $option:ident $arguments:tt)*;
        )*}
    ) => {
        #[derive(Debug, Clone, PartialEq, ::serde::Serialize)]
        $(#[$meta])*
        pub struct $name {$(
            $(#[doc = $doc])* $(#[serde $serde])?
            pub $field: $type,
        )*}

        impl<'de> ::serde::Deserialize<'de> for $name {
            fn deserialize<D: ::serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                #[derive(::serde::Deserialize)]
                #[serde(expecting = "a table")]
                struct Given {$($(#[serde $serde])? $field: Option<$type>,)*}

                let given = <Given as ::serde::Deserialize>::deserialize(from)?;
                let missing = <D::Error as ::serde::de::Error>::missing_field;
                Ok(Self {$(
                    $field: given.$field$(.or_else(|| Some($default)))?.ok_or_else(|| missing(stringify!($field)))?,
                )*})
            }
        }

        $crate::settings!(@schema $name $(
            [$($doc)*] $field: $type $(= $default)? $(=> $reload)? $(, $option $arguments)*;
        )*);
    };
    (@schema $name:ident $(
        [$($doc:literal)*]
        $field:ident: $type:ty $(= $default:expr)? $(=> $reload:ident)? $(, $option:ident $arguments:tt)*;
    )*) => {
        impl $crate::settings::Value for $name {
            fn kind() -> $crate::settings::Kind {
                $crate::settings::Kind::table(vec![$(
                    $crate::settings::Setting::new::<$type>(stringify!($field), &[$($doc),*])
                        $(.with_default::<$type>(&$default))?
                        $(.with_reload($crate::settings::Reload::$reload))?
                        $(.$option $arguments)*,
                )*])
            }

            fn to_toml(&self) -> Option<String> {
                Some("{}".to_owned())
            }

            fn reload(&mut self, new: &Self, _: bool) {$(
                let is_live = false $(|| $crate::settings::Reload::$reload == $crate::settings::Reload::Live)?;
                $crate::settings::Value::reload(&mut self.$field, &new.$field, is_live);
            )*}
        }
    };
}

/// When a change of a setting takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reload {
    /// On SIGHUP.
    Live,
    /// At the next start of the process.
    Restart,
    /// Never in an existing cluster: the setting is read when a cluster is created.
    NewCluster,
    /// For a key in a list of nodes: on SIGHUP in the entries of other nodes, at the next start in the node's own entry.
    OtherNodes,
    /// On SIGHUP, together with the certificate that the setting selects. The certificate reload reports the result.
    Certificate,
}

/// The TOML type of a setting.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    /// `true` or `false`.
    Boolean,
    /// An integer.
    Integer,
    /// A floating-point number.
    Float,
    /// A string.
    Text,
    /// An array of values.
    List,
    /// A table with these keys.
    Table(Vec<Setting>),
    /// An array of tables with these keys.
    Tables(Vec<Setting>),
}

impl Kind {
    /// A table of `settings`, with the keys of [flattened](Setting::flatten) tables in their place.
    pub fn table(settings: Vec<Setting>) -> Self {
        let expand = |setting: Setting| match setting.is_flattened {
            true => setting.kind.keys().to_vec(),
            false => vec![setting],
        };
        Self::Table(settings.into_iter().flat_map(expand).collect())
    }

    /// The keys of a table or of an array of tables; empty for other kinds.
    pub fn keys(&self) -> &[Setting] {
        match self {
            Self::Table(keys) | Self::Tables(keys) => keys,
            _ => &[],
        }
    }
}

/// The declaration of one key.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Setting {
    /// The key within its table.
    pub name: &'static str,
    /// The paragraphs of the description. Example files show the first one, and the reference page shows all.
    pub description: Vec<String>,
    /// The TOML type.
    pub kind: Kind,
    /// When a change takes effect. For a table or an array of tables: when adding or removing one does.
    pub reload: Reload,
    /// Whether a configuration must have the key.
    pub is_required: bool,
    /// The default as TOML; `None` if the setting is required or unset by default.
    pub default: Option<String>,
    /// The TOML value in the example file, if it is not the default.
    pub example: Option<String>,
    /// Whether the example file shows the setting commented out.
    pub is_commented: bool,
    /// Whether an empty string is accepted.
    pub may_be_empty: bool,
    is_flattened: bool,
}

impl Setting {
    /// A required setting that needs a restart, described by the lines of a doc comment.
    pub fn new<T: Value>(name: &'static str, doc: &[&str]) -> Self {
        let lines: Vec<&str> = doc.iter().map(|line| line.trim()).collect();
        let paragraphs = lines.split(|line| line.is_empty());
        Self {
            name,
            description: paragraphs.map(|lines| lines.join(" ")).collect(),
            kind: T::kind(),
            reload: Reload::Restart,
            is_required: true,
            default: None,
            example: None,
            is_commented: false,
            may_be_empty: false,
            is_flattened: false,
        }
    }

    /// Makes the setting optional. Example files comment out a setting that is unset by default, and an optional array of tables.
    #[must_use]
    pub fn with_default<T: Value>(mut self, default: &T) -> Self {
        (self.is_required, self.default) = (false, default.to_toml());
        self.is_commented = self.default.is_none() || matches!(self.kind, Kind::Tables(_));
        self
    }

    /// Sets when a change takes effect.
    #[must_use]
    pub fn with_reload(self, reload: Reload) -> Self {
        Self { reload, ..self }
    }

    /// Option: the example file sets this TOML value. For an array of tables it is the text of the entries after the first.
    #[must_use]
    pub fn example(mut self, toml: impl Display) -> Self {
        (self.example, self.is_commented) = (Some(toml.to_string()), false);
        self
    }

    /// Option: the example file shows this TOML value, commented out.
    #[must_use]
    pub fn commented(mut self, toml: impl Display) -> Self {
        (self.example, self.is_commented) = (Some(toml.to_string()), true);
        self
    }

    /// Option: an empty string is accepted. Otherwise it is rejected as a template variable that was not filled in.
    #[must_use]
    pub fn may_be_empty(mut self) -> Self {
        self.may_be_empty = true;
        self
    }

    /// Option, for a field with `#[serde(flatten)]`: the keys of this table belong to the enclosing table.
    #[must_use]
    pub fn flatten(mut self) -> Self {
        self.is_flattened = true;
        self
    }

    /// Option: adjusts each key of a table type that another file also uses.
    #[must_use]
    pub fn each_key(mut self, adjust: fn(Self) -> Self) -> Self {
        if let Kind::Table(keys) | Kind::Tables(keys) = &mut self.kind {
            *keys = keys.drain(..).map(adjust).collect();
        }
        self
    }
}

/// A type that a setting can have.
pub trait Value: Clone {
    /// The TOML type.
    fn kind() -> Kind;

    /// The value as TOML, for showing a default; `None` if it is unset.
    fn to_toml(&self) -> Option<String>;

    /// Takes the value of `new` if `is_live`. A table ignores the flag and takes those of its keys that are [`Reload::Live`].
    fn reload(&mut self, new: &Self, is_live: bool) {
        if is_live {
            self.clone_from(new);
        }
    }
}

macro_rules! scalars {
    ($($kind:ident: $($type:ty),*;)*) => {$($(
        impl Value for $type {
            fn kind() -> Kind {
                Kind::$kind
            }

            fn to_toml(&self) -> Option<String> {
                Some(format!("{self:?}"))
            }
        }
    )*)*};
}

scalars! {
    Boolean: bool;
    Integer: u8, u16, u32, u64, usize, i64;
    Float: f64;
    Text: String, PathBuf;
}

impl<T: Value> Value for Option<T> {
    fn kind() -> Kind {
        T::kind()
    }

    fn to_toml(&self) -> Option<String> {
        self.as_ref()?.to_toml()
    }

    fn reload(&mut self, new: &Self, is_live: bool) {
        match (self.as_mut(), new) {
            (Some(old), Some(new)) => old.reload(new, is_live),
            _ if is_live => self.clone_from(new),
            _ => {}
        }
    }
}

/// A list is reloaded as a whole, so the keys of its entries must be declared with the same [`Reload`] as the list.
impl<T: Value> Value for Vec<T> {
    fn kind() -> Kind {
        match T::kind() {
            Kind::Table(keys) => Kind::Tables(keys),
            _ => Kind::List,
        }
    }

    fn to_toml(&self) -> Option<String> {
        let values: Vec<String> = self.iter().filter_map(Value::to_toml).collect();
        Some(format!("[{}]", values.join(", ")))
    }
}

/// Expands a path setting for one node: `{id}` becomes its id, and `{{id}}` a literal `{id}`.
pub fn expand_id(pattern: &str, id: u64) -> PathBuf {
    let id = id.to_string();
    let parts = pattern.split("{{id}}").map(|part| part.replace("{id}", &id));
    parts.collect::<Vec<_>>().join("{id}").into()
}

/// The pattern that [`expand_id`] turns into exactly this path.
pub fn escape_id(path: &Path) -> String {
    path.display().to_string().replace("{id}", "{{id}}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_may_contain_the_placeholder_literally() {
        assert_eq!(expand_id("data/core-{id}", 7), Path::new("data/core-7"));
        for name in ["x", "x {id}", "{{id}}", "{{{id}}}", "{id}{id}", "{{id}", "{id"] {
            let path = Path::new("/data").join(name).join("core-7");
            assert_eq!(expand_id(&escape_id(&path), 7), path);
        }
    }

    settings! {
        /// An inner table.
        pub struct Inner {
            /// Reloads,
            /// in two lines.
            ///
            /// Details.
            live: u32 = 1 => Live;
            /// Does not reload.
            fixed: u32 = 1 => Restart, example(3);
        }
    }

    settings! {
        /// A table with a required key.
        pub struct Outer {
            /// Required.
            name: String => Restart;
            /// A table.
            inner: Inner = Inner::default();
            /// An optional table.
            optional: Option<Inner> = None => Restart;
            /// An optional value.
            limit: Option<u32> = None => Live, commented(4);
        }
    }

    fn outer(json: &str) -> Result<Outer, String> {
        serde_json::from_str(json).map_err(|error| error.to_string())
    }

    #[test]
    fn a_declaration_gives_defaults_and_the_schema() {
        let parsed = outer(r#"{"name": "a", "inner": {"live": 2}}"#).unwrap();
        assert_eq!((parsed.inner, parsed.limit), (Inner { live: 2, fixed: 1 }, None));
        assert!(outer("{}").unwrap_err().starts_with("missing field `name`"));

        let kind = Outer::kind();
        let flags = |key: &Setting| (key.name, key.is_required, key.is_commented);
        let expected = [
            ("name", true, false),
            ("inner", false, false),
            ("optional", false, true),
            ("limit", false, true),
        ];
        assert_eq!(kind.keys().iter().map(flags).collect::<Vec<_>>(), expected);
        let live = &kind.keys()[1].kind.keys()[0];
        assert_eq!(live.description, ["Reloads, in two lines.", "Details."]);
        assert_eq!((live.default.as_deref(), live.reload), (Some("1"), Reload::Live));
    }

    #[test]
    fn a_reload_takes_live_settings_only() {
        let mut running = outer(r#"{"name": "a"}"#).unwrap();
        let new = r#"{"name": "b", "inner": {"live": 2, "fixed": 2}, "optional": {}, "limit": 5}"#;
        running.reload(&outer(new).unwrap(), true);
        assert_eq!(
            Ok(running),
            outer(r#"{"name": "a", "inner": {"live": 2}, "limit": 5}"#)
        );
    }
}
