//! The settings of a core node, each declared once with its default, its description and whether it reloads.
//!
//! The doc comments of the fields are operator documentation: `throng config core` and docs/operate/settings.md are generated from
//! them. Every layer reads the current values from `ShardContext::settings`, so this module imports none.

use std::fmt;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::GroupLimits;
use throng_protocol::ids::{NodeId, PoolId, Region};
use throng_protocol::limits::{
    BODY_BYTES_MAX, EXPANSION_KEYS_MAX, EXPANSION_VALUE_BYTES_MAX, GRANT_LIFETIME_DEFAULT_S, MENTIONS_MAX,
    TARGETS_MAX,
};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::{DataPlane, NodeRole, SHARDS_PER_PLANE_MAX};
use throng_protocol::settings;
use throng_protocol::settings::{Kind, Value};
use throng_raft_store::{SealOptions, ShardTiming};

/// Longest election timeout. Failover takes longer than the timeout, and no network latency justifies more than a minute.
const TIMING_MS_MAX: u64 = 60_000;

/// Smallest size limit of a log: one replication read. A follower that lags by less would need a snapshot.
const LOG_BYTES_MIN: u64 = 1024 * 1024;

/// The minimum size limit of the store, in MiB: enough to hold an empty cluster.
pub(crate) const STORE_MIB_MIN: usize = 4;

/// Smallest size of a full shard. It catches a value in MiB or GiB.
const SHARD_FULL_BYTES_MIN: u64 = 1024 * 1024;

/// Lowest rate of snapshot transfers: a chunk takes 4 s, well below the time after which a transfer counts as stalled.
const SNAPSHOT_RATE_MIN: u64 = 64 * 1024;

/// Lifetimes of a grant, in seconds: well above the tolerated clock skew, and at most that of a token.
const GRANT_LIFETIMES_S: RangeInclusive<u32> = 60..=86_400;

/// Retention periods of events, in seconds. The maximum catches a value in milliseconds.
const EVENT_RETENTIONS_S: RangeInclusive<u64> = 1..=90 * 86_400;

/// Largest file, in bytes: S3's limit for a single `PUT`.
const FILE_BYTES_MAX: u64 = 5 << 30;

settings! {
    /// The settings of a core node, apart from its identity, addresses and certificates.
    #[non_exhaustive]
    pub struct CoreSettings {
        /// Whether clients may create groups. If false, only back ends can, through the Server API. Use the same value on all nodes.
        clients_create_groups: bool = true => Live;
        /// Whether the Server API's listener serves the console for staff, at `/console/`.
        console: bool = false => Live;
        /// How long a grant is accepted, in seconds, 60 to 86,400. Use the same value on all nodes.
        ///
        /// Without management, members can send and read for up to this time, and so can a user whose kick was not delivered.
        grant_lifetime_seconds: u32 = GRANT_LIFETIME_DEFAULT_S => Live;
        /// The cluster version (level) of a new cluster. Unset: the newest. Use the same value on all nodes.
        ///
        /// A lower version lets edges of an older release connect, and keeps a rollback open until `throng ctl upgrade finish`.
        /// Older releases reject this key, so remove it once the cluster runs.
        initial_level: Option<u16> = None => NewCluster, commented(2);
        /// This node's failure domain, such as a rack or an availability zone. Unset: its `region` in `nodes`.
        ///
        /// `throng ctl shards balance` puts the replicas of a shard into different zones.
        zone: Option<Region> = None => Live, commented("\"zone-a\"");
        /// The planes whose shards this node holds: any of "management", "message" and "session". Unset: all.
        ///
        /// It takes effect with `throng ctl shards balance`, or when the node is added.
        planes: Option<Vec<DataPlane>> = None => Live, commented("[\"message\"]");
        /// The pool to which this node is dedicated. It then holds only that pool's message shards. Unset: none.
        ///
        /// It takes effect like `planes`.
        pool: Option<PoolId> = None => Live, commented("\"gold\"");
        /// The shards of a new cluster. Use the same values on its first nodes. A node that joins later takes them from the cluster.
        shards: InitialShards = InitialShards::default();
        /// Raft heartbeat and election timeouts. Use the same values on all nodes. The defaults suit round-trip times between core
        /// nodes of up to 150 ms; `throng ctl status` recommends values for longer ones.
        ///
        /// With the defaults, a dead leader is replaced within 1.2 s. The three values must ascend. Change them on one node at a
        /// time, and wait for its `/readyz`.
        timings: Timings = Timings::default();
        /// Leader placement. Use the same values on all nodes. Every message goes through the leader of its shard, so place
        /// leaders near most users.
        leaders: LeaderSettings = LeaderSettings::default();
        /// Raft log compaction, sealing of old history, and the size limit and integrity check of the store.
        storage: StorageSettings = StorageSettings::default();
        /// Limits for groups whose app has set none through the Server API. An unset limit is the protocol's maximum, which is also
        /// the example value. Use the same values on all nodes. A change reaches a group within minutes, as grants are renewed.
        group_limits: GroupLimitSettings = GroupLimitSettings::default();
        /// Events for back ends.
        events: EventSettings = EventSettings::default();
        /// The object store for attachments. Without `url` or `directory`, uploads are refused. Use the same values on all nodes.
        files: FileSettings = FileSettings::default();
        /// Search of messages. Use the same values on all nodes.
        search: SearchSettings = SearchSettings::default();
    }
}

