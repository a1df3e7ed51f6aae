//! The back end of the app, at the core nodes: it gives and takes roles, and decides about channels. It runs beside
//! the creator's client, and goes down with it.
//!
//! An attempt whose answer is lost is not repeated behind the workload's back: the operation ends as unknown, so
//! what is not unknown was carried out between its question and its answer or never.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use throng_protocol::cluster::{
    self, AccessChange, FenceRequest, GroupRequest, NodeRequest, PeerId, REQUEST_LANE, Refusal, Reply,
    Request, UserRequest,
};
use throng_protocol::code::{Class, Code};
use throng_protocol::ids::{AppId, ChannelNumber, GroupId, NodeId, UserId, UserNumber};
use throng_transport::cluster::node_name;
use throng_transport::{ClusterEndpoint, ClusterPool};
use tokio::time::{Instant, sleep};

use crate::carrier::{Role, SimCarrier};
use crate::cluster::{CLUSTER, CORES, REQUEST_DEADLINE, core_address};
use crate::history::{Answer, Ask, Channel, Group, User};
use crate::net::{HostId, Network};
use crate::places::Placing;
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
        match self.request(ask).await {
            Ok(Some(request)) => match self.ask(&request).await {
                Ok(reply) => fenced(&reply),
                Err(refused) => refused,
            },
            Ok(None) => Answer::Refused {
                code: 0,
                unknown: false,
            },
            Err(refused) => refused,
        }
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
                Err(Failed::Lost) => {
                    return Err(Answer::Refused {
                        code: 0,
                        unknown: true,
                    });
                }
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
        Err(Answer::Refused {
            code: Code::Unavailable.number(),
            unknown: false,
        })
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

    /// The number of a user, if a node knows it. Nothing was done yet, whatever becomes of this question.
    async fn number(&self, app: &AppId, user: User) -> Option<UserNumber> {
        let known = Request::User(UserRequest::KnownNumber {
            app: app.clone(),
            user: user.id().ok()?,
        });
        match self.ask(&known).await {
            Ok(Reply::KnownUser(number)) => number,
            _ => None,
        }
    }

    /// The request of such a change; `None` for one of somebody who is not of this world.
    async fn request(&self, ask: Ask) -> Result<Option<Request>, Answer> {
        let (Ok(app), Ok(role)) = (AppId::new(token::APP), world::moderator()) else {
            return Ok(None);
        };
        Ok(match ask {
            Ask::Permit { group, may } => group.id().ok().map(|group| {
                FenceRequest::PutRole {
                    role,
                    permissions: world::permissions(may),
                }
                .of(&app, &group)
            }),
            Ask::Assign { group, user, has } => {
                let Some((group, user, number)) = self.known(&app, group, user).await else {
                    return Ok(None);
                };
                Some(
                    FenceRequest::AssignRoles {
                        user,
                        number,
                        roles: if has { vec![role] } else { Vec::new() },
                    }
                    .of(&app, &group),
                )
            }
            Ask::Place { channel, placing } => {
                let number = match placing.user() {
                    Some(user) => self.number(&app, user).await,
                    None => Some(UserNumber(0)),
                };
                let of = match placing {
                    Placing::Delete => self.channel(&app, channel).await?,
                    _ => ChannelNumber(0),
                };
                number.and_then(|number| placing.request(app, channel, (number, of)).ok())
            }
            Ask::Enlist { group, user } => {
                let known = self.known(&app, group, user).await;
                let (Some((group, user, number)), Ok(user_group)) = (known, world::crew()) else {
                    return Ok(None);
                };
                let change = AccessChange::Fill {
                    user_group,
                    members: vec![(user, number)],
                };
                Some(FenceRequest::ChangeAccess { change, by: None }.of(&app, &group))
            }
            _ => None,
        })
    }

    /// The number of a channel. Nothing is done by it, whatever becomes of the question.
    async fn channel(&self, app: &AppId, channel: Channel) -> Result<ChannelNumber, Answer> {
        let (Ok(group), Ok(name)) = (channel.group().id(), channel.id()) else {
            return Ok(ChannelNumber(0));
        };
        let named = GroupRequest::Channel { channel: name }.of(app, &group);
        match self.ask(&named).await {
            Ok(Reply::Channel { info, .. }) => Ok(info.number),
            Err(Answer::Refused { code, .. }) => Err(Answer::Refused { code, unknown: false }),
            _ => Err(Answer::Refused {
                code: 0,
                unknown: false,
            }),
        }
    }

    /// The names of a user and a group, and the user's number. Nothing is done by it, whatever becomes of the question.
    async fn known(&self, app: &AppId, group: Group, user: User) -> Option<(GroupId, UserId, UserNumber)> {
        let (group, user) = (group.id().ok()?, user.id().ok()?);
        let known = Request::User(UserRequest::KnownNumber {
            app: app.clone(),
            user: user.clone(),
        });
        match self.ask(&known).await {
            Ok(Reply::KnownUser(Some(number))) => Some((group, user, number)),
            _ => None,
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
        _ => Answer::Refused {
            code: 0,
            unknown: true,
        },
    }
}
