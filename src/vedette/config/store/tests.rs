use std::cell::Cell;
use std::os::unix::fs::PermissionsExt as _;

use super::*;
use crate::config::system::RealSystem;
use crate::config::{Sources, load};
use crate::types::ids::RunId;

fn config(path: &Path) -> Config {
    let sources = Sources { file: Some(path.to_owned()), ..Sources::default() };
    load(&sources, &RealSystem).unwrap().config
}

fn settings(epoch: u64) -> Settings {
    Settings { my_id: Some(RunId::from("x".repeat(40))), current_epoch: epoch, ..Settings::default() }
}

fn names(folder: &Path) -> Vec<String> {
    let mut names: Vec<String> = fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}

/// A disk that fails after a number of operations. Each written byte is one operation.
struct Failing {
    left: Cell<usize>,
}

impl Failing {
    fn step(&self) -> io::Result<()> {
        match self.left.get() {
            0 => Err(io::Error::from_raw_os_error(28)),
            left => {
                self.left.set(left - 1);
                Ok(())
            }
        }
    }
}

impl Disk for Failing {
    fn target(&self, path: &Path) -> io::Result<PathBuf> {
        RealDisk.target(path)
    }
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.step()?;
        RealDisk.read(path)
    }
    fn create(&self, path: &Path) -> io::Result<File> {
        self.step()?;
        RealDisk.create(path)
    }
    fn open(&self, path: &Path) -> io::Result<File> {
        self.step()?;
        RealDisk.open(path)
    }
    fn truncate(&self, file: &File, length: usize) -> io::Result<()> {
        // This also works on a full disk.
        RealDisk.truncate(file, length)
    }
    fn write(&self, file: &mut File, bytes: &[u8]) -> io::Result<usize> {
        self.step()?;
        RealDisk.write(file, &bytes[..1])
    }
    fn sync(&self, file: &File) -> io::Result<()> {
        self.step()?;
        RealDisk.sync(file)
    }
    fn copy_owner(&self, file: &File, from: &Path) -> io::Result<()> {
        self.step()?;
        RealDisk.copy_owner(file, from)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.step()?;
        RealDisk.rename(from, to)
    }
    fn sync_folder(&self, folder: &Path) -> io::Result<()> {
        self.step()?;
        RealDisk.sync_folder(folder)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        // If the disk stays broken, the temporary file can't be removed either.
        self.step()?;
        RealDisk.remove(path)
    }
}

#[test]
fn an_interrupted_write_leaves_the_old_or_the_new_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("s.conf");
    let old = b"# mine\nsentinel monitor a 127.0.0.1 1 1\n";
    fs::write(&path, old).unwrap();
    let config = config(&path);
    Store::new(&config).write(&settings(7), &[], Level::Notice).unwrap();
    let new = fs::read(&path).unwrap();
    let (mut olds, mut news) = (0, 0);
    for steps in 0.. {
        fs::write(&path, old).unwrap();
        let store = Store::with_disk(&config, Failing { left: Cell::new(steps) });
        let result = store.write(&settings(7), &[], Level::Notice);
        let found = fs::read(&path).unwrap();
        match &result {
            Ok(saved) => {
                assert_eq!((saved, &found), (&Saved::Written, &new));
                break;
            }
            Err(error) => assert_eq!(error.reason(), "No space left on device"),
        }
        assert!(found == old || found == new, "{steps}: {}", String::from_utf8_lossy(&found));
        if found == old {
            olds += 1;
        } else {
            news += 1;
        }
        // A leftover temporary file doesn't prevent the next write.
        Store::new(&config).write(&settings(8), &[], Level::Notice).unwrap();
        assert_eq!(names(folder.path()), ["s.conf"], "{steps}");
    }
    // The old file stays if it fails at read, create, copy_owner, any byte, sync or rename. If the folder
    // can't be flushed, the new file is there.
    assert_eq!((olds, news), (new.len() + 5, 1));
}

