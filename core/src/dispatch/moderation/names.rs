//! Word lists and the pre-send hook for the names, titles and topics that members set, at the leader of their management shard.

use throng_protocol::cluster::moderation::{Content, Review, ReviewKind, WordAction};
use throng_protocol::cluster::{PeerId, ProfileRequest, Refusal};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelId, GroupId, GroupRef, UserId, UserNumber};
use throng_protocol::model::Mentions;
use throng_state::command::{JoinChange, ManagementCommand};
use throng_state::query::{self, MemberStatus};
use throng_state::{Command, Reply as StateReply};

use super::{blocked_word, filter_text, require_allowed, review_id};
use crate::cluster::moderation::FilterResult;
use crate::dispatch::Context;
use crate::dispatch::erasure::reply_if_noop;
use crate::refusal::{accepted, refused};
use crate::shard::replica::Replica;

/// Whether the name of a group or channel has a listed word. An identifier cannot be masked.
pub(in crate::dispatch) fn is_blocked(ctx: &Context, group: GroupRef<'_>, name: &str) -> bool {
    let rules = ctx
        .cluster
        .moderation
        .policies
        .rules(group.app, Some(group.group));
    rules.is_some_and(|rules| rules.filter(name.as_bytes()) != FilterResult::Clean)
}

/// Masks the display name, title and topic of a member's write. Returns whether one of them has a rejected word.
pub(in crate::dispatch) fn filter_profile(ctx: &Context, write: &mut ProfileRequest) -> bool {
    let (app, group, texts) = match write {
        ProfileRequest::SetUser {
            app,
            by: Some(_),
            update,
            ..
        } => (&*app, None, [update.display_name.as_mut(), None]),
        ProfileRequest::SetHeading {
            app,
            group,
            by: Some(_),
            update,
            ..
        } => (
            &*app,
            Some(&*group),
            [update.title.as_mut(), update.topic.as_mut()],
        ),
        _ => return false,
    };
    let Some(rules) = ctx.cluster.moderation.policies.rules(app, group) else {
        return false;
    };
    let actions = texts.map(|text| text.and_then(|text| filter_text(&rules, text)));
    let is_rejected = actions.contains(&Some(WordAction::Reject));
    if !is_rejected && actions.contains(&Some(WordAction::Mask)) {
        ctx.cluster.counters().moderation.masked.inc();
    }
    is_rejected
}

/// Proposes a command that passes [`screen`].
pub(in crate::dispatch) async fn propose(
    ctx: &Context,
    peer: PeerId,
    replica: &Replica,
    command: Command,
    is_blocked: bool,
) -> Result<StateReply, Refusal> {
    match screen(ctx, peer, replica, &command, is_blocked).await? {
        Some(reply) => Ok(reply),
        None => replica.propose(command).await,
    }
}

/// Refuses a command whose text is blocked, or is rejected by a hook that reviews names; `None` if it may be proposed.
///
/// A dry run comes first: a missing permission takes precedence, creating a name that exists stays idempotent, and neither causes a call.
pub(in crate::dispatch) async fn screen(
    ctx: &Context,
    peer: PeerId,
    replica: &Replica,
    command: &Command,
    is_blocked: bool,
) -> Result<Option<StateReply>, Refusal> {
    let naming = Naming::of(command).filter(|_| matches!(peer, PeerId::Edge(_)));
    let reviewed = naming.and_then(|naming| {
        let hook = ctx
            .cluster
            .moderation
            .policies
            .rules(naming.app, naming.group)?
            .hook?;
        hook.config.reviews_names.then_some((naming, hook))
    });
    if !is_blocked && reviewed.is_none() {
        return Ok(None);
    }
    replica.linearize().await?;
    if let Some(reply) = reply_if_noop(replica, command).await? {
        return accepted(reply).map(Some);
    }
    let Some((naming, hook)) = reviewed.filter(|_| !is_blocked) else {
        return Err(blocked_word(ctx));
    };
    Box::pin(require_allowed(ctx, &hook, naming.into_review(ctx, replica)?)).await?;
    Ok(None)
}

