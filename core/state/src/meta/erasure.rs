//! Erasure jobs, and the notices that they publish for edges.

use sha2::{Digest, Sha256};
use throng_protocol::cluster::{ErasureNotice, ErasurePhase, NameDigest};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, UserId, UserNumber};

use super::{query, rate_limits, suspensions};
use crate::command::ClusterKey;
use crate::command::erasure::JobCommand;
use crate::effect::Effects;
use crate::keys;
use crate::limits::{ERASURE_JOBS_MAX, ERASURE_NOTICES_MAX};
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{
    Checkpoint, ErasureJobRecord, ErasureNoticeRecord, ErasureRecord, ErasuresRecord, JobRef, Subject, read,
    read_present,
};
use crate::reply::Reply;
use crate::view::View;

pub(super) fn apply(view: &dyn View, index: u64, command: &JobCommand, effects: &mut Effects) -> Outcome {
    match command {
        JobCommand::Begin {
            app,
            user,
            number,
            messages,
            proposed_ms,
        } => {
            if let Some(number) = number {
                rate_limits::remove_user(view, index, app, *number, effects)?;
                suspensions::erase(view, app, *number, effects)?;
            }
            begin(view, (app, user), *number, *messages, *proposed_ms, effects)
        }
        JobCommand::Advance {
            jobs,
            from,
            to,
            proposed_ms,
        } => advance(view, jobs, from, to, *proposed_ms, effects),
    }
}

/// The salt. The first erasure derives it from the cluster key, and it stays when that key changes.
pub(super) fn salt(view: &dyn View, effects: &mut Effects) -> Outcome<[u8; 16]> {
    if let Some(erasures) = read::<ErasuresRecord>(view, &keys::erasures())? {
        return Ok(erasures.salt);
    }
    let Some(key) = query::cluster_keys(view)?.pop() else {
        return Err(EarlyExit::refused(
            Code::Unavailable,
            "the cluster has not been bootstrapped",
        ));
    };
    let salt = salt_of(&key);
    effects.put(keys::erasures(), &ErasuresRecord { salt, notices: 0 });
    Ok(salt)
}

pub(crate) fn salt_of(key: &ClusterKey) -> [u8; 16] {
    let digest = Sha256::new_with_prefix("erasure")
        .chain_update(key.secret)
        .finalize();
    std::array::from_fn(|index| digest[index])
}

fn begin(
    view: &dyn View,
    (app, user): (&AppId, &UserId),
    number: Option<UserNumber>,
    messages: bool,
    requested_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    let digest = NameDigest::new(&salt(view, effects)?, app, user);
    let last = read::<ErasureRecord>(view, &keys::erasure(digest))?;
    let Some(number) = number.or(last.map(|last| last.number)) else {
        let text = format!("there is no user {user}; check the spelling and case");
        return Err(EarlyExit::refused(Code::TargetUnknown, text));
    };
    let earlier = last.filter(|last| last.number == number);
    if earlier.is_some_and(|earlier| earlier.messages || !messages) {
        return Ok(Reply::Done);
    }
    let key = keys::erasure_job(digest, number);
    let running = read::<ErasureJobRecord>(view, &key)?;
    let (from, to) = keys::erasure_jobs();
    if running.is_none() && view.scan(&from, &to, ERASURE_JOBS_MAX)?.len() >= ERASURE_JOBS_MAX {
        let text = format!("{ERASURE_JOBS_MAX} erasures are unfinished; retry when some are done");
        return Err(EarlyExit::refused(Code::Overloaded, text));
    }
    // An extension to messages repeats the scan, and nothing before it.
    let phase = match (running, earlier) {
        (Some(running), _) => running.checkpoint.phase,
        (None, Some(_)) => ErasurePhase::Scrubbing,
        (None, None) => ErasurePhase::Requested,
    };
    let requested_ms = earlier.map_or(requested_ms, |earlier| earlier.requested_ms);
    let job = ErasureJobRecord {
        subject: Subject {
            app: app.clone(),
            user: user.clone(),
            number,
            messages,
        },
        digest,
        requested_ms,
        checkpoint: Checkpoint::start_of(phase),
    };
    effects.put(key, &job);
    let erasure = ErasureRecord {
        number,
        messages,
        requested_ms,
        finished_ms: 0,
    };
    effects.put(keys::erasure(digest), &erasure);
    // A recovery may have to run the replaced erasure again.
    if let Some(last) = last.filter(|last| last.messages && effects.level().recovers_shards()) {
        effects.put(keys::replaced_erasure(last.number), &last);
    }
    Ok(Reply::Done)
}

fn advance(
    view: &dyn View,
    jobs: &[JobRef],
    from: &Checkpoint,
    to: &Checkpoint,
    now_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    let mut notices = Vec::new();
    let mut is_any_scrubbed = false;
    for job_ref in jobs {
        let key = keys::erasure_job(job_ref.digest, job_ref.number);
        let job = read::<ErasureJobRecord>(view, &key)?;
        let Some(mut job) = job.filter(|job| job.job_ref() == *job_ref && job.checkpoint == *from) else {
            continue;
        };
        if from.phase == ErasurePhase::Requested {
            notices.push(ErasureNotice::Revoked {
                number: job_ref.number,
                digest: job_ref.digest,
                requested_ms: job.requested_ms,
            });
        }
        is_any_scrubbed |= to.is_scrubbed() && !from.is_scrubbed();
        if to.phase != ErasurePhase::Done {
            job.checkpoint = to.clone();
            effects.put(key, &job);
            continue;
        }
        effects.delete(key);
        let mut last: ErasureRecord = read_present(view, &keys::erasure(job_ref.digest))?;
        if last.number == job_ref.number {
            last.finished_ms = now_ms;
            effects.put(keys::erasure(job_ref.digest), &last);
        }
    }
    notices.extend(is_any_scrubbed.then_some(ErasureNotice::Scrubbed));
    if !notices.is_empty() {
        publish(view, notices, effects)?;
    }
    Ok(Reply::Done)
}

/// Appends notices to the log, and drops the oldest beyond its bound.
pub(super) fn publish(view: &dyn View, notices: Vec<ErasureNotice>, effects: &mut Effects) -> Outcome<()> {
    let mut erasures: ErasuresRecord = read_present(view, &keys::erasures())?;
    for notice in notices {
        erasures.notices = erasures.notices.saturating_add(1);
        effects.put(
            keys::erasure_notice(erasures.notices),
            &ErasureNoticeRecord { notice },
        );
        if erasures.notices > ERASURE_NOTICES_MAX {
            effects.delete(keys::erasure_notice(erasures.notices - ERASURE_NOTICES_MAX));
        }
    }
    effects.put(keys::erasures(), &erasures);
    Ok(())
}
