//! Core nodes refuse a suspended user's writes, even from an edge that does not know of the suspension.

use throng_protocol::cluster::Change;
use throng_protocol::cluster::suspensions::{PERMANENT, SuspensionRequest, SuspensionUpdate};
use throng_protocol::code::Code;
use throng_protocol::rpc;

use crate::rate_limits::town::Town;
use crate::support::{TestCluster, app, join, mute, new_channel, now_ms, user};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_suspended_users_writes_are_refused_on_management_and_message_shards() {
    let cluster = TestCluster::start().await;
    let town = Town::create(&cluster, "town").await;
    let (ann, bob) = (&town.ann, &town.bob);
    town.edge.ask(&town.message(ann)).await.unwrap();
    let update = SuspensionUpdate {
        app: app(),
        user: user(&ann.name),
        number: ann.number,
        until_ms: PERMANENT,
        delete_messages_s: 0,
        note: Default::default(),
    };
    let suspend = || rpc!(SuspensionRequest::Set(update.clone()));
    assert_eq!(town.edge.call(suspend()).await, Err(Code::Forbidden));
    town.admin.call(suspend()).await.unwrap();
    let writes = [
        town.message(ann),
        town.change_of(ann, 1, Change::Recall),
        town.signal(ann, Some(&town.hall), false),
        join("town", &ann.name, ann.number),
        new_channel("attic", Some(ann.number)),
        mute(&bob.name, bob.number, now_ms() + 60_000, Some(ann.number)),
    ];
    for write in &writes {
        assert_eq!(town.edge.ask(write).await, Err(Code::Suspended), "{write:?}");
    }
}