settings! {
    /// The object store for attachments.
    #[non_exhaustive]
    pub struct FileSettings {
        /// The bucket, and a prefix that no other cluster uses.
        ///
        /// The endpoint, region and credentials come from the same environment variables as for backups.
        url: Option<String> = None => Restart, commented("\"s3://chat-files/production\"");
        /// The store's address for clients, for which URLs are signed. Unset: the endpoint that core nodes use.
        public_endpoint: Option<String> = None => Restart, commented("\"https://files.example.com\"");
        /// A local directory in place of `url`, for `throng up`.
        directory: Option<PathBuf> = None => Restart, commented("\"files\"");
        /// Maximum size of a file, in bytes, at most 5 GiB.
        bytes_max: u64 = 100 * 1024 * 1024 => Live;
        /// Whether uploads are refused and no file is deleted, as for a test copy that shares the original's bucket.
        read_only: bool = false => Live;
        /// How long an upload or download URL is valid, in seconds, at most a day. An issued URL outlives a kick by up to this time.
        url_lifetime_s: u32 = 300 => Live;
        /// Age at which an upload that no message uses is deleted, in seconds.
        abandoned_after_s: u32 = 72 * 3_600 => Live;
        /// Time after which the deletion of an object is repeated, in seconds. It must exceed `url_lifetime_s`.
        ///
        /// The repeat removes an upload that arrived after the first deletion, so also allow for the duration of the slowest upload.
        second_deletion_after_s: u32 = 3_600 => Live;
    }
}

settings! {
    /// Search of messages.
    #[non_exhaustive]
    pub struct SearchSettings {
        /// "sqlite" for an embedded index per replica in the data directory, "opensearch", or "none", which refuses searches.
        engine: SearchEngine = SearchEngine::Sqlite => Restart;
        /// The address of OpenSearch. Credentials come from `THRONG_OPENSEARCH_USER` and `THRONG_OPENSEARCH_PASSWORD`.
        url: Option<String> = None => Restart, commented("\"https://search.example.com:9200\"");
        /// A PEM file with the certificate authorities of OpenSearch, if they are private.
        ca_file: Option<PathBuf> = None => Restart, commented("\"opensearch-ca.pem\"");
        /// The beginning of the index names in OpenSearch, which no other cluster may use.
        index_prefix: String = "throng".to_owned() => Restart;
        /// How long a search waits for a shard, in milliseconds, at most 60,000.
        timeout_ms: u64 = 500 => Live;
        /// Searches per second by one user in one group, with bursts of four seconds. 0: no limit.
        user_rate: u32 = 5 => Live;
        /// Time from a removal until the index is rewritten without the removed terms, in seconds.
        purge_after_s: u64 = 86_400 => Live;
        /// Whether indexing and purges wait. Searches go on, and miss newer messages.
        paused: bool = false => Live;
    }
}

settings! {
    /// Events for back ends.
    #[non_exhaustive]
    pub struct EventSettings {
        /// How long events are kept, in seconds, at most 90 days. Use the same value on all nodes.
        ///
        /// A reader or webhook that falls further behind misses events, and is notified of the gap.
        retention_seconds: u64 = 72 * 3_600 => Live;
    }
}

