//! The OpenSearch engine: one index per message shard, which the shard's leader writes.
//!
//! An index has one primary shard, so a refresh never shows a watermark without the documents that were written before it. It stores no
//! `_source`: every read is a search that returns sort values. Writes go through an alias with `require_alias`, so that they cannot
//! auto-create a deleted index. OpenSearch reports many failures with status 200, so every response is checked for them.
//!
//! Lucene expands a prefix into all terms that begin with it, before any filter. So terms begin with a hash of their group.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::iter::successors;
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use parking_lot::Mutex;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use throng_http::{Client, Error as HttpError, Limits};
use throng_protocol::cluster::search::Cursor;
use throng_protocol::ids::{ChannelNumber, Seq, ShardId, Ts};
use throng_protocol::limits::SEARCH_PREFIX_CHARS_MIN;
use throng_search::{Batch, Call, Candidate, Engine, EngineError, Lookup, Scope, Selection, Usage, terms};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use url::Url;

/// The end of the alias. Change it with the mappings or the tokenizer.
const FORMAT: &str = "v3";

/// The timeout of a request, with all its parts. It is below `index.gc_deletes` (60 s), for which a deleted document's version fences an older batch.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The timeout of a purge, which may have to rewrite every segment.
const PURGE_TIMEOUT: Duration = Duration::from_secs(6 * 3_600);

/// How long one `purge` waits for its background task. It paces a caller's loop, and delays the next write only slightly.
const PURGE_STEP: Duration = Duration::from_millis(100);

/// A filtered response has about 100 bytes per hit or bulk item. The error of an item may quote it.
const RESPONSE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The Base64 characters of a group's hash. Each term of a request repeats them, and a collision costs only time.
const TAG_CHARS: usize = 5;

/// The number of documents that one `trim` deletes.
const TRIM_MAX: usize = 1_000;

/// No request needs more, once it is split: a query of 1,000 channels has about 26 KiB, and a message of ordinary text at most 30.
const REQUEST_BYTES_MIN: usize = 32 * 1024;

/// How long a size limit is remembered. It may be raised, or an outage may have looked like one.
const SIZE_LIMIT_TTL: Duration = Duration::from_secs(600);

/// The errors whose reasons describe only the cluster. Others, even those of overload, may quote a document or a query.
const QUOTABLE: [&str; 4] = [
    "circuit_breaking_exception",
    "cluster_block_exception",
    "security_exception",
    "version_conflict_engine_exception",
];

type Outcome<T> = Result<T, EngineError>;
type Exchange = Result<Response<Value>, HttpError>;

/// The indexes of a cluster in one OpenSearch installation.
#[derive(Debug, Clone)]
pub struct OpenSearch {
    client: Client,
    /// The URL of an index, without its shard's number.
    url: String,
    authorization: Option<HeaderValue>,
    purges: Arc<Mutex<BTreeMap<ShardId, Purge>>>,
    /// The size to which bulk requests are split since one was too large, and until when.
    size_limit: Arc<Mutex<Option<(usize, Instant)>>>,
}

type Purge = JoinHandle<Outcome<()>>;

