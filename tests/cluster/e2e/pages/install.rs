//! The install guide, from the first start through unread counts to the replacement of a dead machine.
//!
//! Each machine is a directory and a loopback address. The guide's `throng` commands run as printed, with those substituted, and
//! `systemctl` is simulated by running the units' `ExecStart`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Instant;

use serde_json::{Value, json};
use throng_cluster::process::Running;

use super::page::{self, Example};
use super::shown;
use crate::{START, pause, throng};

const CORE_UNIT: &str = include_str!("../../../../deploy/systemd/throng-core@.service");
const EDGE_UNIT: &str = include_str!("../../../../deploy/systemd/throng-edge@.service");

struct Site {
    /// The running processes, by machine.
    running: BTreeMap<u8, Vec<Running>>,
    dir: tempfile::TempDir,
}

impl Site {
    fn state(&self, machine: u8) -> PathBuf {
        self.dir.path().join(format!("machine-{machine}"))
    }

    /// Substitutes a machine's paths, loopback addresses that only this process uses, and an unprivileged port for 443.
    fn on(&self, machine: u8, text: &str) -> String {
        let [_, _, high, low] = std::process::id().to_be_bytes();
        let (state, operator) = (self.state(machine), self.dir.path().join("operator"));
        text.replace("10.0.0.", &format!("127.{}.{low}.", 128 | high))
            .replace(":443", ":8443")
            .replace("/var/lib/throng", &state.display().to_string())
            .replace("/etc/throng", &state.display().to_string())
            .replace("/root/throng", &operator.display().to_string())
    }

    /// Installs the package's configurations with the listed machines, and the CA of the first one.
    fn install(&self, machine: u8, machines: u8) {
        fs::create_dir(self.state(machine)).expect("made");
        for kind in ["core", "gateway"] {
            let example = throng().run(["config", kind]).expect("it runs").stdout;
            let example = String::from_utf8(example).expect("text");
            let (head, _) = example.split_once("\n[[").expect("a list of nodes");
            let mut lines = vec![
                head.replace("throng-data-by-hand", "/var/lib/throng")
                    .replace("throng-data", "/var/lib/throng"),
            ];
            for id in 1..=machines {
                lines.push(format!("[[nodes]]\nid = {id}\naddr = \"10.0.0.{id}:7101\""));
                lines.push(match kind {
                    "core" => format!("observe = \"10.0.0.{id}:7201\"\nserver_api = \"10.0.0.{id}:7401\""),
                    _ => format!("[[edges]]\nid = {id}\nlisten = \"10.0.0.{id}:7443\"\nweb_socket = \"10.0.0.{id}:443\""),
                });
            }
            let path = self.state(machine).join(format!("{kind}.toml"));
            fs::write(path, self.on(machine, &lines.join("\n"))).expect("written");
        }
        if machine > 1 {
            let mut copy = Command::new("cp");
            copy.arg("-a")
                .arg(self.state(1).join("tls"))
                .arg(self.state(machine));
            assert!(copy.status().expect("cp runs").success());
        }
    }

    /// Simulates a `systemctl enable --now` of the guide on a machine, with that machine's id.
    fn enable(&mut self, machine: u8, example: &Example) {
        for unit in example.commands.split_whitespace().skip(3) {
            let unit = match unit.split_once('@') {
                Some(("throng-core", _)) => CORE_UNIT,
                Some(("throng-edge", _)) => EDGE_UNIT,
                _ => panic!("the package has no unit {unit}"),
            };
            let start = unit
                .lines()
                .find_map(|line| line.strip_prefix("ExecStart=/usr/bin/throng "));
            let start = self
                .on(machine, start.expect("a command"))
                .replace("%i", &machine.to_string());
            let mut process = throng().start(start.split(' ')).expect("it starts");
            // By then it has written its certificates, which the next machine copies.
            process.wait_for_line("ready", START).expect("it listens");
            self.running.entry(machine).or_default().push(process);
        }
    }

