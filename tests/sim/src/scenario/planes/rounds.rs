//! The scripts: a round for each outage, and the expiry of grants.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use rand::seq::{IteratorRandom as _, SliceRandom as _};
use throng_client::Code;
use throng_protocol::placement::DataPlane;

use super::clients::{Channel, PAUSE};
use super::monitor::PROPAGATION;
use super::outage::{Fault, Outage};
use super::{SECOND, SHORT_GRANT_S, World, is_long};
use crate::net::Us;

/// The outage of management that outlasts the edges' renewal of all grants.
const LONG_OUTAGE: Us = 360 * SECOND;
/// The pause between a member's messages in the middle of it.
const LONG_PAUSE: Us = 4 * SECOND;
/// In the other seeds, some outages last this much longer, so that idle timeouts and the longest backoffs apply.
const EXTENSION: Us = 45 * SECOND;

/// A grant that is this much younger than another is still in use when that expires, although edges stop 10 s early. Management must
/// fail before the older one is renewed, after 15 s.
const WRITER_DELAY: Us = 11 * SECOND;

const KICKED: &[Code] = &[Code::NotMember];
/// Without management, an edge cannot look up the reason for a fence.
const FENCED: &[Code] = &[Code::NotMember, Code::Unavailable];

impl World {
    /// Each plane fails, and so do one message shard and one shard of another plane.
    pub(super) fn play_outages(&mut self) -> Result<()> {
        let mut outages = DataPlane::ALL.map(|plane| self.plane_outage(plane)).to_vec();
        let other = [DataPlane::Management, DataPlane::Session][self.random.random_range(0..2)];
        for plane in [DataPlane::Message, other] {
            let shard = self.shards(plane).into_iter().choose(&mut self.random);
            let fault = Fault::Stop(shard.context("a plane without shards")?);
            outages.push(Outage { plane, fault });
        }
        outages.shuffle(&mut self.random);
        for outage in outages {
            self.start_round(outage);
            match outage.plane {
                DataPlane::Management => self.without_management(outage),
                DataPlane::Message => self.without_messages(outage),
                DataPlane::Session => self.without_sessions(outage),
            }?;
            self.compare_lists()?;
        }
        Ok(())
    }

    /// Management stays down until the grant of a kicked guest has expired.
    pub(super) fn play_expiry(&mut self) -> Result<()> {
        let outage = self.plane_outage(DataPlane::Management);
        self.start_round(outage);
        let channel = self.affected_channel(outage)?;
        let guest = self.admit_guest(&channel)?;
        let expiry = self.now() + Us::from(SHORT_GRANT_S) * SECOND;
        self.clients.pause.send_replace(None);

        self.run_for(WRITER_DELAY);
        let writer = self.admit_guest(&channel)?;
        self.block_fences();
        self.kick(&guest, false);
        self.begin(outage);
        let sent = self.send_as(&guest)?;
        self.check("a grant holds until it expires", sent.is_ok(), || {
            format!("{sent:?}")
        });

        // The grants of the members expire too, and with them the latency bounds.
        self.note_down(&self.shards(DataPlane::Message));
        self.run_until(expiry);
        let late = self.send_as(&writer)?.context("a send with a valid grant")?;
        let sent = self.send_as(&guest)?;
        self.check("an expired grant allows no send", sent.is_err(), || {
            format!("{sent:?}")
        });
        self.clients.pause.send_replace(Some(PAUSE));
        self.end(outage);
        let head = guest.inbox.lock().head();
        self.check("an expired grant allows no delivery", head < late, || {
            format!("the guest has received {head:?}, and {late:?} followed the expiry")
        });
        self.check_locked_out("a pending kick takes effect after the outage", &guest, KICKED);
        self.compare_lists()
    }

    fn without_management(&mut self, outage: Outage) -> Result<()> {
        let channel = self.affected_channel(outage)?;
        let (fenced, pending) = (self.admit_guest(&channel)?, self.admit_guest(&channel)?);
        self.kick(&fenced, true);
        self.block_fences();
        self.kick(&pending, false);
        let began = self.now();
        self.begin(outage);
        if is_long(self.stage.env.seed) && !matches!(outage.fault, Fault::Stop(_)) {
            self.disturb(outage)?;
            self.clients.pause.send_replace(Some(LONG_PAUSE));
            self.run_until(began + LONG_OUTAGE - 2 * LONG_PAUSE);
            self.clients.pause.send_replace(Some(PAUSE));
        }
        self.disturb(outage)?;
        self.check_unavailable(&channel);
        self.check_locked_out("a delivered fence holds", &fenced, FENCED);
        self.end(outage);
        self.check_locked_out("a pending kick takes effect after the outage", &pending, KICKED);
        self.dismiss(fenced)?;
        self.dismiss(pending)
    }

    fn without_messages(&mut self, outage: Outage) -> Result<()> {
        let channel = self.affected_channel(outage)?;
        let guest = self.admit_guest(&channel)?;
        self.begin(outage);
        self.kick(&guest, false);
        self.check_management();
        self.disturb(outage)?;
        self.end(outage);
        self.check_locked_out("a pending kick takes effect after the outage", &guest, KICKED);
        self.dismiss(guest)
    }

    fn without_sessions(&mut self, outage: Outage) -> Result<()> {
        self.begin(outage);
        self.check_management();
        self.disturb(outage)?;
        self.end(outage);
        Ok(())
    }

    /// Makes edges and clients rebuild their feeds, subscriptions and lists during an outage.
    fn disturb(&mut self, outage: Outage) -> Result<()> {
        if !is_long(self.stage.env.seed) && self.random.random_bool(0.2) {
            self.run_for(EXTENSION);
        }
        self.check_readiness(outage);
        if outage.plane != DataPlane::Message {
            self.change_message_leader()?;
        }
        self.reconnect_member()?;
        self.run_for(PROPAGATION + SECOND);
        self.check_new_sessions();
        Ok(())
    }

    fn start_round(&mut self, outage: Outage) {
        self.round = format!("{:?} of {:?} from {} us", outage.fault, outage.plane, self.now());
        let load = self.random.random_range(SECOND..=2 * SECOND);
        self.run_for(load);
    }

    fn plane_outage(&mut self, plane: DataPlane) -> Outage {
        let fault = [Fault::Kill, Fault::Partition][self.random.random_range(0..2)];
        Outage { plane, fault }
    }

    fn affected_channel(&mut self, outage: Outage) -> Result<Arc<Channel>> {
        let (shards, channels) = (self.affected(outage), self.clients.channels.iter());
        let affected = channels
            .filter(|channel| shards.contains(&channel.shard) || shards.contains(&channel.management));
        affected
            .choose(&mut self.random)
            .cloned()
            .context("the outage affects no channel")
    }
}
