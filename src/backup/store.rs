//! A folder in a store, and the objects in it.

mod download;
#[cfg(test)]
pub(crate) mod faulty;
mod location;

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::try_join_all;
use jiff::Timestamp;
use object_store::local::LocalFileSystem;
use object_store::path::{Path, PathPart};
use object_store::{GetResultPayload, MultipartUpload, ObjectStore, ObjectStoreExt as _};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::task::TaskTracker;

use self::download::Download;
pub use self::location::Location;
pub use super::cloud::Allowed;
use super::cloud::Client;
use super::format::LARGEST_DOCUMENT;
use super::pipe::pipe;
use super::{Error, cloud};

/// Most objects in one folder.
const MOST_OBJECTS: usize = 200_000;
/// Parts that are sent at the same time, while each takes less than [`QUICK_PART`]. On a slow line they would only delay
/// each other, and look like a store that has stopped.
const PARALLEL_PARTS: usize = 3;
const QUICK_PART: Duration = Duration::from_secs(5);
/// Limit for those parts together. The parts of a snapshot above 45 GB grow with it.
const PARALLEL_BYTES: usize = 32 << 20;
/// Objects that are deleted at the same time, if there are more than [`FEW_OBJECTS`].
const PARALLEL_DELETIONS: usize = 16;
const FEW_OBJECTS: usize = 200;
/// How long the end of a command waits for the store to discard an upload.
const ABORT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub struct Store {
    client: Arc<Client>,
    prefix: Path,
    /// The folder or its URL.
    place: String,
    /// The folder of a local store.
    root: Option<PathBuf>,
    aborts: TaskTracker,
}

/// An object in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    pub(super) name: String,
    pub(super) bytes: u64,
    pub(super) written: Timestamp,
}

impl Object {
    /// Whether the command that has written it must have ended. The longest timeout is one day.
    pub(super) fn is_abandoned(&self) -> bool {
        super::now().duration_since(self.written) > jiff::SignedDuration::from_hours(48)
    }
}

/// Checks the name of a group's folder.
pub fn check_name(name: &str) -> Result<PathPart<'_>, Error> {
    let is_plain = (1..=200).contains(&name.len()) && !name.contains("..") && !name.contains('\\');
    PathPart::parse(name).ok().filter(|_| is_plain).ok_or_else(|| {
        Error::Usage(format!(
            "'{name}' can't be a group's name in a store: that has 1 to 200 bytes, and no '/', '\\', '..' or control \
             character; 'vedette backup take --as NAME' gives it another"
        ))
    })
}

impl Store {
    /// Opens no connection yet. `create`: a missing folder is made.
    pub fn open(location: &Location, allowed: Allowed, create: bool) -> Result<Self, Error> {
        Self::open_with(location, allowed, create, &[])
    }

    /// As [`Self::open`], with variables in addition to those of the environment.
    pub fn open_with(
        location: &Location,
        allowed: Allowed,
        create: bool,
        added: &[(String, String)],
    ) -> Result<Self, Error> {
        let (client, prefix) = match location {
            Location::Bucket { scheme, bucket, prefix } => {
                (cloud::connect(scheme, bucket, allowed, added)?, prefix.clone())
            }
            Location::Folder(path) => {
                let unusable =
                    |why: String| Error::Failed(format!("failed to open the store {location}: {why}"));
                let made = if create { fs::create_dir_all(path) } else { Ok(()) };
                made.and_then(|()| fs::read_dir(path)).map_err(|error| unusable(error.to_string()))?;
                let folder =
                    LocalFileSystem::new_with_prefix(path).map_err(|error| unusable(cloud::cause(&error)))?;
                (Client::new(folder.with_fsync(true)), Path::default())
            }
        };
        let root = if let Location::Folder(path) = location { Some(path.clone()) } else { None };
        Ok(Self {
            client: Arc::new(client),
            prefix,
            place: location.to_string(),
            root,
            aborts: TaskTracker::new(),
        })
    }

    /// A folder in this one.
    pub fn folder(&self, name: &str) -> Result<Self, Error> {
        let prefix = self.prefix.clone().join(check_name(name)?);
        Ok(Self { prefix, place: self.locate(name), ..self.clone() })
    }

