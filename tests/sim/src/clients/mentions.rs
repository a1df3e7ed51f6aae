//! Reading where the user of a client was mentioned: all of it anew, or what a device has not read yet.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use throng_client::{Client as Sdk, RequestError};
use throng_protocol::cluster;

use super::Driver;
use crate::history::{Answer, Channel, Group, Mention};

/// How far a device has read in each group; kept over its restarts.
pub(super) type Cursors = Arc<Mutex<BTreeMap<Group, String>>>;

/// Mentions of a page where all are read: several pages in most runs.
const PAGE: u32 = 12;
/// Mentions of a page where what is new is read.
const NEWS_PAGE: u32 = 4;

impl Driver {
    /// All there are, page by page.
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

    /// The next page after what this device has read.
    pub(super) async fn new_mentions(&self, sdk: &Sdk, group: Group) -> Result<Answer, RequestError> {
        let since = self.cursors.lock().get(&group).cloned().unwrap_or_default();
        let page = sdk.mentions(&group.id(), &since, NEWS_PAGE).await?;
        // With the answer, or not at all: nothing is awaited in between.
        self.cursors.lock().insert(group, page.next);
        Ok(Answer::Mentioned {
            found: page.mentions.iter().filter_map(mention).collect(),
            more: page.more || page.missing > 0,
        })
    }
}

/// `None` for one in a channel that is not of this world.
fn mention(mention: &cluster::Mention) -> Option<Mention> {
    let how = mention.how;
    let bits = [how.all, how.role, how.user_group, how.user].map(u8::from);
    Some(Mention {
        channel: Channel::named(&mention.channel)?,
        seq: mention.position.seq,
        how: bits.into_iter().rev().fold(0, |how, bit| how << 1 | bit),
    })
}
