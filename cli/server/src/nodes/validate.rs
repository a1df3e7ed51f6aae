//! Validates a parsed configuration without any IO, at a start and at a reload. Every error names the key and its source.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use throng_output::failure::Failure;
use throng_transport::cluster::check_cluster_name;
use throng_transport::web_socket::IpNetwork;

use super::{core_config_without_io, gateway_config_without_io, local_edge, local_node, redirect_warning};
use crate::config::{CoreFile, GatewayFile, NodeEntry, Sources, TlsFiles};
use crate::push;

/// Validates the configuration of a core node.
pub fn core(file: &CoreFile, sources: &Sources) -> Result<(), Failure> {
    check_core(file, sources).map_err(|failure| sources.annotate_variables(failure))
}

fn check_core(file: &CoreFile, sources: &Sources) -> Result<(), Failure> {
    check_cluster_name(&file.cluster).map_err(|reason| sources.invalid("cluster", reason))?;
    let me = local_node(file).map_err(|failure| sources.locate("id", failure))?;
    check_distinct(&file.nodes, sources)?;
    if let Some(section) = &file.push {
        push::validate(section, sources)?;
    }
    file.webhooks.validate(sources)?;
    let checked = file.settings.check();
    let checked = checked.and_then(|()| core_config_without_io(file, me).check());
    checked.map_err(|reason| match leading_key(&reason) {
        // The example of a single timing need not fit the other two.
        key if key.starts_with("timings.") => Failure {
            next: "adjust the values of `timings` together; `throng config core` describes every key"
                .to_owned(),
            ..sources.reject(key, &reason)
        },
        key if sources.is_key(key) => sources.reject(key, &reason),
        // All other errors are about the ids of nodes.
        _ => {
            let largest = (0..file.nodes.len()).max_by_key(|index| file.nodes[*index].id);
            sources.invalid(&format!("nodes[{}].id", largest.unwrap_or(0)), reason)
        }
    })
}

/// Validates the configuration of an edge, and logs warnings about values that are probably mistakes.
pub fn gateway(file: &GatewayFile, sources: &Sources) -> Result<(), Failure> {
    check_gateway(file, sources).map_err(|failure| sources.annotate_variables(failure))?;
    log_gateway_warnings(file, sources);
    Ok(())
}

fn check_gateway(file: &GatewayFile, sources: &Sources) -> Result<(), Failure> {
    check_cluster_name(&file.cluster).map_err(|reason| sources.invalid("cluster", reason))?;
    let me = local_edge(file).map_err(|failure| sources.locate("id", failure))?;
    unique_id("edges", file.edges.iter().map(|edge| edge.id), file.id, sources)?;
    check_distinct(&file.nodes, sources)?;
    if file.nodes.is_empty() {
        return Err(sources.invalid("nodes", "an edge needs at least one core node"));
    }
    let checked = file.settings.check();
    let checked = checked.and_then(|()| gateway_config_without_io(file, me).check());
    checked.map_err(|reason| sources.reject(leading_key(&reason), &reason))?;
    if sources.is_overridden("apps") && file.edges.len() > 1 {
        return Err(Failure::usage(
            "`apps` is set for this edge alone, so the others in `edges` would redirect clients of other apps to it",
            sources.location("apps"),
            "give restricted edges their own file, and set `apps` in it",
        ));
    }
    Ok(())
}

fn log_gateway_warnings(file: &GatewayFile, sources: &Sources) {
    for (index, text) in file.settings.proxy_protocol_from.iter().enumerate() {
        if text.parse().is_ok_and(is_catch_all) {
            let path = format!("proxy_protocol_from[{index}]");
            tracing::warn!(
                "`{path}` ({}) is {text}, so any client can claim any address and evade its limits: list only your load balancers",
                sources.location(&path)
            );
        }
    }
    for (index, origin) in file.settings.web_origins.iter().enumerate() {
        let has_no_path = origin
            .split_once("://")
            .is_some_and(|(_, host)| !host.contains('/'));
        // Only a warning: earlier releases start with such a list.
        if !has_no_path && !["*", "null"].contains(&origin.as_str()) {
            let path = format!("web_origins[{index}]");
            tracing::warn!(
                "`{path}` ({}) matches no page: write scheme, host and port without a path, as in https://chat.example",
                sources.location(&path)
            );
        }
    }
    if let Some(hint) = redirect_warning(&file.edges) {
        tracing::warn!("{hint}");
    }
}

