//! State machine of the meta shard: the cluster map, cluster keys, apps, rate limits, moderation policies and leases of user numbers.
//! It is on no per-message or per-user path.

mod api_keys;
mod app;
mod app_change;
mod backup;
mod bootstrap;
pub(crate) mod erasure;
mod lease;
mod moderation;
mod placement;
mod push;
pub(crate) mod query;
mod rate_limits;
pub(crate) mod recovery;
mod settings;
pub(crate) mod suspensions;

use crate::command::MetaCommand;
use crate::effect::Effects;
use crate::keys;
use crate::outcome::Outcome;
use crate::reply::Reply;
use crate::view::View;

/// Applies a command to the meta shard.
pub(crate) fn apply(view: &dyn View, index: u64, command: &MetaCommand, effects: &mut Effects) -> Outcome {
    match command {
        MetaCommand::Bootstrap { map, cluster_key } => bootstrap::bootstrap(view, map, cluster_key, effects),
        MetaCommand::PutMap { map } => bootstrap::put_map(view, map, effects),
        MetaCommand::PutPlacement { map, placement } => placement::put(view, map, placement, effects),
        MetaCommand::NextGeneration { shard, node } => {
            placement::next_generation(view, *shard, *node, effects)
        }
        MetaCommand::Recovery(step) => recovery::apply(view, step, effects),
        MetaCommand::PutApp { app, keys } => app::put_app(view, app, keys, effects),
        MetaCommand::ChangeApp { app, change } => app_change::apply(view, index, app, change, effects),
        MetaCommand::SetAppSettings { app, update } => settings::set(view, app, *update, effects),
        MetaCommand::ChangeRateLimits { app, changes } => {
            rate_limits::change(view, index, app, changes, effects)
        }
        MetaCommand::ChangeModeration { app, change } => {
            moderation::change(view, index, app, change, effects)
        }
        MetaCommand::Suspend { update, proposed_ms } => suspensions::set(view, update, *proposed_ms, effects),
        MetaCommand::ChangePush { app, change } => push::change(view, app, change, effects),
        MetaCommand::AddApiKey { app, key } => api_keys::add(view, app, key, effects),
        MetaCommand::RemoveApiKey { app, kid } => api_keys::remove(view, app, kid, effects),
        MetaCommand::RecordBackup { proposed_ms } => Ok(backup::record(*proposed_ms, effects)),
        MetaCommand::ClaimFiles => {
            effects.delete(keys::unclaimed_files());
            Ok(Reply::Done)
        }
        MetaCommand::Erasure(command) => erasure::apply(view, index, command, effects),
        MetaCommand::LeaseNumbers {
            shard,
            count,
            request,
        } => lease::lease_numbers(view, *shard, *count, *request, effects),
    }
}
