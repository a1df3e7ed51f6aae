//! The profile cache: batching, invalidation and cancellation. The clock is paused, so request counts are exact.

use std::collections::HashMap;
use std::future::ready;
use std::sync::Mutex;
use std::sync::atomic::AtomicU32;

use futures_util::future::{FutureExt, join_all};
use throng_client::{
    DisplayInfoUpdate, MemberQuery, PersistedState, Place, ProfileUpdate, StoreError, TokenError, token_fn,
};
use throng_protocol::message::ProfilesChanged;
use tokio::time::sleep;

use super::failover::client_of;
use super::net::Net;
use super::*;

const ROUND_TRIP: Duration = Duration::from_millis(100);

async fn connect(world: &Arc<World>) -> Client {
    let net = Net::new(world);
    let (address, _) = net.edge("edge", 100);
    Client::connect(client_of(&net, &[&address], 1)).await.unwrap()
}

async fn start() -> (Arc<World>, Client) {
    let world = World::new();
    world.has_capabilities.store(true, Ordering::SeqCst);
    world.set_name("ann", "Ann");
    let client = connect(&world).await;
    (world, client)
}

fn user(name: &str) -> UserId {
    UserId::new(name).unwrap()
}

fn users(count: usize) -> Vec<UserId> {
    (0..count).map(|number| user(&format!("user-{number}"))).collect()
}

async fn display_name(client: &Client, name: &str) -> Option<String> {
    let profile = client.profile(&user(name)).await.unwrap();
    profile.map(|profile| profile.display_name)
}

/// The number of names in each read since the last call.
fn reads(world: &World) -> Vec<usize> {
    std::mem::take(&mut world.profile_reads.lock().unwrap())
}

fn notify(world: &World, users: Vec<UserId>, groups: Vec<GroupId>) {
    let all = false;
    world.broadcast("edge", ProfilesChanged { users, groups, all });
}

#[tokio::test(start_paused = true)]
async fn concurrent_lookups_share_batches_and_later_ones_hit_the_cache() {
    let (world, client) = start().await;
    world.set_name("user-99", "Last");
    let users = users(100);
    let twice = users.iter().chain(&users);
    let found = join_all(twice.map(|user| client.profile(user))).await;
    assert_eq!(found.into_iter().filter_map(Result::unwrap).count(), 2);
    let mut sizes = reads(&world);
    sizes.sort_unstable();
    assert_eq!(sizes, [36, 64]);
    let found = client.profiles(&users).await.unwrap();
    assert_eq!((found.len(), &*found[&users[99]].display_name), (1, "Last"));
    assert_eq!(reads(&world), [], "users without a profile are cached too");
}

