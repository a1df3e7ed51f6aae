//! The properties of every request, pinned in `protocol/golden/requests.txt`. `THRONG_WRITE_GOLDEN=1` rewrites that file.
//!
//! The first sample of a variant has a line. Other samples and [`VARIATIONS`] have one if their properties differ from it.

use std::collections::BTreeSet;
use std::fs;

use throng_protocol::cluster::events::webhook_shard;
use throng_protocol::cluster::push::PushRequest;
use throng_protocol::cluster::spec::{Feature, Route};
use throng_protocol::cluster::*;
use throng_protocol::code::Code;
use throng_protocol::fair::{Flow, Priority};
use throng_protocol::ids::{EdgeId, NodeId, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::{ClusterMap, META_SHARD, PlacementKey};
use throng_protocol::rate_limit::{Scope, Target};

use super::sample::variants;
use super::values::*;

const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/golden/requests.txt");

type Variation = fn(&mut Request);

/// Changes of the fields on which properties depend.
const VARIATIONS: [(&str, Variation); 3] = [("", |_| ()), (" as app", as_app), (" toggled", toggle)];

#[test]
fn every_request_has_its_recorded_properties() {
    let map = ClusterMap::initial(Vec::new(), (100, 1, 100), 0);
    let (encoded, names) = super::samples(NEWEST_VERSION).finish();
    // `Samples` checks the variants of the inner enums.
    let mut missing = variants::<Request>();
    let (mut seen, mut lines) = (BTreeSet::new(), Vec::new());
    for name in &names {
        let sample = with_readable_grants(&encoded[name]);
        missing.remove(format!("{sample:?}").split([' ', '(']).next().unwrap());
        // The variants of a payload, such as `AppChange`, share a line.
        let is_payload = !name.contains("Request::") && !name.starts_with("DeviceOperation");
        let row = name.split(if is_payload { ':' } else { ' ' }).next();
        for (suffix, vary) in VARIATIONS {
            let mut request = sample.clone();
            vary(&mut request);
            let properties = properties(&map, &request);
            if seen.insert((row, properties.clone())) {
                lines.push(format!("{:<44}{properties}\n", format!("{name}{suffix}")));
            }
        }
    }
    assert!(missing.is_empty(), "add a sample of Request for {missing:?}");
    if std::env::var_os("THRONG_WRITE_GOLDEN").is_some() {
        fs::write(GOLDEN, lines.concat()).unwrap();
    }
    let golden = fs::read_to_string(GOLDEN).unwrap();
    for (line, recorded) in lines.iter().zip(golden.split_inclusive('\n')) {
        assert_eq!(line, recorded, "see {GOLDEN}");
    }
    assert_eq!(lines.len(), golden.lines().count(), "see {GOLDEN}");
}

#[test]
fn a_feature_is_refused_below_its_cluster_version() {
    let events = "events need cluster version 3, and this cluster is at 2; upgrade all nodes, then run `throng ctl upgrade finish`";
    for (feature, text) in [
        (Feature::CAPPED, CAPPED_UNSUPPORTED),
        (Feature::PRESENCE, PRESENCE_UNSUPPORTED),
        (Feature::EVENTS, events),
    ] {
        let (code, text) = (Code::NotSupported, text.to_owned());
        assert_eq!(
            feature.check(ClusterVersion::V2),
            Err(Refusal::Code { code, text })
        );
        assert_eq!(feature.check(ClusterVersion::V3), Ok(()));
    }
}

fn properties(map: &ClusterMap, request: &Request) -> String {
    let spec = request.spec();
    let peers = [
        (PeerId::Edge(EdgeId(1)), "edge"),
        (PeerId::Core(NodeId(1)), "core"),
        (PeerId::Admin, "admin"),
    ];
    let peers = peers.map(|(peer, name)| if spec.peers.contains(peer) { name } else { "-" });
    let route = match spec.route {
        Route::None => "none".to_owned(),
        Route::Local => "local".to_owned(),
        Route::Directories(..) => "split".to_owned(),
        route => shard_name(map, route.shard(map).unwrap()),
    };
    let notes = [
        spec.is_harmless.then(|| "harmless".to_owned()),
        spec.is_leaf.then(|| "leaf".to_owned()),
        spec.acting_user()
            .map(|(of, user)| format!("by {} in {}", user.0, of.group)),
        spec.is_client_work().then(|| {
            spec.flow()
                .map_or("queue shared".to_owned(), |flow| flow_name(&flow))
        }),
        (spec.bytes > 0).then(|| format!("{} bytes", spec.bytes)),
        spec.feature.map(feature_name),
    ];
    let notes: Vec<String> = notes.into_iter().flatten().collect();
    let (since, peers, notes) = (request.since(), peers.join(" "), notes.join("; "));
    let line = format!("wire {since:<3} {peers:<16} route {route:<10} {notes}");
    line.trim_end().to_owned()
}

fn feature_name(feature: Feature) -> String {
    let refusal = format!("{:?}", feature.refusal(None));
    let name = refusal.split(['"', ';']).nth(1).unwrap();
    let entry = if feature.is_checked_on_entry {
        "on entry, "
    } else {
        ""
    };
    format!("{entry}{}", name.replace(" cluster version", ""))
}

fn shard_name(map: &ClusterMap, shard: ShardId) -> String {
    let of = |key| map.shard_of(key).unwrap().id;
    let (app, group, user) = (app(), group(), user());
    let named = [
        (META_SHARD, "meta"),
        (of(PlacementKey::Group(&app, &group)), "group"),
        (of(PlacementKey::Directory(&app, &user)), "directory"),
        (of(PlacementKey::Session(&app, &user)), "session"),
        (webhook_shard(map, &app).unwrap(), "webhooks"),
    ];
    let found = named.iter().find(|(id, _)| *id == shard);
    found.map_or_else(|| shard.to_string(), |(_, name)| (*name).to_owned())
}

fn flow_name(flow: &Flow) -> String {
    let of_group = Flow::group(&app(), &group());
    let named = [
        (Flow::app(&app()), "app"),
        (Flow::app(&app()).with(Priority::Moderation), "app, moderation"),
        (of_group.clone().with(Priority::Low), "group, low"),
        (of_group.clone().with(Priority::Moderation), "group, moderation"),
        (of_group, "group"),
    ];
    format!(
        "queue {}",
        named.iter().find(|(known, _)| known == flow).unwrap().1
    )
}

/// Decodes a sample with real claims in place of the placeholder in its grants.
fn with_readable_grants(bytes: &[u8]) -> Request {
    let claims = GrantClaims {
        app: app(),
        group: group(),
        user: user(),
        number: NUMBER,
        version: 1,
        since: 1,
        issued_ms: 0,
        muted_until: 0,
        fenced: 0,
        permissions: Permissions::ALL,
        roles: Vec::new(),
        user_groups: Vec::new(),
        limits: None,
    };
    let (old, new) = (
        encode(&grant().claims),
        encode(&Grant::write(&claims, ClusterVersion::NEWEST)),
    );
    let mut bytes = bytes.to_vec();
    while let Some(at) = bytes.windows(old.len()).position(|window| old == window) {
        bytes.splice(at..at + old.len(), new.iter().copied());
    }
    decode(&bytes).unwrap()
}

/// Makes the app itself the caller, instead of a member.
fn as_app(request: &mut Request) {
    use {
        ChannelRequest as C, FenceRequest as F, NotifyRequest as N, ProfileRequest as P, ShardRequest as S,
    };
    match request {
        Request::Group {
            request: GroupRequest::CreateChannel { by, private, .. },
            ..
        } => (*by, *private) = (None, false),
        Request::Fence {
            request: F::Kick { by, .. } | F::Mute { by, .. } | F::ChangeAccess { by, .. },
            ..
        }
        | Request::Profile(P::SetUser { by, .. } | P::Group { by, .. } | P::SetHeading { by, .. })
        | Request::Notify(N::Defaults { by, .. } | N::SetDefault { by, .. }) => *by = None,
        Request::Channel {
            request: C::Expansion { grant, .. } | C::Messages { grant, .. } | C::CompactPage { grant, .. },
            ..
        } => *grant = None,
        Request::Shard {
            request: S::Change(AppendChange { by, .. }) | S::Signal(Signal { by, .. }),
            ..
        } => {
            let (app, group) = (app(), group());
            *by = Requester::App { app, group };
        }
        Request::Devices(request) => {
            if let DeviceOperation::Register { issued_ms, .. } = &mut request.operation {
                *issued_ms = None;
            }
        }
        _ => {}
    }
}

/// Changes the one other field that selects a property.
fn toggle(request: &mut Request) {
    match request {
        Request::Group {
            request: GroupRequest::CreateChannel { private, .. },
            ..
        } => *private ^= true,
        Request::Channel {
            request: ChannelRequest::Page { limit, .. },
            ..
        } => *limit = u32::MAX,
        Request::Shard { request, .. } => match request {
            ShardRequest::Signal(signal) => signal.content.low ^= true,
            ShardRequest::Typing(report) => report.typists.reverse(),
            ShardRequest::Append(append) => {
                let options = append.qualities.get_or_insert_default();
                (options.said.low, options.push_text) = (true, "text".into());
            }
            _ => {}
        },
        Request::Limits(LimitsRequest::Change { changes, .. }) => match &mut changes[..] {
            [RuleChange::Set(named)] => named.rule.target = Target::Operator(Scope::App),
            [RuleChange::Remove { target, .. }] => *target = Target::Operator(Scope::App),
            _ => {}
        },
        Request::Push(request) => {
            if let PushRequest::Policy { group: named, .. } = &mut **request {
                *named = named.is_none().then(group);
            }
        }
        _ => {}
    }
}