    /// Runs commands on the first machine.
    fn shell(&self, commands: &str) -> Output {
        let script = format!("throng() {{ \"$BINARY\" \"$@\"; }}\n{}", self.on(1, commands));
        let mut shell = Command::new("sh");
        shell.args(["-e", "-c", &script]).env("BINARY", throng().path());
        shell.output().expect("a shell")
    }

    /// Runs commands that must succeed, and returns their output.
    fn output(&self, commands: &str) -> String {
        let output = self.shell(commands);
        assert!(output.status.success(), "{commands}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    }

    /// Checks that `adopt` has derived the WebSocket URLs, that `add` adds them to a file without any, and that both keep other URLs.
    fn check_web_sockets(&self, adopt: &Example, add: &Example) {
        let path = self.dir.path().join("operator/cluster.json");
        let read = || serde_json::from_slice::<Value>(&fs::read(&path).expect("readable")).expect("JSON");
        let mut expected = [1, 2, 3]
            .map(|id| self.on(1, &format!("ws://10.0.0.{id}:443/")))
            .to_vec();
        let mut file = read();
        let derived = file.as_object_mut().expect("an object").remove("web_sockets");
        assert_eq!(derived, Some(json!(expected)));
        fs::write(&path, file.to_string()).expect("written");
        self.output("throng ctl node refresh --cluster /root/throng --web-socket wss://chat.example");
        expected.insert(0, "wss://chat.example/".to_owned());
        for step in [add, adopt] {
            self.output(&step.commands);
            assert_eq!(read()["web_sockets"], json!(expected));
        }
    }
}

#[test]
fn the_install_guide_leads_to_unread_counts_and_survives_a_lost_machine() {
    if !throng_tools::on_linux("loopback addresses other than 127.0.0.1") {
        return;
    }
    let pages = page::all(Path::new(env!("CARGO_MANIFEST_DIR")));
    let guide = pages.iter().find(|page| page.path == "docs/operate/install.md");
    let steps = guide.expect("the guide").examples.iter();
    let steps: Vec<&Example> = steps
        .filter(|step| step.commands.contains("systemctl") || step.commands.contains("/root/throng"))
        .collect();
    let [start, adopt, check, add_urls, start_new, replace] = steps[..] else {
        panic!("the guide has other steps: {steps:#?}")
    };
    let mut site = Site {
        running: BTreeMap::new(),
        dir: tempfile::tempdir().expect("a directory"),
    };
    for machine in 1..=3 {
        site.install(machine, 3);
        site.enable(machine, start);
    }
    site.output(&adopt.commands);
    let assert_unread = |printed: String| {
        let answer = serde_json::from_str(printed.lines().last().expect("an answer")).expect("JSON");
        let expected = shown::read(check.answer.as_deref().expect("the guide shows the answer"));
        assert!(shown::is_match(&expected, &answer), "{printed}");
    };
    assert_unread(site.output(&check.commands));
    site.check_web_sockets(adopt, add_urls);

    let path = site.dir.path().join("operator/cluster.json");
    let first_file = fs::read_to_string(&path).expect("readable");
    site.running.remove(&3);
    site.install(4, 4);
    site.enable(4, start_new);
    let command = replace.commands.lines().next().expect("a command");
    let began = Instant::now();
    while !site.shell(&format!("{command} --dry-run")).status.success() {
        assert!(began.elapsed() < START, "the shards elect no leaders");
        pause();
    }
    site.output(&replace.commands);
    assert!(site.output(command).ends_with("nothing was changed\n"));
    let file = fs::read_to_string(&path).expect("readable");
    for address in ["https://10.0.0.4:7401", "10.0.0.4:7201", "wss://chat.example/"] {
        assert!(file.contains(&site.on(1, address)), "{address} in {file}");
    }

    // Another operator's file predates the change, and none of its Server APIs works any more.
    let outdated = first_file.replace(":7401", ":7402");
    fs::write(&path, &outdated).expect("written");
    let status = site.output("throng ctl status --cluster /root/throng");
    assert!(
        status.contains("\ncore-4 ") && status.contains("not in the cluster: core-3"),
        "{status}"
    );
    assert_unread(site.output(check.commands.lines().last().expect("the query")));
    assert_eq!(fs::read_to_string(&path).expect("readable"), outdated);
}
