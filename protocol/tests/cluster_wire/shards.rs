//! Samples of shard placement, inventory queries and backups of single shards.

use throng_protocol::cluster::*;
use throng_protocol::ids::*;
use throng_protocol::placement::{ClusterMap, NodeInfo, NodeRole, Placement, Tenant};

use super::sample::Samples;
use super::values::*;

pub fn add(samples: &mut Samples) {
    let shard = SHARD;
    let changes = vec![
        ShardsChange::Balance { replicas: Some(3) },
        ShardsChange::Move {
            shard,
            from: NodeId(2),
            to: NodeId(4),
        },
        ShardsChange::Add {
            total: 6,
            pool: Some(pool()),
        },
        ShardsChange::Assign {
            tenant: tenant(),
            pool: Some(pool()),
        },
        ShardsChange::Dissolve(pool()),
        ShardsChange::SetClosed { shard, closed: true },
    ];
    samples.requests(changes, |change| {
        let (change, dry_run) = (Some(change), true);
        NodeRequest::Nodes(NodesRequest::Shards { change, dry_run }).into()
    });
    let queries = vec![
        InventoryRequest::Deleted { after: 20 },
        InventoryRequest::Issued,
        InventoryRequest::Logs {
            issuer: ShardId(1),
            channels: vec![CHANNEL],
        },
    ];
    samples.requests(queries, |query| ShardRequest::Inventory(query).to(shard));
    let replies = vec![
        InventoryReply::Deleted(Some((20, vec![CHANNEL]))),
        InventoryReply::Issued {
            channels: Some((ChannelNumber(1), CHANNEL)),
            sent: vec![(shard, 4)],
        },
        InventoryReply::Logs {
            received: 4,
            existing: vec![CHANNEL],
        },
    ];
    samples.answers(replies, |reply| Ok(Reply::Inventory(reply)));
    samples.messages(vec![
        ShardBackupRequest::Ends,
        ShardBackupRequest::Copy(shard),
        ShardBackupRequest::HoldErasures,
        ShardBackupRequest::CopyExcept(Some(shard)),
    ]);
    samples.messages(vec![LogEnd { term: 2, index: 20 }]);
}

pub fn pool() -> PoolId {
    PoolId::new("gold").unwrap()
}

fn tenant() -> Tenant {
    let (app, group) = (app(), Some(group()));
    Tenant { app, group }
}

pub fn zone() -> Region {
    Region::new("zone-a").unwrap()
}

pub fn report() -> Box<ShardsReport> {
    let mut placement = Placement::default();
    placement.replicas = Some(3);
    placement.zones.insert(NodeId(1), zone());
    placement.moving.insert(SHARD, vec![NodeId(2)]);
    placement.forming.insert(ShardId(102), vec![NodeId(1)]);
    placement.last_added = Some(ShardId(102));
    placement.closed.insert(SHARD);
    placement.roles = [
        (NodeId(1), NodeRole::default()),
        (NodeId(2), NodeRole::Pool(pool())),
    ]
    .into();
    placement.pools.insert(SHARD, pool());
    placement.tenants.insert(tenant(), pool());
    let node = NodeInfo {
        id: NodeId(1),
        address: "core-1:7600".into(),
    };
    Box::new(ShardsReport {
        map: ClusterMap::initial(vec![node], (1, 1, 1), 1),
        placement,
        voters: [(SHARD, vec![NodeId(2), NodeId(1)])].into(),
        sizes: sizes(),
    })
}

pub fn sizes() -> ShardSizes {
    ShardSizes {
        bytes: [(SHARD, 70_000)].into(),
        full: [SHARD].into(),
    }
}
