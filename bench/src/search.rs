//! `throng-bench search`: searches of a long history equal a naive scan through faults, leak nothing, and are cheap.

mod history;
mod model;
mod opensearch;
mod stage;
mod text;

use std::cmp::Reverse;
use std::fmt::{self, Display};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::value_parser;
use http::Method;
use rand::seq::IndexedRandom as _;
use serde::Serialize;
use serde_json::{Value, json};
use throng_client::{Code, SearchHit, SearchQuery};
use throng_harness::process::succeed;
use tokio::time::{Instant, sleep, timeout};

use self::history::History;
use self::model::{INSIDER, INSIDERS, KICKED, OUTSIDER, PRIVATE, PUBLIC, Question, Row, SHORT, Shown};
use self::opensearch::OpenSearch;
use self::stage::{FRESHNESS, POLL, Stage, user};
use self::text::terms;
use crate::cluster::Program;
use crate::fanout::machine;
use crate::members::nodes::Nodes;
use crate::report::{Findings, Outcome, spread};

const QUERIES: usize = 500;

/// The queries after index files were damaged.
const QUERIES_AFTER_REPAIR: usize = 100;

const PRIVATE_MATCHES: usize = 10_000;

/// The figures with an upper limit, and whether it also applies to OpenSearch, whose speed is not throng's.
const LIMITS: [(&str, f64, bool); 8] = [
    ("wrong", 0.0, true),
    ("fresh_ms", FRESHNESS.as_millis() as f64, true),
    ("ack_ratio_stopped", 1.5, true),
    ("ack_ratio", 1.5, false),
    ("p95_ms", 100.0, false),
    ("time_ratio", 12.0, false),
    ("size_ratio", 12.0, false),
    ("memory_ratio", 2.0, false),
];

