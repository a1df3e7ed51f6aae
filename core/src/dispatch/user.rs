//! Requests about a user: the directory's shard knows the number, the user's session shard the rest.

use throng_protocol::cluster::{Answer, Reply, UserRequest};
use throng_protocol::ids::UserRef;

use super::{hidden, login, online, preferences, unread, user_numbers};
use crate::core::Core;

pub(super) async fn carry_out(core: &Core, request: UserRequest) -> Answer {
    match request {
        UserRequest::Number { app, user } => Ok(Reply::User(user_numbers::user(core, app, user).await?)),
        UserRequest::KnownNumber { app, user } => {
            Ok(Reply::KnownUser(user_numbers::known(core, &app, &user).await?))
        }
        UserRequest::Hide {
            grant,
            channel,
            epoch,
            seqs,
        } => hidden::hide(core, &grant, channel, epoch, seqs).await,
        UserRequest::Hidden {
            grant,
            channel,
            epoch,
            after,
        } => hidden::read(core, &grant, channel, epoch, after).await,
        UserRequest::Online { app, user, number } => online::edges(core, &app, &user, number).await,
        UserRequest::Reads { app, user, channels } => {
            let of = UserRef {
                app: &app,
                user: &user,
            };
            unread::reads(core, of, channels).await
        }
        UserRequest::ReadAll {
            app,
            user,
            number,
            shards,
        } => {
            let of = UserRef {
                app: &app,
                user: &user,
            };
            unread::take_all(core, of, number, shards).await
        }
        UserRequest::Keep {
            grant,
            channel,
            change,
        } => preferences::keep(core, &grant, channel, change).await,
        UserRequest::Draft { grant, channel } => preferences::draft(core, &grant, channel).await,
        UserRequest::Arrive {
            app,
            user,
            registers,
            opens,
        } => login::tell(core, app, user, registers, opens).await,
    }
}
