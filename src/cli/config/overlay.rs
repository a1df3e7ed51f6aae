//! Flags over environment over file; unknown keys refused with their line and the nearest name.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::Path;

use serde::de::DeserializeOwned;
use toml_edit::{Document, DocumentMut, Item, Value};

use super::mistake::{Sources, VARIABLE, line_of, syntax_error};
use super::variables::name_of;
use crate::cli::failure::Failure;
use crate::cli::text;

/// What is laid over a file, by dotted key.
#[derive(Debug, Clone, Default)]
pub struct Overlay {
    values: BTreeMap<String, (String, String)>,
}

impl Overlay {
    /// Takes all `PREFIX_KEY` variables for keys of the example; `vars` is the environment, in which others may write what
    /// they like. An empty one is as one that is not set: that is how compose files write what nobody has filled in.
    pub fn environment(
        prefix: &str,
        example: &str,
        vars: impl Iterator<Item = (OsString, OsString)>,
    ) -> Result<Self, Failure> {
        let vars: BTreeMap<OsString, OsString> = vars.collect();
        let mut values = BTreeMap::new();
        for key in scalar_keys(example).into_keys() {
            let name = name_of(prefix, &key);
            let Some(value) = vars.get(OsStr::new(&name)).filter(|value| !value.is_empty()) else {
                continue;
            };
            let source = format!("{VARIABLE} {name}");
            let Some(value) = value.to_str() else {
                return Err(Failure::usage(
                    format!("the value of `{key}` is not UTF-8"),
                    source,
                    "write it in UTF-8, or unset the variable",
                ));
            };
            values.insert(key, (value.to_owned(), source));
        }
        Ok(Self { values })
    }

    /// Lays a flag over what is there.
    pub fn flag(&mut self, key: &str, value: &str) {
        self.values
            .insert(key.to_owned(), (value.to_owned(), format!("--set {key}")));
    }

    /// Lays `key=value` flags over what is there.
    pub fn flags(&mut self, flags: &[String]) -> Result<(), Failure> {
        for flag in flags {
            let Some((key, value)) = flag.split_once('=') else {
                return Err(Failure::usage(
                    "a setting has the form key=value",
                    format!("--set {flag}"),
                    "write --set key=value",
                ));
            };
            self.flag(key.trim(), value.trim());
        }
        Ok(())
    }
}

/// Reads a configuration file of the keys in `example`, with `overlay` on top. The sources locate values that are refused later.
pub fn load<T: DeserializeOwned>(
    path: &Path,
    example: &str,
    overlay: &Overlay,
) -> Result<(T, Sources), Failure> {
    let text = text::read("reading the configuration", path)?;
    parse(&text, &path.display().to_string(), example, overlay)
}

fn parse<T: DeserializeOwned>(
    text: &str,
    name: &str,
    example: &str,
    overlay: &Overlay,
) -> Result<(T, Sources), Failure> {
    let document = Document::parse(text).map_err(|error| syntax_error(name, text, &error))?;
    let known = known_keys(example);
    if let Some((key, at)) = unknown_key(document.as_table(), &known) {
        let mut failure = unknown(&key, format!("{name}, line {}", line_of(text, at)), &known);
        let top_level = key.rsplit_once('.').map(|(_, last)| last);
        if let Some(last) = top_level.filter(|last| scalar_keys(example).contains_key(*last)) {
            failure.next = format!("`{last}` is a top-level key: move it above the first table");
        }
        return Err(failure);
    }
    if let Some((key, at)) = empty_text(document.as_table()) {
        return Err(empty(&key, format!("{name}, line {}", line_of(text, at))));
    }
    let mut sources = Sources::of_file(name, text, document.as_table());
    let mut document: DocumentMut = document.into_mut();
    let kinds = scalar_keys(example);
    for (key, (value, source)) in &overlay.values {
        let Some(kind) = kinds.get(key) else {
            return Err(match known.contains(key) {
                true => in_the_file_alone(key, source),
                false => unknown(key, source.clone(), &known),
            });
        };
        set(&mut document, key, typed(kind, value, key, source)?);
        sources.overridden(key, source);
    }
    let read = document.to_string();
    let parser = toml::Deserializer::parse(&read).map_err(|error| sources.refuse("", error.message()))?;
    let file = serde_path_to_error::deserialize(parser).map_err(|error| {
        match error.path().to_string().as_str() {
            "." => sources.refuse("", error.inner().message()),
            path => sources.invalid(path, error.inner().message()),
        }
    })?;
    Ok((file, sources))
}

fn unknown(key: &str, place: String, known: &[String]) -> Failure {
    let nearest = known
        .iter()
        .min_by_key(|name| strsim::damerau_levenshtein(name, key));
    let next = nearest.map_or_else(String::new, |name| format!("did you mean `{name}`?"));
    Failure::usage(format!("the key `{key}` is unknown"), place, next)
}