impl OpenSearch {
    /// Sends no request. `credentials` are the user and password of basic authentication.
    pub fn new(client: Client, url: &Url, prefix: &str, credentials: Option<(&str, &str)>) -> Self {
        let authorization = credentials.map(|(user, password)| {
            let text = format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}")));
            let mut header = HeaderValue::try_from(text).expect("invariant: Base64 is valid in a header");
            header.set_sensitive(true);
            header
        });
        Self {
            client,
            url: format!("{}/{prefix}-shard-", url.as_str().trim_end_matches('/')),
            authorization,
            purges: Arc::default(),
            size_limit: Arc::default(),
        }
    }

    /// `path` begins with the shard's number. A body that is not JSON is null.
    async fn exchange(&self, method: Method, path: String, body: String, timeout: Duration) -> Exchange {
        let mut request = Request::builder().header("content-type", "application/json");
        if let Some(authorization) = &self.authorization {
            request = request.header("authorization", authorization);
        }
        let request = request.method(method).uri(format!("{}{path}", self.url));
        let request = request.body(body.into());
        let request = request.map_err(|error| HttpError::Invalid(error.to_string()))?;
        let limits = Limits {
            timeout,
            response_bytes: RESPONSE_BYTES_MAX,
        };
        let response = self.client.send(request, limits).await?;
        Ok(response.map(|body| serde_json::from_slice(&body).unwrap_or_default()))
    }

    async fn send(&self, method: Method, path: String, body: String, timeout: Duration) -> Outcome<Value> {
        let has_text = method != Method::PUT && !body.is_empty();
        let response = self.exchange(method, path, body, timeout).await;
        // The security plugin hangs up on plain HTTP, and nginx sends an error page.
        let may_need_tls = match &response {
            Ok(response) => response.status() == 400 && response.body().is_null(),
            Err(error) => matches!(error, HttpError::Interrupted(_)),
        };
        outcome(response, has_text).map_err(|error| match may_need_tls && self.url.starts_with("http:") {
            true => EngineError::Unavailable(format!("{error}; `search.url` may need https://")),
            false => error,
        })
    }

    /// A request without a body, which fails if it fails on any copy of the index.
    async fn call(&self, method: Method, path: String, timeout: Duration) -> Outcome<Value> {
        let response = self.send(method, path, String::new(), timeout).await?;
        match response["_shards"]["failed"].as_u64() {
            Some(1..) => Err(failure("a copy of the index has failed", &response, true)),
            _ => Ok(response),
        }
    }

    /// The hits of a complete search.
    async fn search(&self, shard: ShardId, mut search: Value, timeout: Duration) -> Outcome<Vec<Value>> {
        search["track_total_hits"] = false.into();
        search["timeout"] = format!("{}ms", timeout.as_millis().max(1)).into();
        let fields = "timed_out,_shards.failed,_shards.failures,hits.hits.sort,hits.hits._version";
        let path = format!("{shard}-{FORMAT}/_search?filter_path={fields}");
        let response = self.send(Method::POST, path, search.to_string(), timeout).await?;
        if response["timed_out"].as_bool() != Some(false) || response["_shards"]["failed"] != 0 {
            return Err(failure("a search timed out, or is partial", &response, true));
        }
        Ok(response["hits"]["hits"].as_array().cloned().unwrap_or_default())
    }

    /// Fails unless every action is applied. With `refresh`, they are searchable on return.
    ///
    /// The first action is a [`marker`], and begins each request. A request that is too large is halved, or else its only document.
    async fn bulk(&self, shard: ShardId, mut actions: Vec<String>, refresh: bool) -> Outcome<()> {
        let options = "require_alias=true&filter_path=items.*.status,items.*.error";
        let marker = actions.remove(0);
        let deadline = Instant::now() + TIMEOUT;
        let cached_limit = self
            .size_limit
            .lock()
            .filter(|(_, until)| Instant::now() < *until);
        let mut limit = cached_limit.map_or(usize::MAX, |(bytes, _)| bytes);
        let mut rest = actions.as_mut_slice();
        let mut was_refused = false;
        let mut is_truncated = false;
        while !rest.is_empty() {
            let mut body = marker.clone();
            let mut count = 0;
            while count == 0
                || rest
                    .get(count)
                    .is_some_and(|next| body.len() + next.len() <= limit)
            {
                body += &rest[count];
                count += 1;
            }
            let bytes = body.len();
            let refresh = refresh && count == rest.len();
            let path = format!("{shard}-{FORMAT}/_bulk?refresh={refresh}&{options}");
            let timeout = deadline.saturating_duration_since(Instant::now());
            let response = self.exchange(Method::POST, path, body, timeout).await;
            if is_too_large(&response, bytes) && (count > 1 || halve_terms(&mut rest[0])) {
                limit = limit.min(bytes / 2);
                was_refused = true;
                is_truncated = count == 1;
                continue;
            }
            check_items(&outcome(response, true)?, 1 + count)?;
            if take(&mut was_refused) {
                tracing::info!(
                    bytes = limit,
                    "OpenSearch has refused a large request; splitting requests"
                );
                *self.size_limit.lock() = Some((limit, Instant::now() + SIZE_LIMIT_TTL));
            }
            if take(&mut is_truncated) {
                let action = rest[0].lines().next();
                tracing::warn!(%shard, action, "a message is too large for OpenSearch; only its beginning is indexed");
            }
            rest = &mut rest[count..];
        }
        Ok(())
    }

    /// Balanced zone awareness requires the number of copies to be a multiple of the number of zones, which the refusal names.
    async fn create(&self, shard: ShardId, alias: &str) -> Outcome<Value> {
        let put = |copies| self.send(Method::PUT, shard.to_string(), definition(alias, copies), TIMEOUT);
        let created = put(2).await;
        match created.as_ref().err().and_then(required_copies) {
            Some(copies) => put(copies).await,
            None => created,
        }
    }

    /// The time of the first (`asc`) or last (`desc`) removal that awaits its purge.
    async fn removal_ms(&self, shard: ShardId, order: &str) -> Outcome<Option<u64>> {
        let search =
            json!({"query": {"exists": {"field": "removed"}}, "size": 1, "sort": {"removed": order}});
        let hits = self.search(shard, search, TIMEOUT).await?;
        hits.first().map(|hit| sort_value(hit, 0)).transpose()
    }

    /// Rewrites the segments that have deleted documents, and then deletes the markers up to `until_ms`.
    async fn expunge(self, shard: ShardId, until_ms: u64) -> Outcome<()> {
        let released = tokio::time::timeout(PURGE_TIMEOUT, self.await_leases(shard)).await;
        released.map_err(|_| unavailable("a retention lease holds deleted documents"))??;
        // A merge also keeps the soft deletes since the last commit. Old files stay until no reader uses them.
        let merge = "_forcemerge?only_expunge_deletes=true";
        for operation in ["_flush?force=true", merge, "_refresh"] {
            let path = format!("{shard}-{FORMAT}/{operation}");
            self.call(Method::POST, path, PURGE_TIMEOUT).await?;
        }
        let path = format!("{shard}-{FORMAT}/_delete_by_query?refresh=true");
        let markers = json!({"query": {"range": {"removed": {"lte": long(until_ms)}}}}).to_string();
        let deleted = self.send(Method::POST, path, markers, PURGE_TIMEOUT).await;
        deleted.map(drop)
    }

    /// Waits until no copy of the index retains the current soft deletes for the recovery of a replica. Leases advance every 30 s.
    async fn await_leases(&self, shard: ShardId) -> Outcome<()> {
        let mut last: Option<i64> = None;
        loop {
            tokio::time::sleep(Duration::from_secs(2)).await;
            let path = format!("{shard}-{FORMAT}/_stats/docs?level=shards");
            let stats = self.call(Method::GET, path, TIMEOUT).await?;
            let copies = single_value(&stats["indices"])?["shards"]["0"].as_array();
            let copies = copies.ok_or_else(malformed)?.iter();
            let written = copies.clone().map(|copy| copy["seq_no"]["max_seq_no"].as_i64());
            last = last.or(written.max().flatten());
            let leases = copies.filter_map(|copy| copy["retention_leases"]["leases"].as_array());
            let retained = leases.flatten().map(|lease| lease["retaining_seq_no"].as_i64());
            if retained.min().flatten() > last {
                return Ok(());
            }
        }
    }
}

