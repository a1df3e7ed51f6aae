//! Single requests during an outage, and the guests who are kicked.

use std::fmt::Debug;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use futures_util::future::try_join_all;
use parking_lot::Mutex;
use rand::RngExt as _;
use throng_client::{ChannelId, Code, GroupId, MemberQuery, RequestError, Seq};
use throng_protocol::placement::PlacementKey;

use super::clients::{Channel, GUEST_EDGE, Inbox, Session};
use super::monitor::LATENCY;
use super::{MS, World, wait};
use crate::token;

/// A temporary member, who has subscribed and written to one channel.
#[derive(Debug, Clone)]
pub(super) struct Guest {
    pub session: Session,
    pub channel: Arc<Channel>,
    pub inbox: Arc<Mutex<Inbox>>,
}

fn is_refused<T: Debug>(request: &str, result: &Result<T, RequestError>, codes: &[Code]) -> Result<()> {
    let code = result.as_ref().err().and_then(|error| error.code);
    ensure!(
        code.is_some_and(|code| codes.contains(&code)),
        "{request} yields {result:?}"
    );
    Ok(())
}

/// Subscribes, sends a message and waits for its delivery.
async fn echo(session: &Session, channel: &Channel) -> Result<Arc<Mutex<Inbox>>> {
    let failed = |step| format!("{} cannot {step} in {}", session.user, channel.id);
    let inbox = session
        .subscribe(channel)
        .await
        .with_context(|| failed("subscribe"))?;
    let seq = session.send(channel).await.with_context(|| failed("send"))?;
    let mut waited = 0;
    while inbox.lock().head() < seq {
        ensure!(waited < LATENCY, failed("receive"));
        wait(20 * MS).await;
        waited += 20 * MS;
    }
    Ok(inbox)
}

impl World {
    pub(super) fn admit_guest(&mut self, channel: &Arc<Channel>) -> Result<Guest> {
        let (clients, channel) = (Arc::clone(&self.clients), Arc::clone(channel));
        self.call(async move {
            let session = clients
                .dialer
                .visit(clients.dialer.new_user(), GUEST_EDGE)
                .await?;
            session.sdk.join(&channel.group).await?;
            let inbox = echo(&session, &channel).await?;
            Ok(Guest {
                session,
                channel,
                inbox,
            })
        })?
    }

    /// Kicks a guest. The reply must show whether the fence has reached the guest's channel.
    pub(super) fn kick(&mut self, guest: &Guest, is_delivered: bool) {
        let (owner, guest) = (self.clients.owner.sdk.clone(), guest.clone());
        self.probe("a kick names its pending channels", async move {
            let fenced = owner.kick(&guest.channel.group, &guest.session.user.id()).await?;
            ensure!(
                fenced.pending.contains(&guest.channel.id) != is_delivered,
                "{fenced:?}"
            );
            Ok(())
        });
    }

    /// Checks that a guest receives no new message, and that its sends and subscriptions are refused with one of `codes`.
    pub(super) fn check_locked_out(&mut self, subject: &'static str, guest: &Guest, codes: &'static [Code]) {
        let (
            clients,
            Guest {
                session,
                channel,
                inbox,
            },
        ) = (Arc::clone(&self.clients), guest.clone());
        self.probe(subject, async move {
            // Before any request, which could make the edge notice the kick.
            let ended = inbox.lock().ended.clone();
            ensure!(ended.is_some(), "the subscription of {} is open", session.user);
            let second = clients.dialer.visit(session.user, session.edge).await?;
            let (sent, subscribed) = tokio::join!(session.send(&channel), second.subscribe(&channel));
            second.sdk.close().await;
            is_refused("a send", &sent, codes)?;
            match &subscribed {
                // The SDK does not report the refusals of a subscription that it has retried until its deadline.
                Err(error)
                    if error.code_name() == Code::Timeout.name() && codes.contains(&Code::Unavailable) =>
                {
                    Ok(())
                }
                _ => is_refused("a subscription", &subscribed, codes),
            }
        });
    }

