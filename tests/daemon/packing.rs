//! What the scripts in `deploy/` put into the image, the charts and the alert rules.

use std::path::Path;
use std::process::Command;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tempfile::TempDir;

/// Runs commands in the project's folder, and returns their output. `$0` is a program, and `$1` is `folder`.
fn run(script: &str, folder: &Path) -> String {
    let mut command = Command::new("bash");
    command.args(["-ec", script, "/bin/sh"]).arg(folder).current_dir(env!("CARGO_MANIFEST_DIR"));
    command.env("SOURCE_DATE_EPOCH", "1").env_remove("VEDETTE_IMAGE").env_remove("VEDETTE_SOURCE_URL");
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_image_has_ca_certificates() {
    let folder = TempDir::with_prefix("vedette-image").unwrap();
    let pem = run("deploy/image $0 $1; cat $1/program/etc/ssl/certs/*", folder.path());
    let certificates = CertificateDer::pem_slice_iter(pem.as_bytes()).map(Result::unwrap);
    assert!(certificates.count() > 50);
}

#[test]
fn only_a_release_names_a_registry_and_a_repository() {
    let folder = TempDir::with_prefix("vedette-dist").unwrap();
    let pack = |variables: &str| {
        let show =
            "for chart in $1/*.tgz; do tar -xzOf $chart --wildcards '*/values.yaml'; done; cat $1/*.yml";
        run(&format!("{variables} deploy/dist $0 $1 chart alerts; {show}"), folder.path())
    };
    let check = |text: String, image: &str, page: &str| {
        assert_eq!(text.matches(&format!("\n  repository: {image}\n")).count(), 2, "{text}");
        let links = text.matches(&format!("runbook_url: {page}#")).count();
        assert!(links > 0 && links == text.matches("- alert: ").count(), "{text}");
    };
    check(pack(""), "vedette", "docs/alerts.md");
    let release =
        pack("VEDETTE_IMAGE=registry.example/Us/vedette VEDETTE_SOURCE_URL=https://git.example/Us/v1");
    check(release, "registry.example/us/vedette", "https://git.example/Us/v1/docs/alerts.md");
}

#[test]
fn the_containerfile_has_nothing_that_the_classic_builder_refuses() {
    let text = std::fs::read_to_string(crate::support::project().join("deploy/Containerfile")).unwrap();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let mut flags = line.split_whitespace().skip(1).take_while(|word| word.starts_with("--"));
        let is_known = |flag: &str| {
            line.starts_with("COPY ") && (flag.starts_with("--from=") || flag.starts_with("--chown="))
        };
        assert!(flags.all(is_known) && !line.contains("<<") && !line.contains("TARGET"), "{line}");
    }
}
