//! The search for members by name on one core node, against a model. docs/develop/testing.md describes the checks and their thresholds.

mod model;

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Error, Result, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use hyper::Method;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use throng_harness::api::Api;
use throng_harness::cluster_file::ClusterFile;

use self::model::{FIXED, Person, capitalize, fold, is_han};
use crate::ctl::Ctl;
use crate::deployment::eventually;
use crate::process::Binary;
use crate::single_node::Node;
use crate::upgrade::released::Released;
use crate::{clean_up, progress, storage};

/// Only settings that the baseline has too.
const SETTINGS: &str =
    "[shards]\nmanagement = 4\nmessage = 1\nsession = 1\n[search]\nengine = 'none'\n[storage]\n";

/// 0.2.0, which has no index of names.
const BASELINE: &str = "23fac94";

const RECORDS_READ: &str = "throng_core_records_read_total";

/// The group of all users.
const TOWN: &str = "town";

/// The prefixes of each check.
const PREFIXES: usize = 200;

/// The default size of a page of matches.
const PAGE: usize = 20;

/// The most profiles of a request.
const PROFILE_BATCH: usize = 100;

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    pub binary: Binary,
    /// The build that the import is compared with; `None` for the cached release.
    pub baseline: Option<Binary>,
    /// At least 1,000.
    pub members: usize,
    /// The share of users with a display name.
    pub named_percent: u32,
    /// The timed imports of each build.
    pub import_rounds: usize,
    pub seed: u64,
    /// The parent directory of the nodes.
    pub dir: PathBuf,
}

/// The result of a run. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub figures: BTreeMap<&'static str, f64>,
    /// The figures over their thresholds, which are meant for the default size on an idle machine.
    pub misses: Vec<String>,
    /// The wrong answers.
    pub violations: Vec<String>,
}

impl Report {
    pub fn holds(&self) -> bool {
        self.misses.is_empty() && self.violations.is_empty()
    }

    /// Records a figure, and prints it at once: a large run takes long.
    fn note(&mut self, name: &'static str, value: f64) {
        progress(format_args!("{name} {value:.3}"));
        self.figures.insert(name, value);
    }

    fn measure(&mut self, name: &'static str, value: f64, max: f64) {
        self.note(name, value);
        self.misses
            .extend((value > max).then(|| format!("{name} is {value:.3}, over {max}")));
    }
}

/// A page of members, or of matches.
#[derive(Debug, Deserialize)]
struct Page {
    members: Vec<Member>,
    next: Option<String>,
    #[serde(default)]
    incomplete: bool,
}

#[derive(Debug, Deserialize)]
struct Member {
    user: String,
    user_number: u64,
    #[serde(default)]
    display_name: String,
}

struct Stage {
    node: Node,
    ctl: Ctl,
    api: Api,
}

/// Runs all checks. An error means that they could not be carried out.
pub async fn run(orders: &Orders) -> Result<Report> {
    let (dir, mut report) = (orders.dir.join("member-search"), Report::default());
    let mut people = model::people(orders.members, orders.named_percent, orders.seed);
    if orders.import_rounds > 0 {
        compare_imports(
            orders,
            &dir.join("import"),
            &people[..orders.members / 5],
            &mut report,
        )
        .await?;
    }
    let stage = Stage::start(&orders.binary, &dir).await?;
    let random = &mut StdRng::seed_from_u64(orders.seed);

    let tenth = orders.members / 10;
    let kinds: [fn(&str) -> bool; 4] = [
        |text| text.contains(is_han),
        |text| !text.is_ascii() && !text.contains(is_han),
        |_| true,
        |_| true,
    ];
    let early = Vec::from_iter(&people[..tenth]);
    let prefixes =
        Vec::from_iter((0..PREFIXES).map(|turn| model::prefix(&early, random, kinds[turn % kinds.len()])));
    let mut records = Vec::new();
    for (figure, added) in [
        ("records_per_search_at_tenth", 0..tenth),
        ("records_per_search", tenth..orders.members),
    ] {
        let size = added.end;
        stage.load(&mut people[added]).await?;
        let before = stage.node.count(RECORDS_READ).await?;
        let pages = stage.search_all(TOWN, &prefixes).await?;
        let read = (stage.node.count(RECORDS_READ).await? - before) as f64 / PREFIXES as f64;
        report.note(figure, read);
        records.push(read);
        report
            .violations
            .extend(compare(&Vec::from_iter(&people[..size]), &pages, true));
    }
    report.measure("records_ratio", records[1] / records[0], 2.0);

    for (figure, share) in [("short_percent_in_200th", 200), ("short_percent_in_20th", 20)] {
        let (group, members) = (
            format!("club-{share}"),
            Vec::from_iter(people.iter().step_by(share)),
        );
        stage
            .import(
                &group,
                &Vec::from_iter(members.iter().map(|member| member.user.clone())),
            )
            .await?;
        let has_three = |text: &str| text.chars().count() == 3 && !text.contains(is_han);
        let prefixes = Vec::from_iter((0..PREFIXES).map(|_| model::prefix(&members, random, has_three)));
        let pages = stage.search_all(&group, &prefixes).await?;
        let short = pages
            .iter()
            .filter(|(_, page)| page.incomplete && page.members.len() < PAGE);
        report.measure(figure, 100.0 * short.count() as f64 / PREFIXES as f64, 5.0);
        report.violations.extend(compare(&members, &pages, false));
    }
    let changed = stage.change_members(&mut report).await;
    report
        .violations
        .extend(changed.err().map(|error| format!("{error:#}")));
    drop(stage);
    clean_up(&dir, report.violations.is_empty())?;
    Ok(report)
}

