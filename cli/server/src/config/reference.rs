//! Generates the reference page docs/operate/settings.md, and tests that the committed page is current.
//!
//! `THRONG_WRITE_SETTINGS=1 cargo test-package throng-server reference` rewrites it.

use throng_protocol::settings::{Kind, Reload, Setting};

use super::schema::{Key, Schema, is_table};
use super::{CoreFile, GatewayFile, NodeFile};

/// Relative to the package root, which is the working directory of a test.
const PAGE: &str = "docs/operate/settings.md";

const INTRODUCTION: &str = r#"# Settings

<!-- Generated from the declarations of the settings. Rewrite it with: THRONG_WRITE_SETTINGS=1 cargo test-package throng-server reference -->

Every key of the configuration files of [core nodes](#core-node) and [edges](#edge). [Running nodes](nodes.md) shows how to start them.
`throng config` prints commented examples that start unchanged:

```sh
throng config core > core.toml
throng config gateway > gateway.toml
throng config check core.toml
```

## Files, variables and flags

A flag `--set key=value` overrides the environment variable, and the variable overrides the file. All processes of one kind can share
a file: `--id` selects the entry of a process.

* A file is TOML in UTF-8 or UTF-16, with or without a byte order mark, and with LF or CRLF line endings.
* Relative paths start at the working directory of the process.
* An unknown key is rejected with its line and the nearest known key. An invalid value is rejected with its full key, such as
  `nodes[1].addr`, and its line, variable or flag. The exit code is 2.
* In a variable or flag, write a list as in the file: `THRONG_GATEWAY_PROXY_PROTOCOL_FROM='["10.0.0.0/24"]'`. Only the file can set
  `[[nodes]]`, `[[edges]]` and `[[push.providers]]`.
* An empty variable counts as unset. The log warns of a `THRONG_CORE_…` or `THRONG_GATEWAY_…` variable that matches no key, and names
  the nearest one. `throng up` passes on only those of `[files]`, `[search]` and `storage.seal_…`.
* `TOKIO_WORKER_THREADS` sets the number of runtime threads, by default one per CPU core. The nodes of `throng up` share a machine, so
  each gets twice its share of the cores, and an edge has as many `workers` as threads. Set the variable for `up` to change both.

## Checking a file

`throng config check FILE` runs the validation of a start, with the same environment, `--id` and `--set`. It detects from the keys
whether the file is for core nodes or for edges. Run it before a restart or a reload, as the node's user and in its working directory.

* It checks the entry of every node in the file. With `--id` or the variable for `id`, a mistake that only stops another node is a warning.
* For the selected node, or else the first, it also loads the named certificate and secret files, and checks the data directory's owner.
* It creates no file, opens no port and resolves no host name. So it does not detect a port in use, an unknown host or a damaged store.
* The exit code is that of a start: 0 valid, 2 invalid, 3 a file cannot be read or a certificate or secret cannot be used. With `--json`, a valid
  file prints an object with `file`, `kind`, `id` and `nodes`.

## Reloading

On SIGHUP (`kill -HUP`), a node reads its file and its certificates again, without closing any connection. The log lists the settings
that were applied, those that need a restart, and the result for each certificate. Changed certificate files are reloaded without a signal.

| A change applies | Meaning |
|---|---|
| live | on SIGHUP |
| restart | at the next start of the process |
| live for others | on SIGHUP in the entries of other nodes, and at the next start in the node's own entry |
| new cluster | only when a cluster is created |

* As an exception, an edge closes the sessions of apps that `apps` no longer admits.
* An invalid file or certificate changes nothing: the previous values stay in use, and the log gives the reason.
* The environment and the flags of the process stay as they were at its start, and still override the file.
* `throng up` forwards the signal to its nodes. Closing a terminal also sends SIGHUP, which stops neither the nodes nor `throng up`.
"#;

fn page() -> String {
    let core = sections("Core node", &CoreFile::schema());
    let edge = sections("Edge", &GatewayFile::schema());
    format!("{INTRODUCTION}{core}{edge}")
}

/// One section for the top-level keys, and one for each table.
fn sections(title: &str, schema: &Schema) -> String {
    let keys = schema.keys();
    let mut text = format!(
        "\n## {title}\n\nThe file of `throng {} --config FILE`.\n",
        schema.command
    );
    text += &rows(schema, &keys, "");
    for Key { path, setting, .. } in keys.iter().filter(|key| is_table(key.setting)) {
        let description = setting.description.join(" ");
        text += &match setting.kind {
            Kind::Tables(_) => format!("\n### {title}: `[[{path}]]`\n\n{description}"),
            _ => format!("\n### {title}: `[{path}]`\n\n{description}"),
        };
        if setting.is_commented {
            text += &format!(" Optional; adding or removing it: {}.", applies(setting));
        } else if matches!(setting.kind, Kind::Tables(_)) && setting.reload == Reload::Live {
            text += " Entries can be added and removed on SIGHUP.";
        }
        text += "\n";
        text += &rows(schema, &keys, path);
    }
    text
}

/// The Markdown table of the values directly in `table`.
fn rows(schema: &Schema, keys: &[Key<'_>], table: &str) -> String {
    let is_inside = |key: &&Key<'_>| key.path.rsplit_once('.').map_or("", |(parent, _)| parent) == table;
    let values = keys.iter().filter(is_inside).filter(|key| !is_table(key.setting));
    let rows: String = values.map(|key| row(schema, key)).collect();
    match rows.is_empty() {
        true => rows,
        false => format!("\n| Key | Default | A change applies | Description |\n|---|---|---|---|\n{rows}"),
    }
}

fn row(schema: &Schema, key: &Key<'_>) -> String {
    let setting = key.setting;
    let default = match &setting.default {
        Some(default) => format!("`{default}`"),
        None if setting.is_required => "required".to_owned(),
        None => "unset".to_owned(),
    };
    let mut description = setting.description.join(" ").replace('|', "\\|");
    if let Some(example) = &setting.example {
        description += &format!(" Example: `{example}`.");
    }
    if key.can_override {
        description += &format!(" Variable: `{}`.", schema.variable(&key.path));
    }
    format!(
        "| `{}` | {default} | {} | {description} |\n",
        key.path,
        applies(setting)
    )
}

fn applies(setting: &Setting) -> &'static str {
    match setting.reload {
        Reload::Live | Reload::Certificate => "live",
        Reload::OtherNodes => "live for others",
        Reload::NewCluster => "new cluster",
        _ => "restart",
    }
}

#[test]
fn the_reference_page_is_current() {
    let page = page();
    let path = format!("{}/../../{PAGE}", env!("CARGO_MANIFEST_DIR"));
    if std::env::var_os("THRONG_WRITE_SETTINGS").is_some() {
        std::fs::write(&path, &page).expect("the page is written");
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        committed == page,
        "{PAGE} is out of date: run `THRONG_WRITE_SETTINGS=1 cargo test-package throng-server reference`"
    );
}
