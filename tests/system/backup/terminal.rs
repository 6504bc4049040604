//! The progress bar.

use super::data::filled;
use super::site::{Site, take};

#[test]
fn progress_is_shown_only_on_a_terminal() {
    let (site, node) = (Site::new(), filled());
    node.set("rdb-key-save-delay", "50000");
    let line =
        format!("stty cols 100 rows 24; $VEDETTE {} {} --output json >report", take(&node), site.store);
    // A bar erases its line before it draws the next one.
    site.shell(&format!("TERM=xterm script -qec '{line}' /dev/null")).ok().says("\x1b[2K");
    site.shell("jq -e .snapshot.name report").ok();
    node.set("rdb-key-save-delay", "0");
    site.run(&take(&node)).ok().hides("\x1b").hides("\r");
}