/// Whether a setting names a file of `[tls]`: an empty one names none, and says what no line would.
fn may_be_empty(key: &str) -> bool {
    key.starts_with("tls.")
}

/// Nothing else means anything when it is empty: a script has failed to fill it in.
fn empty(key: &str, place: String) -> Failure {
    Failure::usage(
        format!("the value of `{key}` is empty"),
        place,
        "give it one, or leave it out",
    )
}

/// Lists and tables have no form as one value.
fn in_the_file_alone(key: &str, source: &str) -> Failure {
    Failure::usage(
        format!("`{key}` is no single value"),
        source.to_owned(),
        "write it into the file",
    )
}

/// The example with every commented-out setting on.
pub fn uncommented(example: &str) -> String {
    let is_setting = |rest: &str| {
        rest.split_once(" = ")
            .is_some_and(|(key, _)| key.chars().all(|c| c.is_ascii_lowercase() || c == '_'))
    };
    let lines = example.lines().map(|line| match line.strip_prefix("# ") {
        Some(rest) if is_setting(rest) => rest,
        _ => line,
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// All keys of an example, sorted, those inside of lists and tables with a dot.
pub fn known_keys(example: &str) -> Vec<String> {
    let mut keys = Vec::new();
    if let Ok(document) = uncommented(example).parse::<DocumentMut>() {
        walk(document.as_table(), "", &mut |key, _, _| {
            keys.push(key.to_owned())
        });
    }
    keys.sort();
    keys.dedup();
    keys
}

/// Keys outside lists, with a value of their type: those that can be laid over.
pub fn scalar_keys(example: &str) -> BTreeMap<String, Value> {
    let mut keys = BTreeMap::new();
    if let Ok(document) = uncommented(example).parse::<DocumentMut>() {
        for (key, item) in document.iter() {
            match item {
                Item::Value(value) => drop(keys.insert(key.to_owned(), value.clone())),
                Item::Table(table) => {
                    for (inner, item) in table.iter() {
                        if let Some(value) = item.as_value() {
                            keys.insert(format!("{key}.{inner}"), value.clone());
                        }
                    }
                }
                _ => {}
            }
        }
    }
    keys
}

fn walk(table: &dyn toml_edit::TableLike, prefix: &str, visit: &mut dyn FnMut(&str, Option<usize>, &Item)) {
    for (key, item) in table.iter() {
        let path = if prefix.is_empty() {
            key.to_owned()
        } else {
            format!("{prefix}.{key}")
        };
        let at = table
            .get_key_value(key)
            .and_then(|(key, _)| key.span())
            .map(|span| span.start);
        visit(&path, at, item);
        match item {
            Item::ArrayOfTables(tables) => tables.iter().for_each(|inner| walk(inner, &path, visit)),
            other => {
                if let Some(inner) = other.as_table_like() {
                    walk(inner, &path, visit);
                }
            }
        }
    }
}

fn unknown_key(table: &dyn toml_edit::TableLike, known: &[String]) -> Option<(String, usize)> {
    first_key(table, &|key, _| {
        known.binary_search_by(|name| name.as_str().cmp(key)).is_err()
    })
}

fn empty_text(table: &dyn toml_edit::TableLike) -> Option<(String, usize)> {
    first_key(table, &|key, item| {
        item.as_str() == Some("") && !may_be_empty(key)
    })
}

/// The first key that something is true of, and where it stands.
fn first_key(
    table: &dyn toml_edit::TableLike,
    is_meant: &dyn Fn(&str, &Item) -> bool,
) -> Option<(String, usize)> {
    let mut found: Option<(String, usize)> = None;
    walk(table, "", &mut |key, at, item| {
        if found.is_none() && is_meant(key, item) {
            found = Some((key.to_owned(), at.unwrap_or(0)));
        }
    });
    found
}

fn typed(kind: &Value, value: &str, key: &str, source: &str) -> Result<Value, Failure> {
    let wrong = |want: &str| {
        Failure::usage(
            format!("the value of `{key}` is not {want}"),
            source.to_owned(),
            format!("give `{key}` {want}"),
        )
    };
    if value.is_empty() && !may_be_empty(key) {
        return Err(empty(key, source.to_owned()));
    }
    match kind {
        Value::Integer(_) => value
            .trim()
            .parse::<i64>()
            .map(Value::from)
            .map_err(|_| wrong("an integer")),
        Value::Array(_) => value
            .trim()
            .parse::<Value>()
            .ok()
            .filter(Value::is_array)
            .ok_or_else(|| wrong("a list, as [\"one\", \"two\"]")),
        Value::Boolean(_) => value
            .trim()
            .parse::<bool>()
            .map(Value::from)
            .map_err(|_| wrong("true or false")),
        _ => Ok(Value::from(value)),
    }
}

fn set(document: &mut DocumentMut, key: &str, value: Value) {
    match key.split_once('.') {
        None => document[key] = toml_edit::value(value),
        // What stands there and is no table is refused when the whole is read.
        Some((table, _)) if document.get(table).is_some_and(|item| !item.is_table_like()) => {}
        Some((table, inner)) => document[table][inner] = toml_edit::value(value),
    }
}

#[cfg(test)]
mod tests {
    use throng_core::Preferred;
    use throng_protocol::ids::{NodeId, Region};

    use super::*;
    use crate::cli::config::{CORE_EXAMPLE, CoreFile, GATEWAY_EXAMPLE, GatewayFile};

    fn core(text: &str, overlay: &Overlay) -> Result<CoreFile, Failure> {
        parse(text, "core.toml", CORE_EXAMPLE, overlay).map(|(file, _)| file)
    }

    #[test]
    fn the_examples_are_valid_as_they_are_and_with_every_setting_on() {
        assert!(core(CORE_EXAMPLE, &Overlay::default()).is_ok());
        assert!(core(&uncommented(CORE_EXAMPLE), &Overlay::default()).is_ok());
        for text in [GATEWAY_EXAMPLE.to_owned(), uncommented(GATEWAY_EXAMPLE)] {
            let file: Result<(GatewayFile, _), _> =
                parse(&text, "gateway.toml", GATEWAY_EXAMPLE, &Overlay::default());
            assert_eq!(file.map(|(file, _)| file.edges.len()), Ok(2));
        }
    }

    #[test]
    fn every_field_of_the_files_is_in_the_examples() {
        let full: CoreFile = core(&uncommented(CORE_EXAMPLE), &Overlay::default()).expect("valid");
        let text = toml::to_string(&full).expect("serialises");
        assert!(core(&text, &Overlay::default()).is_ok(), "{text}");
    }

    #[test]
    fn an_unknown_key_is_refused_with_its_line_and_the_nearest_name() {
        let text = CORE_EXAMPLE.replace("replicas = 3", "replica = 3");
        let line = text
            .lines()
            .position(|line| line == "replica = 3")
            .expect("there")
            + 1;
        let failure = core(&text, &Overlay::default()).expect_err("refused");
        assert_eq!(failure.what, "the key `shards.replica` is unknown");
        assert_eq!(failure.place, format!("core.toml, line {line}"));
        assert_eq!(failure.next, "did you mean `shards.replicas`?");
        let inside_a_list =
            CORE_EXAMPLE.replace("observe = \"127.0.0.1:7203\"", "observ = \"127.0.0.1:7203\"");
        let failure = core(&inside_a_list, &Overlay::default()).expect_err("refused");
        assert_eq!(failure.next, "did you mean `nodes.observe`?");
    }

    #[test]
    fn a_file_that_cannot_be_read_is_refused_in_one_line_with_the_place_in_it() {
        let refused = |text: &str| {
            let mut overlay = Overlay::default();
            // A key that the file does not have moves all lines after it.
            overlay.flag("tls.cert", "node.pem");
            let failure = core(text, &overlay).expect_err("refused");
            assert!(!failure.what.contains('\n'), "{failure}");
            (failure.what, failure.place)
        };
        let address = "addr = \"127.0.0.1:7103\"";
        let line = CORE_EXAMPLE.lines().position(|line| line == address);
        let place = format!("core.toml, line {}", line.expect("there") + 1);
        let (what, at) = refused(&CORE_EXAMPLE.replace(address, "addr = \"127.0.0.1\""));
        assert!(
            what.contains("`nodes[2].addr` is invalid: `127.0.0.1` is not an address"),
            "{what}"
        );
        assert_eq!(at, place);
        assert_eq!(refused(&CORE_EXAMPLE.replace(address, "addr = \"127")).1, place);
        let half = &CORE_EXAMPLE[..CORE_EXAMPLE.find("[[nodes]]").expect("there")];
        let missing = ("missing field `nodes`".to_owned(), "core.toml".to_owned());
        assert_eq!(refused(half), missing);
    }

    #[test]
    fn flags_win_over_environment_and_environment_over_the_file() {
        let vars = [
            ("THRONG_CORE_ID", "2"),
            ("THRONG_CORE_TLS_DEVELOPMENT_CA", "elsewhere"),
            ("OTHER", "x"),
        ];
        let vars = vars.into_iter().map(|(key, value)| (key.into(), value.into()));
        let mut overlay = Overlay::environment("THRONG_CORE", CORE_EXAMPLE, vars).expect("valid");
        let file = core(CORE_EXAMPLE, &overlay).expect("valid");
        assert_eq!((file.id, file.tls.development_ca), (2, Some("elsewhere".into())));
        overlay.flags(&["id=3".to_owned()]).expect("valid");
        assert_eq!(core(CORE_EXAMPLE, &overlay).map(|file| file.id), Ok(3));
    }

    #[test]
    fn an_empty_variable_is_as_one_that_is_not_set() {
        let keys = scalar_keys(CORE_EXAMPLE).into_keys();
        let vars = keys.map(|key| (name_of("THRONG_CORE", &key).into(), OsString::new()));
        let overlay = Overlay::environment("THRONG_CORE", CORE_EXAMPLE, vars).expect("valid");
        let text = CORE_EXAMPLE.replace("# ca = ", "ca = ");
        assert_ne!(text, CORE_EXAMPLE);
        assert_eq!(core(&text, &overlay), core(&text, &Overlay::default()));
    }

    #[test]
    fn a_list_is_given_by_a_flag_as_in_the_file() {
        let wish = |value: &str| {
            let mut overlay = Overlay::default();
            overlay.flag("leaders.prefer", value);
            core(CORE_EXAMPLE, &overlay).map(|file| file.leaders.prefer)
        };
        let eu = Preferred::Region(Region::new("eu").expect("a name"));
        assert_eq!(wish("[\"eu\", 2]"), Ok(vec![eu, Preferred::Node(NodeId(2))]));
        assert_eq!(wish("[]"), Ok(Vec::new()));
        let refused = wish("eu").expect_err("refused").what;
        assert!(
            refused.starts_with("the value of `leaders.prefer` is not a list"),
            "{refused}"
        );
        let refused = wish("[2.5]").expect_err("refused").what;
        assert!(
            refused.contains("a region, as \"eu\", or the id of a core node"),
            "{refused}"
        );
    }

    #[test]
    fn a_flag_of_the_wrong_type_or_of_no_key_is_refused() {
        let mut overlay = Overlay::default();
        overlay.flag("id", "two");
        assert_eq!(
            core(CORE_EXAMPLE, &overlay).expect_err("refused").what,
            "the value of `id` is not an integer"
        );
        let mut overlay = Overlay::default();
        overlay.flag("idd", "2");
        assert_eq!(
            core(CORE_EXAMPLE, &overlay).expect_err("refused").next,
            "did you mean `id`?"
        );
        assert!(Overlay::default().flags(&["id".to_owned()]).is_err());
    }

    #[test]
    fn a_variable_that_is_not_utf_8_matters_for_a_setting_alone() {
        use std::os::unix::ffi::OsStringExt as _;
        let latin = || OsString::from_vec(b"Jos\xe9".to_vec());
        let environment =
            |name: OsString| Overlay::environment("THRONG_CORE", CORE_EXAMPLE, [(name, latin())].into_iter());
        assert!(environment("GREETING".into()).is_ok() && environment(latin()).is_ok());
        let failure = environment("THRONG_CORE_CLUSTER".into()).expect_err("refused");
        assert_eq!(
            failure,
            Failure::usage(
                "the value of `cluster` is not UTF-8",
                "environment variable THRONG_CORE_CLUSTER",
                "write it in UTF-8, or unset the variable",
            )
        );
    }

    #[test]
    fn an_empty_name_of_a_file_is_none() {
        let text = CORE_EXAMPLE.replace("# client_cert = \"/etc/throng/api.pem\"", "client_cert = \"\"");
        assert_ne!(text, CORE_EXAMPLE);
        let mut overlay = Overlay::default();
        overlay.flag("tls.cert", "");
        let read = core(&text, &overlay).expect("taken");
        assert_eq!(read, core(CORE_EXAMPLE, &Overlay::default()).expect("taken"));
    }

    #[test]
    fn what_is_laid_over_is_refused_where_it_has_no_place() {
        let refused = |key: &str, value: &str, text: &str| {
            let mut overlay = Overlay::default();
            overlay.flag(key, value);
            core(text, &overlay).expect_err("refused").what
        };
        assert_eq!(
            refused("cluster", "", CORE_EXAMPLE),
            "the value of `cluster` is empty"
        );
        assert_eq!(refused("nodes", "1", CORE_EXAMPLE), "`nodes` is no single value");
        let no_table = format!("storage = 5\n{}", CORE_EXAMPLE.replace("[storage]", "[other]"));
        let no_table = no_table
            .replace("[other]\n", "")
            .replace("snapshot_every = 20000\nlog_keep = 2000\n", "")
            .replace("check = true\n", "");
        let what = refused("storage.log_keep", "5", &no_table);
        assert!(what.contains("the value of `storage` is invalid"), "{what}");
    }
}