settings! {
    /// The shards of a new cluster. This type is released and exhaustive, so it cannot get further fields.
    #[derive(Copy, Eq)]
    #[serde(deny_unknown_fields)]
    pub struct InitialShards {
        /// Number of management shards (groups, channels and members), 1 to 100.
        management: u32 = 4 => NewCluster;
        /// Number of message shards (channel logs), 1 to 100. Choose as many as the cluster will have core nodes: the messages of
        /// one shard share a group commit. `throng ctl shards add` adds more later.
        // The defaults here are those of older releases, so that founders of different releases agree on the first map.
        message: u32 = 8 => NewCluster, example(3);
        /// Number of session shards (per-user state and presence), at most 100. It cannot be raised later.
        session: u32 = 2 => NewCluster, example(8);
        /// Has no effect: every core node holds every shard until `throng ctl shards balance --replicas` sets a replication factor.
        replicas: usize = 3 => NewCluster;
    }
}

settings! {
    /// Raft heartbeat and election timeouts. This type is released and exhaustive, so it cannot get further fields.
    // With the defaults, failover takes 1.0 to 1.2 s, so an outage stays below 2 s including an edge's attempt at the dead leader.
    // Two node heartbeats fit into the shortest timeout, and two Raft heartbeats of 300 ms into the longest, the leader's lease.
    #[derive(Copy, Eq)]
    #[serde(deny_unknown_fields)]
    pub struct Timings {
        /// Interval between node heartbeats, in milliseconds.
        ///
        /// Raft heartbeats are carried by about every second node heartbeat.
        heartbeat_ms: u64 = 150 => Restart;
        /// Lower bound of the randomized election timeout, in milliseconds.
        election_min_ms: u64 = 400 => Restart;
        /// Upper bound of the randomized election timeout, in milliseconds, at most 60,000. It is also the leader lease: followers
        /// start an election after this time plus the randomized timeout.
        election_max_ms: u64 = 600 => Restart;
    }
}