/// Describes the pages that differ from the model. Unless `is_exact`, an incomplete page may have any of the matches.
fn compare(members: &[&Person], pages: &[(&str, Page)], is_exact: bool) -> Vec<String> {
    let mut wrong = Vec::new();
    for (prefix, page) in pages {
        let matches = model::search(members, prefix);
        let all = matches.iter().map(|person| (&person.user, &person.display_name));
        let expected = Vec::from_iter(all.clone().take(PAGE));
        let found = Vec::from_iter(
            page.members
                .iter()
                .map(|member| (&member.user, &member.display_name)),
        );
        let agrees = match page.incomplete && !is_exact {
            true => found
                .iter()
                .all(|member| all.clone().any(|matching| matching == *member)),
            false => found == expected && page.incomplete == (matches.len() > PAGE),
        };
        if !agrees {
            let (size, incomplete) = (members.len(), page.incomplete);
            wrong.push(format!(
                "`{prefix}` among {size} finds {found:?} (incomplete: {incomplete}) instead of {expected:?}"
            ));
        }
    }
    wrong
}

/// Times imports into new nodes. The builds take turns, so that the machine's other load affects both alike.
async fn compare_imports(orders: &Orders, dir: &Path, people: &[Person], report: &mut Report) -> Result<()> {
    let baseline = match &orders.baseline {
        Some(binary) => binary.clone(),
        None => Released::optimised(BASELINE.parse().map_err(Error::msg)?)?.binary,
    };
    // A name with a capital costs an index entry.
    let mut users = Vec::from_iter(people.iter().map(|person| fold(&person.user)));
    users
        .iter_mut()
        .skip(1)
        .step_by(2)
        .for_each(|user| *user = capitalize(user));
    let mut seconds = [Vec::new(), Vec::new()];
    for round in 0..orders.import_rounds {
        for build in [round % 2, 1 - round % 2] {
            let stage = Stage::start([&baseline, &orders.binary][build], dir).await?;
            seconds[build].push(stage.import(TOWN, &users).await?);
            drop(stage);
            clean_up(dir, true)?;
        }
    }
    let [old, new] = seconds.map(|mut seconds| {
        seconds.sort_by(f64::total_cmp);
        seconds[seconds.len() / 2]
    });
    report.note("baseline_import_s", old);
    report.note("import_s", new);
    report.measure("import_ratio", new / old, 1.25);
    Ok(())
}

impl Stage {
    async fn start(binary: &Binary, dir: &Path) -> Result<Self> {
        let (node, ctl) = Node::found(binary, dir, SETTINGS).await?;
        let api = Api::of(&ClusterFile::read(&ctl.cluster)?)?;
        Ok(Self { node, ctl, api })
    }

    /// Repeats an idempotent call until it succeeds.
    async fn call(&self, method: Method, path: &str, body: Value) -> Result<String> {
        eventually(async || self.api.request(method.clone(), path, body.clone()).await).await
    }

