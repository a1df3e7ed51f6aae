//! Where the user was mentioned.

use throng_protocol::ids::GroupId;
use throng_protocol::message::{ReadMentions, UNSENT};
use throng_protocol::model::Mention;

use crate::client::Client;
use crate::error::RequestError;

/// A page of mentions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mentioned {
    /// The mentions, the newest first.
    pub mentions: Vec<Mention>,
    /// What to ask with for those that follow; to be kept between runs as well.
    pub next: String,
    /// Whether there may be more now.
    pub more: bool,
    /// Parts of the cluster that did not answer: what they hold comes with `next`.
    pub missing: u32,
}

impl Client {
    /// Where the user was mentioned in a group, the newest first, at most 50; 0 leaves the number to the cluster. An empty
    /// `since` begins; the `next` of each answer goes on with older ones while there are `more`, and brings what is new
    /// from then on. Nothing comes twice.
    ///
    /// Mentions in messages that the user has hidden are included. To leave them out, compare with [`Self::hidden`].
    pub async fn mentions(
        &self,
        group: &GroupId,
        since: &str,
        limit: u32,
    ) -> Result<Mentioned, RequestError> {
        self.read_mentions(group, since, false, limit).await
    }

    /// The same without the rest of the older ones: only what came after the first answer that `since` goes back to.
    pub async fn new_mentions(
        &self,
        group: &GroupId,
        since: &str,
        limit: u32,
    ) -> Result<Mentioned, RequestError> {
        self.read_mentions(group, since, true, limit).await
    }

    async fn read_mentions(
        &self,
        group: &GroupId,
        since: &str,
        newer: bool,
        limit: u32,
    ) -> Result<Mentioned, RequestError> {
        let read = ReadMentions {
            request: UNSENT,
            group: group.clone(),
            since: since.to_owned(),
            newer,
            limit,
        };
        let found = self.ask(read).await?;
        Ok(Mentioned {
            mentions: found.mentions,
            next: found.next,
            more: found.more,
            missing: found.missing,
        })
    }
}
