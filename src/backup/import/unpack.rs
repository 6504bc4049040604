//! Copies a user's data files into one file without a name, and unpacks gzip and zstd. All functions block.

use std::fs::File;
use std::io::{self, BufReader, Read, Write as _};
use std::path::Path;

use flate2::bufread::MultiGzDecoder;
use jiff::Timestamp;

use super::files;
use crate::restore::nameless_file;
use crate::{Error, Screen, now, rdb};

/// How an RDB file, a command and a time stamp of an append-only file begin.
const STARTS: [&[u8]; 5] = [b"REDIS", b"VALKEY", rdb::ENVELOPE, b"*", b"#"];
const PIECE: u64 = 1 << 20;
/// Most files that a warning names.
const MOST_NAMED: usize = 10;

/// All parts in one file. A base with its increments is an append-only file, as servers before Redis 7 wrote it.
pub(super) struct Joined {
    pub(super) file: File,
    /// The offset after each part.
    pub(super) ends: Vec<u64>,
    /// When the newest part was written.
    pub(super) time: Timestamp,
}

pub(super) fn join(path: &Path, screen: &Screen) -> Result<Joined, Error> {
    let failed = |error| Error::from_io(error, |error| Error::Failed(error.to_string()));
    let open =
        |part: &Path| File::open(part).map_err(|error| Error::Failed(format!("{}: {error}", part.display())));
    let found = files::find(path).map_err(Error::Usage)?;
    // A running server may delete them at any time.
    let parts: Vec<File> = found.parts.iter().map(|part| open(part)).collect::<Result<_, _>>()?;
    warn_of_unlisted(path, &found.unlisted, screen);
    let times =
        parts.iter().filter_map(|part| Timestamp::try_from(part.metadata().ok()?.modified().ok()?).ok());
    let time = times.max().and_then(|time| Timestamp::from_millisecond(time.as_millisecond()).ok());
    let (mut output, mut piece, mut bytes, mut ends) = (nameless_file(0)?, Vec::new(), 0, Vec::new());
    for part in &parts {
        let (packing, mut input) = unpacked(part).map_err(failed)?;
        let unreadable = |error| {
            Error::Failed(match packing {
                Some(packing) => {
                    format!("it is cut off, or isn't {packing} to its end ({error}): copy it again")
                }
                None => format!("{error}"),
            })
        };
        while input.by_ref().take(PIECE).read_to_end(&mut piece).map_err(unreadable)? > 0 {
            if bytes == 0 && !STARTS.iter().any(|known| piece.starts_with(known)) {
                return Err(Error::Failed(
                    "it is neither an RDB file nor an append-only file; unpack it if it is an archive, or is \
                     compressed by another program than gzip or zstd"
                        .to_owned(),
                ));
            }
            output.write_all(&piece).map_err(failed)?;
            bytes += piece.len() as u64;
            screen.advance(piece.len() as u64);
            piece.clear();
        }
        ends.push(bytes);
    }
    if bytes == 0 {
        return Err(Error::Failed("it is empty".to_owned()));
    }
    Ok(Joined { file: output.file, ends, time: time.map_or_else(now, |time| time.min(now())) })
}

fn warn_of_unlisted(path: &Path, names: &[String], screen: &Screen) {
    if !names.is_empty() {
        screen.note(&format!(
            "Files that the manifest of '{}' doesn't list, and that are left out: '{}'{}.",
            path.display(),
            names[..names.len().min(MOST_NAMED)].join("', '"),
            if names.len() > MOST_NAMED { " and more" } else { "" }
        ));
    }
}

/// The name of the compression, and the content. Both decoders read all members, and fail at other bytes after them.
pub(super) fn unpacked<'a>(
    mut input: impl Read + 'a,
) -> io::Result<(Option<&'static str>, Box<dyn Read + 'a>)> {
    let mut start = Vec::new();
    input.by_ref().take(4).read_to_end(&mut start)?;
    let whole = BufReader::with_capacity(64 << 10, io::Cursor::new(start.clone()).chain(input));
    Ok(match start[..] {
        [0x1f, 0x8b, ..] => (Some("gzip"), Box::new(MultiGzDecoder::new(whole))),
        // pzstd begins with a skippable frame. The decoder's window has at most 128 MiB.
        [0x28, 0xb5, 0x2f, 0xfd] | [0x50..=0x5f, 0x2a, 0x4d, 0x18] => {
            (Some("zstd"), Box::new(zstd::Decoder::with_buffer(whole)?))
        }
        _ => (None, Box::new(whole)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Option<Vec<u8>> {
        let mut content = Vec::new();
        unpacked(bytes).unwrap().1.read_to_end(&mut content).ok().map(|_| content)
    }

    #[test]
    fn all_members_are_read_and_a_cut_or_foreign_end_is_an_error() {
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(b"data").unwrap();
        for one in [gzip.finish().unwrap(), zstd::encode_all(&b"data"[..], 1).unwrap()] {
            let two = one.repeat(2);
            assert_eq!(read(&two).unwrap(), b"datadata");
            for length in (4..two.len()).filter(|length| *length != one.len()) {
                assert_eq!(read(&two[..length]), None, "{length}");
            }
            assert_eq!(read(&[&one[..], b"REDIS0010 and more"].concat()), None);
        }
    }
}