    pub fn place(&self) -> &str {
        &self.place
    }

    /// The path or URL of an object.
    pub(super) fn locate(&self, name: &str) -> String {
        format!("{}/{name}", self.place)
    }

    /// The names of the folders in this one.
    pub async fn folders(&self) -> Result<Vec<String>, Error> {
        let listed = self.client.objects().list_with_delimiter(Some(&self.prefix)).await;
        let folders = listed.map_err(|error| self.failed("list", "", &error))?.common_prefixes;
        Ok(folders.iter().filter_map(|folder| Some(folder.filename()?.to_owned())).collect())
    }

    /// The objects in this folder, but not those in folders below it.
    pub(super) async fn list(&self) -> Result<Vec<Object>, Error> {
        let mut found = Vec::new();
        self.visit(MOST_OBJECTS, |object| found.push(object)).await.map(|()| found)
    }

    /// As [`Self::list`], for a folder with up to `most` objects.
    pub(super) async fn visit(&self, most: usize, mut each: impl FnMut(Object)) -> Result<(), Error> {
        let mut listing = self.client.objects().list(Some(&self.prefix)).enumerate();
        while let Some((count, object)) = listing.next().await {
            let object = object.map_err(|error| self.failed("list", "", &error))?;
            if count == most {
                return Err(Error::Failed(format!("{} has more than {most} objects", self.place)));
            }
            let Some(name) = object.location.filename().filter(|name| self.path(name) == object.location)
            else {
                continue;
            };
            let written = Timestamp::from_second(object.last_modified.timestamp()).unwrap_or(Timestamp::MAX);
            each(Object { name: name.to_owned(), bytes: object.size, written });
        }
        Ok(())
    }

    /// Deletes the [`Self::unfinished_files`] that no running command can still write, if `is_own` knows their names.
    pub(super) fn remove_unfinished(&self, is_own: impl Fn(&str) -> bool) -> Result<(), Error> {
        for (path, _) in
            self.unfinished_files().iter().filter(|(_, one)| one.is_abandoned() && is_own(&one.name))
        {
            let failed = |error| Error::Failed(format!("failed to delete {}: {error}", path.display()));
            fs::remove_file(path).map_err(failed)?;
        }
        Ok(())
    }

    /// An object storage has no empty folders.
    pub(super) fn remove_if_empty(&self) {
        if self.root.is_some() {
            let _ = fs::remove_dir(&self.place);
        }
    }

    /// The files that killed commands have left in a local folder. Listings hide them. An object storage has unfinished
    /// uploads instead, which only its own rules remove.
    fn unfinished_files(&self) -> Vec<(PathBuf, Object)> {
        let entries = self.root.as_ref().and_then(|_| fs::read_dir(&self.place).ok());
        let unfinished = |entry: fs::DirEntry| {
            let (name, metadata) = (entry.file_name().into_string().ok()?, entry.metadata().ok()?);
            let (name, number) = name.split_once('#')?;
            number.parse::<u32>().ok()?;
            let written = metadata.modified().ok()?.try_into().ok()?;
            Some((entry.path(), Object { name: name.to_owned(), bytes: metadata.len(), written }))
        };
        entries.into_iter().flatten().flatten().filter_map(unfinished).collect()
    }

    /// Reads a small object. `None` if it doesn't exist.
    pub(super) async fn read(&self, name: &str) -> Result<Option<Bytes>, Error> {
        self.read_up_to(name, LARGEST_DOCUMENT).await
    }

    /// As [`Self::read`], for an object with up to `most` bytes, which are whole MiB.
    pub(super) async fn read_up_to(&self, name: &str, most: u64) -> Result<Option<Bytes>, Error> {
        let failed = |error| self.failed("read", name, &error);
        match self.client.objects().get(&self.path(name)).await {
            Ok(object) if object.meta.size > most => Err(Error::Damaged(format!(
                "{} is damaged: it is larger than {} MiB",
                self.locate(name),
                most >> 20
            ))),
            Ok(object) => {
                Download::whole(self.client.objects().clone(), object).await.map(Some).map_err(failed)
            }
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(failed(error)),
        }
    }

