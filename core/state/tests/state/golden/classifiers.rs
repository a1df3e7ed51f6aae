//! A copy of the core's private function that selects a command's queue, so that a test can record its results.

use throng_protocol::fair::{Flow, Priority};
use throng_state::command::*;
use throng_state::devices::DeviceChange;

pub fn flow_of(command: &Command) -> Option<Flow> {
    match command {
        Command::Message(MessageCommand::Append(message)) => {
            let is_low = message.qualities.as_ref().is_some_and(|kept| kept.said.low);
            Some(Flow::group(&message.claims.app, &message.claims.group).low_if(is_low))
        }
        Command::Message(MessageCommand::Change(change)) => {
            Some(Flow::group(&change.claims.app, &change.claims.group))
        }
        Command::Management(command) => management_flow(command),
        Command::Session(SessionCommand::Device(command)) => Some(match command.change {
            DeviceChange::SignOut => Flow::app(&command.app).with(Priority::Moderation),
            DeviceChange::Register(_) | DeviceChange::Remove(_) | DeviceChange::Unregister { .. } => {
                Flow::app(&command.app)
            }
        }),
        Command::Meta(
            MetaCommand::SetAppSettings { app, .. }
            | MetaCommand::ChangeRateLimits { app, .. }
            | MetaCommand::ChangePush { app, .. },
        )
        | Command::Session(
            SessionCommand::Hide { app, .. }
            | SessionCommand::ReadAll { app, .. }
            | SessionCommand::Keep { app, .. },
        ) => Some(Flow::app(app)),
        Command::Session(SessionCommand::ChangeNotifySettings(change)) => Some(Flow::app(&change.app)),
        Command::Events(EventsCommand::Webhook { app, .. }) => Some(Flow::app(app)),
        _ => None,
    }
}

pub fn management_flow(command: &ManagementCommand) -> Option<Flow> {
    use ManagementCommand as C;
    match command {
        C::Leave { app, group, .. } | C::Kick { app, group, .. } | C::Mute { app, group, .. } => {
            Some(Flow::group(app, group).with(Priority::Moderation))
        }
        C::CreateGroup { app, group, .. }
        | C::CreateChannel { app, group, .. }
        | C::Join { app, group, .. }
        | C::JoinAll { app, group, .. }
        | C::ArchiveChannel { app, group, .. }
        | C::Roles { app, group, .. }
        | C::Access { app, group, .. }
        | C::Push(PushCommand::SetPolicy { app, group, .. })
        | C::SetListInterval { app, group, .. }
        | C::SetPresence { app, group, .. }
        | C::SetLimits { app, group, .. } => Some(Flow::group(app, group)),
        C::Remove(remove) => Some(Flow::group(&remove.app, &remove.group).with(Priority::Moderation)),
        C::Capped(command) => Some(Flow::group(&command.app, &command.group)),
        C::SetRetention(set) => Some(Flow::group(&set.app, &set.group)),
        C::SetDelivery(set) => Some(Flow::group(&set.app, &set.group)),
        C::SetHeading(set) => Some(Flow::group(&set.app, &set.group)),
        C::SetNotifyDefault(set) => Some(Flow::group(&set.app, &set.group)),
        C::SetProfile(set) => Some(Flow::app(&set.app)),
        C::RegisterUser { app, .. } | C::RegisterUsers { app, .. } => Some(Flow::app(app)),
        C::AddNumberRange { .. }
        | C::OutboxAcked { .. }
        | C::Purge
        | C::Push(PushCommand::Claim | PushCommand::Save(_)) => None,
    }
}
