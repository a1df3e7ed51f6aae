//! Hides messages for a client's user, and lists the hidden ones.

use throng_client::{Client as Sdk, RequestError};
use throng_protocol::ids::{Epoch, Seq};

use crate::history::{Answer, Channel};

pub(super) async fn hide(
    sdk: &Sdk,
    channel: Channel,
    (from, more): (Seq, u8),
) -> Result<Answer, RequestError> {
    let (group, id) = channel.names();
    let seqs = (from.0..=from.0 + u64::from(more)).map(Seq).collect();
    sdk.hide(&group, &id, Epoch(1), seqs).await.map(|()| Answer::Done)
}

/// Reads all pages of the user's hidden messages in a channel.
pub(super) async fn hidden(sdk: &Sdk, channel: Channel) -> Result<Answer, RequestError> {
    let (group, id) = channel.names();
    let mut all: Vec<Seq> = Vec::new();
    loop {
        let after = all.last().copied().unwrap_or_default();
        let page = sdk.hidden(&group, &id, after).await?;
        all.extend(page.seqs);
        if !page.more {
            return Ok(Answer::Hidden(all));
        }
    }
}
