//! Word lists and the pre-send hook for members' messages, edits and extensions, between the rate limits and the proposal.
//!
//! The lists come first, so the hook sees the masked text, and its rewrite is stored as it is.

use throng_protocol::cluster::moderation::{Content, Review, ReviewKind, Verdict, WordAction};
use throng_protocol::cluster::{Change, GrantClaims, Refusal, StoredOptions};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, ClientMessageId};
use throng_protocol::model::Mentions;
use throng_state::Reply as StateReply;
use throng_state::command::{Command, MessageCommand, RewrittenCommand, RewrittenWrite};
use throng_state::query::{self, Forecast};
use tokio::time::Instant;

use super::{blocked_word, filter_text, review_id};
use crate::cluster::moderation::{FilterResult, Rules};
use crate::dispatch::message::channel_unknown;
use crate::dispatch::{Context, files};
use crate::refusal::{accepted, refused};
use crate::shard::replica::Replica;

/// The common fields of the commands that store text.
struct Write<'a> {
    kind: ReviewKind,
    claims: &'a GrantClaims,
    channel: ChannelNumber,
    id: ClientMessageId,
    /// The options of a new message.
    options: Option<&'a StoredOptions>,
    /// The mentions that an edit sets.
    mentions: Option<&'a Mentions>,
    content: Content,
}

impl<'a> Write<'a> {
    /// `None` for a command that only removes something.
    fn of(command: &'a MessageCommand) -> Option<Self> {
        let change = match command {
            MessageCommand::Append(message) => {
                let options = message.qualities.as_deref();
                return Some(Self {
                    kind: ReviewKind::Send,
                    claims: &message.claims,
                    channel: message.channel,
                    id: message.client_message_id,
                    options,
                    mentions: None,
                    content: Content {
                        body: message.body.clone(),
                        push_text: options.map(|stored| stored.push_text.clone()).unwrap_or_default(),
                        extensions: message.expansion.clone(),
                        attachments: options
                            .map(|stored| stored.attachments.clone())
                            .unwrap_or_default(),
                        names: Vec::new(),
                    },
                });
            }
            MessageCommand::Change(change) => change,
            _ => return None,
        };
        let (mut content, mut new_mentions) = (Content::default(), None);
        let kind = match &change.change.said {
            Change::Modify { body, mentions } => {
                content.body = body.clone();
                new_mentions = mentions.as_deref();
                ReviewKind::Edit(change.target)
            }
            Change::Expand { set, .. } if !set.is_empty() => {
                content.extensions.clone_from(set);
                ReviewKind::Extension(change.target)
            }
            Change::Expand { .. } | Change::Recall | Change::Delete => return None,
        };
        Some(Self {
            kind,
            claims: &change.claims,
            channel: change.channel,
            id: change.client_message_id,
            options: None,
            mentions: new_mentions,
            content,
        })
    }

    /// Whether the body is no text. Short words occur in pictures by chance. Neither sign suffices alone, because the sender chooses the
    /// type, and clients display a text with invalid bytes.
    fn is_binary(&self) -> bool {
        let declared = self
            .options
            .map(|options| options.said.content_type.to_ascii_lowercase());
        let is_text = |kind: &str| kind.is_empty() || kind.starts_with("text") || kind.contains("json");
        declared.is_some_and(|kind| !is_text(&kind)) && str::from_utf8(&self.content.body).is_err()
    }