/// Rejects core nodes that share an id or an address, or that advertise an unreachable address.
fn check_distinct(nodes: &[NodeEntry], sources: &Sources) -> Result<(), Failure> {
    for (index, node) in nodes.iter().enumerate() {
        unique_id("nodes", nodes.iter().map(|node| node.id), node.id, sources)?;
        let key = if node.advertise.is_some() {
            "advertise"
        } else {
            "addr"
        };
        let path = format!("nodes[{index}].{key}");
        if let Some(wildcard) = node.advertise.as_ref().filter(|addr| !addr.is_connectable()) {
            return Err(Failure::usage(
                format!(
                    "others cannot reach core node {} at {wildcard} (`{path}`)",
                    node.id
                ),
                sources.location(&path),
                "write a specific host and port, or remove `advertise`",
            ));
        }
        let address = node.address();
        let same = |other: &&NodeEntry| other.address() == address && !address.ends_with(":0");
        if let Some(other) = nodes[..index].iter().find(same) {
            return Err(Failure::usage(
                format!(
                    "core nodes {} and {} have the same address {address} (`{path}`)",
                    other.id, node.id
                ),
                sources.location(&path),
                "correct one of them, or give each its reachable address in `advertise`",
            ));
        }
    }
    Ok(())
}

/// Rejects a second entry with `id` in a list.
pub fn unique_id(
    list: &str,
    ids: impl Iterator<Item = u64>,
    id: u64,
    sources: &Sources,
) -> Result<(), Failure> {
    let Some((index, _)) = ids.enumerate().filter(|(_, other)| *other == id).nth(1) else {
        return Ok(());
    };
    let path = format!("{list}[{index}].id");
    Err(Failure::usage(
        format!("`{list}` has two entries with the id {id} (`{path}`)"),
        sources.location(&path),
        "give each entry its own id",
    ))
}

/// Whether a network has all IPv4 or all IPv6 addresses.
fn is_catch_all(network: IpNetwork) -> bool {
    let ends: [[IpAddr; 2]; 2] = [
        [[0_u8; 4].into(), [u8::MAX; 4].into()],
        [[0_u8; 16].into(), [u8::MAX; 16].into()],
    ];
    ends.iter()
        .any(|ends| ends.iter().all(|end| network.contains(*end)))
}

/// Adds the keys and their sources to a failure whose place is a configured file or directory.
pub fn annotate_path(failure: Failure, sources: &Sources, tls: &TlsFiles, data: Option<PathBuf>) -> Failure {
    let paths = [
        ("tls.ca", &tls.ca),
        ("tls.cert", &tls.cert),
        ("tls.key", &tls.key),
        ("tls.client_cert", &tls.client_cert),
        ("tls.client_key", &tls.client_key),
        ("tls.development_ca", &tls.development_ca),
        ("data", &data),
    ];
    let is_cause = |path: &PathBuf| Path::new(&failure.place).starts_with(path);
    let causes = paths
        .iter()
        .filter(|(_, path)| path.as_ref().is_some_and(is_cause));
    let keys: Vec<&str> = causes.map(|(key, _)| *key).collect();
    sources.annotate_keys(&keys, failure)
}

