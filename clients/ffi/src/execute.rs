//! Dispatches commands to the Rust SDK.

use std::time::Duration;

use throng_client::{
    Change, ChannelId, Client, ClientMessageId, Direction, Epoch, FileId, GroupId, Position, Seq, Signal, Ts,
};

use crate::client::Session;
use crate::command::{Anchor, ChannelCommand, Command, GroupCommand, MessageCommand, Reply};
use crate::failure::Failure;
use crate::log::{EntryPage, Reaction, sorted};
use crate::notifications::{self, QuietHours};
use crate::types::parse_name;
use crate::types::{Ack, convert, parse, texts};
use crate::{
    devices, direct, invitations, members, moderation, outbox, presence, push, reactions, receipts, search,
    threads,
};

pub(crate) type Outcome = Result<Reply, Failure>;

/// Executes a command. The first poll enqueues its first request.
#[expect(clippy::too_many_lines, reason = "one short arm for each command")]
pub(crate) async fn execute(session: &Session, command: Command) -> Outcome {
    let client = &session.client;
    let key = |group: &str, channel: &str| {
        Ok::<_, Failure>((parse_name("group", group)?, parse_name("channel", channel)?))
    };
    match command {
        Command::InGroup { group, command } => in_group(client, &parse_name("group", &group)?, command).await,
        Command::InChannel {
            group,
            channel,
            command,
        } => in_channel(session, &key(&group, &channel)?, command).await,
        Command::OnMessage {
            group,
            channel,
            target,
            command,
        } => on_message(session, &key(&group, &channel)?, target.into(), command).await,
        Command::Groups => Ok(Reply::Names {
            names: texts(&client.all_groups().await?, GroupId::as_str),
        }),
        Command::UnreadGroups => Ok(Reply::GroupCounts {
            groups: convert(client.all_unread_groups().await?),
        }),
        Command::MarkAllRead => {
            let mut list = session.newest_list.lock().clone();
            list.refresh().await?;
            to_outcome(client.mark_all_read(list.list()).await)
        }
        Command::Profiles { users } => members::profiles(client, &users).await,
        Command::SetProfile {
            display_name,
            avatar_url,
            data,
        } => to_outcome(
            client
                .set_profile(members::profile_update(display_name, avatar_url, data))
                .await,
        ),
        Command::Notify {
            group,
            channel,
            command,
        } => notifications::execute(client, group, channel, command).await,
        Command::SetQuietHours { hours } => {
            let hours = hours.map(QuietHours::parse).transpose()?;
            to_outcome(client.set_quiet_hours(hours).await)
        }
        Command::RegisterDevice { registration } => devices::register(session, registration).await,
        Command::Unregister => devices::unregister(session).await,
        Command::Devices => Ok(Reply::FoundDevices {
            devices: convert(client.devices().await?),
        }),
        Command::RemoveDevice { name } => to_outcome(client.remove_device(&parse_name("name", &name)?).await),
        Command::SetActive { active } => {
            client.set_active(active);
            Ok(Reply::Done)
        }
        Command::ReviewNotifications { shown } => push::review(client, shown).await,
        Command::OpenDirect { user } => direct::open(client, &user).await,
        Command::SetBlock { user, blocked } => direct::set_block(client, &user, blocked).await,
        Command::Blocked => direct::blocked(client).await,
        Command::ShareReceipts { sharing } => receipts::share(client, sharing).await,
        Command::Search { group, query } => search::page(session, &group, query).await,
        Command::Background => {
            client.background().await;
            Ok(Reply::Done)
        }
        Command::Foreground => to_outcome(client.foreground().await),
        Command::NetworkChanged => to_outcome(client.rebind().await),
        Command::SetNetworkAvailable { available } => {
            client.set_network_available(available).await;
            Ok(Reply::Done)
        }
        Command::Flush { timeout_ms } => Ok(Reply::Counted {
            count: client.flush(Duration::from_millis(timeout_ms)).await as u64,
        }),
        Command::RetrySend { id } => Ok(Reply::Retried {
            found: client.retry_send(ClientMessageId(id)).await?,
        }),
        Command::CancelSend { id } => Ok(client.cancel_send(ClientMessageId(id)).await?.into()),
        Command::StoredProfile { user } => members::stored_profile(client, &user),
        Command::ClearStore => {
            devices::clear_store(session);
            Ok(Reply::Done)
        }
        Command::EraseStore => Ok(client.sign_out_locally().await.map(|()| Reply::Done)?),
        Command::NextThreads { version } => threads::next(session, version).await,
    }
}

