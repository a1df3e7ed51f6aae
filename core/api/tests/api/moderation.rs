//! Word lists and policies: their endpoints, and their effect on the requests that an edge makes for members.

mod hooks;

use std::sync::Arc;

use axum::http::StatusCode;
use serde_json::{Value, json};
use throng_protocol::cluster::{
    self, Append, AppendChange, Change, GroupRequest, PeerId, REQUEST_LANE, Refusal, Reply, ReplyResult,
    Request, Requester, Rpc, ShardRequest, StoredOptions, UserRequest,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{
    AppId, ChannelId, ClientMessageId, EdgeId, Epoch, GroupId, NodeId, Position, Seq, UserId, UserNumber,
};
use throng_protocol::model::ClusterVersion;
use throng_protocol::rpc;
use throng_transport::clock::now_ms;
use throng_transport::{ClusterEndpoint, ClusterPool, ClusterTls};

use crate::support::{CLUSTER, TIMEOUT, World, assert_error};

const LISTS: &str = "/v1/moderation/word-lists";
const POLICY: &str = "/v1/moderation/policy";
const HALL: &str = "/v1/groups/town/channels/hall";

fn app() -> AppId {
    AppId::new("first").unwrap()
}

fn group(name: &str) -> GroupId {
    GroupId::new(name).unwrap()
}

/// The group `town`, and an edge's connection to its node.
struct Edge {
    world: World,
    pool: ClusterPool,
}

impl Edge {
    async fn start() -> Self {
        let world = World::with_town().await;
        let files = world.ca.node(PeerId::Edge(EdgeId(1)), CLUSTER).unwrap();
        let tls = ClusterTls::load(&files.ca, &files.cert, &files.key, CLUSTER).unwrap();
        let endpoint = ClusterEndpoint::bind("127.0.0.1:0".parse().unwrap(), &tls).unwrap();
        let pool = ClusterPool::new(Arc::new(endpoint));
        Self { world, pool }
    }

    /// With a default policy that masks `darn` and rejects `scam`.
    async fn with_lists() -> Self {
        let edge = Self::start().await;
        // Enough words to be compiled on another thread.
        let mild = (0..1_000)
            .map(|number| format!("word{number}"))
            .chain(["darn".to_owned()]);
        let mild = json!({"action": "mask", "words": Vec::from_iter(mild)});
        edge.world.put(&format!("{LISTS}/mild"), mild).await;
        edge.world
            .put(
                &format!("{LISTS}/bad"),
                json!({"action": "reject", "words": ["scam"]}),
            )
            .await;
        edge.world
            .put(POLICY, json!({"word_lists": ["mild", "bad"]}))
            .await;
        edge
    }

    async fn ask(&self, request: &Request) -> ReplyResult {
        let rpc = self
            .pool
            .rpc(PeerId::Core(NodeId(1)), self.world.node.address(), REQUEST_LANE)
            .await
            .unwrap();
        cluster::decode(&rpc.call(cluster::encode(request), TIMEOUT).await.unwrap()).unwrap()
    }

    /// [`Self::ask`] for a request that must succeed, with a typed response.
    async fn call<T>(&self, rpc: Rpc<T>) -> T {
        rpc.decode_result(self.ask(rpc.request()).await).unwrap()
    }

    async fn user(&self, name: &str) -> (UserId, UserNumber) {
        let user = UserId::new(name).unwrap();
        let request = rpc!(UserRequest::Number {
            app: app(),
            user: user.clone(),
        });
        (user, self.call(request).await)
    }

    /// Bob's message to the hall of a group, after `edit` has set its further fields.
    async fn message(&self, to: &str, id: u64, body: &[u8], edit: fn(&mut Append)) -> Request {
        let ((user, number), channel) = (self.user("bob").await, ChannelId::new("hall").unwrap());
        let grant = rpc!(GroupRequest::Grant { user, number }).of(&app(), &group(to));
        let grant = self.call(grant).await;
        let find = rpc!(GroupRequest::Channel { channel }).of(&app(), &group(to));
        let (info, _) = self.call(find).await;
        let mut append = Append {
            channel: info.number,
            by: Requester::Member(grant),
            client_message_id: ClientMessageId(id),
            first_attempt_ms: now_ms(),
            body: body.to_vec().into(),
            qualities: None,
            expansion: Vec::new(),
        };
        edit(&mut append);
        ShardRequest::Append(append).to(info.shard)
    }

    async fn text(&self, id: u64, text: &str) -> Request {
        self.message("town", id, text.as_bytes(), |_| ()).await
    }

    /// Bob's change to the first message.
    async fn change(&self, id: u64, change: Change) -> Request {
        let Request::Shard {
            shard,
            request: ShardRequest::Append(append),
        } = self.text(id, "").await
        else {
            panic!("not a message");
        };
        let change = AppendChange {
            channel: append.channel,
            by: append.by,
            client_message_id: append.client_message_id,
            first_attempt_ms: append.first_attempt_ms,
            target: Position {
                epoch: Epoch(1),
                seq: Seq(1),
            },
            change: change.into(),
            note: Default::default(),
            lock: None,
            notify: false,
        };
        ShardRequest::Change(change).to(shard)
    }

    async fn stored(&self, seq: u64) -> Value {
        self.world.get(&format!("{HALL}/messages/1-{seq}")).await
    }
}

fn modify(text: &'static str) -> Change {
    Change::Modify {
        body: text.into(),
        mentions: None,
    }
}

fn expand(key: &str, value: &str) -> Change {
    Change::Expand {
        set: vec![(key.to_owned(), value.to_owned())],
        remove: Vec::new(),
    }
}

fn options(append: &mut Append) -> &mut StoredOptions {
    append.qualities.get_or_insert_default()
}

#[track_caller]
fn assert_refused(answer: &ReplyResult, expected: Code, part: &str) {
    let is_expected =
        matches!(answer, Err(Refusal::Code { code, text }) if *code == expected && text.contains(part));
    assert!(is_expected, "{answer:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_overrides_the_default_policy_until_it_is_deleted() {
    let edge = Edge::with_lists().await;
    let world = &edge.world;
    let check = async |text: &str| {
        world
            .post("/v1/moderation/check", json!({"text": text, "group": "town"}))
            .await
    };
    assert_eq!(check("Darn!").await, json!({"action": "mask", "text": "****!"}));
    assert_eq!(check("darn scam").await["action"], "reject");
    let other_app = world.with_key(
        &world.keys[1],
        "POST",
        "/v1/moderation/check",
        json!({"text": "scam"}),
    );
    assert_eq!(other_app.await.1["action"], "allow");

    let own = world
        .put("/v1/groups/town/moderation", json!({"word_lists": ["bad"]}))
        .await;
    assert_eq!(
        own,
        json!({"word_lists": ["bad"], "hook": null, "default": false})
    );
    assert_eq!(check("darn").await["action"], "allow");
    assert_eq!(world.get(&format!("{LISTS}/bad")).await["words"], json!(["scam"]));
    assert_eq!(world.delete(&format!("{LISTS}/bad")).await["existed"], true);
    assert_eq!(check("scam").await["action"], "allow");
    let left =
        json!({"name": "mild", "action": "mask", "count": 1_001, "exception_count": 0, "wildcards": false});
    assert_eq!(world.get(LISTS).await, json!({"word_lists": [left]}));
    world.delete("/v1/groups/town").await;
    assert_eq!(check("darn").await["action"], "mask");

    let blank = json!({"action": "mask", "words": ["fine", " \u{200b}"]});
    assert!(
        world
            .invalid("PUT", &format!("{LISTS}/x"), blank)
            .await
            .contains("`words[1]`")
    );
    let typo = json!({"word_lists": ["mild", "mlid"]});
    assert!(
        world
            .invalid("PUT", POLICY, typo)
            .await
            .contains("`word_lists[1]`")
    );
    let plain = json!({"url": "http://hook.example/", "on_failure": "allow"});
    assert!(
        world
            .invalid("PUT", "/v1/moderation/hooks/x", plain)
            .await
            .contains("`url`")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn exceptions_and_wildcards_apply_until_a_put_without_them_replaces_the_list() {
    let (world, path) = (World::start().await, format!("{LISTS}/mild"));
    let check = async || {
        let text = json!({"text": "darned darning"});
        world.post("/v1/moderation/check", text).await["text"].take()
    };
    let mut list =
        json!({"action": "mask", "words": ["darn*"], "exceptions": ["darning"], "wildcards": true});
    assert_eq!(world.put(&path, list.clone()).await["warnings"], json!([]));
    world.put(POLICY, json!({"word_lists": ["mild"]})).await;
    assert_eq!(check().await, "****** darning");
    let stored = world.get(&path).await;
    for field in ["words", "exceptions", "wildcards"] {
        assert_eq!(stored[field], list[field]);
    }
    list["exceptions"] = json!(["darning", "\u{200b}*"]);
    assert!(
        world
            .invalid("PUT", &path, list)
            .await
            .contains("`exceptions[1]`")
    );

    let plain = world
        .put(&path, json!({"action": "mask", "words": ["darn*"]}))
        .await;
    assert!(
        plain["warnings"][0].to_string().contains("literal star"),
        "{plain}"
    );
    assert_eq!(world.get(&path).await["exceptions"], json!([]));
    assert_eq!(check().await, "darned darning");
}

#[tokio::test(flavor = "multi_thread")]
async fn exceptions_and_wildcards_need_cluster_version_5() {
    let world = World::start_at(tempfile::tempdir().unwrap(), ClusterVersion::V4).await;
    let path = format!("{LISTS}/mild");
    let list = |allowed: &[&str], on: bool| json!({"action": "mask", "words": ["darn"], "exceptions": allowed, "wildcards": on});
    for newer in [list(&["darn it"], false), list(&[], true)] {
        let response = world.ask("PUT", &path, newer).await;
        assert_error(&response, StatusCode::FORBIDDEN, "not_supported");
    }
    world.put(&path, list(&[], false)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn word_lists_apply_to_every_text_of_a_members_write_but_not_to_pictures_or_back_ends() {
    let edge = Edge::with_lists().await;
    let first = edge.text(1, "oh darn").await;
    assert!(matches!(
        edge.ask(&first).await,
        Ok(Reply::Appended { repeat: false, .. })
    ));
    assert!(matches!(
        edge.ask(&first).await,
        Ok(Reply::Appended { repeat: true, .. })
    ));
    assert_eq!(edge.stored(1).await["text"], "oh ****");
    edge.ask(&edge.change(2, modify("ＤＡＲＮ it")).await)
        .await
        .unwrap();
    edge.ask(&edge.change(3, expand("mood", "darn")).await)
        .await
        .unwrap();
    let stored = edge.stored(1).await;
    assert_eq!(
        (&stored["text"], &stored["expansion"]["mood"]),
        (&json!("**** it"), &json!("****"))
    );

    let as_picture: fn(&mut Append) = |append| options(append).said.content_type = "image/png".to_owned();
    for rejected in [
        edge.message("town", 4, b"scam\xff", |_| ()).await,
        edge.message("town", 5, b"scam", as_picture).await,
        edge.message("town", 6, b"", |append| {
            options(append).push_text = "scam".to_owned()
        })
        .await,
        edge.change(7, modify("scam")).await,
        edge.change(8, expand("darn", "")).await,
    ] {
        assert_refused(&edge.ask(&rejected).await, Code::Rejected, "blocked word");
    }
    edge.ask(&edge.message("town", 9, b"\x89PNG scam", as_picture).await)
        .await
        .unwrap();
    assert_eq!(edge.world.send("bob", "scam", "key").await.1["seq"], 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_members_name_is_rejected_only_if_it_is_new() {
    let edge = Edge::with_lists().await;
    let (user, number) = edge.user("ann").await;
    let by = Some(number);
    let found = GroupRequest::CreateGroup { user, number };
    assert_refused(
        &edge.ask(&found.for_group(&app(), &group("darn-club"))).await,
        Code::Rejected,
        "",
    );
    let (channel, private) = (ChannelId::new("darn_it").unwrap(), false);
    let create = GroupRequest::CreateChannel { channel, by, private }.for_group(&app(), &group("town"));
    assert_refused(&edge.ask(&create).await, Code::Rejected, "");
    edge.world
        .put("/v1/groups/town/channels/darn_it", Value::Null)
        .await;
    edge.ask(&create).await.unwrap();
}
