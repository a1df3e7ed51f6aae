//! Attachments among the reactions, in a store that fails. In the end, objects must exist exactly for the messages of the log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Result, ensure};
use parking_lot::Mutex;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use throng_client::{Ack, Attachment, FileId, OutgoingMessage, Position};
use throng_core::CoreNode;
use throng_protocol::cluster::files::{FileStore, SignedUpload, StoreCall};
use throng_search_engines::Sqlite;

use super::World;
use crate::cluster::Guest;
use crate::scenario::kit::{Env, MS, pick_recent, wait};

const SIZE: u64 = 1_000;

/// The store of all core nodes.
#[derive(Debug, Clone)]
pub(super) struct Store {
    pub(super) env: Env,
    /// Whether each object exists. A deleted one is never written again, as if its URL had expired.
    pub(super) objects: Arc<Mutex<BTreeMap<FileId, bool>>>,
}

impl World {
    /// Uploads a file, and usually sends it.
    pub(super) async fn attach(&self, random: &mut StdRng) -> Option<()> {
        let sender = Arc::clone(self.devices.lock().choose(random)?);
        let (group, channel, id) = (&self.group, &self.channel, FileId::new(random.random()));
        let prepare = || sender.sdk.prepare_upload(group, channel, id, SIZE, "image/png");
        while prepare().await.ok()?.is_some() {
            let exists = *self.store.objects.lock().entry(id).or_insert(true);
            exists.then_some(())?;
        }
        random.random_ratio(4, 5).then_some(())?;
        let message = OutgoingMessage::new("").attach(Attachment::new(id, "a.png", "image/png", SIZE));
        let Ack { epoch, seq, .. } = sender.sdk.send_message(group, channel, message).await.ok()?;
        self.attached.lock().push((Position { epoch, seq }, id));
        Some(())
    }

    /// Recalls a message with a file.
    pub(super) async fn detach(&self, random: &mut StdRng) -> Option<()> {
        let (position, id) = pick_recent(&mut self.attached.lock(), 4, true, random)?;
        let exists = self.store.objects.lock()[&id];
        self.check("a message keeps its file", exists, || format!("{position:?}"));
        let recall = self.owner.recall(&self.group, &self.channel, position);
        recall.await.ok().map(drop)
    }

    pub(super) async fn audit_files(&self) -> Result<()> {
        let log = self.scan().await?;
        let attachments = log.values().flat_map(|one| &one.annotations.attachments);
        let due: BTreeSet<FileId> = attachments.map(|file| file.id).collect();
        let mut stored = self.store.objects.lock().clone();
        stored.retain(|_, exists| *exists);
        ensure!(stored.keys().eq(&due), "the store has {stored:?}, not {due:?}");
        for (position, id) in self.attached.lock().iter() {
            ensure!(due.contains(id), "the log lacks {position:?}");
        }
        self.tallies.count("files", due.len());
        Ok(())
    }
}

impl Store {
    /// A call that takes time. One in ten fails, before or after its effect.
    fn call<'a, T: Send + 'a>(&'a self, key: &'a str, effect: fn(&Self, FileId) -> T) -> StoreCall<'a, T> {
        Box::pin(async move {
            let id = u64::from_str_radix(&key[key.len() - 16..], 16).map_err(|error| error.to_string())?;
            let fate = self.env.random(key).random_range(0..20_u64);
            wait(fate * MS).await;
            let result = (fate != 0).then(|| effect(self, FileId::new(id)));
            result.filter(|_| fate != 19).ok_or("a fault".to_owned())
        })
    }
}

impl Guest for Store {
    fn start(&self, node: &CoreNode) {
        node.host_files(Arc::new(self.clone()));
        // A node has only one guest. Its indexes are lost in a crash, and so rebuilt.
        node.host_search(Arc::new(Sqlite::in_memory()));
    }
}

impl FileStore for Store {
    fn sign_upload<'a>(&'a self, key: &'a str, _: u64, _: &'a str, _: u32) -> StoreCall<'a, SignedUpload> {
        self.call(key, |_, id| SignedUpload {
            url: format!("http://store.sim/{id}"),
            headers: Vec::new(),
            expires_in_ms: 1_000,
        })
    }

    fn sign_download<'a>(&'a self, key: &'a str, _: &'a str, _: &'a str, _: u32) -> StoreCall<'a, String> {
        self.call(key, |_, id| format!("http://store.sim/{id}"))
    }

    fn size<'a>(&'a self, key: &'a str) -> StoreCall<'a, Option<u64>> {
        self.call(key, |store, id| store.objects.lock().get(&id)?.then_some(SIZE))
    }

    fn delete<'a>(&'a self, key: &'a str) -> StoreCall<'a, ()> {
        self.call(key, |store, id| store.objects.lock().extend([(id, false)]))
    }

    fn list<'a>(&'a self, _: &'a str, _: &'a str, _: usize) -> StoreCall<'a, Vec<(String, u64)>> {
        Box::pin(async { Err("only `verify` lists objects".to_owned()) })
    }

    fn probe<'a>(&'a self, _: &'a [String]) -> StoreCall<'a, Vec<String>> {
        Box::pin(async { Err("only `verify` probes the store".to_owned()) })
    }
}