#[expect(clippy::too_many_lines, reason = "one short arm for each command")]
async fn in_group(client: &Client, group: &GroupId, command: GroupCommand) -> Outcome {
    use GroupCommand as C;
    match command {
        C::Create => to_outcome(client.create_group(group).await),
        C::Join => to_outcome(client.join(group).await),
        C::Leave => to_outcome(client.leave(group).await),
        C::ListChannels => Ok(Reply::FoundChannels {
            channels: convert(client.group_channels(group).await?),
        }),
        C::ReadRights => Ok(Reply::FoundRights {
            rights: client.rights(group).await?.into(),
        }),
        C::Kick { user, reason } => moderation::kick(client, group, &user, &reason).await,
        C::Mute {
            user,
            duration_ms: ms,
            reason,
        } => moderation::mute(client, group, &user, ms, &reason).await,
        C::Unmute { user } => moderation::unmute(client, group, &user).await,
        C::Ban { user, terms, reason } => moderation::ban(client, group, &user, terms, &reason).await,
        C::Unban { user } => to_outcome(client.unban(group, &parse_name("user", &user)?).await),
        C::ReadBans { limit } => moderation::bans(client, group, limit).await,
        C::ReadReports {
            limit,
            reasons,
            sender,
        } => moderation::reports(client, group, &reasons, sender.as_deref(), limit).await,
        C::ReadAllowedReactions => reactions::allowed(client, group).await,
        C::SendSignal {
            channel,
            content_type,
            body,
            users,
            low_priority: low,
        } => {
            let channel = channel.map(|name| parse_name("channel", &name)).transpose()?;
            let users = parse("users", &users)?;
            let signal = Signal {
                content_type,
                body: body.into(),
                users,
                low,
            };
            to_outcome(client.signal(group, channel.as_ref(), signal).await)
        }
        C::ReadMentions {
            cursor,
            only_new,
            limit,
        } => mentions(client, group, &cursor, only_new, limit).await,
        C::UnreadChannels => Ok(Reply::ChannelCounts {
            channels: convert(client.unread_channels(group).await?),
        }),
        C::Members {
            channel,
            cursor,
            limit,
        } => members::page(client, group, channel, cursor, limit).await,
        C::FindMembers { users } => members::find(client, group, &users).await,
        C::ReadOnline { users } => presence::online(client, group, &users).await,
        C::MemberCount => Ok(Reply::Counted {
            count: client.member_count(group).await?,
        }),
        C::ReadProfile => Ok(client.group_profile(group).await?.into()),
        C::SetProfile { title, topic } => {
            let update = members::display_info_update(title, topic);
            to_outcome(client.set_group_profile(group, update).await)
        }
        C::CreateWithPolicy { closed } => to_outcome(client.create_group_with_policy(group, closed).await),
        C::SetJoinPolicy { closed } => to_outcome(client.set_join_policy(group, closed).await),
        C::ReadJoinPolicy => Ok(client.join_policy(group).await?.into()),
        C::HandOver { user } => {
            moderation::fenced(client.hand_over(group, &parse_name("user", &user)?).await)
        }
        C::CreateInvitation {
            lifetime_ms,
            uses_max,
        } => {
            let create = client.create_invitation(group, invitations::options(lifetime_ms, uses_max));
            Ok(invitations::reply(vec![create.await?]))
        }
        C::ReadInvitations => Ok(invitations::reply(client.invitations(group).await?)),
        C::RevokeInvitation { code } => to_outcome(client.revoke_invitation(group, &code).await),
        C::PreviewInvitation { code } => Ok(client.preview_invitation(group, &code).await?.into()),
        C::AcceptInvitation { code } => to_outcome(client.accept_invitation(group, &code).await),
        C::SearchMembers {
            prefix,
            channel,
            limit,
        } => {
            let search = members::search(prefix, channel.as_deref(), limit)?;
            Ok(client.search_members(group, search).await?.into())
        }
    }
}

