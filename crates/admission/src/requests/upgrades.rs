//! Warns about a change of a Cluster's version that its provider ignores.

use allotment_core::providers::PackageRef;
use allotment_core::requests::Snapshot;
use allotment_machinery::version::{Version, VersionRequest};
use serde_json::Value;

pub(super) fn warning(new: &Value, old: &Value, snapshot: Option<&Snapshot>) -> Option<String> {
    let running = old["status"]["kubernetes"]["version"].as_str()?;
    let [requested, previous] = [new, old].map(|cluster| cluster["spec"]["kubernetes"]["version"].as_str());
    let provider = snapshot?.provider(new["spec"]["clusterProviderRef"]["name"].as_str()?)?;
    let cause = cause(&provider.spec.package, running, requested.filter(|_| requested != previous)?)?;
    Some(format!("spec.kubernetes.version: {cause}, so it keeps running {running}; create a new cluster instead"))
}

fn cause(package: &str, running: &str, requested: &str) -> Option<&'static str> {
    let running: Version = running.parse().ok()?;
    if requested.parse::<VersionRequest>().ok()?.matches(&running) {
        return None;
    }
    match PackageRef::parse(package) {
        PackageRef::BuiltIn("kind") => Some("kind cannot change a cluster's version"),
        PackageRef::BuiltIn("local" | "virtual") if Version::parse_short(requested).ok()? < running => {
            Some("a logical cluster cannot be downgraded")
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::cause;

    #[test]
    fn warns_only_about_changes_without_effect() {
        let warns = |package| ["1.32", "1.33", "1.34"].map(|requested| cause(package, "1.33.4", requested).is_some());
        assert_eq!(warns("builtin:kind"), [true, false, true]);
        assert_eq!(warns("builtin:local"), [true, false, false]);
        assert_eq!(warns("example.com/provider:1"), [false; 3]);
    }
}
