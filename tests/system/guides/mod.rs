//! Runs the commands of the guides, as printed.
//!
//! `machine.sh` is the machine on which they run. It also lists what can't run in a test, with the reasons.
//! Each other script names its guides in lines `# follows: PAGE` or `# follows: PAGE, HEADING`. It prepares what they
//! assume, runs their blocks in this order, and checks what an exit status doesn't show. The test fails if the script
//! skips a block.

mod blocks;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;

use tempfile::TempDir;

use crate::k8s::{ControlPlane, Kubelet};
use crate::support::{Network, external};

/// Commands for people who change vedette. They build, test or measure for minutes or hours.
const FOR_DEVELOPERS: [&str; 4] = [
    "CONTRIBUTING.md",
    "docs/internals/architecture.md",
    "docs/internals/benchmarks.md",
    "docs/internals/simulation.md",
];

/// `make packaging` and the test `kubernetes::chart` run these commands in fresh systems.
const PACKAGES: [&str; 5] = [
    "docs/machines/install.md, Install the Debian package",
    "docs/machines/install.md, Remove the package",
    "docs/upgrade.md, On machines",
    "docs/reference/charts.md",
    "docs/reference/daemon.md, The package under the name redis-sentinel",
];

/// The scripts whose Pods run, with their namespaces.
const WITH_KUBELET: [(&str, &str); 2] = [("README", "default"), ("operator/backups", "shop")];
/// How many Pods such a script can create.
const PODS: usize = 14;

fn follow(guide: &str) {
    let source = Path::new(env!("CARGO_MANIFEST_DIR"));
    let namespace = WITH_KUBELET.iter().find(|(name, _)| *name == guide).map(|(_, namespace)| *namespace);
    let network = Arc::new(Network::new(1 + namespace.map_or(0, |_| PODS)));
    let machine = TempDir::with_prefix("vedette-guide").unwrap();
    let blocks = blocks::of_script(guide);
    blocks::write(&blocks, &machine.path().join("blocks"));
    let host = network.host(0);
    let mut command = Command::new("timeout");
    command
        .args(["--signal=KILL", "300"])
        .args(["unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "bash"])
        .arg(source.join("tests/system/guides/machine.sh"))
        .env("SCRIPT", blocks::script(guide))
        .env("MACHINE", machine.path())
        .env("SOURCE", source)
        .env("VEDETTE", env!("CARGO_BIN_EXE_vedette"));
    if ["backups", "machines/production"].contains(&guide) {
        command.env("S3_SERVER", external("s3-server").join("versitygw"));
    }
    let cluster = blocks.iter().any(|block| block.text.contains("kubectl "));
    let cluster = cluster.then(|| Arc::new(ControlPlane::start(Some(host)).with_controllers()));
    let _kubelet = cluster.as_ref().zip(namespace).map(|(cluster, namespace)| {
        command.env("HAS_KUBELET", "1");
        cluster.admin().namespace(namespace);
        Kubelet::start(cluster, &network, 1, namespace, &["one", "two", "three"])
    });
    if let Some(cluster) = &cluster {
        let [kubectl, helm] = ["kubernetes", "deploy-tools"].map(external);
        let path = format!("{}:{}:{}", kubectl.display(), helm.display(), std::env::var("PATH").unwrap());
        command.env("KUBECONFIG", cluster.keys().path("administrator.kubeconfig")).env("PATH", path);
    }
    let log = File::create(machine.path().join("log")).unwrap();
    command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
    let status = host.run(|| command.status()).unwrap();
    let [log, printed] = ["log", "printed"].map(|name| {
        String::from_utf8_lossy(&fs::read(machine.path().join(name)).unwrap_or_default()).into_owned()
    });
    assert!(status.success(), "{guide}: {status}\n{log}\nOutput of the last command:\n{printed}");
}

/// Defines a test for each script, and the list of the scripts.
macro_rules! guides {
    ($($test:ident: $guide:literal,)*) => {
        const GUIDES: &[&str] = &[$($guide),*];
        $(#[test]
        fn $test() {
            follow($guide);
        })*
    };
}

guides! {
    alerts: "alerts",
    backups: "backups",
    command_line: "command-line",
    forward: "forward",
    incidents: "incidents",
    machines_docker: "machines/docker",
    machines_install: "machines/install",
    machines_maintenance: "machines/maintenance",
    machines_migrate: "machines/migrate",
    machines_operate: "machines/operate",
    machines_production: "machines/production",
    operator_access: "operator/access",
    operator_backups: "operator/backups",
    operator_change: "operator/change",
    operator_cluster: "operator/cluster",
    operator_manager: "operator/manager",
    operator_move_in: "operator/move-in",
    operator_problems: "operator/problems",
    operator_published_pods: "operator/published-pods",
    operator_scale: "operator/scale",
    operator_start: "operator/start",
    readme: "README",
    reference_api: "reference/api",
    reference_formats: "reference/formats",
    restore: "restore",
    security: "SECURITY",
    statefulset_access: "statefulset/access",
    statefulset_install: "statefulset/install",
    statefulset_migrate: "statefulset/migrate",
    statefulset_outside: "statefulset/outside",
    strict: "strict",
}

#[test]
fn every_block_of_commands_is_tested() {
    let followed = GUIDES.iter().flat_map(|guide| blocks::of_script(guide));
    let others = FOR_DEVELOPERS.into_iter().chain(PACKAGES).flat_map(blocks::of_part);
    let known: BTreeSet<String> = followed.chain(others).map(|block| block.place).collect();
    let all: BTreeSet<String> = blocks::all().into_iter().map(|block| block.place).collect();
    assert_eq!(all.symmetric_difference(&known).collect::<Vec<_>>(), [""; 0]);
}
