//! The commands and records of user erasure.

use bytes::Bytes;
use throng_protocol::cluster::{ErasureNotice, ErasurePhase, NameDigest};
use throng_protocol::ids::{Seq, UserNumber};
use throng_state::Command;
use throng_state::command::MetaCommand;
use throng_state::erasure::{Checkpoint, JobCommand, Step, Subject, Task};
use throng_state::record::{
    ErasedRecord, ErasureJobRecord, ErasureNoticeRecord, ErasureRecord, ErasuresRecord, IndexBackfillRecord,
    RewrittenRecord, UserBlockRecord,
};

use super::records::{Sample, of};
use crate::support::{NOW, app, user};

const NUMBER: UserNumber = UserNumber(300);
const DIGEST: NameDigest = NameDigest([2; 16]);

fn job() -> ErasureJobRecord {
    ErasureJobRecord {
        subject: Subject {
            app: app(),
            user: user(5),
            number: NUMBER,
            messages: true,
        },
        digest: DIGEST,
        requested_ms: NOW,
        checkpoint: Checkpoint {
            phase: ErasurePhase::Scrubbing,
            task: 3,
            cursor: Bytes::from_static(b"key"),
        },
    }
}

pub fn commands() -> Vec<Command> {
    let begin = JobCommand::Begin {
        app: app(),
        user: user(5),
        number: Some(NUMBER),
        messages: true,
        proposed_ms: NOW,
    };
    let advance = JobCommand::Advance {
        jobs: vec![job().job_ref()],
        from: job().checkpoint,
        to: Checkpoint::start_of(ErasurePhase::Done),
        proposed_ms: NOW,
    };
    let step = |task| {
        Command::Erase(Step {
            task,
            subjects: vec![job().subject],
            cursor: job().checkpoint.cursor,
            proposed_ms: NOW,
        })
    };
    let steps = [Task::Mark, Task::Leave, Task::Flush, Task::Release, Task::Scrub].map(step);
    let jobs = [begin, advance].map(|command| Command::Meta(MetaCommand::Erasure(command)));
    jobs.into_iter().chain(steps).collect()
}

pub fn records() -> Vec<Sample> {
    let notice = ErasureNotice::Revoked {
        number: NUMBER,
        digest: DIGEST,
        requested_ms: NOW,
    };
    vec![
        of(ErasuresRecord {
            salt: [1; 16],
            notices: 300,
        }),
        of(ErasureRecord {
            number: NUMBER,
            messages: true,
            requested_ms: NOW,
            finished_ms: NOW + 1,
        }),
        of(job()),
        of(ErasureNoticeRecord { notice }),
        of(ErasedRecord {
            index: 300,
            released: true,
        }),
        of(RewrittenRecord { index: 300 }),
        of(UserBlockRecord { first: Seq(300) }),
        of(IndexBackfillRecord {
            next: Some(job().checkpoint.cursor),
        }),
    ]
}