/// A text, the queries that find it, and one that does not.
const VECTORS: [(&str, &[&str], &str); 6] = [
    ("明天，去北京开会", &["北京", "京", "開會 明天"], "天去"),
    (
        "東京タワーへ行きます",
        &["タワー", "ﾀﾜｰ", "東京", "行き"],
        "タワ東",
    ),
    ("내일 서울에서 만나요", &["서울"], "울서"),
    ("Привет, МИР! Café", &["мир", "ПРИВ*", "cafe"], "прив"),
    (
        "ＲＥＰＯＲＴ　２０２７",
        &["report 2027", "＂ｒｅｐｏｒｔ 2027＂"],
        "\"2027 report\"",
    ),
    (
        "cats OR dogs near cats col",
        &["cats OR dogs", "NEAR(cats -dogs)", "col: ^dogs", "\"or dogs"],
        "cats OR mice",
    ),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
enum Engine {
    Sqlite,
    Opensearch,
}

/// The arguments of `throng-bench search`.
#[derive(Debug, clap::Args)]
pub struct SearchArgs {
    /// Messages in the history
    #[arg(long, default_value_t = 500_000, value_parser = value_parser!(u32).range(5_000..))]
    messages: u32,
    /// The engine; for `opensearch`, that program is started from the PATH
    #[arg(long, value_enum, default_value_t = Engine::Sqlite)]
    engine: Engine,
    /// Seed of the text, the changes and the queries
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// A command to run first, with OpenSearch's address in THRONG_TEST_OPENSEARCH_URL
    #[arg(last = true)]
    command: Vec<String>,
    #[command(flatten)]
    program: Program,
}

#[derive(Debug, Default, Serialize)]
struct Report {
    #[serde(flatten)]
    figures: Value,
    queries_checked: usize,
    /// The slowest page of any query, including prefixes and filters.
    slowest_ms: f64,
    #[serde(skip)]
    wrong: usize,
    #[serde(flatten)]
    findings: Findings,
}

/// The cost of indexing a history. Memory is that of all core nodes, and the size that of one replica of each shard.
#[derive(Debug, Serialize)]
struct Backfill {
    load_s: f64,
    index_s: f64,
    index_bytes: u64,
    idle_anonymous_bytes: u64,
    peak_anonymous_bytes: u64,
}

pub async fn run(args: SearchArgs) -> Result<Outcome> {
    let (began, mut report) = (Instant::now(), Report::default());
    let mut server = match args.engine {
        Engine::Sqlite => None,
        Engine::Opensearch => Some(OpenSearch::start().await?),
    };
    let url = server.as_ref().map(OpenSearch::url);
    if let [program, rest @ ..] = args.command.as_slice() {
        let url = url.as_ref().context("a command needs `--engine opensearch`")?;
        let output = succeed(
            Command::new(program)
                .args(rest)
                .env("THRONG_TEST_OPENSEARCH_URL", url),
        )?;
        eprint!("{output}");
    }
    let (_, tenth) = backfill(&args, url.as_deref(), args.messages / 10).await?;
    let (mut history, all) = backfill(&args, url.as_deref(), args.messages).await?;
    report.figures = json!({
        "messages": args.messages, "engine": args.engine, "seed": args.seed, "tenth": tenth, "all": all,
        "time_ratio": all.index_s / tenth.index_s, "size_ratio": all.index_bytes as f64 / tenth.index_bytes as f64,
        "memory_ratio": all.peak_anonymous_bytes as f64 / tenth.peak_anonymous_bytes as f64,
    });
    let history = &mut history;
    report.measure_acks(history, server.as_mut()).await?;
    report.measure_freshness(history).await?;
    history.change_through_kills().await?;
    history.send_special().await?;
    history.send(150, "", |n| (n % INSIDERS, SHORT)).await?;
    history.erase().await?;
    history.expire().await?;
    history.settle().await?;
    report.figures["p95_ms"] = report.compare_random(history, QUERIES).await?.into();
    report.check_paused(history).await?;
    report.check_private(history).await?;
    damage(history, args.engine).await?;
    report.compare_random(history, QUERIES_AFTER_REPAIR).await?;
    report.check_vectors(history).await?;

    report.figures["wrong"] = report.wrong.into();
    report.figures["wall_s"] = began.elapsed().as_secs_f64().into();
    for (name, max, is_for_both) in LIMITS {
        if let Some(value) = report
            .figures
            .get(name)
            .filter(|_| is_for_both || server.is_none())
        {
            report
                .findings
                .at_most(name, value.as_f64().unwrap_or(f64::NAN), max);
        }
    }
    Outcome::new(&report, report.findings.clone())
}

/// Loads a new cluster, and then turns search on.
async fn backfill(args: &SearchArgs, url: Option<&str>, messages: u32) -> Result<(History, Backfill)> {
    let stage = Stage::start(&args.program, url, &format!("bench{messages}")).await?;
    let (mut history, began) = (History::new(stage, args.seed), Instant::now());
    history.load(messages as usize).await?;
    let (load_s, cluster) = (began.elapsed().as_secs_f64(), &history.stage.cluster);
    eprintln!("{messages} messages loaded in {load_s:.0} s");
    // New processes have no freed memory from the load, which the indexer could reuse unnoticed.
    Nodes(cluster).await_quiet().await?;
    for node in &cluster.cores {
        cluster.restart(&node.id).await?;
    }
    cluster.ctl.spread_leaders().await?;
    Nodes(cluster).await_quiet().await?;
    let pids = cluster.pids()?.cores;
    let (idle, began) = (machine::anonymous(&pids)?, Instant::now());
    cluster
        .api
        .request(Method::PATCH, "settings", json!({"search": true}))
        .await?;
    let (mut peak, mut indexing) = (idle, Box::pin(history.stage.complete_indexes(messages as usize)));
    let indexes = loop {
        let outcome = timeout(POLL, &mut indexing).await;
        peak = peak.max(machine::anonymous(&pids)?);
        if let Ok(indexes) = outcome {
            break indexes?;
        }
    };
    drop(indexing);
    let backfill = Backfill {
        load_s,
        index_s: began.elapsed().as_secs_f64(),
        index_bytes: indexes
            .iter()
            .filter(|index| index.leader)
            .map(|index| index.bytes)
            .sum(),
        idle_anonymous_bytes: idle,
        peak_anonymous_bytes: peak,
    };
    eprintln!("{backfill:?}");
    Ok((history, backfill))
}

/// Destroys the two smallest indexes that have much of the history, and waits for their repair.
async fn damage(history: &History, engine: Engine) -> Result<()> {
    let mut indexes = history.settle().await?;
    indexes.retain(|index| index.leader && index.entries as usize > history.rows.len() / 50);
    indexes.sort_by_key(|index| index.entries);
    let [one, other] = indexes.first_chunk::<2>().context("one shard has all messages")?;
    if engine == Engine::Sqlite {
        history.stage.damage(one.shard, other.shard).await?;
    } else {
        let rebuild = ["search", "rebuild", "--shard", &one.shard.to_string()];
        history.stage.cluster.ctl.run(&rebuild).await?;
    }
    history.settle().await.map(drop)
}

fn shown(hit: &SearchHit) -> Shown {
    let mut found_by = terms(&String::from_utf8_lossy(&hit.message.entry.body));
    for file in &hit.message.annotations.attachments {
        found_by = format!("{found_by}|{}", terms(&file.name));
    }
    (hit.channel.to_string(), hit.position.seq, found_by)
}

impl Report {
    fn count(&mut self, is_right: bool, subject: impl Display) {
        self.queries_checked += 1;
        if !is_right {
            self.wrong += 1;
            eprintln!("WRONG: {subject}");
        }
    }

    /// Compares the pages of queries with the scan. Returns the latencies of the pages of whole words.
    async fn compare(&mut self, history: &mut History, questions: &[Question]) -> Result<Vec<f64>> {
        history.rows.sort_by_key(|row| Reverse(row.order));
        let mut latencies = Vec::new();
        for question in questions {
            let mut found: Vec<(Vec<Shown>, bool)> = Vec::new();
            for (page, latency) in history.stage.ask(question).await? {
                found.push((page.hits.iter().map(shown).collect(), page.next.is_some()));
                latencies.extend(question.is_of_whole_words().then_some(latency));
                self.slowest_ms = self.slowest_ms.max(latency);
            }
            let due = question.scan(&history.rows);
            let differing = found.iter().zip(&due).find(|(found, due)| found != due);
            self.count(
                found == due,
                format_args!("{question:?} gives, and should give: {differing:?}"),
            );
        }
        Ok(latencies)
    }

    /// Returns the p95 of whole words. Every other query aims at a removed, replaced, hidden or targeted text, or at a file.
    async fn compare_random(&mut self, history: &mut History, count: usize) -> Result<f64> {
        let (all, random) = (Vec::from_iter(&history.rows), &mut history.random);
        let mut special: Vec<&Row> = all.clone();
        special.retain(|row| row.is_gone || row.is_hidden || row.terms.contains('|'));
        let mut questions = Vec::new();
        for rows in [&all, &special].into_iter().cycle().take(count) {
            let row = rows.choose(random).context("no messages")?;
            questions.push(Question::about(row, random));
        }
        let mut latencies = self.compare(history, &questions).await?;
        latencies.sort_by(f64::total_cmp);
        Ok(latencies
            .get(latencies.len() * 95 / 100)
            .copied()
            .unwrap_or(f64::NAN))
    }

    /// The median ack latency with indexing, in turns with a paused indexer, and then with OpenSearch killed.
    async fn measure_acks(&mut self, history: &mut History, server: Option<&mut OpenSearch>) -> Result<()> {
        let (mut indexing, mut paused) = (Vec::new(), Vec::new());
        for _ in 0..3 {
            history.stage.pause(true).await?;
            paused.extend(history.pace().await?);
            history.stage.pause(false).await?;
            history.settle().await?;
            indexing.extend(history.pace().await?);
            history.settle().await?;
        }
        let (indexing, paused) = (spread(indexing).median, spread(paused).median);
        self.figures["ack_ms"] = json!({"indexing": indexing, "paused": paused});
        self.figures["ack_ratio"] = (indexing / paused).into();
        if let Some(server) = server {
            server.kill();
            self.figures["ack_ratio_stopped"] = (spread(history.pace().await?).median / paused).into();
            let Stage { clients, group, .. } = &history.stage;
            let page = clients[INSIDER].search(group, &SearchQuery::new("the")).await?;
            self.count(page.missing > 0, format_args!("without OpenSearch: {page:?}"));
            server.resume().await?;
        }
        history.settle().await.map(drop)
    }

    /// The longest time from a send to its hit.
    async fn measure_freshness(&mut self, history: &mut History) -> Result<()> {
        let mut longest = Duration::ZERO;
        for n in 0..20 {
            let (question, began) = (Question::words(INSIDER, &format!("fresh{n}")), Instant::now());
            history.rows.push(
                history
                    .stage
                    .send(INSIDER, n % SHORT, question.text.clone())
                    .await?,
            );
            while history.stage.ask(&question).await?[0].0.hits.is_empty() && began.elapsed() < 2 * FRESHNESS
            {
                sleep(POLL / 10).await;
            }
            longest = longest.max(began.elapsed());
        }
        self.figures["fresh_ms"] = (longest.as_secs_f64() * 1_000.0).into();
        Ok(())
    }

    /// A paused index still proposes recalled, replaced and expired messages.
    async fn check_paused(&mut self, history: &mut History) -> Result<()> {
        let questions = [INSIDER, OUTSIDER].map(|reader| Question::words(reader, "doomed1"));
        history.send(30, " doomed1", |n| (n, SHORT)).await?;
        history
            .send(45, " doomed1", |n| (n % INSIDERS, n % SHORT))
            .await?;
        history.settle().await?;
        // This sorts the 45 to the front.
        self.compare(history, &questions).await?;
        history.stage.pause(true).await?;
        history.change(&Vec::from_iter(0..40), None).await?;
        history.expire().await?;
        self.compare(history, &questions).await?;
        let Stage { clients, group, .. } = &history.stage;
        clients[0].kick(group, &user(KICKED)?).await?;
        let refusal = clients[KICKED].search(group, &SearchQuery::new("doomed1")).await;
        let is_refused = matches!(&refusal, Err(error) if error.code == Some(Code::NotMember));
        self.count(is_refused, format_args!("a kicked user gets {refusal:?}"));
        history.stage.pause(false).await
    }

    /// Private matches change nothing in an outsider's pages.
    async fn check_private(&mut self, history: &mut History) -> Result<()> {
        let questions = [OUTSIDER, INSIDER].map(|reader| Question::words(reader, "secret1"));
        history
            .send(60, " secret1", |n| (n % INSIDERS, PUBLIC + n % 3))
            .await?;
        let mut pages = Vec::new();
        for count in [0, PRIVATE_MATCHES] {
            history
                .send(count, " secret1", |n| (n % INSIDERS, PRIVATE))
                .await?;
            history.settle().await?;
            self.compare(history, &questions).await?;
            let timed = history.stage.ask(&questions[0]).await?;
            pages.push(Vec::from_iter(timed.into_iter().map(|(page, _)| page)));
        }
        self.count(pages[0] == pages[1], "private matches change an outsider's pages");
        Ok(())
    }

    /// The scan knows only ASCII and Han, so these texts have fixed expectations.
    async fn check_vectors(&mut self, history: &History) -> Result<()> {
        let mut rows = Vec::new();
        for (text, ..) in VECTORS {
            rows.push(history.stage.send(INSIDER, PUBLIC, text.to_owned()).await?);
        }
        history.settle().await?;
        for ((text, hits, miss), row) in VECTORS.into_iter().zip(rows) {
            for &query in hits.iter().chain([&miss]) {
                let pages = history.stage.ask(&Question::words(OUTSIDER, query)).await?;
                let is_it = |hit: &SearchHit| hit.message.entry.ts == row.order.0;
                let is_found = pages[0].0.hits.iter().any(is_it);
                self.count(
                    is_found == (query != miss),
                    format_args!("{query} in {text}: {is_found}"),
                );
            }
        }
        Ok(())
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:#}\n{} queries checked; {}",
            self.figures, self.queries_checked, self.findings
        )
    }
}