async fn mentions(client: &Client, group: &GroupId, cursor: &str, only_new: bool, limit: u32) -> Outcome {
    let page = match only_new {
        true => client.new_mentions(group, cursor, limit).await?,
        false => client.mentions(group, cursor, limit).await?,
    };
    Ok(Reply::FoundMentions { page: page.into() })
}

async fn in_channel(
    session: &Session,
    (group, channel): &(GroupId, ChannelId),
    command: ChannelCommand,
) -> Outcome {
    use ChannelCommand as C;
    let client = &session.client;
    let page = |page| {
        let page = EntryPage::new(page, session.user().as_ref());
        Ok(Reply::FoundEntries { page })
    };
    let numbers = |seqs: Vec<u64>| seqs.into_iter().map(Seq).collect();
    match command {
        C::Create => to_outcome(client.create_channel(group, channel).await),
        C::Send { outgoing } => outbox::send(client, group, channel, outgoing).await,
        C::Enqueue { outgoing, files } => outbox::enqueue(client, group, channel, outgoing, files).await,
        C::QuerySend { id } => query_send(client, group, channel, id).await,
        C::History { anchor, after, limit } => {
            let read =
                client.history_annotated(group, channel, bound(anchor, after), direction(after), limit);
            page(read.await?)
        }
        C::SyncAfter { place, limit } => {
            let from = Position::from(place);
            page(client.sync_annotated(group, channel, from, limit).await?)
        }
        C::SyncAfterTime { ts_ms, limit } => {
            let from = Ts::end_of_millis(ts_ms);
            page(client.sync_annotated(group, channel, from, limit).await?)
        }
        C::Messages { epoch, seqs } => {
            let read = client.messages_annotated(group, channel, Epoch(epoch), numbers(seqs));
            page(read.await?)
        }
        C::Changes { first, last, since } => {
            let read = client.changes_annotated(group, channel, first.into(), Seq(last), Seq(since));
            page(read.await?)
        }
        C::Versions { first, last, since } => {
            let read = client.versions(group, channel, first.into(), Seq(last), Seq(since));
            Ok(read.await?.into())
        }
        C::ReadOwnReactions { epoch, seqs } => {
            reactions::own_reactions(client, group, channel, epoch, seqs).await
        }
        C::ReadThreads { before, limit } => {
            let threads_page = client.threads(group, channel, Seq(before), limit).await?;
            Ok(threads::page(session, threads_page.messages, threads_page.next))
        }
        C::ReadPins => Ok(threads::page(session, client.pins(group, channel).await?, None)),
        C::ReadReceipts => Ok(client.receipts(group, channel).await?.into()),
        C::PrepareUpload { id, size, media_type } => {
            let prepared = client.prepare_upload(group, channel, FileId::new(id), size, &media_type);
            Ok(prepared.await?.map_or(Reply::Done, Reply::from))
        }
        C::Typing => to_outcome(client.typing(group, channel).await),
        C::Hide { epoch, seqs } => to_outcome(client.hide(group, channel, Epoch(epoch), numbers(seqs)).await),
        C::Hidden => Ok(client.all_hidden(group, channel).await?.into()),
        C::MarkRead { place } => to_outcome(client.mark_read_to(group, channel, place.into()).await),
        C::MarkUnread { place } => to_outcome(client.mark_unread_after(group, channel, place.into()).await),
        C::Pin { pinned } => to_outcome(client.pin(group, channel, pinned).await),
        C::HideChannel { up_to } => to_outcome(client.hide_channel(group, channel, up_to.into()).await),
        C::UnhideChannel => to_outcome(client.unhide_channel(group, channel).await),
        C::KeepDraft { body } => to_outcome(client.keep_draft(group, channel, body).await),
        C::ReadDraft => Ok(Reply::FoundDraft {
            body: client.draft(group, channel).await?.into(),
        }),
        C::ReadProfile => Ok(client.channel_profile(group, channel).await?.into()),
        C::SetProfile { title, topic } => {
            let update = members::display_info_update(title, topic);
            to_outcome(client.set_channel_profile(group, channel, update).await)
        }
    }
}