#[tokio::test(start_paused = true)]
async fn the_least_recently_used_profile_is_evicted_and_any_expires() {
    let (world, client) = start().await;
    let users = users(1_001);
    client.profiles(&users[..1_000]).await.unwrap();
    client.profile(&users[0]).await.unwrap();
    client.profile(&users[1_000]).await.unwrap();
    reads(&world);
    client
        .profiles(&[users[0].clone(), users[2].clone()])
        .await
        .unwrap();
    assert_eq!(reads(&world), []);
    client.profile(&users[1]).await.unwrap();
    assert_eq!(reads(&world), [1]);
    sleep(Duration::from_secs(300)).await;
    client.profile(&users[1]).await.unwrap();
    assert_eq!(reads(&world), [1]);
    // A result does not depend on the capacity of the cache.
    world.set_name("user-0", "First");
    assert_eq!(client.profiles(&self::users(2_500)).await.unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_notification_or_a_reconnect_invalidates_and_reaches_the_application() {
    let (world, client) = start().await;
    let mut changes = client.profile_changes();
    client.profiles(&[user("ann"), user("bob")]).await.unwrap();
    world.set_name("ann", "Anna");
    world.set_name("bob", "Bob");
    notify(&world, vec![user("ann")], Vec::new());
    assert_eq!(changes.recv().await.unwrap().users, [user("ann")]);
    assert_eq!(display_name(&client, "ann").await.unwrap(), "Anna");
    assert_eq!(display_name(&client, "bob").await, None);
    client.drop_connection().await;
    assert!(changes.recv().await.unwrap().all);
    assert_eq!(display_name(&client, "bob").await.unwrap(), "Bob");
    for _ in 0..20 {
        notify(&world, vec![user("ann")], Vec::new());
        sleep(ROUND_TRIP).await;
    }
    assert!(changes.recv().await.unwrap().all, "the application has lagged");
    client.close().await;
    while changes.recv().await.is_some() {}
    assert!(client.profile(&user("bob")).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_response_that_precedes_a_notification_is_not_cached() {
    let (world, client) = start().await;
    let mut slow = display_name(&client, "ann").boxed();
    assert!(tokio::time::timeout(ROUND_TRIP / 2, &mut slow).await.is_err());
    // The response and the notification both arrive before the caller is polled again.
    sleep(ROUND_TRIP).await;
    world.set_name("ann", "Anna");
    notify(&world, vec![user("ann")], Vec::new());
    client.profile_changes().recv().await.unwrap();
    assert_eq!(slow.await.unwrap(), "Ann");
    assert_eq!(display_name(&client, "ann").await.unwrap(), "Anna");
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_lookup_affects_no_other_and_does_not_keep_the_client_alive() {
    let (world, client) = start().await;
    let cancelled = tokio::time::timeout(ROUND_TRIP / 2, display_name(&client, "bob"));
    let (cancelled, ann) = tokio::join!(cancelled, display_name(&client, "ann"));
    assert!(cancelled.is_err());
    assert_eq!((ann.unwrap().as_str(), reads(&world)), ("Ann", vec![2]));
    world.set_name("cyd", "Cyd");
    assert_eq!(display_name(&client, "cyd").now_or_never(), None);
    assert_eq!(display_name(&client, "cyd").await.unwrap(), "Cyd");
    assert_eq!(display_name(&client, "dan").now_or_never(), None);
    let mut changes = client.profile_changes();
    drop(client);
    assert_eq!(
        tokio::time::timeout(ROUND_TRIP * 10, changes.recv()).await,
        Ok(None)
    );
}

#[tokio::test(start_paused = true)]
async fn a_user_reads_their_own_write_and_an_invalid_one_names_its_field() {
    let (_world, client) = start().await;
    assert_eq!(display_name(&client, "me").await, None);
    let rename = |name| client.set_profile(ProfileUpdate::default().display_name(name));
    rename("Me").await.unwrap();
    assert_eq!(display_name(&client, "me").await.unwrap(), "Me");
    let error = rename("two\nlines").await.unwrap_err();
    assert_eq!(error.code, Some(Code::InvalidField));
    assert_eq!(
        error.text,
        "display_name: the control character U+000A is not allowed"
    );
}

#[tokio::test(start_paused = true)]
async fn a_group_and_its_channels_share_a_request_and_a_watch() {
    let ((world, client), (group, channel)) = (start().await, names());
    let secret = ChannelId::new("secret").unwrap();
    world.set_name("group", "Town");
    world.set_name("channel", "Hall");
    let (town, hall, unknown) = tokio::join!(
        client.group_profile(&group),
        client.channel_profile(&group, &channel),
        client.channel_profile(&group, &secret),
    );
    assert_eq!([town.unwrap().title, hall.unwrap().title], ["Town", "Hall"]);
    assert_eq!(unknown.unwrap_err().code, Some(Code::ChannelUnknown));
    assert_eq!(reads(&world), [2]);
    world.set_name("secret", "Opened");
    world.set_name("channel", "Lobby");
    let title = async |channel: &ChannelId| client.channel_profile(&group, channel).await.unwrap().title;
    assert_eq!([title(&secret).await, title(&channel).await], ["Opened", "Hall"]);
    notify(&world, Vec::new(), vec![group.clone()]);
    client.profile_changes().recv().await.unwrap();
    assert_eq!(title(&channel).await, "Lobby");
    let update = DisplayInfoUpdate::default().title("Foyer");
    client
        .set_channel_profile(&group, &channel, update)
        .await
        .unwrap();
    assert_eq!(title(&channel).await, "Foyer");
}

#[tokio::test(start_paused = true)]
async fn an_older_edge_fails_members_and_profiles_at_once_and_serves_the_rest() {
    let (world, (group, channel)) = (World::new(), names());
    let client = connect(&world).await;
    let started = tokio::time::Instant::now();
    let errors = [
        client.members(&group, MemberQuery::default()).await.unwrap_err(),
        client.member_count(&group).await.unwrap_err(),
        client.profile(&user("ann")).await.unwrap_err(),
        client.group_profile(&group).await.unwrap_err(),
        client.set_profile(ProfileUpdate::default()).await.unwrap_err(),
        client
            .set_group_profile(&group, DisplayInfoUpdate::default())
            .await
            .unwrap_err(),
    ];
    assert!(started.elapsed() < ROUND_TRIP / 2);
    for error in errors {
        assert_eq!(
            (error.code, error.outcome_unknown),
            (Some(Code::NotSupported), false)
        );
        assert!(error.text.contains("older release"), "{error}");
    }
    client.send(&group, &channel, "hello").await.unwrap();
}

/// A store of profiles only.
#[derive(Debug, Default)]
struct ProfileStore(Mutex<HashMap<String, Option<String>>>);

impl LocalStore for ProfileStore {
    fn load(&self) -> Result<PersistedState, StoreError> {
        Ok(PersistedState::default())
    }

    fn save_send(&self, _: &StoredSend) -> Result<(), StoreError> {
        Ok(())
    }

    fn remove_send(&self, _: &GroupId, _: &ChannelId, _: ClientMessageId) -> Result<(), StoreError> {
        Ok(())
    }

    fn save_position(&self, _: &Place) -> Result<(), StoreError> {
        Ok(())
    }

    fn keeps_entries(&self) -> bool {
        true
    }

    fn save_profiles(&self, profiles: Vec<(String, Option<String>)>) -> Result<(), StoreError> {
        self.0.lock().unwrap().extend(profiles);
        Ok(())
    }

    fn load_profiles(&self, keys: &[String]) -> Result<Vec<Option<String>>, StoreError> {
        let all = self.0.lock().unwrap();
        Ok(keys.iter().map(|key| all.get(key).cloned().flatten()).collect())
    }

    fn erase(&self) -> Result<(), StoreError> {
        self.0.lock().unwrap().clear();
        Ok(())
    }
}

/// A client without a session, on the store of an earlier one that has read Ann, Bob (who has no profile) and a channel. The cluster
/// has lost all names since. The client's first token fetches fail.
async fn restart_offline(token_failures: u32) -> (Arc<World>, Client) {
    let (worlds, (group, channel)) = ([World::new(), World::new()], names());
    let store = Arc::new(ProfileStore::default());
    let start = |world: &Arc<World>, failures: u32| {
        world.has_capabilities.store(true, Ordering::SeqCst);
        let net = Net::new(world);
        let mut config = client_of(&net, &[&net.edge("edge", 100).0], 1);
        config.store = store.clone();
        let (tokens, fetches) = (config.tokens, AtomicU32::new(0));
        config.tokens = token_fn(move || match fetches.fetch_add(1, Ordering::SeqCst) < failures {
            true => ready(Err(TokenError("503".to_owned()))).boxed(),
            false => tokens.token(),
        });
        Client::start(config).unwrap()
    };
    let [before, now] = worlds;
    before.set_name("ann", "Ann");
    before.set_name("channel", "Hall");
    let first = start(&before, 0);
    first.profiles(&[user("ann"), user("bob")]).await.unwrap();
    first.channel_profile(&group, &channel).await.unwrap();
    first.close().await;
    let client = start(&now, token_failures);
    client.background().await;
    (now, client)
}

fn stored_name(client: &Client, name: &str) -> Option<String> {
    let profile = client.stored_profile(&user(name)).unwrap();
    profile.map(|profile| profile.display_name)
}

#[tokio::test(start_paused = true)]
async fn stored_profiles_serve_an_offline_start_and_are_refreshed_once_online() {
    let ((world, client), (group, channel)) = (restart_offline(8).await, names());
    let (started, mut changes) = (tokio::time::Instant::now(), client.profile_changes());
    assert_eq!(display_name(&client, "ann").await.unwrap(), "Ann");
    assert_eq!(display_name(&client, "bob").await, None);
    assert_eq!(
        client.channel_profile(&group, &channel).await.unwrap().title,
        "Hall"
    );
    assert_eq!(started.elapsed(), Duration::ZERO);
    // A user who is not stored is not reported as having no profile.
    let with_unknown = client.profiles(&[user("ann"), user("cyd")]).await;
    assert_eq!(with_unknown.unwrap_err().code_name(), "timeout");

    world.set_name("ann", "Anna");
    world.set_name("channel", "Lobby");
    client.foreground().await.unwrap();
    assert!(matches!(client.opened().await, Err(CloseReason::Token(_))));
    let change = changes.recv().await.unwrap();
    assert_eq!(change.users, ["ann", "bob"].map(user));
    assert_eq!(change.groups, std::slice::from_ref(&group));
    assert_eq!(stored_name(&client, "ann").unwrap(), "Anna");
    assert_eq!(
        client.channel_profile(&group, &channel).await.unwrap().title,
        "Lobby"
    );
}

#[tokio::test(start_paused = true)]
async fn a_lookup_that_waits_for_a_reconnect_is_stored_but_not_cached() {
    let (world, client) = restart_offline(0).await;
    client.foreground().await.unwrap();
    client.opened().await.unwrap();
    client.background().await;
    world.set_name("cyd", "Cyd");
    let (name, resumed) = tokio::join!(display_name(&client, "cyd"), client.foreground());
    resumed.unwrap();
    assert_eq!([name.unwrap(), stored_name(&client, "cyd").unwrap()], ["Cyd"; 2]);
    world.set_name("cyd", "Cydney");
    assert_eq!(display_name(&client, "cyd").await.unwrap(), "Cydney");
}

#[tokio::test(start_paused = true)]
async fn the_profile_of_an_erased_user_leaves_the_store_without_another_lookup() {
    let (world, client) = restart_offline(0).await;
    client.foreground().await.unwrap();
    client.opened().await.unwrap();
    client.profile(&user("bob")).await.unwrap();
    assert_eq!(stored_name(&client, "ann").unwrap(), "Ann");
    notify(&world, vec![user("ann")], Vec::new());
    sleep(ROUND_TRIP * 3).await;
    assert_eq!(stored_name(&client, "ann"), None);
}

#[tokio::test(start_paused = true)]
async fn a_sign_out_erases_the_store_and_a_local_one_needs_no_network() {
    let (_world, client) = restart_offline(0).await;
    client.sign_out().await.unwrap_err();
    assert!(stored_name(&client, "ann").is_some());
    client.sign_out_locally().await.unwrap();
    assert_eq!(*client.state().borrow(), State::Closed(CloseReason::Local));
    assert_eq!(stored_name(&client, "ann"), None);

    let (world, client) = restart_offline(0).await;
    world.has_capabilities.store(false, Ordering::SeqCst);
    client.foreground().await.unwrap();
    client.sign_out().await.unwrap();
    assert_eq!(stored_name(&client, "ann"), None);
}