    async fn page(&self, path: &str) -> Result<Page> {
        Ok(serde_json::from_str(
            &self.api.request(Method::GET, path, Value::Null).await?,
        )?)
    }

    /// Creates a group unless it exists, runs `ctl members import`, and returns the seconds which that takes.
    async fn import(&self, group: &str, users: &[String]) -> Result<f64> {
        self.call(
            Method::PUT,
            &format!("groups/{group}"),
            json!({"creator": FIXED[0].0}),
        )
        .await?;
        let began = Instant::now();
        self.ctl.import(group, users).await?;
        Ok(began.elapsed().as_secs_f64())
    }

    /// Adds people to the town with their display names, and learns their numbers.
    async fn load(&self, people: &mut [Person]) -> Result<()> {
        progress(format_args!("adding {} members", people.len()));
        self.import(
            TOWN,
            &Vec::from_iter(people.iter().map(|person| person.user.clone())),
        )
        .await?;
        let named = Vec::from_iter(people.iter().filter(|person| !person.display_name.is_empty()));
        progress(format_args!("setting {} display names", named.len()));
        let patches = named.chunks(PROFILE_BATCH).map(|batch| {
            let profiles = batch
                .iter()
                .map(|person| json!({"user": person.user, "display_name": person.display_name}));
            self.call(
                Method::PATCH,
                "profiles",
                json!({"profiles": Vec::from_iter(profiles)}),
            )
        });
        stream::iter(patches)
            .buffer_unordered(8)
            .map_ok(drop)
            .try_collect::<()>()
            .await?;

        let (mut numbers, mut next) = (HashMap::new(), Some("0".to_owned()));
        while let Some(after) = next {
            let page = self.page(&format!("groups/{TOWN}/members?after={after}")).await?;
            numbers.extend(
                page.members
                    .into_iter()
                    .map(|member| (member.user, member.user_number)),
            );
            next = page.next;
        }
        for person in people {
            person.number = *numbers.get(&person.user).context("a user was not imported")?;
        }
        Ok(())
    }

    async fn search(&self, group: &str, prefix: &str) -> Result<Page> {
        let escaped = prefix.bytes().map(|byte| format!("%{byte:02X}"));
        self.page(&format!(
            "groups/{group}/member-search?prefix={}",
            String::from_iter(escaped)
        ))
        .await
    }

    async fn search_all<'a>(&self, group: &str, prefixes: &'a [String]) -> Result<Vec<(&'a str, Page)>> {
        let mut pages = Vec::new();
        for prefix in prefixes {
            pages.push((prefix.as_str(), self.search(group, prefix).await?));
        }
        Ok(pages)
    }

    /// Fails unless a prefix finds exactly these members of the town.
    async fn expect(&self, prefix: &str, users: &[&str]) -> Result<()> {
        let page = self.search(TOWN, prefix).await?;
        let is_right = page
            .members
            .iter()
            .map(|member| member.user.as_str())
            .eq(users.iter().copied());
        ensure!(
            is_right && !page.incomplete,
            "`{prefix}` finds {page:?} instead of {users:?}"
        );
        Ok(())
    }

    /// A Chinese given name and a new name are found, but not an old name, or a kicked or erased user.
    async fn change_members(&self, report: &mut Report) -> Result<()> {
        let [renamed, _, kicked, erased] = FIXED.map(|(user, _)| user);
        self.expect("小明", &[renamed]).await?;
        let (began, patch) = (Instant::now(), json!({"display_name": "Ming Qiu"}));
        self.call(Method::PATCH, &format!("users/{renamed}/profile"), patch)
            .await?;
        eventually(async || self.expect("qiu", &[renamed]).await).await?;
        report.measure("rename_s", began.elapsed().as_secs_f64(), 2.0);
        self.expect("小明", &[]).await?;

        self.expect("quux", &[kicked, erased]).await?;
        self.call(
            Method::DELETE,
            &format!("groups/{TOWN}/members/{kicked}"),
            Value::Null,
        )
        .await?;
        self.expect("quux", &[erased]).await?;
        self.call(Method::DELETE, &format!("users/{erased}"), Value::Null)
            .await?;
        storage::until_done(&self.api, &format!("users/{erased}/erasure")).await?;
        self.expect("quux", &[]).await
    }
}