    /// Opens a large object for a thread that blocks. The reader's errors hold an [`Error`].
    pub(super) async fn download(&self, name: &str) -> Result<Box<dyn Read + Send>, Error> {
        let object = self
            .client
            .objects()
            .get(&self.path(name))
            .await
            .map_err(|error| self.failed("read", name, &error))?;
        if let GetResultPayload::File(file, _) = object.payload {
            return Ok(Box::new(LocalFile(file, self.locate(name))));
        }
        let mut download = Download::new(self.client.objects().clone(), object);
        let ((sender, reader), store, name) = (pipe(), self.clone(), name.to_owned());
        tokio::spawn(async move {
            loop {
                let piece = download.next().await.map_err(|error| store.failed("read", &name, &error));
                let is_last = !matches!(piece, Ok(Some(_)));
                if sender.send(piece).await.is_err() || is_last {
                    return;
                }
            }
        });
        Ok(Box::new(reader))
    }

    pub(super) async fn write(&self, name: &str, bytes: Vec<u8>) -> Result<(), Error> {
        let (path, bytes) = (self.path(name), Bytes::from(bytes));
        let written = match self.client.objects().put(&path, bytes.clone().into()).await {
            Err(error) if self.client.adapt_to(&error) => {
                self.client.objects().put(&path, bytes.into()).await
            }
            written => written,
        };
        written.map(|_| self.hand_over(name)).map_err(|error| self.failed("write", name, &error))
    }

    /// Gives what root has written in a local store to the owner of the folder above, whose timer must read and prune it.
    fn hand_over(&self, name: &str) {
        let root = self.root.as_ref().filter(|_| rustix::process::geteuid().is_root());
        let Some(mut owner) = root.and_then(|root| fs::metadata(root).ok()) else { return };
        let object = PathBuf::from(self.locate(name));
        for path in Vec::from_iter(object.ancestors().take(self.prefix.parts().count() + 1)).into_iter().rev()
        {
            match fs::symlink_metadata(path) {
                Ok(found) if found.uid() != 0 || (owner.uid() == 0 && found.gid() != 0) => owner = found,
                // A network file system may refuse that, and then has made its own choice.
                _ => _ = lchown(path, Some(owner.uid()), Some(owner.gid())),
            }
        }
    }

    /// Begins an upload, and sends its first part.
    async fn begin_upload(&self, name: &str, first: Bytes) -> object_store::Result<Unfinished> {
        let mut upload = self.client.objects().put_multipart(&self.path(name)).await?;
        let request = upload.put_part(first.into());
        let unfinished = Unfinished { upload: Some(upload), aborts: self.aborts.clone() };
        request.await.map(|()| unfinished)
    }

    /// Writes a large object. It appears only after [`Part::Last`].
    pub(super) async fn upload(&self, name: &str, mut parts: mpsc::Receiver<Part>) -> Result<(), Error> {
        let failed = |error| self.failed("write", name, &error);
        let interrupted = || Error::Failed(format!("the upload of {} was interrupted", self.locate(name)));
        let first = match parts.recv().await.ok_or_else(interrupted)? {
            Part::Last(whole) => return self.write(name, whole).await,
            Part::More(first) => Bytes::from(first),
        };
        let (mut size, most) =
            (first.len() as u64, (PARALLEL_BYTES / first.len().max(1)).clamp(1, PARALLEL_PARTS));
        let begun = match self.begin_upload(name, first.clone()).await {
            Err(error) if self.client.adapt_to(&error) => self.begin_upload(name, first.clone()).await,
            begun => begun,
        };
        drop(first);
        let mut unfinished = begun.map_err(failed)?;
        let upload = unfinished.upload.as_mut().ok_or_else(interrupted)?;
        let (mut sending, mut parallel) = (JoinSet::new(), 1);
        loop {
            let part = parts.recv().await.ok_or_else(interrupted)?;
            let is_last = matches!(part, Part::Last(_));
            let (Part::More(bytes) | Part::Last(bytes)) = part;
            size += bytes.len() as u64;
            let (request, start) = (upload.put_part(bytes.into()), Instant::now());
            sending.spawn(async move { request.await.map(|()| start.elapsed()) });
            // A part that has failed ends the upload, also while there is room for more.
            while let Some(sent) = if is_last || sending.len() >= parallel {
                sending.join_next().await
            } else {
                sending.try_join_next()
            } {
                let took = sent.map_err(|_| interrupted())?.map_err(failed)?;
                parallel = if took < QUICK_PART { most } else { 1 };
            }
            if is_last {
                if let Err(error) = upload.complete().await {
                    // If only the answer was lost, the repeated request finds no upload.
                    let stored = self.client.objects().head(&self.path(name)).await;
                    if self.root.is_some() || !stored.is_ok_and(|stored| stored.size == size) {
                        return Err(failed(error));
                    }
                }
                unfinished.upload = None;
                self.hand_over(name);
                return Ok(());
            }
        }
    }