    /// Masks the content. Returns the strictest action of the lists that it matches.
    fn filter(&mut self, rules: &Rules) -> Option<WordAction> {
        let mut is_masked = false;
        if !self.is_binary() {
            match rules.filter(&self.content.body) {
                FilterResult::Clean => {}
                FilterResult::Masked(body) => {
                    self.content.body = body.into();
                    is_masked = true;
                }
                FilterResult::Rejected => return Some(WordAction::Reject),
            }
        }
        let Content {
            push_text,
            extensions,
            attachments,
            ..
        } = &mut self.content;
        // A key is an identifier.
        if extensions
            .iter()
            .any(|(key, _)| rules.filter(key.as_bytes()) != FilterResult::Clean)
        {
            return Some(WordAction::Reject);
        }
        let values = extensions.iter_mut().map(|(_, value)| value);
        let values = values.chain(attachments.iter_mut().map(|file| &mut file.name));
        for text in values.chain(Some(push_text).filter(|text| !text.is_empty())) {
            match filter_text(rules, text) {
                None => {}
                Some(WordAction::Mask) => is_masked = true,
                rejected => return rejected,
            }
        }
        is_masked.then_some(WordAction::Mask)
    }

    /// The request to the hook. `hash` is that of the original content.
    fn review(&self, ctx: &Context, replica: &Replica, hash: [u8; 16]) -> Result<Review, Refusal> {
        let id = review_id(&[
            &self.channel.0.to_be_bytes(),
            &self.claims.number.0.to_be_bytes(),
            &self.id.0.to_be_bytes(),
            &hash,
        ]);
        let mut review = Review {
            id,
            content: self.content.clone(),
            ..blank_review(ctx, replica, self.claims, self.channel, self.kind)?
        };
        if let Some(options) = self.options {
            describe_message(&mut review, options);
        }
        if let Some(mentions) = self.mentions {
            review.mentions = mentions.clone();
        }
        Ok(review)
    }
}

/// A review without an id and content. That of a change describes the stored message.
pub(super) fn blank_review(
    ctx: &Context,
    replica: &Replica,
    claims: &GrantClaims,
    channel: ChannelNumber,
    kind: ReviewKind,
) -> Result<Review, Refusal> {
    let info = replica.read_blocking(|view| query::channel(view, channel))?;
    let mut review = Review {
        id: 0,
        at_ms: ctx.cluster.now_ms(),
        kind,
        app: claims.app.clone(),
        group: Some(claims.group.clone()),
        channel: Some(info.ok_or_else(|| channel_unknown(channel))?.channel),
        sender: claims.user.clone(),
        roles: claims.roles.iter().map(|role| role.name.clone()).collect(),
        content_type: String::new(),
        targets: Vec::new(),
        thread: None,
        mentions: Mentions::default(),
        content: Content::default(),
        file_urls: Vec::new(),
    };
    if let ReviewKind::Edit(target) | ReviewKind::Extension(target) | ReviewKind::Reaction(target) = kind
        && let Some(options) =
            replica.read_blocking(|view| query::message_options(view, channel, target.seq))?
    {
        describe_message(&mut review, &options);
    }
    Ok(review)
}

/// Copies a message's options. An extension or a reaction mentions nobody, so a rule against mentions must not reject it.
fn describe_message(review: &mut Review, options: &StoredOptions) {
    review.content_type.clone_from(&options.said.content_type);
    review.targets.clone_from(&options.said.targets);
    review.thread = options.thread;
    if matches!(review.kind, ReviewKind::Send | ReviewKind::Edit(_)) {
        review.mentions = options.said.mentions.clone();
        // A stored reply ends with the thread's participants, whom its sender has not mentioned.
        let users = &mut review.mentions.users;
        users.truncate(users.len().saturating_sub(options.replying.added.len()));
    }
}

/// Whether a member's write must go through [`commit`]. One that passes the word lists and has no hook need not.
pub(in crate::dispatch) fn needs_review(ctx: &Context, command: &MessageCommand) -> bool {
    let claims = match command {
        MessageCommand::Append(message) => &message.claims,
        MessageCommand::Change(change) => &change.claims,
        _ => return false,
    };
    let Some(rules) = rules(ctx, claims) else {
        return false;
    };
    Write::of(command).is_some_and(|mut write| rules.hook.is_some() || write.filter(&rules).is_some())
}

fn rules(ctx: &Context, claims: &GrantClaims) -> Option<Rules> {
    let policies = &ctx.cluster.moderation.policies;
    policies.rules(&claims.app, Some(&claims.group))
}

