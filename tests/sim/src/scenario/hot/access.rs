//! Kicks, rejoins and a mute, and the periods in which a user certainly lacked a right.
//!
//! The model errs towards access: a gain counts from its request, a loss from its complete ack.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::{GUEST, MS, MUTED, OUTCAST, OWNER, World};
use crate::net::Us;

/// A slower request may have been retried, and its first attempt may still take effect.
const PROMPT: Us = 400 * MS;

/// Longer than any leap of a clock.
const MUTE: Duration = Duration::from_secs(30 * 24 * 3_600);

#[derive(Debug, Default)]
pub(super) struct Access {
    /// The periods in which the guest was no member.
    pub absences: Vec<Range<Us>>,
    /// Since when neither the muted user nor the outcast may type.
    pub silenced: Option<Us>,
    is_guest_kicked: bool,
    /// Whether a kick or a join may still take effect at any time.
    is_doubtful: bool,
}

impl World {
    pub(super) async fn silence(&self) -> Result<()> {
        let (mut access, owner) = (self.access.lock().await, self.session(OWNER));
        let muted = owner.mute(&self.group, &MUTED.id(), MUTE).await?;
        let kicked = owner.kick(&self.group, &OUTCAST.id()).await?;
        ensure!(
            muted.is_done() && kicked.is_done(),
            "a fence is pending without faults"
        );
        access.silenced = Some(self.now());
        Ok(())
    }

    /// Kicks or readmits the guest, unless another change is in flight.
    pub(super) async fn toggle_guest(&self) -> Option<()> {
        let mut access = self.access.try_lock().ok()?;
        match access.is_guest_kicked {
            true => self.rejoin(&mut access).await,
            false => self.kick(&mut access).await,
        }
    }

    /// Readmits the guest if she may be out.
    pub(super) async fn admit_guest(&self) {
        let mut access = self.access.lock().await;
        if access.is_guest_kicked || access.is_doubtful {
            self.rejoin(&mut access).await;
        }
    }

    async fn kick(&self, access: &mut Access) -> Option<()> {
        let began = self.now();
        let fenced = self.session(OWNER).kick(&self.group, &GUEST.id()).await;
        tracing::debug!("{began} to {} us: kick: {fenced:?}", self.now());
        access.is_guest_kicked = true;
        access.is_doubtful |= fenced.is_err() || self.now() > began + PROMPT;
        if fenced.ok()?.is_done() && !access.is_doubtful {
            access.absences.push(self.now()..Us::MAX);
        }
        Some(())
    }

    async fn rejoin(&self, access: &mut Access) -> Option<()> {
        let began = self.now();
        if let Some(absence) = access.absences.last_mut() {
            absence.end = absence.end.min(began);
        }
        let joined = self.session(GUEST).join(&self.group).await;
        tracing::debug!("{began} to {} us: rejoin: {joined:?}", self.now());
        access.is_guest_kicked = joined.is_err();
        access.is_doubtful |= joined.is_err() || self.now() > began + PROMPT;
        joined.ok()
    }
}