settings! {
    /// Leader placement.
    #[non_exhaustive]
    pub struct LeaderSettings {
        /// Regions and node ids that should lead, most preferred first. If the list is empty, leaders stay where they are.
        ///
        /// Nodes of one region have the same rank and share the shards. A node receives leadership after it has been up for 30 s and
        /// has the whole log.
        prefer: Vec<Preferred> = Vec::new() => Restart, commented(r#"["eu", 3]"#);
    }
}

settings! {
    /// Raft log compaction, sealing of old history, and the size limit and integrity check of the store.
    #[non_exhaustive]
    pub struct StorageSettings {
        /// Number of log entries of a shard between snapshots. Each further message of a batch counts as half an entry here, and as one in `log_keep`.
        snapshot_every: u64 = ShardTiming::default().snapshot_every => Restart;
        /// Number of log entries kept from before a snapshot, so that a lagging replica can catch up without a snapshot transfer.
        ///
        /// While a replica is down or behind, the log is kept by age and size instead. A value below the default turns that off.
        /// Otherwise a burst of batches is kept only until every replica has it.
        log_keep: u64 = ShardTiming::default().log_keep => Restart;
        /// Age at which log entries are removed, in seconds, even if `log_keep` would keep them. It limits how long deleted text stays
        /// in the log. A replica that is down for longer catches up by snapshot.
        log_max_age_seconds: u64 = 3_600 => Live;
        /// Size above which the oldest log entries of a shard are removed, in bytes, at least 1 MiB. It is checked every 10 s or sooner, and
        /// overrides `log_keep`.
        ///
        /// At its default, the log may grow to `log_hold_max_bytes` while a replica is down or behind. Any other value applies then too.
        log_max_bytes: u64 = 128 * 1024 * 1024 => Live;
        /// Size of the log that a leader retains for a replica while it receives a snapshot and catches up, in bytes per shard, at
        /// least 1 MiB. Above it, the refill starts over.
        ///
        /// It must exceed the bytes that a shard writes during a refill. Retained entries are exempt from the other limits of the log.
        /// At its default, the limit grows to a tenth of the store's size if the disk has room. Any other value is exact.
        log_hold_max_bytes: u64 = 1024 * 1024 * 1024 => Live;
        /// Rate at which this node receives snapshots, in bytes per second, at least 64 KiB. It receives one at a time.
        snapshot_bytes_per_second: u64 = 64 * 1024 * 1024 => Live;
        /// Size of the store's memory map, in bytes, at least 4 MiB. It reserves address space, not memory or disk space. The node stops
        /// serving when its store reaches this size.
        ///
        /// Unset: the store's size at startup plus 1 to 32 TiB, enough to fill its file system twice. If the address space
        /// is too small for that, the node takes about a quarter of what fits.
        map_bytes: Option<u64> = None => Restart, commented(1_u64 << 38);
        /// Size at which a message shard is full, in bytes, at least 1 MiB. New channels then go to other shards. Use the same value on
        /// all nodes.
        ///
        /// A full shard keeps growing with its channels. At the default size and snapshot rate, its transfer takes 17 minutes.
        shard_full_bytes: u64 = 64 * 1024 * 1024 * 1024 => Live;
        /// Age at which messages are sealed into compressed segments, in seconds. It needs cluster version 5.
        ///
        /// Sealed messages behave like others, but changing one rewrites its block, so the age should cover most edits and recalls.
        seal_after_seconds: u64 = SealOptions::default().seal_after.as_secs() => Live;
        /// Rate at which each replica reads history to seal, compact or scrub it, in bytes per second, at least 64 KiB. Imports slow to it.
        seal_bytes_per_second: u64 = SealOptions::default().bytes_per_second => Live;
        /// Time after which a segment that has deleted or replaced text is rewritten, in seconds.
        segment_purge_after_seconds: u64 = SealOptions::default().purge_after.as_secs() => Live;
        /// Time in which the checksums of all segments are verified once, in the background, in seconds, at least 1.
        scrub_interval_seconds: u64 = SealOptions::default().scrub_interval.as_secs() => Live;
        /// Whether the node verifies its store at startup, except for the contents of segments. A damaged store is replaced with the data of the other nodes.
        check: bool = true => Restart;
    }
}

settings! {
    /// Limits for groups whose app has set none.
    #[non_exhaustive]
    pub struct GroupLimitSettings {
        /// Maximum size of a message body, in bytes.
        body_bytes: Option<u32> = None => Live, example(BODY_BYTES_MAX);
        /// Maximum number of key-value extensions (`expansion`) of a message.
        expansion_keys: Option<u32> = None => Live, example(EXPANSION_KEYS_MAX);
        /// Maximum size of the value of an extension, in bytes.
        expansion_value_bytes: Option<u32> = None => Live, example(EXPANSION_VALUE_BYTES_MAX);
        /// Maximum number of recipients of a targeted message.
        targets: Option<u32> = None => Live, example(TARGETS_MAX);
        /// Maximum number of roles, user groups and users that one message mentions, in total.
        mentions: Option<u32> = None => Live, example(MENTIONS_MAX);
        /// Maximum number of channels in a group.
        channels: Option<u32> = None => Live, example(GroupLimits::default().channels());
    }
}

/// The value of `search.engine`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SearchEngine {
    Sqlite,
    OpenSearch,
    None,
}

impl Value for SearchEngine {
    fn kind() -> Kind {
        Kind::Text
    }

    fn to_toml(&self) -> Option<String> {
        format!("{self:?}").to_lowercase().to_toml()
    }
}

/// An element of `leaders.prefer`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, expecting = "a region, as \"eu\", or the id of a core node, as 2")]
pub enum Preferred {
    Node(NodeId),
    /// All core nodes of a region.
    Region(Region),
}

impl fmt::Display for Preferred {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => write!(f, "core node {node}"),
            Self::Region(region) => write!(f, "region {region}"),
        }
    }
}

impl Value for Preferred {
    fn kind() -> Kind {
        Kind::Text
    }

    fn to_toml(&self) -> Option<String> {
        match self {
            Self::Node(node) => node.0.to_toml(),
            Self::Region(region) => region.to_toml(),
        }
    }
}

impl CoreSettings {
    /// The role that `planes` and `pool` declare.
    pub fn role(&self) -> NodeRole {
        match (&self.pool, &self.planes) {
            (Some(pool), _) => NodeRole::Pool(pool.clone()),
            (None, Some(planes)) => NodeRole::Shared(planes.iter().copied().collect()),
            (None, None) => NodeRole::default(),
        }
    }

