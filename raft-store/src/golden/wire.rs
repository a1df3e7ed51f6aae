//! Golden bytes of the Raft RPCs, for every wire version.

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::raft::{
    AppendEntriesRequest, TransferLeaderError, TransferLeaderRequest, VoteRequest, VoteResponse,
};

use super::{SHARD, compare, unhex};
use crate::raft::types::{CommandBytes, Entry, Vote, log_id};
use crate::raft::wire::{
    AppendEntriesResponse, BootstrapState, RaftBody, RaftRequest, RaftResponse, resolve_transfer,
};

/// The messages that every wire version has, one name and its hex bytes per line.
const WIRE_1: &str = include_str!("../../tests/golden/wire-1.txt");
/// The messages that wire version 9 added.
const WIRE_9: &str = include_str!("../../tests/golden/wire-9.txt");
/// The messages that wire version 13 added.
const WIRE_13: &str = include_str!("../../tests/golden/wire-13.txt");

fn vote() -> Vote {
    Vote::new_committed(300, 2)
}

fn requests() -> Vec<(&'static str, RaftBody)> {
    let entry = |index, payload| Entry {
        log_id: log_id(300, index),
        payload,
    };
    let append = AppendEntriesRequest {
        vote: vote(),
        prev_log_id: Some(log_id(299, 69_999)),
        entries: vec![
            entry(70_000, EntryPayload::Blank),
            entry(
                70_001,
                EntryPayload::Normal(CommandBytes(Bytes::from_static(b"command"))),
            ),
        ],
        leader_commit: Some(log_id(299, 69_000)),
    };
    let heartbeat = AppendEntriesRequest {
        vote: vote(),
        prev_log_id: None,
        entries: Vec::new(),
        leader_commit: None,
    };
    let mut election = VoteRequest::new(Vote::new(301, 3), Some(log_id(300, 70_000)));
    let first_election = VoteRequest::new(Vote::new(1, 3), None);
    let pre_vote = election.clone();
    election.leadership_transfer_from = Some(vote());
    let transfer = |last| TransferLeaderRequest::new(vote(), 3, last);
    vec![
        ("append", RaftBody::Append(append)),
        ("append-nothing", RaftBody::Append(heartbeat)),
        ("vote", RaftBody::Vote(election)),
        ("vote-first", RaftBody::Vote(first_election)),
        ("pre-vote", RaftBody::PreVote(pre_vote)),
        (
            "transfer",
            RaftBody::Transfer(transfer(Some(log_id(300, 70_000)))),
        ),
        ("transfer-nothing", RaftBody::Transfer(transfer(None))),
        ("snapshot-begin", RaftBody::SnapshotBegin),
        (
            "snapshot-chunk",
            RaftBody::SnapshotChunk {
                offset: 262_144,
                bytes: Bytes::from_static(b"bytes"),
            },
        ),
        ("snapshot-end", RaftBody::SnapshotEnd { vote: vote() }),
    ]
}

fn answers() -> Vec<(&'static str, RaftResponse)> {
    let last = Some(log_id(300, 70_000));
    let append = RaftResponse::Append;
    let transfer = RaftResponse::Transfer;
    vec![
        ("appended", append(AppendEntriesResponse::Success)),
        (
            "appended-in-part",
            append(AppendEntriesResponse::PartialSuccess(last)),
        ),
        (
            "appended-nothing",
            append(AppendEntriesResponse::PartialSuccess(None)),
        ),
        ("conflict", append(AppendEntriesResponse::Conflict)),
        ("higher-vote", append(AppendEntriesResponse::HigherVote(vote()))),
        (
            "voted",
            RaftResponse::Vote(VoteResponse::new(Vote::new(301, 3), last, true)),
        ),
        (
            "not-voted",
            RaftResponse::Vote(VoteResponse::new(vote(), None, false)),
        ),
        ("transferred", transfer(Ok(()))),
        (
            "vote-changed",
            transfer(Err(TransferLeaderError::VoteChanged {
                expected: vote(),
                actual: Vote::new(301, 3),
            })),
        ),
        (
            "log-not-flushed",
            transfer(Err(TransferLeaderError::LogNotFlushed {
                expected: last,
                actual: None,
            })),
        ),
        ("chunk-taken", RaftResponse::SnapshotChunk),
        (
            "snapshot-installed",
            RaftResponse::SnapshotInstalled { vote: vote() },
        ),
        ("failed", RaftResponse::Failed("why".to_owned())),
    ]
}

