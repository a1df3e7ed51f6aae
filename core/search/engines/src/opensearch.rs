//! The OpenSearch engine: one index per message shard, which the shard's leader writes.
//!
//! An index has one primary shard, so a refresh never shows a watermark without the documents that were written before it. It stores no
//! `_source`: every read is a search that returns sort values. Writes go through an alias with `require_alias`, so that they cannot
//! auto-create a deleted index. OpenSearch reports many failures with status 200, so every response is checked for them.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use http::{HeaderValue, Method, Request};
use parking_lot::Mutex;
use serde_json::{Value, json};
use throng_http::{Client, Limits};
use throng_protocol::cluster::search::Cursor;
use throng_protocol::ids::{ChannelNumber, Seq, ShardId, Ts};
use throng_search::{Batch, Call, Candidate, Engine, EngineError, Lookup, Selection, Usage, terms};
use tokio::task::JoinHandle;
use url::Url;

/// The end of the alias. Change it with the mappings or the tokenizer.
const FORMAT: &str = "v1";

/// The timeout of a request. It is below `index.gc_deletes` (60 s), for which a deleted document's version fences an older batch.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The timeout of a purge, which may rewrite the whole index.
const PURGE_TIMEOUT: Duration = Duration::from_secs(6 * 3_600);

/// How long one `purge` waits for its background task. It paces a caller's loop, and delays the next write only slightly.
const PURGE_STEP: Duration = Duration::from_millis(100);

/// A filtered response has about 100 bytes per hit or bulk item.
const RESPONSE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The number of documents that one `trim` deletes.
const TRIM_MAX: usize = 1_000;

type Outcome<T> = Result<T, EngineError>;