    pub(super) fn send_as(&mut self, guest: &Guest) -> Result<Result<Seq, RequestError>> {
        let guest = guest.clone();
        self.call(async move { guest.session.send(&guest.channel).await })
    }

    pub(super) fn dismiss(&mut self, guest: Guest) -> Result<()> {
        self.call(async move { guest.session.sdk.close().await })
    }

    /// New sessions of members must be served in all available channels, and get correct lists.
    pub(super) fn check_new_sessions(&mut self) {
        let (clients, mut channels) = (Arc::clone(&self.clients), self.clients.channels.clone());
        channels.retain(|channel| !self.down.contains_key(&channel.shard));
        let Session { user, edge, .. } =
            clients.members[self.random.random_range(1..clients.members.len())].session;
        self.probe("a new session of a member is served", async move {
            let session = clients.dialer.visit(user, edge).await?;
            try_join_all(channels.iter().map(|channel| echo(&session, channel))).await?;
            session.sdk.close().await;
            Ok(())
        });
        let (began, lists) = (self.now(), self.fresh_lists());
        self.check("a new session gets a list", lists.is_ok(), || {
            format!("{lists:?}")
        });
        for (member, list) in self.clients.members.clone().iter().zip(lists.unwrap_or_default()) {
            self.check_list(member, &list, began, 0);
        }
    }

    /// Joins, kicks and users who are new to an edge need the channel's management shard.
    pub(super) fn check_unavailable(&mut self, channel: &Arc<Channel>) {
        let (clients, channel) = (Arc::clone(&self.clients), Arc::clone(channel));
        self.probe("joins, kicks and new users get `unavailable`", async move {
            let (dialer, owner) = (&clients.dialer, &clients.owner);
            let (known, stranger) = (
                dialer.visit(owner.user, owner.edge).await?,
                dialer.new_user().id(),
            );
            let new_user = async {
                match dialer.visit(dialer.new_user(), GUEST_EDGE).await {
                    Ok(session) => is_refused(
                        "a new user's send",
                        &session.send(&channel).await,
                        &[Code::Unavailable],
                    ),
                    // A `ConnectError` has only the text of a retryable refusal.
                    Err(error) if error.to_string().contains("no leader") => Ok(()),
                    Err(error) => Err(error),
                }
            };
            let (joined, kicked, new_user) = tokio::join!(
                known.sdk.join(&channel.group),
                known.sdk.kick(&channel.group, &stranger),
                new_user
            );
            known.sdk.close().await;
            is_refused("a join", &joined, &[Code::Unavailable])?;
            is_refused("a kick", &kicked, &[Code::Unavailable])?;
            new_user
        });
    }

    /// A new user creates a group with a channel. A member joins it, whose live list must have the channel after the outage.
    pub(super) fn check_management(&mut self) {
        let clients = Arc::clone(&self.clients);
        let member = clients.members[self.random.random_range(1..clients.members.len())]
            .session
            .clone();
        let (map, down) = (self.map.clone(), self.down.clone());
        self.probe("groups can be managed", async move {
            let Session { user, sdk, .. } = clients
                .dialer
                .visit(clients.dialer.new_user(), GUEST_EDGE)
                .await?;
            let group = GroupId::new(&format!("club-of-{user}"))?;
            sdk.create_group(&group).await.context("creating a group")?;
            let (app, channel) = (token::app(), ChannelId::new("lobby")?);
            let lacks_shard = map
                .shard_of(PlacementKey::Channel(&app, &group, &channel))
                .is_some_and(|shard| down.contains_key(&shard.id));
            match sdk.create_channel(&group, &channel).await {
                // The channel is recorded, and opens when its shard returns. New channels avoid a shard only if its nodes are silent.
                Err(error) if lacks_shard && error.code == Some(Code::Unavailable) => {}
                created => created.context("creating a channel")?,
            }
            member.sdk.join(&group).await.context("joining")?;
            let page = sdk
                .members(&group, MemberQuery::default())
                .await
                .context("listing members")?;
            ensure!(page.members.len() == 2, "{page:?}");
            sdk.close().await;
            Ok(())
        });
    }
}
