//! Shell commands for the PostgreSQL of `tests/node/database.yaml`, in the cluster that `KUBECONFIG` selects.

use std::process::Command;

use crate::harness::{ROOT, output};

const MANIFESTS: &str = include_str!("../../../../tests/node/database.yaml");
pub(crate) const SEEDED_ROWS: &str = "100000";
pub(crate) const WAIT_FOR_SEED: &str = "kubectl wait --for condition=Complete job/seed --timeout 5m";
pub(crate) const INSERT_ROW: &str = "kubectl exec db-0 -- psql --quiet -c 'insert into orders default values'";
pub(crate) const COUNT_ROWS: &str = "kubectl exec db-0 -- psql -Atc 'select count(*) from orders'";

/// Waits for a server that has started on existing files, and runs its checks of pages, tables and indexes. It also fails
/// if the seed Job has run again, and prints nothing otherwise.
pub(crate) const VERIFY: &str = r#"kubectl rollout status statefulset/db --timeout 10m > /dev/null
kubectl exec db-0 -- sh -c 'grep -q "Bad checksums: *0" /tmp/checksums || ! cat /tmp/checksums >&2'
kubectl exec db-0 -- sh -c 'PGOPTIONS=--client-min-messages=warning pg_amcheck --install-missing --heapallindexed postgres'
[ "$(kubectl get job seed -o jsonpath={.status.succeeded}/{.status.active})" = 1/ ]"#;

/// Builds the image. The action is `push` for a laptop's registry, or `import` for the test nodes.
pub(crate) fn provide_image(action: &str) {
    output(Command::new(format!("{ROOT}/tests/node/postgres.sh")).arg(action), "").expect("the image is built");
}

/// Returns the command that creates the database and its seed Job.
pub(crate) fn install() -> String {
    format!("kubectl apply -f - << 'END'\n{MANIFESTS}END")
}
