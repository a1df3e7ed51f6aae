//! Runs the examples of docs/backend/tokens.md verbatim, and checks that a real edge accepts their tokens.

use std::path::Path;
use std::process::Command;

use throng_cluster::sdk::connect_with;

use crate::python::present;
use crate::support::{Cluster, Finished, Room};
use crate::up;

const PAGE: &str = include_str!("../../../docs/backend/tokens.md");

/// An example of the page, and how to run it.
struct Example {
    /// The language tag of its code block.
    language: &'static str,
    /// The file name that the page gives it.
    file: &'static str,
    /// The command, to which the file name is appended.
    run: &'static [&'static str],
    /// The argument that makes the command print its version.
    version: &'static str,
}

const EXAMPLES: &[Example] = &[
    Example {
        language: "js",
        file: "token.mjs",
        run: &["node"],
        version: "--version",
    },
    Example {
        language: "python",
        file: "token_for_ann.py",
        run: &["python3"],
        version: "--version",
    },
    Example {
        language: "go",
        file: "token.go",
        run: &["go", "run"],
        version: "version",
    },
    Example {
        language: "php",
        file: "token.php",
        run: &["php"],
        version: "--version",
    },
];

impl Example {
    fn text(&self) -> &'static str {
        assert!(
            PAGE.contains(&format!("(`{}`)", self.file)),
            "the page names {}",
            self.file
        );
        let (_, rest) = PAGE
            .split_once(&format!("```{}\n", self.language))
            .expect("the page has a block of it");
        rest.split_once("```").expect("its end").0
    }

    /// Runs the example next to `throng-data`, and returns its token. `None` if the language is not installed.
    fn token(&self, dir: &Path) -> Option<String> {
        let tool = self.run[0];
        present(tool, Command::new(tool).arg(self.version).output())?;
        std::fs::write(dir.join(self.file), self.text()).expect("written");
        let mut command = Command::new(tool);
        command.args(&self.run[1..]).arg(self.file).current_dir(dir);
        Some(Finished::of(&mut command).ok().trim_end().to_owned())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_accepts_the_token_of_each_example_in_the_manual() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("throng-data");
    let _system = up(&data, 1);
    // pages.rs runs the shell blocks, and checks their responses.
    let fences = |language: &str| PAGE.matches(&format!("\n```{language}\n")).count();
    let programs = fences("") - fences("sh") - fences("json") - fences("mermaid");
    assert_eq!(programs, EXAMPLES.len(), "every program of the page is run");
    for example in EXAMPLES {
        let Some(token) = example.token(dir.path()) else {
            continue;
        };
        let ann = connect_with(&data, token, 0).await.expect(example.file);
        // Every token is for Ann, so she can create her group again and send to it.
        Room::create("town", &ann, &[])
            .await
            .send(&ann, example.file)
            .await;
        ann.close().await;
    }
}

#[test]
fn the_token_command_refuses_an_invalid_user_or_lifetime() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = serde_json::json!({
        "edges": [], "server_api": null, "ca_cert": "ca.pem", "app_id": "demo", "app_secret": "0".repeat(64),
        "cluster": "throng", "tls": "tls", "nodes": [],
    });
    let cluster = Cluster::with_file(dir.path(), &file);
    for (user, seconds, words) in [
        ("ann", "90000", "1 to 86400"),
        ("ann", "0", "1 to 86400"),
        ("", "60", "at least 1 byte"),
    ] {
        let refused = cluster.run(&["token", "--user", user, "--seconds", seconds]);
        assert_eq!(refused.prints(2, words).stdout, "");
    }
}