impl Engine for OpenSearch {
    fn name(&self) -> &'static str {
        "opensearch"
    }

    fn is_shared(&self) -> bool {
        true
    }

    fn local_shards(&self) -> Call<'_, Vec<ShardId>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    fn open(&self, shard: ShardId, create: bool) -> Call<'_, bool> {
        let alias = format!(
            "{}{shard}-{FORMAT}",
            self.url.rsplit('/').next().unwrap_or_default()
        );
        Box::pin(async move {
            match self.call(Method::GET, format!("{shard}/_alias"), TIMEOUT).await {
                Ok(response) if single_value(&response)?["aliases"].get(&alias).is_some() => Ok(true),
                Ok(_) => Err(EngineError::Lost("it has another format".to_owned())),
                Err(EngineError::Lost(_)) if create => self.create(shard, &alias).await.map(|_| true),
                Err(EngineError::Lost(_)) => Ok(false),
                Err(error) => Err(error),
            }
        })
    }

    fn watermarks(&self, shard: ShardId, selection: Selection) -> Call<'_, Vec<(ChannelNumber, Vec<u8>)>> {
        let (filter, size) = match selection {
            Selection::Listed(channels) => (any_of("owner", &channels), channels.len()),
            Selection::After { channel, limit } => (range("owner", "gt", channel.0), limit),
        };
        let search = json!({"query": filter, "size": size, "sort": ["owner", "watermark"]});
        let watermark = |hit: &Value| -> Outcome<(ChannelNumber, Vec<u8>)> {
            let bytes = BASE64_STANDARD.decode(hit["sort"][1].as_str().ok_or_else(malformed)?);
            Ok((ChannelNumber(sort_value(hit, 0)?), bytes.map_err(unavailable)?))
        };
        Box::pin(async move {
            let hits = self.search(shard, search, TIMEOUT).await?;
            hits.iter().map(watermark).collect()
        })
    }

    fn write(&self, shard: ShardId, batch: Batch) -> Call<'_, ()> {
        self.write_scoped(shard, batch, BTreeMap::new())
    }

    fn write_scoped(
        &self,
        shard: ShardId,
        batch: Batch,
        scopes: BTreeMap<ChannelNumber, Scope>,
    ) -> Call<'_, ()> {
        Box::pin(async move {
            let encoded = tokio::task::spawn_blocking(move || encode(&batch, &scopes)).await;
            let (documents, watermarks) = encoded.map_err(unavailable)?;
            self.bulk(shard, documents, false).await?;
            self.bulk(shard, watermarks, true).await
        })
    }

    fn trim(&self, shard: ShardId, channel: ChannelNumber, before: Seq, now_ms: u64) -> Call<'_, bool> {
        let query =
            json!({"bool": {"filter": [any_of("channel", &[channel]), range("seq", "lt", before.0)]}});
        let search = json!({"query": query, "size": TRIM_MAX, "sort": "seq", "version": true});
        Box::pin(async move {
            // A failed batch may have left documents that no search sees yet.
            let refresh = format!("{shard}-{FORMAT}/_refresh");
            self.call(Method::POST, refresh, TIMEOUT).await?;
            let hits = self.search(shard, search, TIMEOUT).await?;
            let mut actions = vec![marker(Some(now_ms))];
            for hit in &hits {
                // With the document's own version, the tombstone does not refuse a batch that was read just before `now_ms`.
                let version = hit["_version"].as_u64().ok_or_else(malformed)?.min(now_ms);
                actions.push(action(
                    &format!("{channel}-{}", sort_value(hit, 0)?),
                    version,
                    None,
                ));
            }
            if !hits.is_empty() {
                self.bulk(shard, actions, true).await?;
            }
            Ok(hits.len() < TRIM_MAX)
        })
    }

    fn find(&self, shard: ShardId, lookup: Lookup) -> Call<'_, Vec<Candidate>> {
        self.find_scoped(shard, lookup, Scope::default())
    }

    fn find_scoped(&self, shard: ShardId, lookup: Lookup, scope: Scope) -> Call<'_, Vec<Candidate>> {
        let candidate = |hit: &Value| -> Outcome<Candidate> {
            let (ts, channel) = (Ts(sort_value(hit, 0)?), ChannelNumber(sort_value(hit, 1)?));
            let (cursor, seq) = (Cursor { ts, channel }, Seq(sort_value(hit, 2)?));
            Ok(Candidate { cursor, seq })
        };
        Box::pin(async move {
            let hits = self
                .search(shard, search_for(&lookup, &scope), lookup.timeout)
                .await?;
            hits.iter().map(candidate).collect()
        })
    }

    fn purge(&self, shard: ShardId) -> Call<'_, bool> {
        Box::pin(async move {
            let running = self.purges.lock().remove(&shard);
            let mut task = match running {
                Some(task) => task,
                // No write runs beside this search, so the removals of the markers that it sees are applied.
                None => match self.removal_ms(shard, "desc").await? {
                    Some(until_ms) => tokio::spawn(self.clone().expunge(shard, until_ms)),
                    None => return Ok(true),
                },
            };
            let Ok(ended) = tokio::time::timeout(PURGE_STEP, &mut task).await else {
                self.purges.lock().insert(shard, task);
                return Ok(false);
            };
            ended.map_err(unavailable)?.map(|()| true)
        })
    }

    fn usage(&self, shard: ShardId) -> Call<'_, Usage> {
        Box::pin(async move {
            let path = format!("{shard}-{FORMAT}/_stats/store");
            let stats = self.call(Method::GET, path, TIMEOUT).await?;
            let bytes = stats["_all"]["total"]["store"]["size_in_bytes"].as_u64();
            Ok(Usage {
                bytes: bytes.ok_or_else(malformed)?,
                unpurged_since_ms: self.removal_ms(shard, "asc").await?,
            })
        })
    }

    fn destroy(&self, shard: ShardId) -> Call<'_, ()> {
        if let Some(task) = self.purges.lock().remove(&shard) {
            task.abort();
        }
        Box::pin(async move {
            match self.call(Method::DELETE, shard.to_string(), TIMEOUT).await {
                Ok(_) | Err(EngineError::Lost(_)) => Ok(()),
                Err(error) => Err(error),
            }
        })
    }
}

