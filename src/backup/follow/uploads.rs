//! The segments that wait for the store.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::Notify;
use tokio::time::sleep;

use super::tape::Cut;
use super::{Follower, Settings, Trouble};
use crate::stream::history::History;
use crate::stream::lineage::Document;
use crate::stream::segment::Segment;
use crate::{Error, format};

/// With so many bytes in the queue, the follower stops reading, and soon disconnects. It connects again below half of that.
const MOST_QUEUED: u64 = 20 << 20;
/// The segments of one shard are stored one after the other, so that a crash leaves no hole.
const PARALLEL_SHARDS: usize = 8;
/// The shortest and the longest pause after a failure.
const RETRY_PAUSE: [Duration; 2] = [Duration::from_millis(250), Duration::from_secs(5)];

struct Upload {
    shard: usize,
    /// The last one is of the segment's own timeline.
    documents: Vec<Document>,
    id: String,
    segment: Segment,
    stored: Vec<u8>,
}

#[derive(Default)]
pub(super) struct Uploads {
    queue: RefCell<VecDeque<Rc<Upload>>>,
    added: Notify,
    has_noted_owner: Cell<bool>,
    pub(super) queued_bytes: Cell<u64>,
    pub(super) stored_bytes: Cell<u64>,
}

impl Uploads {
    pub(super) fn add(&self, shard: usize, cut: Cut, settings: &Settings) -> io::Result<()> {
        let Cut { header, join, compressed, mut documents } = cut;
        let (segment, stored) = Segment::pack(&header, join, &compressed, &settings.recipients)?;
        documents.push(Document { id: header.id.clone(), owner: None, parent: None });
        documents.iter_mut().for_each(|document| document.owner.clone_from(&settings.owner));
        self.queued_bytes.update(|bytes| bytes + stored.len() as u64);
        self.queue.borrow_mut().push_back(Rc::new(Upload {
            shard,
            documents,
            id: header.id,
            segment,
            stored,
        }));
        self.added.notify_one();
        Ok(())
    }

    pub(super) const fn is_full(&self) -> bool {
        self.queued_bytes.get() >= MOST_QUEUED
    }

    pub(super) const fn has_room(&self) -> bool {
        self.queued_bytes.get() < MOST_QUEUED / 2
    }

    /// The oldest segment of some shards.
    fn next(&self) -> Vec<Rc<Upload>> {
        let (queue, mut shards) = (self.queue.borrow(), BTreeSet::new());
        queue.iter().filter(|upload| shards.insert(upload.shard)).take(PARALLEL_SHARDS).cloned().collect()
    }
}

impl Follower<'_> {
    /// Never returns.
    pub(super) async fn upload(&self) {
        let mut pause = RETRY_PAUSE[0];
        loop {
            let next = self.uploads.next();
            if next.is_empty() {
                self.uploads.added.notified().await;
                continue;
            }
            let failure = join_all(next.iter().map(|upload| self.store(upload)))
                .await
                .into_iter()
                .find_map(Result::err);
            self.troubles.set(Trouble::Upload, failure.as_ref().map(Error::to_string));
            if failure.is_some() {
                sleep(pause).await;
            }
            pause = if failure.is_some() { (pause * 2).min(RETRY_PAUSE[1]) } else { RETRY_PAUSE[0] };
        }
    }

    async fn store(&self, upload: &Rc<Upload>) -> Result<(), Error> {
        let timelines = History::empty(&self.settings.store)?.store;
        for document in &upload.documents {
            if !self.ledger.borrow().has_document(document) {
                timelines.folder(&document.id)?.write(&document.object(), format::seal(document)).await?;
                self.ledger.borrow_mut().add_document(document);
            }
        }
        let is_foreign = !self.ledger.borrow().is_owned(&upload.id, self.settings.owner.as_deref());
        if is_foreign && !self.uploads.has_noted_owner.replace(true) {
            let place = timelines.locate(&upload.id);
            self.screen.note(&format!(
                "{place} was begun with another --owner, so the follower doesn't prune it. 'vedette backup prune \
                 --window' with that owner does."
            ));
        }
        timelines.folder(&upload.id)?.write(&upload.segment.name(), upload.stored.clone()).await?;
        self.ledger.borrow_mut().add_segment(&upload.id, upload.segment);
        self.uploads.queue.borrow_mut().retain(|other| !Rc::ptr_eq(other, upload));
        self.uploads.queued_bytes.update(|bytes| bytes - upload.stored.len() as u64);
        self.uploads.stored_bytes.update(|bytes| bytes + upload.stored.len() as u64);
        Ok(())
    }
}