#[test]
fn raft_messages_match_the_golden_bytes() {
    let requests = requests().into_iter().map(|(name, body)| {
        let request = RaftRequest {
            shard: SHARD,
            life: 0,
            body,
        };
        (format!("request/{name}"), request.encode())
    });
    for version in [1, 9] {
        let answers = answers().into_iter();
        let answers = answers.map(|(name, answer)| (format!("answer/{name}"), answer.encode(version)));
        compare(&requests.clone().chain(answers).collect::<Vec<_>>(), WIRE_1);
    }
    let with_incarnation = RaftBody::SnapshotEnd { vote: vote() };
    let requests = [
        ("look", 0, RaftBody::Look),
        ("join", 0, RaftBody::Join { life: None }),
        ("join-again", 0, RaftBody::Join { life: Some(2) }),
        ("of-a-life", 2, with_incarnation),
    ];
    let requests = requests.map(|(name, life, body)| {
        let request = RaftRequest {
            shard: SHARD,
            life,
            body,
        };
        (format!("request/{name}"), request.encode())
    });
    let answers = [
        ("draining", RaftResponse::Draining),
        ("new", RaftResponse::Stands(BootstrapState::New)),
        ("founds", RaftResponse::Stands(BootstrapState::Founds)),
        ("holds", RaftResponse::Stands(BootstrapState::Holds)),
        ("joins", RaftResponse::Joins { life: 2, votes: true }),
    ];
    let answers = answers.map(|(name, answer)| (format!("answer/{name}"), answer.encode(9)));
    compare(&requests.into_iter().chain(answers).collect::<Vec<_>>(), WIRE_9);
    let request = RaftRequest {
        shard: SHARD,
        life: 0,
        body: RaftBody::SnapshotBlocks,
    };
    let answer = RaftResponse::SnapshotBlocks {
        ids: Bytes::from_static(&[7; 16]),
        is_last: true,
    };
    let found = [
        ("request/snapshot-blocks".to_owned(), request.encode()),
        ("answer/snapshot-blocks".to_owned(), answer.encode(13)),
    ];
    compare(&found, WIRE_13);
}

#[test]
fn golden_messages_decode_and_truncated_or_extended_ones_do_not() {
    for line in WIRE_1.lines().chain(WIRE_9.lines()).chain(WIRE_13.lines()) {
        let (name, hex) = line.split_once(' ').unwrap();
        let bytes = unhex(hex);
        let round_trip = |bytes: &[u8]| {
            if name.starts_with("request/") {
                RaftRequest::decode(bytes).map(|request| request.encode())
            } else {
                RaftResponse::decode(bytes).map(|answer| answer.encode(9))
            }
        };
        assert_eq!(round_trip(&bytes), Ok(Bytes::from(bytes.clone())), "{name}");
        assert!(round_trip(&[&bytes[..], &[0]].concat()).is_err(), "{name}");
        for len in 0..bytes.len() {
            assert!(round_trip(&bytes[..len]).is_err(), "{name} cut to {len}");
        }
    }
}

#[test]
fn a_released_vote_request_overrides_only_the_lease_of_the_leader_that_started_the_transfer() {
    let overridden = |name: &str, own| {
        let hex = WIRE_1.lines().find_map(|line| line.strip_prefix(name)).unwrap();
        let RaftBody::Vote(mut request) = RaftRequest::decode(&unhex(hex)).unwrap().body else {
            panic!("{name} is not a vote request");
        };
        resolve_transfer(&mut request, own);
        request.leadership_transfer_from
    };
    assert_eq!(overridden("request/vote ", vote()), Some(vote()));
    for other in [Vote::new_committed(299, 2), Vote::new_committed(301, 1)] {
        assert_eq!(overridden("request/vote ", other), None);
    }
    assert_eq!(overridden("request/vote-first ", Vote::new_committed(0, 2)), None);
}

#[test]
fn draining_is_encoded_as_a_failure_for_wire_version_1() {
    let decoded = RaftResponse::decode(&RaftResponse::Draining.encode(1));
    assert_eq!(
        decoded,
        Ok(RaftResponse::Failed("this node is draining as well".to_owned()))
    );
}
