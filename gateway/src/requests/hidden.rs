//! Handlers for hidden messages (delete for me). The channel's shard checks access and the range of the log;
//! the user's session shard stores the hidden set.

use throng_protocol::cluster::{ChannelInfo, Grant, Page, Rpc, UserRequest};
use throng_protocol::code::Code;
use throng_protocol::message::{Hidden, Hide, Message, ReadHidden};
use throng_protocol::rpc;

use super::{Requests, Response, done, handlers};
use crate::cache::directory::GrantLookup;
use crate::rejection::Rejection;
use crate::upstream::{Deadline, PageQuery};

handlers! {
    Hide by hide,
    ReadHidden by read_hidden,
}

impl Requests {
    pub(super) async fn hide(&self, hide: Hide) -> Result<Response, Rejection> {
        let deadline = Deadline::start();
        let (mut granted, info) = self
            .grant_and_channel(&hide.group, &hide.channel, deadline)
            .await?;
        let end = self
            .page(&info, PageQuery::newest(), &mut granted, deadline)
            .await?;
        let Page { epoch, head, .. } = end;
        if hide.epoch != epoch || hide.seqs.last().is_none_or(|last| *last > head) {
            let text = format!("the log ends at {head} of epoch {epoch}, and has no such messages");
            return Err(Rejection::new(Code::TargetUnknown, text));
        }
        let request = |grant| {
            rpc!(UserRequest::Hide {
                grant,
                channel: info.number,
                epoch,
                seqs: hide.seqs.clone(),
            })
        };
        self.call_with_renewal(&mut granted, &info, request, None, deadline)
            .await?;
        Ok(done(hide.request))
    }

    pub(super) async fn read_hidden(&self, read: ReadHidden) -> Result<Response, Rejection> {
        let deadline = Deadline::start();
        let (mut granted, info) = self
            .grant_and_channel(&read.group, &read.channel, deadline)
            .await?;
        let channel = info.number;
        let after = read.after;
        let request = |grant, epoch| {
            rpc!(UserRequest::Hidden {
                grant,
                channel,
                epoch,
                after,
            })
        };
        // Query both shards concurrently. The session shard's reply is used only if the channel's shard grants access and the
        // guessed epoch is right.
        let cached_epoch = self.context.directory.epoch(channel);
        let speculative = request(granted.grant.clone(), cached_epoch);
        let speculative =
            async { Ok::<_, Rejection>(self.call_session_shard_once(&speculative, deadline).await) };
        let end = self.page(&info, PageQuery::newest(), &mut granted, deadline);
        let (Page { epoch, .. }, speculative) = tokio::try_join!(end, speculative)?;
        let speculative = (epoch == cached_epoch).then_some(speculative);
        let request = |grant| request(grant, epoch);
        let (seqs, more) = self
            .call_with_renewal(&mut granted, &info, request, speculative, deadline)
            .await?;
        Ok(Message::from(Hidden {
            request: read.request,
            channel,
            epoch,
            seqs,
            more,
        })
        .into())
    }

    /// Calls the user's session shard, without renewing the grant.
    async fn call_session_shard_once<T>(&self, request: &Rpc<T>, deadline: Deadline) -> Result<T, Rejection> {
        self.context
            .upstream
            .call_key(self.session_key(), request, deadline)
            .await
    }

    /// Calls the user's session shard, and renews an outdated grant. `speculative` is a result to use for the first attempt.
    async fn call_with_renewal<T>(
        &self,
        granted: &mut GrantLookup,
        info: &ChannelInfo,
        request: impl Fn(Grant) -> Rpc<T>,
        mut speculative: Option<Result<T, Rejection>>,
        deadline: Deadline,
    ) -> Result<T, Rejection> {
        if !self
            .context
            .upstream
            .has_shard_for(self.session_key(), deadline)
            .await?
        {
            // Not retryable: a cluster never gains session shards.
            let text = "the cluster has no session shards, which store hidden messages";
            return Err(Rejection::new(Code::Forbidden, text));
        }
        loop {
            let response = match speculative.take() {
                Some(response) => response,
                None => {
                    self.call_session_shard_once(&request(granted.grant.clone()), deadline)
                        .await
                }
            };
            match response {
                Ok(reply) => return Ok(reply),
                Err(error) => self.prepare_retry(error, granted, info, deadline).await?,
            }
        }
    }
}