/// The libraries begin an error about one setting with its key.
fn leading_key(message: &str) -> &str {
    message.split(' ').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::sync::LazyLock;

    use throng_output::failure::Exit;

    use super::*;
    use crate::config::{NodeFile as _, Overlay, Text, uncommented};

    /// TOML values of every type, in and out of range. No setting accepts the first one.
    const VALUES: [&str; 15] = [
        "[[0.5]]",
        "0.5",
        "true",
        "-1",
        "0",
        "101",
        "9223372036854775807",
        "2026-01-01",
        "\"\"",
        "\"Office\"",
        "\"not a name\"",
        "[]",
        "[0.5]",
        "[\"nowhere\"]",
        "{ other = 1 }",
    ];

    static CORE: LazyLock<String> = LazyLock::new(|| CoreFile::schema().example());
    static GATEWAY: LazyLock<String> = LazyLock::new(|| GatewayFile::schema().example());

    fn read(saved: &[u8]) -> Result<Text, Failure> {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("node.toml");
        fs::write(&path, saved).expect("written");
        Text::read(&path)
    }

    /// Validates `saved` as the kind of file that `example` is.
    fn validate(example: &str, saved: &[u8], overlay: &Overlay) -> Result<(), Failure> {
        let text = read(saved)?;
        match example == *CORE {
            true => text
                .parse(overlay)
                .and_then(|(file, sources)| core(&file, &sources)),
            false => text
                .parse(overlay)
                .and_then(|(file, sources)| gateway(&file, &sources)),
        }
    }

    /// The full name of the variable `THRONG_<KIND>_<name>`, and the overlay that it gives.
    fn variable(example: &str, name: &str, value: &str) -> (String, Overlay) {
        let schema = if example == *CORE {
            CoreFile::schema()
        } else {
            GatewayFile::schema()
        };
        let name = schema.prefix() + name;
        let overlay = Overlay::environment(&schema, [(name.as_str().into(), value.into())].into_iter());
        (name, overlay.expect("UTF-8"))
    }

    #[test]
    fn a_core_node_must_advertise_an_address_that_others_can_reach() {
        let advertising = |address: &str| {
            let commented = "# advertise = \"core-1.example:7101\"";
            assert!(CORE.contains(commented));
            let text = CORE.replace(commented, &format!("advertise = {address:?}"));
            let (file, sources) = read(text.as_bytes())?.parse(&Overlay::default())?;
            core(&file, &sources).map(|()| file.nodes[0].address())
        };
        assert_eq!(
            advertising("core-1.example:7101").as_deref(),
            Ok("core-1.example:7101")
        );
        for (address, reason) in [
            (
                "core-1.example",
                "the value of `nodes[0].advertise` is invalid: `core-1.example` is not an address",
            ),
            ("0.0.0.0:7101", "others cannot reach core node 1 at 0.0.0.0:7101"),
        ] {
            let refused = advertising(address).expect_err("refused");
            assert!(refused.what.contains(reason), "{refused}");
        }
    }

    /// Only Linux allows several workers, and a directory for files excludes their URL.
    fn with_all_settings(example: &str) -> String {
        let text = uncommented(example).replace("workers = 4", "workers = 1");
        let text = text.replace("directory = \"files\"\n", "");
        // The text is parsed thousands of times, and most of it is comments.
        let lines = text
            .lines()
            .map(|line| if line.starts_with('#') { "#" } else { line });
        lines.collect::<Vec<_>>().join("\n")
    }

    /// Each setting's line index, table and key.
    fn settings(text: &str) -> Vec<(usize, &str, &str)> {
        let (mut table, mut found) = ("", Vec::new());
        for (index, line) in text
            .lines()
            .enumerate()
            .filter(|(_, line)| !line.starts_with('#'))
        {
            match line.split_once(" = ") {
                Some((key, _)) => found.push((index, table, key)),
                None if line.starts_with('[') => table = line.trim_matches(['[', ']']),
                None => {}
            }
        }
        found
    }

    /// As many of [`VALUES`] as this profile has time for.
    fn values() -> impl Iterator<Item = &'static str> {
        VALUES
            .into_iter()
            .take(throng_tools::cases(VALUES.len() as u32) as usize)
    }

    /// Whether an error may be about another setting, which depends on this one.
    fn has_dependents(table: &str, key: &str) -> bool {
        table == "timings" || ["id", "region", "memory_bytes"].contains(&key)
    }

    #[test]
    fn every_wrong_value_in_a_file_is_reported_with_its_key_and_its_line() {
        for example in [CORE.as_str(), GATEWAY.as_str()] {
            let text = with_all_settings(example);
            assert_eq!(validate(example, text.as_bytes(), &Overlay::default()), Ok(()));
            for (index, table, key) in settings(&text) {
                for value in values() {
                    let mut lines = text.lines().collect::<Vec<_>>();
                    let setting = format!("{key} = {value}");
                    lines[index] = &setting;
                    let saved = lines.join("\n");
                    let Err(failure) = validate(example, saved.as_bytes(), &Overlay::default()) else {
                        assert_ne!(value, VALUES[0], "{table}.{key}");
                        continue;
                    };
                    let is_named = failure.what.contains(table) && failure.what.contains(key);
                    let is_located = failure.place.ends_with(&format!("node.toml, line {}", index + 1));
                    let is_exempt = value != VALUES[0] && has_dependents(table, key);
                    assert!((is_named && is_located) || is_exempt, "{setting}: {failure}");
                    assert_eq!(failure.exit, Exit::Usage, "{setting}: {failure}");
                }
            }
        }
    }

    #[test]
    fn every_wrong_value_in_a_variable_is_reported_with_its_key_and_the_variable() {
        for example in [CORE.as_str(), GATEWAY.as_str()] {
            let text = with_all_settings(example);
            for (_, table, key) in settings(&text) {
                let path = format!("{table}.{key}");
                let path = path.trim_start_matches('.');
                let name = path.replace('.', "_").to_uppercase();
                for value in values() {
                    let (name, overlay) = variable(example, &name, value.trim_matches('"'));
                    if let Err(failure) = validate(example, text.as_bytes(), &overlay) {
                        let is_named = failure.what.contains(path) && failure.place.ends_with(&name);
                        assert!(
                            is_named || has_dependents(table, key),
                            "{name}={value}: {failure}"
                        );
                        assert_eq!(failure.exit, Exit::Usage, "{name}={value}: {failure}");
                    }
                }
            }
        }
    }

    #[test]
    fn nodes_that_share_a_file_can_differ_in_their_roles_but_not_in_their_apps() {
        for (name, value, role) in [
            ("PLANES", r#"["session"]"#, "session"),
            ("POOL", "gold", "pool gold"),
        ] {
            let parsed = read(CORE.as_bytes())
                .and_then(|text| text.parse::<CoreFile>(&variable(&CORE, name, value).1));
            assert_eq!(parsed.expect(name).0.settings.role().to_string(), role);
        }
        for (value, message) in [("[]", "apps is empty"), (r#"["demo"]"#, "would redirect")] {
            let (_, overlay) = variable(&GATEWAY, "APPS", value);
            let failure = validate(&GATEWAY, GATEWAY.as_bytes(), &overlay).expect_err(value);
            assert!(failure.what.contains(message), "{failure}");
        }
    }

    #[test]
    fn values_that_parse_and_cannot_work_are_refused() {
        for (example, key, value, message) in [
            (
                CORE.as_str(),
                "cluster",
                "Office",
                "the value of `cluster` is invalid",
            ),
            (
                CORE.as_str(),
                "shards.replicas",
                "0",
                "shards.replicas must be 1 or more",
            ),
            (
                CORE.as_str(),
                "group_limits.targets",
                "301",
                "group_limits.targets is 301",
            ),
            (
                CORE.as_str(),
                "timings.election_max_ms",
                "400",
                "timings.election_max_ms is 400",
            ),
            (
                CORE.as_str(),
                "leaders.prefer",
                "[9]",
                "leaders.prefer names core node 9",
            ),
            (
                GATEWAY.as_str(),
                "cluster",
                "a.b",
                "the value of `cluster` is invalid",
            ),
            (GATEWAY.as_str(), "workers", "0", "workers must be"),
            (
                GATEWAY.as_str(),
                "handshakes.timeout_ms",
                "0",
                "handshakes.timeout_ms must be",
            ),
            (
                GATEWAY.as_str(),
                "proxy_protocol_from",
                r#"["::1", "lb"]"#,
                "proxy_protocol_from[1] is invalid",
            ),
        ] {
            let mut overlay = Overlay::default();
            overlay.flag(key, value);
            let failure = validate(example, example.as_bytes(), &overlay).expect_err(key);
            assert!(failure.what.starts_with(message), "{failure}");
            assert_eq!(failure.place, format!("--set {key}"));
        }
        let large_id = CORE.replace("id = 2", "id = 281474976710656");
        let failure =
            validate(CORE.as_str(), large_id.as_bytes(), &Overlay::default()).expect_err("too large");
        assert!(failure.what.contains("`nodes[1].id`"), "{failure}");
    }

    #[test]
    fn wrong_settings_of_events_and_files_are_refused_without_showing_a_secret() {
        for (key, value, message) in [
            (
                "webhooks.allow_origins",
                r#"["https://*.example.com"]"#,
                "a wildcard",
            ),
            (
                "webhooks.allow_origins",
                r#"["http://a", "http://b/hidden"]"#,
                "allow_origins[1]",
            ),
            ("events.retention_seconds", "259200000", "must be 1 to 7776000"),
            ("files.url", "s3://hidden/", "s3://BUCKET/PREFIX"),
            ("files.bytes_max", "0", "must be 1 to"),
            ("files.second_deletion_after_s", "300", "must exceed"),
            (
                "webhooks.proxy",
                "socks5://user:hidden@proxy",
                "must start with http://",
            ),
        ] {
            let mut overlay = Overlay::default();
            overlay.flag(key, value);
            let failure = validate(CORE.as_str(), CORE.as_bytes(), &overlay).expect_err(value);
            assert!(
                failure.what.contains(message) && !failure.to_string().contains("hidden"),
                "{failure}"
            );
        }
    }

    #[test]
    fn a_conflict_between_a_variable_and_the_file_names_the_variable() {
        for (example, name, value) in [
            (GATEWAY.as_str(), "ID", "9"),
            (CORE.as_str(), "ID", "9"),
            (CORE.as_str(), "TIMINGS_ELECTION_MIN_MS", "9000"),
        ] {
            let (name, overlay) = variable(example, name, value);
            let failure = validate(example, example.as_bytes(), &overlay).expect_err(&name);
            assert!(failure.to_string().contains(&name), "{failure}");
        }
    }

    #[test]
    fn common_toml_mistakes_get_specific_advice() {
        let hint = |text: &str| {
            let refused = validate(GATEWAY.as_str(), text.as_bytes(), &Overlay::default());
            refused.expect_err(text).next
        };
        assert!(hint("[[nodes]]\nproxy_protocol_from = []").contains("above the first table"));
        assert!(hint("[[nodes]]\nadr = 1").contains("did you mean `nodes.addr`"));
        for bare in ["cluster = throng", "[[nodes]]\naddr = 10.0.0.1:7101 # \"first\""] {
            assert!(hint(bare).contains("needs quotes"), "{bare}");
        }
        assert!(!hint("id = 1\nid = 2").contains("quotes"));
    }

    #[test]
    fn a_file_of_the_other_kind_is_refused_with_its_command() {
        for (kind, file, nodes, command) in [
            (
                CORE.as_str(),
                GATEWAY.as_str(),
                "edges",
                "use it with `throng gateway`",
            ),
            (
                GATEWAY.as_str(),
                CORE.as_str(),
                "core nodes",
                "use it with `throng core`",
            ),
        ] {
            let failure = validate(kind, file.as_bytes(), &Overlay::default()).expect_err(nodes);
            assert_eq!(failure.what, format!("the file is a configuration for {nodes}"));
            assert!(failure.next.starts_with(command), "{failure}");
        }
    }

    #[test]
    fn an_error_and_its_advice_fit_the_key() {
        let heartbeat = "heartbeat_ms = 150";
        let cluster = "cluster = \"throng\"";
        for (right, wrong, part) in [
            (heartbeat, "heartbeat_ms = 150ms", "write an integer, such as 150"),
            (
                heartbeat,
                "heartbeat_ms = 500",
                "next: adjust the values of `timings`",
            ),
            (heartbeat, "heartbeat_ms = -1", "expected a non-negative integer"),
            (
                "check = true",
                "check = True",
                "write true or false, in lowercase",
            ),
            (cluster, "cluster = throng", "`cluster` is not valid TOML"),
            (
                cluster,
                "heartbeat_ms = 1",
                "did you mean `timings.heartbeat_ms`?",
            ),
            (cluster, "dependencies = 1", "next: remove it;"),
            ("id = 1", "", "pass `--id`"),
            ("[[nodes]]", "[nodes]", "with `[[nodes]]`, in double brackets"),
            ("[leaders]", "[leaders]\nprefer = 1", "expected a list"),
        ] {
            let text = CORE.replacen(&format!("\n{right}\n"), &format!("\n{wrong}\n"), 1);
            let failure = validate(CORE.as_str(), text.as_bytes(), &Overlay::default()).expect_err(wrong);
            assert!(failure.to_string().contains(part), "{wrong}: {failure}");
        }
    }

    #[test]
    fn only_a_network_of_all_addresses_is_warned_of() {
        let warns = |text: &str| is_catch_all(text.parse().expect("a network"));
        assert!(
            ["0.0.0.0/0", "10.0.0.0/0", "::/0", "::ffff:0.0.0.0/96"]
                .into_iter()
                .all(warns)
        );
        assert!(!["0.0.0.0/1", "10.0.0.7", "::/1"].into_iter().any(warns));
    }

    #[test]
    fn a_file_from_a_windows_editor_works_and_its_errors_have_the_same_line() {
        let encodings: [fn(&str) -> Vec<u8>; 3] = [
            |text| text.as_bytes().to_vec(),
            |text| text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            |text| text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        ];
        let line = CORE
            .lines()
            .position(|line| line == "message = 3")
            .expect("there")
            + 1;
        let text = format!("\u{feff}{}", CORE.replace('\n', "\r\n"));
        for encode in encodings {
            assert_eq!(
                validate(CORE.as_str(), &encode(&text), &Overlay::default()),
                Ok(())
            );
            let wrong = encode(&text.replace("message = 3", "message = 0"));
            let failure = validate(CORE.as_str(), &wrong, &Overlay::default()).expect_err("refused");
            assert!(failure.place.ends_with(&format!("line {line}")), "{failure}");
        }
    }

    #[test]
    fn a_failure_about_a_configured_path_names_its_key() {
        let tls = TlsFiles {
            cert: Some("/etc/node.pem".into()),
            ..TlsFiles::default()
        };
        let mut overlay = Overlay::default();
        overlay.flag("tls.cert", "/etc/node.pem");
        overlay.flag("data", "/data");
        let text = read(CORE.as_bytes()).expect("readable");
        let (_, sources) = text.parse::<CoreFile>(&overlay).expect("valid");
        let reason = |location| {
            annotate_path(
                Failure::new("failed", location, ""),
                &sources,
                &tls,
                Some("/data".into()),
            )
            .why
        };
        assert_eq!(
            reason("/etc/node.pem").as_deref(),
            Some("the path is set by `tls.cert` (--set tls.cert)")
        );
        assert_eq!(
            reason("/data/store").as_deref(),
            Some("the path is set by `data` (--set data)")
        );
        assert_eq!(reason("/database"), None);
    }
}