/// The indexes of a cluster in one OpenSearch installation.
#[derive(Debug, Clone)]
pub struct OpenSearch {
    client: Client,
    /// The URL of an index, without its shard's number.
    url: String,
    authorization: Option<HeaderValue>,
    purges: Arc<Mutex<BTreeMap<ShardId, Purge>>>,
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
        }
    }

    /// The body of a successful response. `path` begins with the shard's number. A missing index is `Lost`.
    async fn send(&self, method: Method, path: String, body: String, timeout: Duration) -> Outcome<Value> {
        let mut request = Request::builder().header("content-type", "application/json");
        if let Some(authorization) = &self.authorization {
            request = request.header("authorization", authorization);
        }
        let request = request.method(method).uri(format!("{}{path}", self.url));
        let request = request.body(body.into()).map_err(unavailable)?;
        let limits = Limits {
            timeout,
            response_bytes: RESPONSE_BYTES_MAX,
        };
        let response = self.client.send(request, limits).await.map_err(unavailable)?;
        let body = serde_json::from_slice::<Value>(response.body());
        match response.status().as_u16() {
            200 => body.map_err(|_| malformed()),
            status => Err(failure(status.into(), &body.unwrap_or_default())),
        }
    }

    /// A request without a body, which fails if it fails on any copy of the index.
    async fn call(&self, method: Method, path: String, timeout: Duration) -> Outcome<Value> {
        let response = self.send(method, path, String::new(), timeout).await?;
        match response["_shards"]["failed"].as_u64() {
            Some(1..) => Err(unavailable("an operation failed on a copy of the index")),
            _ => Ok(response),
        }
    }

    /// The hits of a complete search.
    async fn search(&self, shard: ShardId, mut search: Value, timeout: Duration) -> Outcome<Vec<Value>> {
        search["track_total_hits"] = false.into();
        search["timeout"] = format!("{}ms", timeout.as_millis().max(1)).into();
        let fields = "timed_out,_shards.failed,hits.hits.sort,hits.hits._version";
        let path = format!("{shard}-{FORMAT}/_search?filter_path={fields}");
        let found = self.send(Method::POST, path, search.to_string(), timeout).await?;
        if found["timed_out"].as_bool() != Some(false) || found["_shards"]["failed"] != 0 {
            return Err(unavailable("a search timed out, or has partial results"));
        }
        Ok(found["hits"]["hits"].as_array().cloned().unwrap_or_default())
    }

    /// Fails unless every action is applied. With `refresh`, they are searchable on return.
    async fn bulk(&self, shard: ShardId, actions: Vec<String>, refresh: bool) -> Outcome<()> {
        let options = "require_alias=true&filter_path=items.*.status,items.*.error.type";
        let path = format!("{shard}-{FORMAT}/_bulk?refresh={refresh}&{options}");
        let response = self.send(Method::POST, path, actions.concat(), TIMEOUT).await?;
        let items = response["items"].as_array();
        let items = items.filter(|items| items.len() == actions.len());
        for item in items.ok_or_else(malformed)? {
            let result = item.get("index").unwrap_or(&item["delete"]);
            match result["status"].as_u64().ok_or_else(malformed)? {
                // The 404 is the deletion of a missing document.
                200 | 201 | 404 if result["error"].is_null() => {}
                status => return Err(failure(status, result)),
            }
        }
        Ok(())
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
            let copies = only(&stats["indices"])?["shards"]["0"].as_array();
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
                Ok(found) if only(&found)?["aliases"].get(&alias).is_some() => Ok(true),
                Ok(_) => Err(EngineError::Lost("it has another format".to_owned())),
                Err(EngineError::Lost(_)) if create => {
                    let created = self.send(Method::PUT, shard.to_string(), definition(&alias), TIMEOUT);
                    created.await.map(|_| true)
                }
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
        Box::pin(async move {
            let encoded = tokio::task::spawn_blocking(move || encode(&batch)).await;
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
        let candidate = |hit: &Value| -> Outcome<Candidate> {
            let (ts, channel) = (Ts(sort_value(hit, 0)?), ChannelNumber(sort_value(hit, 1)?));
            let (cursor, seq) = (Cursor { ts, channel }, Seq(sort_value(hit, 2)?));
            Ok(Candidate { cursor, seq })
        };
        Box::pin(async move {
            let hits = self.search(shard, search_for(&lookup), lookup.timeout).await?;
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

fn definition(alias: &str) -> String {
    let long = json!({"type": "long"});
    let settings = json!({
        // With segment replication, a refresh would not reach the replica at once.
        "number_of_shards": 1, "auto_expand_replicas": "0-1", "replication.type": "DOCUMENT",
        // The defaults would skip segments with under 10 % of deletions, and keep soft deletes 12 hours for an absent replica.
        "merge.policy.expunge_deletes_allowed": 0, "soft_deletes.retention_lease.period": "10m",
    });
    let properties = json!({
        "terms": {"type": "text", "analyzer": "whitespace", "norms": false},
        "channel": long, "seq": long, "ts": long, "sender": long, "attachment": {"type": "boolean"},
        "owner": long, "watermark": {"type": "keyword"}, "removed": long,
    });
    let mappings = json!({"dynamic": "strict", "_source": {"enabled": false}, "properties": properties});
    json!({"aliases": {alias: {}}, "settings": settings, "mappings": mappings}).to_string()
}

/// The bulk actions for a batch's documents, and those for its watermarks.
fn encode(batch: &Batch) -> (Vec<String>, Vec<String>) {
    let (mut documents, mut watermarks) = (vec![marker(None)], vec![marker(None)]);
    for update in &batch.updates {
        let (channel, version) = (update.channel, batch.read_ms);
        if !update.replaced.is_empty() || !update.removed.is_empty() {
            documents[0] = marker(Some(version));
        }
        for document in update.added.iter().chain(&update.replaced) {
            let fields = json!({
                "terms": terms(&document.texts), "channel": long(channel.0), "seq": long(document.seq.0),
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

fn search_for(lookup: &Lookup) -> Value {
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
        filter.push(json!({"match_phrase": {"terms": phrase.join(" ")}}));
    }
    for prefix in &lookup.query.prefixes {
        filter.push(json!({"prefix": {"terms": prefix}}));
    }
    let sort = json!([{"ts": "desc"}, {"channel": "desc"}, {"seq": "desc"}]);
    // No seq is below 0, so the message at the cursor is excluded.
    let after = [lookup.before.ts.0, lookup.before.channel.0, 0].map(long);
    json!({"query": {"bool": {"filter": filter}}, "size": lookup.limit, "sort": sort, "search_after": after})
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

fn sort_value(hit: &Value, place: usize) -> Outcome<u64> {
    Ok((hit["sort"][place].as_i64().ok_or_else(malformed)? ^ i64::MIN).cast_unsigned())
}

/// The value of an object whose only key is the name of the index.
fn only(object: &Value) -> Outcome<&Value> {
    let value = object.as_object().and_then(|object| object.values().next());
    value.ok_or_else(malformed)
}

/// Quotes only the error's type, because its reason may contain a document or query.
fn failure(status: u64, response: &Value) -> EngineError {
    match (response["error"]["type"].as_str(), status) {
        (Some("index_not_found_exception"), _) => EngineError::Lost("it is missing".to_owned()),
        (_, 401 | 403) => unavailable(format!("status {status}: check the credentials and permissions")),
        (kind, _) => unavailable(format!("status {status}: {:.80}", kind.unwrap_or("no cause"))),
    }
}

fn malformed() -> EngineError {
    unavailable("a response is incomplete or malformed")
}

fn unavailable(cause: impl Display) -> EngineError {
    EngineError::Unavailable(format!("OpenSearch: {cause}"))
}

#[cfg(test)]
mod tests {
    use throng_http::{Config, Proxy, Reach, Versions};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn only_a_complete_bulk_request_is_followed_by_watermarks() {
        // The server stops after one response, so a request for the watermarks cannot connect.
        for (status, error, expected) in [
            (404, Value::Null, "OpenSearch: cannot connect"),
            (
                409,
                json!({"type": "conflict", "reason": "secret"}),
                "status 409: conflict",
            ),
            (
                404,
                json!({"type": "index_not_found_exception"}),
                "must be rebuilt",
            ),
        ] {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let url = Url::parse(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
            let config = Config::new(Some(&url), None, Proxy::Never).unwrap();
            let client = Client::new(&config, Versions::Http1, Reach::Any).unwrap();
            let engine = OpenSearch::new(client, &url, "test", Some(("user", "secret")));
            let body = json!({"items": [{"index": {"status": 201}}, {"delete": {"status": status, "error": error}}]});
            let server = async move {
                let (mut stream, mut request) = (listener.accept().await.unwrap().0, Vec::new());
                drop(listener);
                while !request.ends_with(b"\"external_gte\"}}\n") {
                    request.push(stream.read_u8().await.unwrap());
                }
                let response = format!("HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{body}");
                stream.write_all(response.as_bytes()).await.unwrap();
            };
            let updates = vec![throng_search::Update {
                removed: vec![Seq(1)],
                ..Default::default()
            }];
            let (written, ()) = tokio::join!(engine.write(ShardId(1), Batch { read_ms: 1, updates }), server);
            let shown = format!("{} {engine:?}", written.unwrap_err());
            assert!(shown.contains(expected), "{shown}");
            assert!(!shown.contains("secret") && !shown.contains("Basic"), "{shown}");
        }
    }
}
