//! Pre-send hooks with the real HTTP client, against a receiver on loopback whose responses the test chooses.

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use futures_util::future::{join, join_all};
use serde_json::{Value, json};
use throng_http::{Proxy, Secret};
use throng_protocol::cluster::reactions::{ReactionOperation, ReactionsRequest};
use throng_protocol::cluster::{
    Append, Change, DisplayInfoUpdate, GroupRequest, ProfileRequest, Refusal, Reply, ReplyResult, Request,
    ShardRequest, UserProfileUpdate,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, Epoch, FileId, Position, Seq, UserId};
use throng_protocol::model::{Attachment, ReactionAction, ReactionName};
use throng_server_api::Cluster as _;
use throng_server_api::moderation::hook_client;
use throng_server_api::webhooks::HttpTransport;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::time::timeout;

use super::{Edge, HALL, POLICY, app, assert_refused, expand, group, modify, options};
use crate::support::{TIMEOUT, World};

const HOOK: &str = "/v1/moderation/hooks/review";
const ALLOW: &str = r#"{"action": "allow"}"#;
const REJECT: &str = r#"{"action": "reject", "reason": "no links"}"#;
const FIRST: Position = Position {
    epoch: Epoch(1),
    seq: Seq(1),
};

/// A call that waits for its response.
struct Call {
    headers: HeaderMap,
    body: String,
    respond: oneshot::Sender<(StatusCode, String)>,
}

impl Call {
    /// Responds, and returns the request's `data`.
    fn respond(self, status: u16, body: &str) -> Value {
        self.respond
            .send((StatusCode::from_u16(status).unwrap(), body.to_owned()))
            .unwrap();
        serde_json::from_str::<Value>(&self.body).unwrap()["data"].take()
    }
}

struct Hooked {
    edge: Edge,
    url: String,
    calls: Mutex<mpsc::Receiver<Call>>,
}

impl Hooked {
    /// A default policy with word lists, and a hook that fails closed.
    async fn start() -> Self {
        let edge = Edge::with_lists().await;
        let (sender, calls) = mpsc::channel(1);
        let receive = async move |headers: HeaderMap, body: String| {
            let (respond, response) = oneshot::channel();
            let _ = sender
                .send(Call {
                    headers,
                    body,
                    respond,
                })
                .await;
            response.await.unwrap_or((StatusCode::GONE, String::new()))
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, Router::new().route("/", post(receive))).into_future());
        let transport = HttpTransport::new(edge.world.cluster.webhook_policy(), None, Proxy::Never);
        edge.world.node.host_hooks(hook_client(&transport));
        let hooked = Self {
            edge,
            url,
            calls: Mutex::new(calls),
        };
        hooked.configure(5_000, "reject").await;
        let policy = json!({"word_lists": ["mild", "bad"], "hook": "review"});
        hooked.edge.world.put(POLICY, policy).await;
        hooked
    }

    async fn configure(&self, timeout_ms: u32, on_failure: &str) -> Value {
        let hook = json!({"url": self.url, "timeout_ms": timeout_ms, "on_failure": on_failure});
        self.edge.world.put(HOOK, hook).await
    }

    async fn next_call(&self) -> Call {
        timeout(TIMEOUT, self.calls.lock().await.recv())
            .await
            .unwrap()
            .unwrap()
    }

    /// Retries a request while it is under review. The leader paces the attempts.
    async fn settle(&self, request: &Request) -> ReplyResult {
        loop {
            match self.edge.ask(request).await {
                Err(Refusal::Code {
                    code: Code::UnderReview,
                    ..
                }) => {}
                answer => return answer,
            }
        }
    }

    /// The answer to a request whose call gets this response, and the call's `data`.
    async fn exchange(&self, request: &Request, status: u16, body: &str) -> (ReplyResult, Value) {
        join(self.settle(request), async {
            self.next_call().await.respond(status, body)
        })
        .await
    }
}

