//! Rejects a misspelled Purpose, trait or prefix before anything is stored.

use std::time::Duration;

use allotment_api::requests::{ClusterRequest, ClusterRequestSpec};
use allotment_core::requests::{is_well_formed, nearest_prefix};
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_views::denial::Denial;
use futures::future::LocalBoxFuture;

use crate::dry_run::DryRun;
use crate::request_spec::{DEFAULT_PURPOSE, unnamed_manifest};
use crate::scope::Scope;

/// The time that a new Purpose or profile has to reach the scheduler before a similar name counts as a typo.
const RECHECK_DELAY: Duration = Duration::from_millis(500);

/// Fails with a suggestion if the flags of a new request have a typo. Creating the request reports other problems.
pub fn check<'a>(scope: &'a Scope, name: &'a str, mut spec: ClusterRequestSpec) -> LocalBoxFuture<'a, Outcome> {
    Box::pin(async move {
        if let Some(prefix) = spec.prefix.as_deref().filter(|prefix| !prefix.is_empty() && !is_well_formed(prefix)) {
            let message = format!(
                "--prefix {prefix:?} is invalid: use 3 to 19 lowercase letters and digits, starting with a letter, and \
                 then a hyphen\nhint: Try `--prefix {}`.",
                nearest_prefix(prefix)
            );
            return Err(Failure::new(Code::Failed, message));
        }
        if spec.purposes.is_empty() && spec.traits.is_empty() {
            return Ok(());
        }
        if spec.purposes.is_empty() {
            spec.purposes.push(DEFAULT_PURPOSE.to_owned());
        }
        // A granted request outlives its Purposes and its profile.
        if find(scope, &spec).await.is_none()
            || scope.get::<ClusterRequest>(name).await?.is_some_and(|it| it.spec == spec)
        {
            return Ok(());
        }
        tokio::time::sleep(RECHECK_DELAY).await;
        let Some(typo) = find(scope, &spec).await else { return Ok(()) };
        Err(Failure::new(Code::Denied, typo.as_error(&format!("ClusterRequest {}/{name} would be", scope.namespace))))
    })
}

async fn find(scope: &Scope, spec: &ClusterRequestSpec) -> Option<Denial> {
    let mut dry_run = DryRun::new(&scope.platform).ok()?;
    // A dry run needs an existing namespace, and the command has not created its own yet.
    for namespace in [&scope.namespace, &scope.platform.namespace] {
        if let Ok(previewed) = dry_run.preview(namespace, None, unnamed_manifest(spec).ok()?).await {
            return previewed?.0.denial().filter(|denial| denial.is_typo);
        }
    }
    None
}
