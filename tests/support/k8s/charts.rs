//! Renders the charts and the overlays of `deploy/`.

use std::path::PathBuf;
use std::process::Command;

use serde_json::Value;

use super::manifests;
use crate::external;

/// The namespace of the overlays.
pub const NAMESPACE: &str = "redis";
/// All optional parts, as values of the chart.
pub const FULL: [&str; 4] =
    ["--set", "rbac.nodes=true,outside.enabled=true", "--set", "podMonitor.enabled=true"];

/// The absolute path of a file in the repository.
pub fn path(name: &str) -> PathBuf {
    crate::project().join(name)
}

/// Helm or kustomize: the program that the environment variable HELM or KUSTOMIZE names, or the one that
/// `tests/external/get` provides.
pub fn tool(name: &str) -> Command {
    let own = std::env::var_os(name.to_uppercase()).map(PathBuf::from);
    Command::new(own.unwrap_or_else(|| external("deploy-tools").join(name)))
}

/// The standard output of a program. If it fails, its standard error.
pub fn output_of(command: &mut Command) -> Result<String, String> {
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

pub fn kustomize(folder: &str) -> Vec<Value> {
    let folder = path("deploy/kubernetes").join(folder);
    let text = output_of(tool("kustomize").arg("build").arg(&folder));
    manifests::parse(&text.unwrap_or_else(|error| panic!("{}: {error}", folder.display())))
}

pub fn try_helm(release: &str, values: &[&str]) -> Result<Vec<Value>, String> {
    render("vedette", release, NAMESPACE, values)
}

pub fn render(chart: &str, release: &str, namespace: &str, values: &[&str]) -> Result<Vec<Value>, String> {
    let chart = path("deploy/helm").join(chart);
    let text = output_of(tool("helm").args(["template", release, "-n", namespace]).arg(chart).args(values))?;
    // Helm leaves empty documents where a template renders nothing.
    Ok(manifests::parse(&text).into_iter().filter(|object| !object.is_null()).collect())
}

pub fn helm(values: &[&str]) -> Vec<Value> {
    try_helm("vedette", values).unwrap_or_else(|error| panic!("{values:?}: {error}"))
}