/// The names, or the title and topic, that a member's command sets.
struct Naming<'a> {
    app: &'a AppId,
    group: Option<&'a GroupId>,
    channel: Option<&'a ChannelId>,
    number: UserNumber,
    /// The sender, unless the command is that of a member of `group`.
    user: Option<&'a UserId>,
    /// By their field. None is empty.
    texts: Vec<(&'static str, String)>,
}

impl<'a> Naming<'a> {
    /// `None` for a command of the app, and for one that sets no text.
    fn of(command: &'a Command) -> Option<Self> {
        let Command::Management(command) = command else {
            return None;
        };
        let (app, group, channel, number, user, texts) = match command {
            ManagementCommand::CreateGroup {
                app,
                group,
                user,
                number,
            } => (
                app,
                Some(group),
                None,
                *number,
                Some(user),
                vec![("group", Some(group.as_str()))],
            ),
            ManagementCommand::Joins(joins)
                if let JoinChange::CreateGroup { user, number, .. } = &joins.change =>
            {
                let texts = vec![("group", Some(joins.group.as_str()))];
                (&joins.app, Some(&joins.group), None, *number, Some(user), texts)
            }
            ManagementCommand::CreateChannel {
                app,
                group,
                channel,
                by: actor,
                ..
            } => (
                app,
                Some(group),
                Some(channel),
                (*actor)?,
                None,
                vec![("channel", Some(channel.as_str()))],
            ),
            ManagementCommand::SetProfile(set) => {
                let texts = vec![("display_name", set.update.display_name.as_deref())];
                (&set.app, None, None, set.number, Some(&set.user), texts)
            }
            ManagementCommand::SetHeading(set) => {
                let texts = vec![
                    ("title", set.update.title.as_deref()),
                    ("topic", set.update.topic.as_deref()),
                ];
                (
                    &set.app,
                    Some(&set.group),
                    set.channel.as_ref(),
                    set.by?,
                    None,
                    texts,
                )
            }
            _ => return None,
        };
        let texts = texts
            .into_iter()
            .filter_map(|(field, text)| Some((field, text.filter(|text| !text.is_empty())?.to_owned())));
        let texts: Vec<_> = texts.collect();
        (!texts.is_empty()).then_some(Self {
            app,
            group,
            channel,
            number,
            user,
            texts,
        })
    }

    fn into_review(self, ctx: &Context, replica: &Replica) -> Result<Review, Refusal> {
        let read_status =
            |group| replica.read_blocking(|view| query::member_status(view, self.app, group, self.number));
        let (sender, roles) = match (self.group.map(read_status).transpose()?, self.user) {
            (Some(MemberStatus::Member { name, roles, .. }), _) => (name, roles),
            (_, Some(user)) => (user.clone(), Vec::new()),
            (_, None) => return Err(refused(Code::NotMember, "the user is not a member of the group")),
        };
        // The parts of the id are separated by a control character, which no identifier or title has.
        let (group, channel) = (
            self.group.map_or("", GroupId::as_str),
            self.channel.map_or("", ChannelId::as_str),
        );
        let mut key = vec!["name", self.app.as_str(), group, channel, sender.as_str()];
        key.extend(
            self.texts
                .iter()
                .flat_map(|(field, text)| [*field, text.as_str()]),
        );
        let lines: Vec<&str> = self.texts.iter().map(|(_, text)| text.as_str()).collect();
        let (id, body) = (review_id(&[key.join("\0").as_bytes()]), lines.join("\n").into());
        Ok(Review {
            id,
            at_ms: ctx.cluster.now_ms(),
            kind: ReviewKind::Name,
            app: self.app.clone(),
            group: self.group.cloned(),
            channel: self.channel.cloned(),
            sender,
            roles: roles.into_iter().map(|role| role.name).collect(),
            content_type: String::new(),
            targets: Vec::new(),
            thread: None,
            mentions: Mentions::default(),
            content: Content {
                body,
                names: self.texts,
                ..Content::default()
            },
            file_urls: Vec::new(),
        })
    }
}
