//! Member lists through a running system.

use std::path::Path;

use serde_json::{Value, json};
use throng_client::{ChannelId, Client, Code, GroupId, MemberQuery, RequestError, UserId};
use throng_cluster::sdk::connect;
use throng_cluster::system::blocking;
use tokio::time::{Duration, interval, timeout};

use crate::back_end::BackEnd;
use crate::{START, throng, up};

fn users(names: &[&str]) -> Vec<UserId> {
    let user = |name: &&str| UserId::new(name).expect("valid");
    names.iter().map(user).collect()
}

fn of_channel(name: &str) -> MemberQuery {
    MemberQuery::default().channel(ChannelId::new(name).expect("valid"))
}

fn code<T>(result: Result<T, RequestError>) -> Option<Code> {
    result.err()?.code
}

fn call(back_end: &BackEnd, method: &str, path: &str, body: &Value) {
    let answer = back_end.call(method, path, body);
    assert!(answer["error"].is_null(), "{method} {path}: {answer}");
}

/// The sorted names on all pages of a list, and the number of pages.
async fn list(client: &Client, group: &GroupId, mut query: MemberQuery) -> (Vec<String>, usize) {
    let (mut names, mut pages) = (Vec::new(), 0);
    loop {
        let page = client.members(group, query.clone()).await.expect("listed");
        names.extend(page.members.iter().map(|member| member.user.to_string()));
        pages += 1;
        let Some(next) = page.next else {
            names.sort();
            return (names, pages);
        };
        query = query.cursor(next);
    }
}

/// Bob gets the permission by a role, with immediate effect.
async fn permission(back_end: &BackEnd, bob: &Client, town: &GroupId) {
    assert_eq!(code(bob.member_count(town).await), Some(Code::NotMember));
    bob.join(town).await.expect("joined");
    let refused = bob.members(town, MemberQuery::default()).await;
    let refused = refused.expect_err("not a default");
    assert_eq!(refused.code, Some(Code::Forbidden));
    assert!(refused.text.contains("list_members"), "{}", refused.text);
    let host = json!({"permissions": ["list_members"]});
    call(back_end, "PUT", "town/roles/host", &host);
    call(
        back_end,
        "PUT",
        "town/members/bob/roles",
        &json!({"roles": ["host"]}),
    );
    assert_eq!(bob.member_count(town).await.expect("allowed"), 2);
    assert!(bob.rights(town).await.expect("a member").may("list_members"));
}

/// A private channel lists everybody with access once, and only to them.
async fn private_channel(back_end: &BackEnd, [ann, bob]: [&Client; 2], town: &GroupId) {
    let access = json!({"private": true, "roles": ["guard"], "user_groups": ["crew"]});
    for (method, path, body) in [
        ("PUT", "roles/guard", json!({"permissions": []})),
        ("PUT", "members/u001/roles", json!({"roles": ["guard"]})),
        ("PUT", "user-groups/crew", json!({})),
        (
            "POST",
            "user-groups/crew/members",
            json!({"users": ["u001", "u002"]}),
        ),
        (
            "POST",
            "channels/den/access/members",
            json!({"users": ["ann", "u002"]}),
        ),
        ("PUT", "members/u003/roles", json!({"roles": ["guard"]})),
        ("PUT", "channels/den/access", access),
    ] {
        call(back_end, method, &format!("town/{path}"), &body);
    }
    let (names, _) = list(ann, town, of_channel("den").limit(3)).await;
    assert_eq!(names, ["ann", "u001", "u002", "u003"]);
    let hidden = bob.members(town, of_channel("den")).await.expect_err("outside");
    let none = bob.members(town, of_channel("none")).await.expect_err("unknown");
    assert_eq!(hidden.code, Some(Code::ChannelUnknown));
    assert_eq!((hidden.code, hidden.text), (none.code, none.text));
}

async fn bad_input(ann: &Client, town: &GroupId) {
    let city = GroupId::new("city").expect("valid");
    assert_eq!(code(ann.member_count(&city).await), Some(Code::GroupUnknown));
    ann.create_group(&city).await.expect("created");
    let first = ann.members(town, MemberQuery::default()).await.expect("listed");
    let cursor = first.next.expect("a second page");
    for (group, query) in [
        (&city, MemberQuery::default().cursor(&cursor)),
        (town, of_channel("den").cursor(&cursor)),
        (town, MemberQuery::default().cursor("nonsense")),
        (town, MemberQuery::default().limit(101)),
    ] {
        let refused = ann.members(group, query.clone()).await;
        assert_eq!(code(refused), Some(Code::InvalidField), "{query:?}");
    }
}

/// Whether the app has a user of this name.
fn is_registered(cluster: &Path, name: &str) -> bool {
    let cluster = cluster.display().to_string();
    let output = blocking(|| throng().run(["ctl", "user", "--cluster", &cluster, name]));
    output.expect("runs").status.success()
}

async fn erase(cluster: &Path, back_end: &BackEnd, name: &str) {
    let (cluster, path) = (cluster.display().to_string(), format!("/v1/users/{name}"));
    let output = blocking(|| throng().run(["ctl", "api", "--cluster", &cluster, "DELETE", &path]));
    assert!(output.expect("runs").status.success());
    let done = async {
        let mut ticks = interval(Duration::from_millis(100));
        while back_end.read(&format!("users/{name}/erasure"))["done"] != true {
            ticks.tick().await;
        }
    };
    timeout(START, done).await.expect("the erasure ends");
}

#[tokio::test(flavor = "multi_thread")]
async fn members_are_listed_counted_and_found_with_the_permission() {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = folder.path();
    let _system = up(cluster, 1);
    let Some(back_end) = BackEnd::of(cluster) else {
        return;
    };
    let ann = connect(&throng(), cluster, "ann", 0).await.expect("connected");
    let bob = connect(&throng(), cluster, "bob", 0).await.expect("connected");
    let town = GroupId::new("town").expect("valid");
    ann.create_group(&town).await.expect("created");
    let den = ChannelId::new("den").expect("valid");
    ann.create_channel(&town, &den).await.expect("created");
    permission(&back_end, &bob, &town).await;

    let others: Vec<String> = (0..120).map(|number| format!("u{number:03}")).collect();
    call(&back_end, "POST", "town/members", &json!({"users": others}));
    let everybody = [vec!["ann".to_owned(), "bob".to_owned()], others].concat();
    for query in [MemberQuery::default(), of_channel("den")] {
        assert_eq!(list(&bob, &town, query).await, (everybody.clone(), 2));
    }
    private_channel(&back_end, [&ann, &bob], &town).await;
    bad_input(&ann, &town).await;

    let wanted = users(&["u003", "nobody", "bob", "ann"]);
    let found = async || {
        let members = bob.find_members(&town, &wanted).await.expect("found");
        Vec::from_iter(members.iter().map(|member| {
            let roles = Vec::from_iter(member.roles.iter().map(|role| role.as_str()));
            format!("{}:{}", member.user, roles.join(","))
        }))
    };
    assert_eq!(found().await, ["u003:guard", "bob:host", "ann:"]);
    assert!(is_registered(cluster, "u003") && !is_registered(cluster, "nobody"));

    erase(cluster, &back_end, "u003").await;
    assert_eq!(found().await, ["bob:host", "ann:"]);
    assert_eq!(
        list(&ann, &town, of_channel("den")).await.0,
        ["ann", "u001", "u002"]
    );
    assert_eq!(bob.member_count(&town).await.expect("counted"), 121);

    call(&back_end, "DELETE", "town/roles/host", &json!({}));
    assert_eq!(code(bob.member_count(&town).await), Some(Code::Forbidden));
}
