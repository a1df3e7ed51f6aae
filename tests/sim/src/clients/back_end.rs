//! The back end of the app, at the core nodes: it gives and takes roles, and decides about channels. It runs beside
//! the creator's client, and goes down with it.
//!
//! An attempt whose answer is lost is not repeated behind the workload's back: the operation ends as unknown, so
//! what is not unknown was carried out between its question and its answer or never.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use throng_protocol::cluster::{
    self, NodeRequest, PeerId, REQUEST_LANE, Refusal, Reply, Request, UserRequest,
};
use throng_protocol::code::{Class, Code};
use throng_protocol::ids::{ChannelNumber, NodeId, UserNumber};
use throng_transport::cluster::node_name;
use throng_transport::{ClusterEndpoint, ClusterPool};
use tokio::time::{Instant, sleep};

use crate::carrier::{Role, SimCarrier};
use crate::cluster::{CLUSTER, CORES, REQUEST_DEADLINE, core_address};
use crate::history::{Answer, Ask, Channel, Group, User};
use crate::net::{HostId, Network};
use crate::places::Placing;
use crate::requests::{GroupRequests, Member};
use crate::{token, world};

/// How long one node may take: what a shard without a quorum lets an answer wait for, and an election.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(3_500);
/// Before the next node is asked.
const PAUSE: Duration = Duration::from_millis(50);
/// Before a refused request is repeated.
const INSIST_PAUSE: Duration = Duration::from_millis(100);

/// The back end of the app.
#[derive(Debug, Clone)]
pub struct BackEnd {
    pool: Arc<ClusterPool>,
}

/// Why there is no reply.
enum Failed {
    /// The node told why.
    Refused(Refusal),
    /// The node was not asked.
    Unreachable,
    /// The node was asked, and may have done it.
    Lost,
}

impl BackEnd {
    /// On a host of the network.
    ///
    /// # Errors
    /// If the host has no ports.
    pub fn new(net: &Network, host: HostId) -> io::Result<Self> {
        let names = vec![node_name(PeerId::Admin, CLUSTER)];
        let carrier = SimCarrier::bind(net, host, None, Role::Cluster, names)?;
        let endpoint = ClusterEndpoint::over(Arc::new(carrier), CLUSTER, PeerId::Admin);
        Ok(Self {
            pool: Arc::new(ClusterPool::new(Arc::new(endpoint))),
        })
    }

    /// Carries out a change of roles or of a channel.
    pub async fn govern(&self, ask: Ask) -> Answer {
        let reply = async { self.ask(&self.request(ask).await?).await };
        reply.await.map_or_else(|refused| refused, |reply| fenced(&reply))
    }

    /// Asks until a node answers, each in turn and each at most once without an answer.
    ///
    /// # Errors
    /// The answer to an operation that was refused or is unknown.
    pub async fn ask(&self, request: &Request) -> Result<Reply, Answer> {
        let until = Instant::now() + REQUEST_DEADLINE;
        let mut next = 1;
        while Instant::now() < until {
            let leader = match self.attempt(next, request).await {
                Ok(reply) => return Ok(reply),
                Err(Failed::Lost) => return Err(Answer::LOST),
                Err(Failed::Refused(Refusal::Code { code, .. })) => {
                    // What a leader began that was lost, or whose disk filled after it, may be done.
                    return Err(Answer::Refused {
                        code: code.number(),
                        unknown: code.class() != Class::Fatal || code == Code::Internal,
                    });
                }
                Err(Failed::Refused(Refusal::NotLeader { leader })) => leader,
                Err(
                    Failed::Refused(Refusal::GrantStale | Refusal::NoAccess | Refusal::RateLimited(_))
                    | Failed::Unreachable,
                ) => None,
            };
            next = leader
                .and_then(|leader| u8::try_from(leader.0).ok())
                .unwrap_or(next % CORES + 1);
            sleep(PAUSE).await;
        }
        Err(Answer::refused(Code::Unavailable))
    }