fn definition(alias: &str, copies: u8) -> String {
    let replicas = format!("0-{}", copies.saturating_sub(1));
    let long = json!({"type": "long"});
    let settings = json!({
        // With segment replication, a refresh would not reach the replica at once.
        "number_of_shards": 1, "auto_expand_replicas": replicas, "replication.type": "DOCUMENT",
        // The defaults would skip segments with under 10 % of deletions, and keep soft deletes 12 hours for an absent replica.
        "merge.policy.expunge_deletes_allowed": 0, "soft_deletes.retention_lease.period": "10m",
        // A purge rewrites each segment that has a deletion. The default is 5 GB.
        "merge.policy.max_merged_segment": "128mb",
    });
    let properties = json!({
        "terms": {"type": "text", "analyzer": "whitespace", "norms": false},
        "channel": long, "seq": long, "ts": long, "sender": long, "attachment": {"type": "boolean"},
        "owner": long, "watermark": {"type": "keyword"}, "removed": long,
    });
    let mappings = json!({"dynamic": "strict", "_source": {"enabled": false}, "properties": properties});
    json!({"aliases": {alias: {}}, "settings": settings, "mappings": mappings}).to_string()
}

fn required_copies(error: &EngineError) -> Option<u8> {
    let text = error.to_string();
    let (_, rest) = text.split_once("multiple of total awareness attributes [")?;
    rest.split_once(']')?.0.parse().ok()
}