async fn query_send(client: &Client, group: &GroupId, channel: &ChannelId, id: u64) -> Outcome {
    let stored_at = client.query_send(group, channel, ClientMessageId(id)).await?;
    let position = stored_at.map(Into::into);
    Ok(Reply::FoundPlace { place: position })
}

#[expect(deprecated, reason = "the released commands keep their behaviour")]
#[expect(clippy::too_many_lines, reason = "one short arm for each command")]
async fn on_message(
    session: &Session,
    (group, channel): &(GroupId, ChannelId),
    target: Position,
    command: MessageCommand,
) -> Outcome {
    use MessageCommand as C;
    let client = &session.client;
    let stored = |changed: throng_client::Changed| {
        let ack = Ack {
            place: changed.position.into(),
            ts_ms: changed.ts.millis(),
            repeat: changed.repeat,
        };
        Ok(Reply::Stored { ack })
    };
    let change = match command {
        C::Modify { body, mentions } => Change::Modify {
            body: body.into(),
            mentions: mentions
                .map(|mentions| mentions.parse().map(Box::new))
                .transpose()?,
        },
        C::Recall => Change::Recall,
        C::Delete => Change::Delete,
        C::Expand { set, remove } => Change::Expand {
            set: sorted(set),
            remove,
        },
        C::React { reaction } => return stored(client.react(group, channel, target, &reaction).await?),
        C::Unreact { reaction } => return stored(client.unreact(group, channel, target, &reaction).await?),
        C::AddReaction { reaction } => {
            return to_outcome(client.add_reaction(group, channel, target, &reaction).await);
        }
        C::RemoveReaction { reaction } => {
            return to_outcome(client.remove_reaction(group, channel, target, &reaction).await);
        }
        C::ClearReaction { reaction } => {
            return to_outcome(client.clear_reaction(group, channel, target, &reaction).await);
        }
        C::ReadReactors {
            reaction,
            cursor,
            limit,
        } => {
            let read = client.reactors(group, channel, target, &reaction, cursor, limit);
            return Ok(read.await?.into());
        }
        C::PinMessage => return to_outcome(client.pin_message(group, channel, target).await),
        C::UnpinMessage => return to_outcome(client.unpin_message(group, channel, target).await),
        C::UpdateThread { follow, read } => {
            return to_outcome(
                client
                    .update_thread(group, channel, target, follow, Seq(read))
                    .await,
            );
        }
        C::ReadThread { anchor, after, limit } => {
            let read = client.thread(group, channel, target, Seq(anchor), direction(after), limit);
            let thread_page = read.await?;
            return Ok(threads::page(session, thread_page.messages, thread_page.next));
        }
        C::Report { reason } => {
            let reason = moderation::reason(&reason)?;
            return to_outcome(client.report(group, channel, target, reason).await);
        }
        C::ReadFiles { reported } => {
            return Ok(client.read_files(group, channel, target, reported).await?.into());
        }
        C::CloseReport => return to_outcome(client.close_report(group, channel, target).await),
        C::ReadExpansion => {
            let keys = client.whole_expansion(group, channel, target).await?.expansion;
            return Ok(Reply::FoundExpansion {
                reactions: Reaction::all(&keys, session.user().as_ref()),
                expansion: keys.into_iter().collect(),
            });
        }
    };
    stored(client.change(group, channel, target, change).await?)
}

pub(crate) fn to_outcome<T>(outcome: Result<T, throng_client::RequestError>) -> Outcome {
    outcome?;
    Ok(Reply::Done)
}

pub(crate) fn direction(after: bool) -> Direction {
    match after {
        true => Direction::After,
        false => Direction::Before,
    }
}

/// The exclusive bound of a history page. A millisecond may have many entries, and all of them are excluded.
fn bound(anchor: Anchor, after: bool) -> throng_client::Anchor {
    match anchor {
        Anchor::Seq { seq } => Seq(seq).into(),
        Anchor::Time { ts_ms } if after => Ts::end_of_millis(ts_ms).into(),
        // On the wire, "before 0" requests the newest entries.
        Anchor::Time { ts_ms } => Ts::from_millis(ts_ms).max(Ts(1)).into(),
    }
}
