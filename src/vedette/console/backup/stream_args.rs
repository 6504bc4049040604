//! The arguments of a continuous backup: `follow`, `find`, and the point of a restore.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::args::{SourceArgs, StoreArgs, owner};
use super::times::{is_latest, time};
use crate::agent::options::duration;
use crate::backup::stream::Position;
use crate::backup::stream::point::Point;
use crate::console::connection::ConnectArgs;
use crate::console::group::ONLY;

const LONGEST_INTERVAL: Duration = Duration::from_hours(1);
const MOST_LISTED: usize = 100_000;

#[derive(Args, Clone, Debug)]
pub(super) struct FollowArgs {
    /// The group. [default: the only one]
    #[arg(default_value = ONLY, hide_default_value = true)]
    pub(super) group: String,
    /// The group's name in the store. [default: GROUP]
    #[arg(long = "as", value_name = "NAME")]
    pub(super) name: Option<String>,
    /// Encrypt snapshots and segments to this public key of age. May be given several times.
    #[arg(long, value_name = "KEY")]
    pub(super) encrypt_to: Vec<String>,
    /// Mark snapshots and segments with this text. Only those of the same owner are pruned.
    #[arg(long, value_name = "ID", value_parser = owner)]
    pub(super) owner: Option<String>,
    /// How often the new writes are stored. So much is lost with the whole group. At most 1h.
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = interval)]
    pub(super) interval: Duration,
    /// How far back each time stays restorable.
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = positive)]
    pub(super) window: Duration,
    /// Take a snapshot when the newest in the store is this old. A restore replays the writes since one.
    #[arg(long, value_name = "TIME", default_value = "25h", value_parser = positive)]
    pub(super) snapshot_every: Duration,
    /// The shortest time between two snapshots of the follower. Each gap needs one. Without it, the time grows from 10s to 5m while gaps repeat.
    #[arg(long, value_name = "TIME", value_parser = positive)]
    pub(super) snapshot_pause: Option<Duration>,
    /// Record that this group started empty, although the store has backups of an earlier --owner. While the group's
    /// backups have no keys, a restore of the newest state skips them. If they have keys, it asks you to choose.
    #[arg(long, requires = "owner")]
    pub(super) started_empty: bool,
    /// Serve /metrics, /live and /status at this address.
    #[arg(long, value_name = "IP:PORT")]
    pub(super) admin: Option<SocketAddr>,
    #[command(flatten)]
    pub(super) source: SourceArgs,
    #[command(flatten)]
    pub(super) store: StoreArgs,
    #[command(flatten)]
    pub(super) logins: ConnectArgs,
}

#[derive(Args, Clone, Debug)]
pub(super) struct FindArgs {
    /// The group's name in the store. [default: the only one]
    #[arg(default_value = ONLY, hide_default_value = true)]
    pub(super) name: String,
    /// Only this command, as the primary has passed it on: a script appears as its writes.
    #[arg(long, value_name = "COMMAND", value_parser = command)]
    pub(super) command: Option<String>,
    /// Only writes to a key that matches this pattern, such as 'user:42*'. FLUSHALL, FLUSHDB and SWAPDB always match.
    #[arg(long, visible_alias = "keys", value_name = "PATTERN")]
    pub(super) key: Option<OsString>,
    /// Only writes from this time on: 2027-01-04T14:00:00Z, or an age such as 2h.
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub(super) since: Option<u64>,
    /// Only writes up to this time.
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub(super) until: Option<u64>,
    /// List the newest so many.
    #[arg(long, value_name = "COUNT", default_value = "100", value_parser = limit)]
    pub(super) limit: usize,
    /// File with the private key of age, as age-keygen writes it.
    #[arg(long, value_name = "FILE")]
    pub(super) identity: Option<PathBuf>,
    /// A fleet.conf that names the store. [default: as for the other commands]
    #[arg(short, long, value_name = "FILE")]
    pub(super) config: Option<PathBuf>,
    #[command(flatten)]
    pub(super) store: StoreArgs,
}

#[derive(Args, Clone, Debug)]
#[group(multiple = false)]
pub(super) struct PointArgs {
    /// Restore the state at this time of a continuous backup, such as 2027-01-04T14:02:00Z or '10m ago'. It has no
    /// later write.
    #[arg(long, value_name = "TIME", value_parser = moment)]
    time: Option<Point>,
    /// Restore the state before the last use of this command, such as FLUSHALL.
    #[arg(long, value_name = "COMMAND", value_parser = command)]
    before: Option<String>,
    /// Restore the state at this position, as 'vedette backup find' prints it.
    #[arg(long, value_name = "ID:OFFSET")]
    position: Option<Position>,
}

impl PointArgs {
    pub(super) fn point(&self) -> Option<Point> {
        let before = || self.before.clone().map(Point::Before);
        let time = self.time.clone().filter(|time| !matches!(time, Point::Newest));
        time.or_else(before).or_else(|| self.position.clone().map(Point::Position))
    }
}

pub(super) fn positive(text: &str) -> Result<Duration, &'static str> {
    Some(duration(text)?).filter(|time| !time.is_zero()).ok_or("expected at least 1s")
}

fn interval(text: &str) -> Result<Duration, &'static str> {
    Some(positive(text)?).filter(|time| *time <= LONGEST_INTERVAL).ok_or("expected 1s to 1h")
}

fn limit(text: &str) -> Result<usize, &'static str> {
    text.parse().ok().filter(|count| (1..=MOST_LISTED).contains(count)).ok_or("expected 1 to 100000")
}

fn command(text: &str) -> Result<String, &'static str> {
    let is_name = (1..=64).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
    is_name.then(|| text.to_ascii_uppercase()).ok_or("expected the name of one command, such as FLUSHALL")
}

fn moment(text: &str) -> Result<Point, &'static str> {
    if is_latest(text) { Ok(Point::Newest) } else { time(text).map(Point::Time) }
}
