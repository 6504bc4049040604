//! Runs the commands of the guides, as printed.
//!
//! `machine.sh` is the machine on which they run. It also lists what can't run in a test, with the reasons. Each
//! guide has a script with its name in this folder. The script prepares what the guide assumes, runs the
//! guide's blocks, and checks what an exit status doesn't show. The test fails if the script skips a block.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::k8s::ControlPlane;
use crate::support::{Network, external};

/// Commands for people who change vedette. They build, test or measure for minutes or hours.
const FOR_DEVELOPERS: [&str; 4] = [
    "CONTRIBUTING.md",
    "docs/internals/architecture.md",
    "docs/internals/benchmarks.md",
    "docs/internals/simulation.md",
];

/// `make packaging` and the test `kubernetes::chart` run the commands of this page in fresh systems.
const PACKAGES: &str = "docs/packages.md";

fn follow(guide: &str) {
    let source = Path::new(env!("CARGO_MANIFEST_DIR"));
    let (network, machine) = (Network::new(1), TempDir::with_prefix("vedette-guide").unwrap());
    let host = network.host(0);
    let mut command = Command::new("timeout");
    command
        .args(["--signal=KILL", "300"])
        .args(["unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "bash"])
        .arg(source.join("tests/system/guides/machine.sh"))
        .env("GUIDE", guide)
        .env("MACHINE", machine.path())
        .env("SOURCE", source)
        .env("VEDETTE", env!("CARGO_BIN_EXE_vedette"));
    if guide == "docs/backups.md" {
        command.env("S3_SERVER", external("s3-server").join("versitygw"));
    }
    // A guide with kubectl gets a cluster. Nothing runs its Pods.
    let cluster = fs::read_to_string(source.join(guide)).unwrap().contains("kubectl ");
    let cluster = cluster.then(|| ControlPlane::start(Some(host)).with_controllers());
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

/// Defines a test for each guide, and the list of the guides.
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
    readme: "README.md",
    security: "SECURITY.md",
    alerts: "docs/alerts.md",
    backup_format: "docs/reference/formats.md",
    backups: "docs/backups.md",
    cluster: "docs/operator/cluster.md",
    console: "docs/incidents.md",
    continuous_backup: "docs/restore.md",
    install: "docs/machines/install.md",
    kubernetes: "docs/statefulset/install.md",
    kubernetes_migration: "docs/statefulset/migrate.md",
    kubernetes_operator: "docs/operator/start.md",
    kubernetes_operator_problems: "docs/operator/problems.md",
    kubernetes_operator_security: "docs/operator/access.md",
    kubernetes_operator_takeover: "docs/operator/move-in.md",
    kubernetes_outside: "docs/kubernetes-outside.md",
    kubernetes_passwords: "docs/statefulset/access.md",
    maintenance: "docs/maintenance.md",
    manager: "docs/operator/manager.md",
    migrate: "docs/machines/migrate.md",
    nat_and_docker: "docs/nat-and-docker.md",
    operations: "docs/machines/operate.md",
    operator_backups: "docs/operator/backups.md",
    operator_published_pods: "docs/operator-published-pods.md",
    operator_requests: "docs/operator/change.md",
    state: "docs/reference/api.md",
    strict: "docs/strict.md",
}

#[test]
fn every_page_with_commands_is_tested() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR"));
    let known: BTreeSet<&str> = GUIDES.iter().chain(&FOR_DEVELOPERS).copied().chain([PACKAGES]).collect();
    let folders = [
        "",
        "docs/",
        "docs/internals/",
        "docs/machines/",
        "docs/operator/",
        "docs/reference/",
        "docs/statefulset/",
    ];
    let names = folders.map(|folder| {
        let files = fs::read_dir(source.join(folder)).unwrap();
        files.map(move |file| format!("{folder}{}", file.unwrap().file_name().to_string_lossy()))
    });
    let pages = names.into_iter().flatten().filter(|name| name.ends_with(".md"));
    let with_commands = pages.filter(|page| fs::read_to_string(source.join(page)).unwrap().contains("```sh"));
    assert_eq!(with_commands.collect::<BTreeSet<_>>(), known.into_iter().map(str::to_owned).collect());
}