/// Sets slow mode for the hall and then for another channel, whose refusal shows that the node has loaded both.
async fn enable_slow_mode(world: &World) {
    let lobby = "/v1/groups/town/channels/lobby";
    world.put(lobby, Value::Null).await;
    for channel in [HALL, lobby] {
        world
            .patch(
                &format!("{channel}/rate-limits"),
                json!({"slow_mode": {"seconds": 3_600}}),
            )
            .await;
    }
    let (path, probe) = (
        format!("{lobby}/messages"),
        json!({"sender": "bob", "text": "probe"}),
    );
    let refused = async { while world.ask("POST", &path, probe.clone()).await.0 == StatusCode::OK {} };
    timeout(TIMEOUT, refused).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_hook_is_called_once_and_its_retries_pass_slow_mode() {
    let hooked = Hooked::start().await;
    let (edge, world) = (&hooked.edge, &hooked.edge.world);
    enable_slow_mode(world).await;
    let secret = hooked.configure(5_000, "reject").await["secret"].take();
    let message = edge
        .message("town", 1, b"darn it", |append| {
            options(append).push_text = "hi".to_owned()
        })
        .await;
    for _ in 0..2 {
        assert_refused(&edge.ask(&message).await, Code::UnderReview, "");
    }
    let call = hooked.next_call().await;
    let header = |name: &str| call.headers[name].to_str().unwrap().to_owned();
    let (id, timestamp) = (
        header("webhook-id"),
        header("webhook-timestamp").parse::<u64>().unwrap(),
    );
    let signature =
        Secret::parse(secret.as_str().unwrap())
            .unwrap()
            .sign(&id, timestamp, call.body.as_bytes());
    assert_eq!(header("webhook-signature"), signature);
    let data = call.respond(200, r#"{"action": "rewrite", "text": "well"}"#);
    let expected = json!({
        "id": id, "app": "first", "kind": "send", "group": "town", "channel": "hall", "place": null, "sender": "bob",
        "roles": [], "content_type": "", "targets": [], "text": "**** it", "push_text": "hi", "expansion": {},
        "attachments": [], "thread": null, "names": {}, "mentions": {"all": false, "roles": [], "user_groups": [], "users": []},
    });
    assert_eq!(data, expected);
    assert!(matches!(
        hooked.settle(&message).await,
        Ok(Reply::Appended { repeat: false, .. })
    ));
    assert!(matches!(
        edge.ask(&message).await,
        Ok(Reply::Appended { repeat: true, .. })
    ));
    assert_eq!(edge.stored(1).await["text"], "well");
    assert!(matches!(
        edge.ask(&edge.text(2, "again").await).await,
        Err(Refusal::RateLimited(_))
    ));

    let edit = edge.change(3, modify("rude")).await;
    let (answer, data) = hooked
        .exchange(&edit, 200, r#"{"action": "reject", "reason": "be kind"}"#)
        .await;
    assert_eq!((&data["kind"], &data["place"]), (&json!("edit"), &json!("1-1")));
    assert_refused(&answer, Code::Rejected, "be kind");
    assert_refused(&edge.ask(&edit).await, Code::Rejected, "be kind");
    let extension = edge.change(4, expand("mood", "rude")).await;
    let (answer, _) = hooked
        .exchange(&extension, 200, r#"{"action": "rewrite", "text": ""}"#)
        .await;
    assert_refused(&answer, Code::Rejected, "extension");

    assert_refused(
        &edge.ask(&edge.change(5, modify("scam")).await).await,
        Code::Rejected,
        "blocked word",
    );
    world.put(&format!("{HALL}/archive"), Value::Null).await;
    assert_refused(
        &edge.ask(&edge.change(6, modify("late")).await).await,
        Code::ChannelArchived,
        "",
    );
    assert_eq!(world.get(HOOK).await["calls"], 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn attachments_without_a_caption_are_reviewed_once_they_are_stored() {
    fn attach(append: &mut Append, name: &str) {
        let mut file = Attachment::new(FileId::new(1), name, "image/png", 3);
        file.thumbnail = Some(FileId::new(2));
        options(append).attachments = vec![file];
    }
    let hooked = Hooked::start().await;
    let (edge, world) = (&hooked.edge, &hooked.edge.world);
    let objects = world.host_files();
    let message = edge.message("town", 1, b"", |append| attach(append, "../da\nrn.png"));
    let message = message.await;
    let mut paths = Vec::new();
    for id in [1, 2] {
        assert_refused(&edge.ask(&message).await, Code::TargetUnknown, "");
        let route = format!("{HALL}/uploads/{id}");
        let upload = json!({"sender": "bob", "size": 3, "media_type": "image/png"});
        let path = url_path(&world.put(&route, upload.clone()).await["url"]);
        let object = objects.join(&path[1..]);
        std::fs::create_dir_all(object.parent().unwrap()).unwrap();
        std::fs::write(object, "png").unwrap();
        world.put(&route, upload).await;
        paths.push(path);
    }
    let scam = edge.message("town", 2, b"", |append| attach(append, "scam.png"));
    assert_refused(&edge.ask(&scam.await).await, Code::Rejected, "blocked word");

    let (answer, data) = hooked.exchange(&message, 200, ALLOW).await;
    answer.unwrap();
    let (reviewed, stored) = (&data["attachments"][0], edge.stored(1).await);
    let reviewed_paths = ["url", "thumbnail_url"].map(|field| url_path(&reviewed[field]));
    assert_eq!(paths, reviewed_paths);
    assert_eq!(reviewed["name"], "****.png");
    assert_eq!(stored["annotations"]["attachments"][0]["name"], "****.png");
    assert_eq!(world.get(HOOK).await["calls"], 1);
}

fn url_path(text: &Value) -> String {
    url::Url::parse(text.as_str().unwrap()).unwrap().path().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failure_follows_on_failure_is_not_cached_and_one_member_opens_no_breaker() {
    let hooked = Hooked::start().await;
    let (edge, world) = (&hooked.edge, &hooked.edge.world);
    let message = edge.text(1, "hello").await;
    let failures = [
        (200, "<html>", "not JSON"),
        (201, ALLOW, "status 201"),
        (500, "", "status 500"),
    ];
    for (status, body, cause) in failures.repeat(7) {
        let (answer, _) = hooked.exchange(&message, status, body).await;
        let is_outage = matches!(&answer, Err(Refusal::Overloaded { text, retry_after_ms: 1.. }) if text.contains("pre-send hook"));
        assert!(is_outage, "{answer:?}");
        let status = world.get(HOOK).await;
        assert!(
            status["last_error"]["text"].as_str().unwrap().contains(cause),
            "{status}"
        );
    }
    let status = world.get(HOOK).await;
    assert_eq!(
        (&status["failures"], &status["open_breakers"]),
        (&json!(21), &json!(0))
    );
    hooked.exchange(&message, 200, ALLOW).await.0.unwrap();

    // The receiver now hangs.
    hooked.configure(50, "allow").await;
    let messages = [edge.text(21, "one").await, edge.text(22, "two").await];
    for answer in join_all(messages.iter().map(|message| hooked.settle(message))).await {
        answer.unwrap();
    }
    let status = world.get(HOOK).await;
    assert_eq!(status["last_error"]["text"], "no response within 50 ms");
    assert_eq!(
        (&status["failures"], &status["open_breakers"]),
        (&json!(2), &json!(0))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_413_and_an_unusable_rewrite_reject_although_the_hook_fails_open() {
    let hooked = Hooked::start().await;
    let (edge, world) = (&hooked.edge, &hooked.edge.world);
    hooked.configure(5_000, "allow").await;
    world
        .put("/v1/groups/town/limits", json!({"body_bytes": 30_000}))
        .await;
    let rewrite = |bytes: usize| json!({"action": "rewrite", "text": "x".repeat(bytes)}).to_string();
    for (id, status, body, failures) in [
        (1, 413, String::new(), 0),
        (2, 200, rewrite(30_001), 1),
        (3, 200, rewrite(2 << 20), 2),
    ] {
        let (answer, _) = hooked
            .exchange(&edge.text(id, "hello").await, status, &body)
            .await;
        assert_refused(&answer, Code::Rejected, "");
        assert_eq!(world.get(HOOK).await["failures"], failures);
    }

    // This receiver closes without reading the body. Its first response is lost, and its second is cut off.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    world
        .put(
            HOOK,
            json!({"url": url, "timeout_ms": 5_000, "on_failure": "allow"}),
        )
        .await;
    tokio::spawn(async move {
        for response in ["", "HTTP/1.1 413 Too Large\r\ncontent-length: 9\r\n\r\n"] {
            let (mut stream, _) = listener.accept().await.unwrap();
            assert!(stream.read(&mut [0; 1024]).await.unwrap() > 0);
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
    let answer = hooked.settle(&edge.text(4, &"x".repeat(30_000)).await).await;
    assert_refused(&answer, Code::Rejected, "too large");
}

/// Bob's change of a reaction to the first message.
async fn react(edge: &Edge, name: &str, action: ReactionAction) -> Request {
    let Request::Shard {
        shard,
        request: ShardRequest::Append(Append { channel, by, .. }),
    } = edge.text(0, "").await
    else {
        panic!("not a message");
    };
    let operation = ReactionOperation::Change {
        position: FIRST,
        reaction: ReactionName::new(name).unwrap(),
        action,
    };
    ReactionsRequest {
        shard,
        channel,
        by,
        operation,
    }
    .into()
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_and_free_text_reactions_are_reviewed_with_their_messages_options() {
    let hooked = Hooked::start().await;
    let (edge, world) = (&hooked.edge, &hooked.edge.world);
    let qualities = json!({"content_type": "note", "targets": ["ann"], "mentions": {"users": ["ann"]}});
    let first = json!({"sender": "bob", "text": "hi", "qualities": qualities});
    world.post(&format!("{HALL}/messages"), first).await;
    let unmention = Change::Modify {
        body: "text".into(),
        mentions: Some(Box::default()),
    };
    let link = react(edge, "https://a.example", ReactionAction::Add).await;
    for (request, kind, text, mentions) in [
        (
            edge.change(1, modify("text")).await,
            "edit",
            "text",
            json!(["ann"]),
        ),
        (edge.change(2, unmention).await, "edit", "text", json!([])),
        (edge.change(3, expand("a", "b")).await, "expand", "", json!([])),
        (link.clone(), "react", "https://a.example", json!([])),
    ] {
        let (answer, data) = hooked.exchange(&request, 200, REJECT).await;
        assert_refused(&answer, Code::Rejected, "no links");
        let found = json!([
            data["kind"],
            data["text"],
            data["mentions"]["users"],
            data["targets"],
            data["content_type"]
        ]);
        assert_eq!(found, json!([kind, text, mentions, ["ann"], "note"]));
    }
    let (answer, _) = hooked
        .exchange(&link, 200, r#"{"action": "rewrite", "text": "a"}"#)
        .await;
    assert_refused(&answer, Code::Rejected, "reaction");
    hooked.exchange(&link, 200, ALLOW).await.0.unwrap();

    // None of these causes a call.
    edge.ask(&link).await.unwrap();
    edge.ask(&react(edge, "https://a.example", ReactionAction::Remove).await)
        .await
        .unwrap();
    edge.ask(&react(edge, "👍🏽", ReactionAction::Add).await)
        .await
        .unwrap();
    world
        .put("/v1/groups/town/reactions", json!({"allowed": [":party:"]}))
        .await;
    edge.ask(&react(edge, ":party:", ReactionAction::Add).await)
        .await
        .unwrap();
    assert_eq!(world.get(HOOK).await["calls"], 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_review_has_the_thread_and_the_mentions_of_a_new_message() {
    let hooked = Hooked::start().await;
    let edge = &hooked.edge;
    edge.world.send("bob", "root", "key").await;
    let reply = edge.message("town", 1, b"hi", |append| {
        options(append).thread = Some(FIRST);
        options(append).said.mentions.users = vec![UserId::new("ann").unwrap()];
    });
    let (_, data) = hooked.exchange(&reply.await, 200, REJECT).await;
    assert_eq!(
        (&data["thread"], &data["mentions"]["users"]),
        (&json!("1-1"), &json!(["ann"]))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn names_are_reviewed_as_text_if_the_hook_opts_in() {
    let hooked = Hooked::start().await;
    let (edge, world) = (&hooked.edge, &hooked.edge.world);
    world
        .patch(
            "/v1/settings",
            json!({"clients_set_profiles": true, "clients_set_titles": true}),
        )
        .await;
    let (user, number) = edge.user("ann").await;
    let by = Some(number);
    let create = |name: &str| {
        let (channel, private) = (ChannelId::new(name).unwrap(), false);
        GroupRequest::CreateChannel { channel, by, private }.for_group(&app(), &group("town"))
    };
    edge.ask(&create("early")).await.unwrap();
    let hook = json!({"url": hooked.url, "timeout_ms": 5_000, "on_failure": "reject", "review_names": true});
    assert_eq!(world.put(HOOK, hook).await["review_names"], true);

    let update = UserProfileUpdate {
        display_name: Some("darn Ann".to_owned()),
        ..UserProfileUpdate::default()
    };
    let profile = ProfileRequest::SetUser {
        app: app(),
        user: user.clone(),
        by,
        update,
    };
    let update = DisplayInfoUpdate {
        title: Some("a".to_owned()),
        topic: Some("b".to_owned()),
    };
    let title = ProfileRequest::SetHeading {
        app: app(),
        group: group("town"),
        channel: None,
        by,
        update,
    };
    let club = GroupRequest::CreateGroup { user, number }.for_group(&app(), &group("club"));
    for (request, expected) in [
        (
            Request::Profile(profile),
            json!(["**** Ann", "", "", {"display_name": "**** Ann"}]),
        ),
        (
            Request::Profile(title),
            json!(["a\nb", "town", "", {"title": "a", "topic": "b"}]),
        ),
        (club, json!(["club", "club", "", {"group": "club"}])),
        (
            create("late"),
            json!(["late", "town", "late", {"channel": "late"}]),
        ),
    ] {
        let (answer, data) = hooked.exchange(&request, 200, REJECT).await;
        assert_refused(&answer, Code::Rejected, "no links");
        assert_eq!(
            json!([data["text"], data["group"], data["channel"], data["names"]]),
            expected
        );
        assert_eq!((&data["kind"], &data["sender"]), (&json!("name"), &json!("ann")));
        hooked.exchange(&request, 200, ALLOW).await.0.unwrap();
    }
    edge.ask(&create("late")).await.unwrap();
    world.put("/v1/groups/town/channels/exempt", Value::Null).await;
    assert_eq!(world.get(HOOK).await["calls"], 8);
}