#[test]
fn errors_have_the_texts_of_sentinel_and_no_file_is_left_behind() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("s.conf");
    fs::write(&path, "").unwrap();
    let config = config(&path);
    let mut seen = Vec::new();
    for steps in 0.. {
        /// Fails once, then works again.
        struct Once(Failing);
        impl Disk for Once {
            fn target(&self, path: &Path) -> io::Result<PathBuf> {
                self.0.target(path)
            }
            fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
                self.0.read(path)
            }
            fn create(&self, path: &Path) -> io::Result<File> {
                self.0.create(path)
            }
            fn open(&self, path: &Path) -> io::Result<File> {
                self.0.open(path)
            }
            fn truncate(&self, file: &File, length: usize) -> io::Result<()> {
                self.0.truncate(file, length)
            }
            fn write(&self, file: &mut File, bytes: &[u8]) -> io::Result<usize> {
                self.0.step()?;
                RealDisk.write(file, bytes)
            }
            fn sync(&self, file: &File) -> io::Result<()> {
                self.0.sync(file)
            }
            fn copy_owner(&self, file: &File, from: &Path) -> io::Result<()> {
                self.0.copy_owner(file, from)
            }
            fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
                self.0.rename(from, to)
            }
            fn sync_folder(&self, folder: &Path) -> io::Result<()> {
                self.0.sync_folder(folder)
            }
            fn remove(&self, path: &Path) -> io::Result<()> {
                RealDisk.remove(path)
            }
        }
        fs::write(&path, "").unwrap();
        let store = Store::with_disk(&config, Once(Failing { left: Cell::new(steps) }));
        match store.write(&settings(7), &[], Level::Notice) {
            Ok(_) => break,
            Err(error) => seen.push(error.to_string()),
        }
        assert_eq!(names(folder.path()), ["s.conf"]);
    }
    assert_eq!(
        seen,
        [
            "Could not read the config file (No space left on device)",
            "Could not create tmp config file (No space left on device)",
            "Could not chmod config file (No space left on device)",
            "Failed after writing (0) bytes to tmp config file (No space left on device)",
            "Could not sync tmp config file to disk (No space left on device)",
            "Could not rename tmp config file (No space left on device)",
            "Could not sync config file dir (No space left on device)",
        ]
    );
}

#[test]
fn an_unchanged_file_is_written_only_after_a_failed_write() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("s.conf");
    fs::write(&path, "").unwrap();
    let config = config(&path);
    let store = Store::new(&config);
    assert_eq!(store.write(&settings(1), &[], Level::Notice).unwrap(), Saved::Written);
    // The first rewrite ends with a line feed, which the second one reads as an empty line.
    assert_eq!(store.write(&settings(1), &[], Level::Notice).unwrap(), Saved::Written);
    assert_eq!(store.write(&settings(1), &[], Level::Notice).unwrap(), Saved::Unchanged);
    assert_eq!(store.write(&settings(2), &[], Level::Notice).unwrap(), Saved::Written);
    assert_eq!(store.write(&settings(2), &[], Level::Debug).unwrap(), Saved::Written);
    store.last_write_failed.store(true, Ordering::Relaxed);
    assert_eq!(store.write(&settings(2), &[], Level::Debug).unwrap(), Saved::Written);
    assert_eq!(store.write(&settings(2), &[], Level::Debug).unwrap(), Saved::Unchanged);
}

#[test]
fn a_stricter_mode_is_kept_and_a_wider_one_is_not() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("s.conf");
    fs::write(&path, "").unwrap();
    let config = config(&path);
    let store = Store::new(&config);
    for (epoch, (old, new)) in
        [(0o600, 0o600), (0o640, 0o640), (0o666, 0o644), (0o755, 0o644)].into_iter().enumerate()
    {
        fs::set_permissions(&path, fs::Permissions::from_mode(old)).unwrap();
        store.write(&settings(epoch as u64 + 5), &[], Level::Notice).unwrap();
        let mode = fs::metadata(&path).unwrap().permissions().mode() & 0o777;
        // The umask of the test process can only remove permissions.
        assert_eq!(mode & !new, 0, "{old:o} became {mode:o}");
        assert_eq!(mode & 0o600, 0o600);
        if new & 0o077 == 0 {
            assert_eq!(mode, new);
        }
    }
}

#[test]
fn a_missing_file_is_created_and_a_folder_in_its_place_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("s.conf");
    fs::write(&path, "").unwrap();
    let config = config(&path);
    let store = Store::new(&config);
    fs::remove_file(&path).unwrap();
    store.write(&settings(1), &[], Level::Notice).unwrap();
    assert!(fs::read_to_string(&path).unwrap().starts_with("# Generated by CONFIG REWRITE\n"));
    fs::remove_file(&path).unwrap();
    fs::create_dir(&path).unwrap();
    let error = store.write(&settings(2), &[], Level::Notice).unwrap_err();
    assert_eq!(error.reason(), "Is a directory");
    assert_eq!(names(folder.path()), ["s.conf"]);
}

#[test]
fn a_symbolic_link_is_preserved() {
    let folder = tempfile::tempdir().unwrap();
    let real = folder.path().join("real.conf");
    let link = folder.path().join("link.conf");
    fs::write(&real, "# x\n").unwrap();
    std::os::unix::fs::symlink("real.conf", &link).unwrap();
    Store::new(&config(&link)).write(&settings(1), &[], Level::Notice).unwrap();
    assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
    assert!(fs::read_to_string(&real).unwrap().contains("sentinel current-epoch 1\n"));
}