    /// Sends a request once to one node; `None` without a reply.
    pub async fn ask_node(&self, node: u8, request: &Request) -> Option<Reply> {
        self.attempt(node, request).await.ok()
    }

    /// Repeats an idempotent request until it succeeds.
    pub async fn insist(&self, request: &Request) -> Reply {
        loop {
            match self.ask(request).await {
                Ok(reply) => return reply,
                Err(_) => sleep(INSIST_PAUSE).await,
            }
        }
    }

    /// Replaces the connections that faults have broken unnoticed, each of which would lose one more request.
    pub async fn reconnect(&self) {
        let status = NodeRequest::Status.into();
        for node in 1..=CORES {
            while self.ask_node(node, &status).await.is_none() {
                sleep(INSIST_PAUSE).await;
            }
        }
    }

    async fn attempt(&self, node: u8, request: &Request) -> Result<Reply, Failed> {
        let peer = PeerId::Core(NodeId(node.into()));
        let rpc = self.pool.rpc(peer, core_address(node), REQUEST_LANE).await;
        let Ok(client) = rpc else {
            return Err(Failed::Unreachable);
        };
        let Ok(answer) = client.call(cluster::encode(request), ANSWER_TIMEOUT).await else {
            return Err(Failed::Lost);
        };
        match cluster::decode::<cluster::Answer>(&answer) {
            Ok(answer) => answer.map_err(Failed::Refused),
            Err(_) => Err(Failed::Lost),
        }
    }

    /// Looks a user up. A failure has no effect, so its outcome is never unknown.
    async fn member(&self, user: User) -> Result<Member, Answer> {
        let (app, id) = (token::app(), user.id());
        match self
            .ask(&Request::User(UserRequest::KnownNumber { app, user: id }))
            .await
        {
            Ok(Reply::KnownUser(Some(number))) => Ok((user.id(), number)),
            _ => Err(Answer::ABANDONED),
        }
    }

    /// The cluster request of an operation of the back end.
    async fn request(&self, ask: Ask) -> Result<Request, Answer> {
        let of = |group: Group| GroupRequests::new(group.id());
        Ok(match ask {
            Ask::Permit { group, may } => of(group).put_role(world::moderator(), world::permissions(may)),
            Ask::Assign { group, user, has } => {
                of(group).assign_role(self.member(user).await?, has.then(world::moderator))
            }
            Ask::Enlist { group, user } => {
                of(group).set_in_user_group(world::crew(), self.member(user).await?, true)
            }
            Ask::Place { channel, placing } => {
                let user = match placing.user() {
                    Some(user) => self.member(user).await?.1,
                    None => UserNumber(0),
                };
                let number = match placing {
                    Placing::Delete => self.channel_number(channel).await?,
                    _ => ChannelNumber(0),
                };
                placing.request(channel, (user, number))
            }
            _ => return Err(Answer::ABANDONED),
        })
    }

    /// The same for a channel.
    async fn channel_number(&self, channel: Channel) -> Result<ChannelNumber, Answer> {
        let find = GroupRequests::new(channel.group().id()).find_channel(channel.id());
        match self.ask(&find).await {
            Ok(Reply::Channel { info, .. }) => Ok(info.number),
            Err(Answer::Refused { code, .. }) => Err(Answer::Refused { code, unknown: false }),
            _ => Err(Answer::ABANDONED),
        }
    }
}

fn fenced(reply: &Reply) -> Answer {
    match reply {
        Reply::Fenced {
            version,
            pending,
            more,
        } => Answer::Fenced {
            version: *version,
            pending: pending.iter().filter_map(Channel::named).collect(),
            more: *more,
        },
        // A channel that was made, or is there.
        Reply::Channel { .. } => Answer::Fenced {
            version: 0,
            pending: Vec::new(),
            more: 0,
        },
        _ => Answer::LOST,
    }
}
