//! Reads a user's mentions, either from the start or from the device's cursor.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use throng_client::{Client as Sdk, RequestError};
use throng_protocol::cluster;

use super::Driver;
use crate::history::{Answer, Channel, Group, Mention};

/// The device's cursor in each group. It survives restarts.
pub(super) type Cursors = Arc<Mutex<BTreeMap<Group, String>>>;

/// The page size for reading all mentions. It is small enough that such a read takes several pages in most runs.
const PAGE: u32 = 12;
/// The page size of an incremental read.
const NEWS_PAGE: u32 = 4;

impl Driver {
    /// Reads all mentions, page by page.
    pub(super) async fn all_mentions(&self, sdk: &Sdk, group: Group) -> Result<Answer, RequestError> {
        let (mut found, mut since) = (Vec::new(), String::new());
        loop {
            let page = sdk.mentions(&group.id(), &since, PAGE).await?;
            found.extend(page.mentions.iter().filter_map(mention));
            if !page.more && page.missing == 0 {
                return Ok(Answer::Mentioned { found, more: false });
            }
            since = page.next;
        }
    }

    /// Reads the next page after this device's cursor.
    pub(super) async fn new_mentions(&self, sdk: &Sdk, group: Group) -> Result<Answer, RequestError> {
        let since = self.cursors.lock().get(&group).cloned().unwrap_or_default();
        let page = sdk.mentions(&group.id(), &since, NEWS_PAGE).await?;
        // No await follows, so a crash cannot advance the cursor without recording the answer.
        self.cursors.lock().insert(group, page.next);
        Ok(Answer::Mentioned {
            found: page.mentions.iter().filter_map(mention).collect(),
            more: page.more || page.missing > 0,
        })
    }
}

/// Converts a mention to the history's form; `None` if its channel is not one of the simulation's.
fn mention(mention: &cluster::Mention) -> Option<Mention> {
    let how = mention.how;
    let bits = [how.all, how.role, how.user_group, how.user].map(u8::from);
    Some(Mention {
        channel: Channel::named(&mention.channel)?,
        seq: mention.position.seq,
        how: bits.into_iter().rev().fold(0, |how, bit| how << 1 | bit),
    })
}