/// The bulk actions for a batch's documents, and those for its watermarks.
fn encode(batch: &Batch, scopes: &BTreeMap<ChannelNumber, Scope>) -> (Vec<String>, Vec<String>) {
    let (mut documents, mut watermarks) = (vec![marker(None)], vec![marker(None)]);
    for update in &batch.updates {
        let (channel, version) = (update.channel, batch.read_ms);
        if !update.replaced.is_empty() || !update.removed.is_empty() {
            documents[0] = marker(Some(version));
        }
        let no_scope = Scope::default();
        let scope = scopes.get(&channel).unwrap_or(&no_scope);
        for document in update.added.iter().chain(&update.replaced) {
            let fields = json!({
                "terms": scoped(scope, &terms(&document.texts)), "channel": long(channel.0), "seq": long(document.seq.0),
                "ts": long(document.ts.0), "sender": long(document.sender.0), "attachment": document.has_attachment,
            });
            documents.push(action(
                &format!("{channel}-{}", document.seq),
                version,
                Some(fields),
            ));
        }
        for seq in &update.removed {
            documents.push(action(&format!("{channel}-{seq}"), version, None));
        }
        let text = update
            .watermark
            .as_ref()
            .map(|bytes| BASE64_STANDARD.encode(bytes));
        let fields = text.map(|text| json!({"owner": long(channel.0), "watermark": text}));
        watermarks.push(action(&format!("watermark-{channel}"), version, fields));
    }
    (documents, watermarks)
}

