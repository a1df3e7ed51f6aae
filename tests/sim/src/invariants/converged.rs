//! Liveness: after the faults, all replicas of a shard have the same applied index, and every client's subscription to each of
//! [`world::channels`] is open and has reached the head. It may be closed if its user may have been kicked or have left after the faults.

use std::collections::BTreeMap;

use super::fences::departures;
use super::{Violation, log};
use crate::history::{Channel, Client};
use crate::run::{End, Run, Stretch};
use crate::world;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    if run.liveness_us == u64::MAX {
        return Err(Violation::in_logs("the faults never stopped"));
    }
    replicas(run)?;
    let mut last: BTreeMap<(Client, Channel), &Stretch> = BTreeMap::new();
    for stretch in &run.stretches {
        last.insert((stretch.client, stretch.channel), stretch);
    }
    for client in world::clients() {
        for channel in world::channels() {
            let log = log(run, channel)?;
            let Some(stretch) = last.get(&(client, channel)) else {
                return Err(Violation::in_logs(format!(
                    "{client} never had deliveries of {channel}"
                )));
            };
            if stretch.end != End::Open && out_since(run, client, channel) {
                continue;
            }
            if stretch.end != End::Open || stretch.reached().seq != log.head {
                let text = format!(
                    "{client} has {:?} of {channel}, {:?}; the log ends with {}",
                    stretch.reached(),
                    stretch.end,
                    log.head
                );
                return Err(Violation::at(stretch.event, text));
            }
        }
    }
    Ok(())
}

fn replicas(run: &Run) -> Result<(), Violation> {
    let mut known = BTreeMap::new();
    for replica in &run.logs.replicas {
        let first = *known
            .entry(replica.shard)
            .or_insert((replica.node, replica.applied));
        if first.1 != replica.applied {
            let text = format!(
                "node {} has applied shard {} up to {}, node {} up to {}",
                first.0, replica.shard, first.1, replica.node, replica.applied
            );
            return Err(Violation::in_logs(text));
        }
    }
    Ok(())
}

/// Whether a kick or a leave may have taken effect after the faults ended.
fn out_since(run: &Run, client: Client, channel: Channel) -> bool {
    departures(run, channel.group(), client.user()).any(|end| end.ends_us() >= run.liveness_us)
}

#[cfg(test)]
mod tests {
    use super::super::story::{D1, good, seen};
    use super::*;
    use crate::history::{Host, Sub, User, What};

    #[test]
    fn a_run_passes_if_all_clients_have_reached_the_head() {
        assert_eq!(good().check_with(check), Ok(()));
    }

    #[test]
    fn a_client_that_lags_or_has_no_deliveries_is_a_violation() {
        let mut lags = good();
        lags.logged(&[seen(User(1), 4)]);
        assert!(lags.check_with(check).is_err());
        let mut gone = good();
        let sub = Sub(100 + 10 * u32::from(D1.0));
        gone.event(Host::Client(D1), What::Ended { sub, code: 302 });
        assert!(gone.check_with(check).is_err());
    }

    #[test]
    fn a_replica_that_lags_and_faults_that_never_stop_are_violations() {
        let mut lags = good();
        lags.logs.replicas[1].applied -= 1;
        assert!(lags.check_with(check).is_err());
        assert!(super::super::story::Story::new().check_with(check).is_err());
    }
}
