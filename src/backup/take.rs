//! Stores a new snapshot.

use std::io::{self, Write};
use std::mem;

use tokio::sync::mpsc;

use super::catalog::{Catalog, Snapshot};
use super::format::{self, Manifest};
use super::keys::Recipients;
use super::source::{Origin, Source};
use super::store::Part;
use super::{Error, Screen, Work, blocking, codec};

/// The smallest part that S3 accepts, in bytes.
const SMALLEST_PART: u64 = 5 << 20;
/// S3 accepts 10,000 parts. The size of the snapshot is only estimated.
const MOST_PARTS: u64 = 9000;

/// What is written beside the data.
pub(crate) struct Labels<'a> {
    pub(crate) group: &'a str,
    pub(crate) owner: Option<&'a str>,
    pub(crate) recipients: &'a Recipients,
}

/// Adds a snapshot to the store, and to the end of the catalog.
pub(crate) async fn take(
    source: &Source,
    catalog: &mut Catalog,
    labels: &Labels<'_>,
    screen: &Screen,
) -> Result<(), Error> {
    catalog.mark().await?;
    let store = &catalog.store;
    let estimate = catalog.snapshots.last().map(|last| last.manifest.rdb_bytes);
    let consume = async |Origin { server, time, replication_id, offset }, reader| {
        screen.begin(&format!("Receiving from {}", server.address), Work::Bytes(estimate));
        let (name, recipients) = (format::new_name(time), labels.recipients.names().to_vec());
        let (sender, receiver) = mpsc::channel(1);
        let size = usize::try_from(SMALLEST_PART.max(server.memory / MOST_PARTS)).unwrap_or(usize::MAX);
        let (keys, screen, first_parts) = (labels.recipients.clone(), screen.clone(), sender.clone());
        let packing = blocking(move || {
            let mut parts = Parts { size, part: Vec::new(), sender: first_parts };
            codec::pack(reader, &mut parts, &keys, &*screen).map(|packed| (packed, parts.part))
        });
        // The last part completes the object. It is sent from here, so that a dropped attempt never does that.
        let packing = async {
            let (packed, last) = packing.await?;
            // An upload that has ended has an error of its own.
            let _ = sender.send(Part::Last(last)).await;
            Ok(packed)
        };
        let object = format::data_object(&name, !recipients.is_empty());
        let ((), (rdb, stored)) = tokio::try_join!(store.upload(&object, receiver), packing)?;
        Ok(Manifest {
            name,
            group: labels.group.to_owned(),
            time,
            replication_id,
            offset,
            rdb_magic: rdb.magic,
            rdb_bytes: rdb.bytes,
            stored,
            recipients,
            server,
            taken_by: concat!("vedette backup take ", env!("CARGO_PKG_VERSION")).to_owned(),
            owner: labels.owner.map(str::to_owned),
        })
    };
    let manifest: Manifest = source.receive(&**screen, consume).await?;
    let object = format::manifest_object(&manifest.name);
    store.write(&object, format::seal(&manifest)).await?;
    let objects = vec![object, manifest.data_object()];
    catalog.snapshots.push(Snapshot { manifest, objects, ..Snapshot::default() });
    Ok(())
}

/// Cuts the stored bytes into parts, and keeps the last one.
struct Parts {
    size: usize,
    part: Vec<u8>,
    sender: mpsc::Sender<Part>,
}

impl Write for Parts {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.part.len() == self.size && !bytes.is_empty() {
            self.sender
                .blocking_send(Part::More(mem::take(&mut self.part)))
                .map_err(|_| io::ErrorKind::BrokenPipe)?;
        }
        let room = self.size - self.part.len();
        self.part.reserve_exact(room);
        self.part.write(&bytes[..bytes.len().min(room)])
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