/// The first action of a bulk request, which records the time of its removals until their purge. Even a request without removals has
/// one: `require_alias` ignores deletions, so a request of only versioned deletions would auto-create the index.
fn marker(removed_ms: Option<u64>) -> String {
    let head = json!({"index": {"_id": format!("marker-{}", removed_ms.unwrap_or(0))}});
    format!("{head}\n{}\n", json!({"removed": removed_ms.map(long)}))
}

/// Writes a document, or deletes it if there are no fields. It fails if the document has a greater version.
fn action(id: &str, version: u64, fields: Option<Value>) -> String {
    let head = json!({"_id": id, "version": version, "version_type": "external_gte"});
    match fields {
        Some(fields) => format!("{{\"index\":{head}}}\n{fields}\n"),
        None => format!("{{\"delete\":{head}}}\n"),
    }
}

/// Drops the second half of a document's terms from its action. Returns whether it had any.
fn halve_terms(action: &mut String) -> bool {
    let (head, fields) = action.split_once('\n').unwrap_or_default();
    let mut fields: Value = serde_json::from_str(fields).unwrap_or_default();
    let terms = fields["terms"].as_str().unwrap_or_default();
    let terms: Vec<&str> = terms.split_whitespace().collect();
    if terms.is_empty() {
        return false;
    }
    fields["terms"] = terms[..terms.len() / 2].join(" ").into();
    *action = format!("{head}\n{fields}\n");
    true
}

fn search_for(lookup: &Lookup, scope: &Scope) -> Value {
    let mut filter = vec![any_of("channel", &lookup.channels)];
    filter.push(range("ts", "gte", lookup.since.0));
    filter.extend(
        lookup
            .sender
            .map(|user| json!({"term": {"sender": long(user.0)}})),
    );
    filter.extend(
        lookup
            .has_attachment
            .then(|| json!({"term": {"attachment": true}})),
    );
    for phrase in &lookup.query.phrases {
        filter.push(json!({"match_phrase": {"terms": scoped(scope, &phrase.join(" "))}}));
    }
    for prefix in &lookup.query.prefixes {
        filter.push(json!({"prefix": {"terms": scoped(scope, prefix)}}));
    }
    let sort = json!([{"ts": "desc"}, {"channel": "desc"}, {"seq": "desc"}]);
    // No seq is below 0, so the message at the cursor is excluded.
    let after = [lookup.before.ts.0, lookup.before.channel.0, 0].map(long);
    json!({"query": {"bool": {"filter": filter}}, "size": lookup.limit, "sort": sort, "search_after": after})
}

/// Terms as the index stores them. Those too short for any prefix, such as Han characters, stay shared, which keeps requests small.
fn scoped(scope: &Scope, terms: &str) -> String {
    let hash = BASE64_STANDARD.encode(Sha256::digest(&scope.0));
    let parts = terms.split(' ').flat_map(|term| {
        let is_long = term.chars().count() >= SEARCH_PREFIX_CHARS_MIN;
        [" ", if is_long { &hash[..TAG_CHARS] } else { "" }, term]
    });
    parts.skip(1).collect()
}

fn any_of(field: &str, channels: &[ChannelNumber]) -> Value {
    let numbers: Vec<i64> = channels.iter().map(|channel| long(channel.0)).collect();
    json!({"terms": {field: numbers}})
}

fn range(field: &str, comparison: &str, bound: u64) -> Value {
    json!({"range": {field: {comparison: long(bound)}}})
}

/// Maps a number to OpenSearch's signed `long`, exactly and in the same order. [`sort_value`] maps it back.
fn long(number: u64) -> i64 {
    number.cast_signed() ^ i64::MIN
}