#[test]
fn the_owner_is_kept_where_that_is_allowed() {
    let rights = |capabilities: &str, seccomp: &str| {
        ChownRights::read(&format!("Name:\tvedette\nCapEff:\t{capabilities}\nSeccomp:\t{seccomp}\n"))
    };
    let (none, all) = ("0000000000000000", "000001ffffffffff");
    let own = rustix::process::getegid().as_raw();
    for (rights, away, to_group) in [
        (rights(all, "0"), true, true),
        (rights(all, "2"), true, true),
        (rights(none, "0"), false, true),
        // A system call filter can kill the process for trying.
        (rights(none, "2"), false, false),
        (ChownRights::read(""), false, false),
    ] {
        assert_eq!((rights.can_change_owner(), rights.can_change_group(own)), (away, to_group), "{rights:?}");
    }
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("s.conf");
    fs::write(&path, "").unwrap();
    if ChownRights::of_this_process().capable {
        std::os::unix::fs::chown(&path, Some(1234), Some(2345)).unwrap();
        Store::new(&config(&path)).write(&settings(7), &[], Level::Notice).unwrap();
        let kept = fs::metadata(&path).unwrap();
        assert_eq!((kept.uid(), kept.gid()), (1234, 2345));
    }
}

/// A disk that can't rename files, as if the file were a mount point. It has room for this number of
/// additional bytes.
struct Mounted {
    room: Cell<usize>,
}

impl Disk for Mounted {
    fn target(&self, path: &Path) -> io::Result<PathBuf> {
        RealDisk.target(path)
    }
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        RealDisk.read(path)
    }
    fn create(&self, path: &Path) -> io::Result<File> {
        RealDisk.create(path)
    }
    fn open(&self, path: &Path) -> io::Result<File> {
        RealDisk.open(path)
    }
    fn truncate(&self, file: &File, length: usize) -> io::Result<()> {
        RealDisk.truncate(file, length)
    }
    fn write(&self, file: &mut File, bytes: &[u8]) -> io::Result<usize> {
        let (at, end) = (file.stream_position()?, file.metadata()?.len());
        let free = usize::try_from(end.saturating_sub(at)).unwrap() + self.room.get();
        if free == 0 {
            return Err(io::Error::from_raw_os_error(28));
        }
        let written = RealDisk.write(file, &bytes[..bytes.len().min(free)])?;
        let more = file.metadata()?.len() - end;
        self.room.set(self.room.get() - usize::try_from(more).unwrap());
        Ok(written)
    }
    fn sync(&self, file: &File) -> io::Result<()> {
        RealDisk.sync(file)
    }
    fn copy_owner(&self, file: &File, from: &Path) -> io::Result<()> {
        RealDisk.copy_owner(file, from)
    }
    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        Err(io::Error::from_raw_os_error(16))
    }
    fn sync_folder(&self, folder: &Path) -> io::Result<()> {
        RealDisk.sync_folder(folder)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        RealDisk.remove(path)
    }
}

#[test]
fn a_file_that_cannot_be_replaced_is_written_in_place() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("s.conf");
    fs::write(&path, "# mine\n").unwrap();
    let inode = fs::metadata(&path).unwrap().ino();
    let store = Store::with_disk(&config(&path), Mounted { room: Cell::new(100_000) });
    let first = store.write(&settings(1_000_000), &[], Level::Notice).unwrap();
    assert_eq!(first, Saved::InPlace("Device or resource busy".to_owned()));
    assert_eq!(
        store.write(&settings(7), &[], Level::Notice).unwrap(),
        Saved::Written,
        "the reason is returned only once"
    );
    let text = fs::read_to_string(&path).unwrap();
    assert!(text.starts_with("# mine\n") && text.ends_with("sentinel current-epoch 7\n\n"), "{text:?}");
    assert_eq!(fs::metadata(&path).unwrap().ino(), inode);
    assert_eq!(names(folder.path()), ["s.conf"]);
    // If there isn't enough room, the old text stays complete.
    store.disk.room.set(3);
    let error = store.write(&settings(1_000_000_000), &[], Level::Notice).unwrap_err();
    assert_eq!(error.to_string(), "Could not write the config file in place (No space left on device)");
    assert_eq!(fs::read_to_string(&path).unwrap(), text);
}

#[test]
fn only_regular_files_are_read_and_replaced() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("s.conf");
    fs::write(&path, "").unwrap();
    let config = config(&path);
    fs::remove_file(&path).unwrap();
    let made = std::process::Command::new("mkfifo").arg(&path).status().unwrap();
    assert!(made.success());
    for (path, what) in [
        (path.as_path(), "a FIFO"),
        (Path::new("/dev/null"), "a device"),
        (Path::new("/dev/stdin"), "a stream of this process"),
    ] {
        let sources = Sources { file: Some(path.to_owned()), ..Sources::default() };
        let refusal = load(&sources, &RealSystem).unwrap_err();
        let line = refusal.log_line().unwrap_or_default().to_owned();
        assert!(line.contains(&format!("it is {what}, not a regular file")), "{line}");
    }
    assert!(Store::new(&config).write(&settings(1), &[], Level::Notice).is_err());
    assert!(!fs::metadata(&path).unwrap().is_file());
}