/// Reviews a write that is authorized and not stored yet, and commits what remains of it.
pub(in crate::dispatch) async fn commit(
    ctx: &Context,
    replica: &Replica,
    command: MessageCommand,
    deadline: Instant,
) -> Result<StateReply, Refusal> {
    let command = match review(ctx, replica, &command, deadline).await {
        Ok(None) => command,
        Ok(Some((content, original))) => rewrite(command, content, original),
        Err(
            rejected @ Refusal::Code {
                code: Code::Rejected, ..
            },
        ) => {
            // The previous leader may have committed it under another verdict, in an entry that is not applied here yet.
            replica.linearize().await?;
            return match replica.read(|view| query::forecast(view, &command)).await? {
                Forecast::Stored(reply) => accepted(reply),
                _ => Err(rejected),
            };
        }
        Err(refusal) => return Err(refusal),
    };
    let encoded = replica.encode(&Command::Message(command))?;
    replica.commit(encoded).await
}

/// The replaced content, with the idempotency hash of the original; `None` if the write passes unchanged.
async fn review(
    ctx: &Context,
    replica: &Replica,
    command: &MessageCommand,
    deadline: Instant,
) -> Result<Option<(Content, [u8; 16])>, Refusal> {
    let (Some(mut write), Some(hash)) = (
        Write::of(command),
        query::idempotency_hash(replica.level()?, command),
    ) else {
        return Ok(None);
    };
    let claims = write.claims;
    let counters = &ctx.cluster.counters().moderation;
    let Some(rules) = rules(ctx, claims) else {
        return Ok(None);
    };
    let action = write.filter(&rules);
    if action == Some(WordAction::Reject) {
        return Err(blocked_word(ctx));
    }
    let verdict = match &rules.hook {
        Some(hook) => {
            let mut review = write.review(ctx, replica, hash)?;
            let limits = claims.limits.unwrap_or_default();
            if let MessageCommand::Append(message) = command
                && !write.content.attachments.is_empty()
            {
                // It finds only files that this send could bind, so the hook gets no URL of another message's file.
                let attachments = replica
                    .read(|view| throng_state::files::of_send(view, message))
                    .await?;
                // An earlier attempt may have bound them since the forecast. The retry gets its ack, or the refusal.
                let attachments =
                    attachments.map_err(|_| refused(Code::Unavailable, "the files have just changed"))?;
                review.file_urls = files::sign_downloads(ctx, replica.shard(), &attachments)
                    .await?
                    .urls;
            }
            ctx.cluster
                .moderation
                .hooks
                .review(hook, review, limits, ctx.cluster.counters(), deadline)
                .await?
        }
        None => Verdict::Allow,
    };
    match verdict {
        Verdict::Allow if action.is_none() => return Ok(None),
        Verdict::Allow => {}
        Verdict::Reject(reason) => return Err(refused(Code::Rejected, reason)),
        Verdict::Rewrite { body, push_text } => {
            write.content.body = body;
            write.content.push_text = push_text;
        }
    }
    counters.masked.inc_by(u64::from(action.is_some()));
    Ok(Some((write.content, hash)))
}

/// The command with other content.
fn rewrite(command: MessageCommand, content: Content, original: [u8; 16]) -> MessageCommand {
    let write = match command {
        MessageCommand::Append(mut message) => {
            let mut options = message.qualities.take().map(|stored| *stored).unwrap_or_default();
            options.push_text = content.push_text;
            options.attachments = content.attachments;
            message.qualities = options.boxed();
            message.body = content.body;
            message.expansion = content.extensions;
            RewrittenWrite::Append(message)
        }
        MessageCommand::Change(mut change) => {
            match &mut change.change.said {
                Change::Modify { body, .. } => *body = content.body,
                Change::Expand { set, .. } => *set = content.extensions,
                Change::Recall | Change::Delete => {}
            }
            RewrittenWrite::Change(change)
        }
        other => return other,
    };
    MessageCommand::Rewritten(Box::new(RewrittenCommand { original, write }))
}