    fn check_role(&self) -> Result<(), String> {
        match self.planes.as_deref() {
            Some([]) => Err("planes is empty: list one or more, or remove the key to hold all".to_owned()),
            Some(planes) if self.pool.is_some() && planes != [DataPlane::Message] => Err(
                "planes must be [\"message\"] or unset, because a node of a pool holds only message shards"
                    .to_owned(),
            ),
            _ => Ok(()),
        }
    }

    /// Validates the values. An error message begins with the key of the setting.
    pub fn check(&self) -> Result<(), String> {
        let limits = self.group_limits.limits().check();
        limits.map_err(|error| format!("group_limits.{error}"))?;
        if let Some(level) = self
            .initial_level
            .filter(|level| ClusterVersion::new(*level).is_none())
        {
            return Err(format!(
                "initial_level is {level}, but must be 1 to {}",
                ClusterVersion::NEWEST
            ));
        }
        if !GRANT_LIFETIMES_S.contains(&self.grant_lifetime_seconds) {
            let seconds = self.grant_lifetime_seconds;
            let (min, max) = GRANT_LIFETIMES_S.into_inner();
            return Err(format!(
                "grant_lifetime_seconds is {seconds}, but must be {min} to {max}"
            ));
        }
        let shards = self.shards;
        let zero = [
            ("shards.management", shards.management == 0),
            ("shards.message", shards.message == 0),
            ("shards.replicas", shards.replicas == 0),
            ("storage.snapshot_every", self.storage.snapshot_every == 0),
            (
                "storage.log_max_age_seconds",
                self.storage.log_max_age_seconds == 0,
            ),
        ];
        if let Some((key, _)) = zero.into_iter().find(|(_, is_zero)| *is_zero) {
            return Err(format!("{key} must be 1 or more"));
        }
        self.check_role()?;
        self.storage.check_sizes()?;
        self.events.check()?;
        self.files.check().map_err(|error| format!("files.{error}"))?;
        self.search.check()?;
        for (plane, count) in [
            ("management", shards.management),
            ("message", shards.message),
            ("session", shards.session),
        ] {
            if count > SHARDS_PER_PLANE_MAX {
                return Err(format!(
                    "shards.{plane} is {count}, but must be at most {SHARDS_PER_PLANE_MAX}"
                ));
            }
        }
        self.timings.check()
    }
}

impl StorageSettings {
    fn check_sizes(&self) -> Result<(), String> {
        let map_min = (STORE_MIB_MIN as u64) << 20;
        for (key, value, min) in [
            ("map_bytes", self.map_bytes.unwrap_or(map_min), map_min),
            ("shard_full_bytes", self.shard_full_bytes, SHARD_FULL_BYTES_MIN),
            (
                "seal_bytes_per_second",
                self.seal_bytes_per_second,
                SNAPSHOT_RATE_MIN,
            ),
            ("scrub_interval_seconds", self.scrub_interval_seconds, 1),
            ("log_max_bytes", self.log_max_bytes, LOG_BYTES_MIN),
            ("log_hold_max_bytes", self.log_hold_max_bytes, LOG_BYTES_MIN),
            (
                "snapshot_bytes_per_second",
                self.snapshot_bytes_per_second,
                SNAPSHOT_RATE_MIN,
            ),
        ] {
            if value < min {
                return Err(format!("storage.{key} is {value}, but must be at least {min}"));
            }
        }
        Ok(())
    }
}

impl EventSettings {
    fn check(&self) -> Result<(), String> {
        let (seconds, (min, max)) = (self.retention_seconds, EVENT_RETENTIONS_S.into_inner());
        match EVENT_RETENTIONS_S.contains(&seconds) {
            true => Ok(()),
            false => Err(format!(
                "events.retention_seconds is {seconds}, but must be {min} to {max}"
            )),
        }
    }

    pub(crate) fn retention_ms(&self) -> u64 {
        self.retention_seconds.saturating_mul(1_000)
    }
}

