//! Tools for the Pods of data nodes: `vedette boot`, `vedette ready` and `vedette leave`.
//!
//! These Pods run images that don't contain vedette. An init container copies this program into a volume that
//! both containers mount. So the tools need nothing but the program itself: no configuration file, no running
//! daemon, no library of the image.

mod boot;
mod cluster;
mod hang;
mod hints;
mod leave;
pub(crate) mod options;
mod ready;
pub(crate) mod rights;
pub(crate) mod settings;
pub(crate) mod unmoved;

use std::io;

pub use self::boot::{BootArgs, BootCommand, boot};
pub use self::cluster::{ClusterBootArgs, leave_cluster, ready_in_cluster};
pub use self::leave::{LeaveArgs, leave};
pub use self::ready::{ReadyArgs, ready};

/// Runs `work` in a runtime of its own. The error means that the runtime can't be started.
fn block_on<T>(work: impl Future<Output = T>) -> io::Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(work);
    // Don't wait for name resolution that is still running.
    runtime.shutdown_background();
    Ok(result)
}