    pub(super) async fn delete(&self, name: &str) -> Result<(), Error> {
        match self.client.objects().delete(&self.path(name)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.failed("delete", name, &error)),
        }
    }

    /// Deletes objects in their order. Many objects of a bucket go in small batches, so a failure can leave a hole.
    pub(super) async fn delete_all(&self, names: &[String]) -> Result<(), Error> {
        let step = if self.root.is_none() && names.len() > FEW_OBJECTS { PARALLEL_DELETIONS } else { 1 };
        for batch in names.chunks(step) {
            try_join_all(batch.iter().map(|name| self.delete(name))).await?;
        }
        Ok(())
    }

    /// Waits until the store has discarded the uploads that were given up.
    pub async fn settle(&self) {
        self.aborts.close();
        let _ = tokio::time::timeout(ABORT_TIMEOUT, self.aborts.wait()).await;
    }

    fn path(&self, name: &str) -> Path {
        self.prefix.clone().join(name)
    }

    fn failed(&self, action: &str, name: &str, error: &object_store::Error) -> Error {
        let text = format!("failed to {action} {}: {}", self.locate(name), cloud::cause(error));
        if !cloud::is_out_of_reach(error) {
            return Error::Failed(text);
        }
        let is_denied =
            ["AccessDenied", "AuthorizationPermissionMismatch"].iter().any(|code| text.contains(code));
        let right = match (self.place.split(':').next().filter(|_| is_denied), action) {
            (Some("s3"), "list") => "s3:ListBucket",
            (Some("s3"), "read") => "s3:GetObject",
            (Some("s3"), "write") => "s3:PutObject",
            (Some("s3"), _) => "s3:DeleteObject, and an object that isn't locked",
            (Some("gs"), _) => "the role Storage Object User",
            (Some(_), _) => "the role Storage Blob Data Contributor",
            (None, _) => return Error::NoAnswer(text + self.client.hint),
        };
        Error::NoAnswer(format!("{text} (this needs {right}){}", self.client.hint))
    }
}

/// A piece of an upload. All but the last have the same size, as some storages require.
pub(super) enum Part {
    More(Vec<u8>),
    Last(Vec<u8>),
}

/// Aborts an upload when it is dropped.
struct Unfinished {
    upload: Option<Box<dyn MultipartUpload>>,
    aborts: TaskTracker,
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        if let Some(mut upload) = self.upload.take() {
            // If this fails, too, the parts stay. They never become an object.
            self.aborts.spawn(async move { upload.abort().await });
        }
    }
}

/// A file with its path.
struct LocalFile(File, String);

impl Read for LocalFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0
            .read(buffer)
            .map_err(|error| Error::Failed(format!("failed to read {}: {error}", self.1)).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_leave_its_folder() {
        for name in ["", ".", "..", "a/b", "a..b", "a\\b", "a\n", &"x".repeat(201)] {
            assert!(check_name(name).is_err(), "{name}");
        }
        assert_eq!(check_name("shop: #1 ü%20").unwrap().as_ref(), "shop: #1 ü%20");
    }
}