impl FileSettings {
    /// An error quotes no URL, which might contain a password.
    fn check(&self) -> Result<(), String> {
        let has_prefix = |url: &str| {
            let parts = url.strip_prefix("s3://").and_then(|path| path.split_once('/'));
            parts.is_some_and(|(bucket, prefix)| !bucket.is_empty() && !prefix.trim_matches('/').is_empty())
        };
        let is_http = |url: &str| url.starts_with("https://") || url.starts_with("http://");
        if !self.url.as_deref().is_none_or(has_prefix) {
            return Err("url must be s3://BUCKET/PREFIX, with a prefix per cluster".to_owned());
        }
        if self.url.is_some() && self.directory.is_some() {
            return Err("directory cannot be combined with files.url: remove one".to_owned());
        }
        if !self.public_endpoint.as_deref().is_none_or(is_http) {
            return Err("public_endpoint must begin with https:// or http://".to_owned());
        }
        let (lifetime_s, second_s) = (self.url_lifetime_s, self.second_deletion_after_s);
        let abandoned_s = self.abandoned_after_s;
        for (key, value, max) in [
            ("bytes_max", self.bytes_max, FILE_BYTES_MAX),
            ("url_lifetime_s", lifetime_s.into(), 86_400),
            ("abandoned_after_s", abandoned_s.into(), u32::MAX.into()),
        ] {
            if !(1..=max).contains(&value) {
                return Err(format!("{key} is {value}, but must be 1 to {max}"));
            }
        }
        match second_s > lifetime_s {
            true => Ok(()),
            false => Err(format!(
                "second_deletion_after_s is {second_s}, but must exceed files.url_lifetime_s ({lifetime_s})"
            )),
        }
    }
}

impl SearchSettings {
    fn check(&self) -> Result<(), String> {
        let is_valid = |c: char| matches!(c, 'a'..='z' | '0'..='9' | '-' | '_');
        if !self.index_prefix.starts_with(char::is_alphanumeric) || !self.index_prefix.chars().all(is_valid) {
            return Err(
                "search.index_prefix must be a-z, 0-9, - and _, and begin with neither - nor _".to_owned(),
            );
        }
        let ms = self.timeout_ms;
        match (1..=TIMING_MS_MAX).contains(&ms) {
            true => Ok(()),
            false => Err(format!(
                "search.timeout_ms is {ms}, but must be 1 to {TIMING_MS_MAX}"
            )),
        }
    }
}

impl GroupLimitSettings {
    pub(crate) fn limits(&self) -> GroupLimits {
        GroupLimits {
            body_bytes: self.body_bytes,
            expansion_keys: self.expansion_keys,
            expansion_value_bytes: self.expansion_value_bytes,
            targets: self.targets,
            mentions: self.mentions,
            channels: self.channels,
        }
    }

    pub(crate) fn set(&mut self, limits: GroupLimits) {
        self.body_bytes = limits.body_bytes;
        self.expansion_keys = limits.expansion_keys;
        self.expansion_value_bytes = limits.expansion_value_bytes;
        self.targets = limits.targets;
        self.mentions = limits.mentions;
        self.channels = limits.channels;
    }
}

impl Timings {
    /// Recommended timings for a round-trip time between nodes: the proportions of the defaults, with a margin of 20%.
    pub(crate) fn for_round_trip(round_trip: Duration) -> Self {
        let ms = u64::try_from(round_trip.as_millis()).unwrap_or(u64::MAX);
        let rounded = |ms: u64| ms.div_ceil(10) * 10;
        let heartbeat_ms = rounded(ms.min(TIMING_MS_MAX / 5) * 6 / 5).max(Self::default().heartbeat_ms);
        Self {
            heartbeat_ms,
            election_min_ms: rounded(heartbeat_ms * 8 / 3),
            election_max_ms: heartbeat_ms * 4,
        }
    }

    /// Rejects timings that cannot work on any network.
    pub(crate) fn check(self) -> Result<(), String> {
        let Self {
            heartbeat_ms,
            election_min_ms,
            election_max_ms,
        } = self;
        for (key, value, below) in [
            ("heartbeat_ms", heartbeat_ms, 0),
            ("election_min_ms", election_min_ms, heartbeat_ms),
            ("election_max_ms", election_max_ms, election_min_ms),
        ] {
            if value <= below {
                return Err(format!(
                    "timings.{key} is {value}, but timings must ascend: 0 < heartbeat_ms ({heartbeat_ms}) < election_min_ms \
                     ({election_min_ms}) < election_max_ms ({election_max_ms})"
                ));
            }
        }
        if election_max_ms > TIMING_MS_MAX {
            return Err(format!(
                "timings.election_max_ms is {election_max_ms}, but must be at most {TIMING_MS_MAX}"
            ));
        }
        Ok(())
    }
}