fn sort_value(hit: &Value, index: usize) -> Outcome<u64> {
    Ok((hit["sort"][index].as_i64().ok_or_else(malformed)? ^ i64::MIN).cast_unsigned())
}

/// The value of an object whose only key is the name of the index.
fn single_value(object: &Value) -> Outcome<&Value> {
    let value = object.as_object().and_then(|object| object.values().next());
    value.ok_or_else(malformed)
}

/// Whether a request may have exceeded a size limit. Some proxies close the connection instead of answering 413, or send their own error
/// page. An outage looks the same, so those count only for a request that no ordinary message fills.
fn is_too_large(response: &Exchange, bytes: usize) -> bool {
    match response
        .as_ref()
        .map(|reply| (reply.status().as_u16(), reply.body()))
    {
        Ok((413, _)) => true,
        Ok((400 | 403 | 502, body)) if body["error"]["type"].is_null() => bytes > REQUEST_BYTES_MIN,
        Err(HttpError::Interrupted(_)) => bytes > REQUEST_BYTES_MIN,
        _ => false,
    }
}

/// The body of a successful response. `has_text` says that the request may contain a document or a query.
fn outcome(response: Exchange, has_text: bool) -> Outcome<Value> {
    let response = response.map_err(|error| match error.to_string() {
        text if text.contains("UnknownIssuer") => {
            unavailable(text + "; `search.ca_file` must contain its CA")
        }
        text => unavailable(text),
    })?;
    match (response.status(), response.into_body()) {
        (StatusCode::OK, Value::Null) => Err(malformed()),
        (StatusCode::OK, body) => Ok(body),
        (StatusCode::UNAUTHORIZED, _) => Err(unavailable(
            "status 401: check THRONG_OPENSEARCH_USER and THRONG_OPENSEARCH_PASSWORD",
        )),
        (status, body) => Err(failure(&format!("status {status}"), &body, has_text)),
    }
}

fn check_items(response: &Value, count: usize) -> Outcome<()> {
    let items = response["items"].as_array().filter(|items| items.len() == count);
    for item in items.ok_or_else(malformed)? {
        let result = item.get("index").unwrap_or(&item["delete"]);
        match result["status"].as_u64().ok_or_else(malformed)? {
            // The 404 is the deletion of a missing document.
            200 | 201 | 404 if result["error"].is_null() => {}
            status => return Err(failure(&format!("status {status}"), result, true)),
        }
    }
    Ok(())
}

/// Appends the types of a response's error and of its causes, with the reasons that cannot contain text. A missing index is `Lost`.
fn failure(summary: &str, response: &Value, has_text: bool) -> EngineError {
    if response["error"]["type"] == "index_not_found_exception" {
        return EngineError::Lost("it is missing".to_owned());
    }
    let pointers = ["/error", "/_shards/failures/0/reason", "/failures/0/cause"];
    let error = pointers.iter().find_map(|pointer| response.pointer(pointer));
    let causes = successors(error, |error| {
        error
            .pointer("/failed_shards/0/reason")
            .or(error.get("caused_by"))
    });
    let mut text = summary.to_owned();
    for (kind, cause) in causes.filter_map(|cause| Some((cause["type"].as_str()?, cause))) {
        text.extend([": ", kind]);
        let reason = cause["reason"].as_str().unwrap_or_default();
        if reason.contains("search.allow_expensive_queries") {
            text += " (a prefix needs search.allow_expensive_queries)";
            break;
        } else if !has_text || QUOTABLE.contains(&kind) {
            // The security plugin appends the user's name.
            text.extend([" (", reason.split(" and User [").next().unwrap_or(reason), ")"]);
        }
    }
    unavailable(format!("{:.400}", text.replace(char::is_control, " ")))
}

fn malformed() -> EngineError {
    unavailable("a response is incomplete or malformed")
}

fn unavailable(cause: impl Display) -> EngineError {
    EngineError::Unavailable(format!("OpenSearch: {cause}"))
}
