//! Tells whether a rollout in a cluster that awaits a visit has come as far as it can without a wake.

use allotment_fields::Fields as _;

use crate::{Kind, Object};

/// Returns whether the controller of a Deployment or a StatefulSet has yet to remove Pods that it replaces while its
/// cluster awaits a visit. It stays true for a Deployment whose new Pods admission rejects.
pub fn has_outdated_pods(kind: Kind, workload: &Object) -> bool {
    let is_rolled_out = match kind {
        Kind::Deployment => !workload.flag("spec.paused"),
        Kind::StatefulSet => workload.text("spec.updateStrategy.type") != "OnDelete",
        _ => false,
    };
    if !is_rolled_out || workload.is_terminating() {
        return false;
    }
    let count = |path: &str| workload.int(path).unwrap_or_default();
    if count("status.observedGeneration") < count("metadata.generation") {
        return true;
    }
    let outdated = count("status.replicas") - count("status.updatedReplicas");
    // The Pods below a partition keep the current revision. After a rollback to it, they count as updated.
    let is_partitioned = workload.text("status.currentRevision") != workload.text("status.updateRevision");
    let kept = if is_partitioned { count("spec.updateStrategy.rollingUpdate.partition") } else { 0 };
    outdated > kept
}

#[cfg(test)]
mod tests {
    use jiff::SignedDuration;

    use super::*;
    use crate::Controller;
    use crate::daemon_set::DAEMON_SET;
    use crate::deployment::DEPLOYMENT;
    use crate::fake::{Fake, parse};
    use crate::replica_set::REPLICA_SET;
    use crate::sleep::SLEEPING;
    use crate::stateful_set::STATEFUL_SET;

    const ROLLOUTS: &[Controller] = &[DEPLOYMENT, REPLICA_SET, STATEFUL_SET, DAEMON_SET];
    const WORKLOAD: &str = "{'metadata': {'generation': 1}, 'spec': {
        'replicas': 3, 'progressDeadlineSeconds': 600, 'selector': {'matchLabels': {'app': 'web'}},
        'template': {'metadata': {'labels': {'app': 'web'}}, 'spec': {'containers': [{'image': 'v1'}]}}}}";
    const UPGRADE: &str =
        "{'metadata': {'generation': 2}, 'spec': {'template': {'spec': {'containers': [{'image': 'v2'}]}}}}";
    const READY: &str = "{'status': {'phase': 'Running', 'conditions': [{'type': 'Ready', 'status': 'True'}]}}";
    const STOPPED: &str = "{'status': {'phase': 'Pending', 'reason': 'Sleeping', 'conditions': null}}";
    const WITH_CLAIMS: &str = "'volumeClaimTemplates': [{'metadata': {'name': 'data'}}]";

    /// Returns a sleeping cluster whose workload `web` has run with these fields in its spec.
    fn asleep(kind: Kind, spec: &str) -> Fake {
        let mut fake = Fake::new(ROLLOUTS);
        fake.patch(Kind::Node, "a", "{}");
        fake.patch(Kind::Node, "b", "{}");
        fake.patch(kind, "web", WORKLOAD);
        edit(&mut fake, kind, spec);
        run(&mut fake);
        fake.awaits_visit = true;
        patch_pods(&mut fake, STOPPED);
        fake.converge();
        fake
    }

    fn edit(fake: &mut Fake, kind: Kind, spec: &str) {
        fake.patch(kind, "web", &format!("{{'spec': {{{spec}}}}}"));
    }

    fn patch_pods(fake: &mut Fake, patch: &str) {
        for pod in fake.all(Kind::Pod) {
            fake.patch(Kind::Pod, pod.name(), patch);
        }
    }

    /// Starts Pods until the controllers create no more.
    fn run(fake: &mut Fake) {
        fake.awaits_visit = false;
        loop {
            patch_pods(fake, READY);
            if fake.converge().is_empty() {
                return;
            }
        }
    }

    /// Returns the images of the Pods, in the order of their names.
    fn images(fake: &Fake) -> String {
        let pods = fake.all(Kind::Pod);
        let images: Vec<&str> = pods.iter().map(|pod| pod.list("spec.containers")[0].text("image")).collect();
        images.join(" ")
    }

    fn progress(fake: &Fake) -> String {
        let deployment = fake.get(Kind::Deployment, "web");
        deployment.condition("Progressing").unwrap().text("reason").to_owned()
    }

    #[test]
    fn sleeping_workloads_replace_their_outdated_pods() {
        let surge = "'strategy': {'rollingUpdate': {'maxSurge': 1, 'maxUnavailable': 0}}";
        let no_surge = "'strategy': {'rollingUpdate': {'maxSurge': 0, 'maxUnavailable': 1}}";
        let daemon_surge = "'updateStrategy': {'rollingUpdate': {'maxSurge': 1}}";
        let partition = "'updateStrategy': {'rollingUpdate': {'partition': 2}}";
        let on_delete = "'updateStrategy': {'type': 'OnDelete'}";
        // The kind, its spec, a change that comes with the new image, and the Pods before and after the wake.
        for (kind, spec, change, stopped, started) in [
            (Kind::Deployment, surge, "", "v2 v2 v2", "v2 v2 v2"),
            (Kind::Deployment, no_surge, "", "v2 v2 v2", "v2 v2 v2"),
            (Kind::Deployment, "'strategy': {'type': 'Recreate'}", "", "v2 v2 v2", "v2 v2 v2"),
            (Kind::Deployment, surge, "'replicas': 4", "v2 v2 v2 v2", "v2 v2 v2 v2"),
            (Kind::Deployment, surge, "'replicas': 1", "v2", "v2"),
            (Kind::Deployment, surge, "'paused': true", "v1 v1 v1", "v1 v1 v1"),
            (Kind::StatefulSet, "", "", "v2", "v2 v2 v2"),
            (Kind::StatefulSet, "'podManagementPolicy': 'Parallel'", "", "v2 v2 v2", "v2 v2 v2"),
            (Kind::StatefulSet, WITH_CLAIMS, "", "v2 v2 v2", "v2 v2 v2"),
            (Kind::StatefulSet, WITH_CLAIMS, "'replicas': 4", "v2 v2 v2", "v2 v2 v2 v2"),
            (Kind::StatefulSet, WITH_CLAIMS, "'replicas': 1", "v2", "v2"),
            (Kind::StatefulSet, WITH_CLAIMS, partition, "v1 v1 v2", "v1 v1 v2"),
            (Kind::StatefulSet, WITH_CLAIMS, on_delete, "v1 v1 v1", "v1 v1 v1"),
            (Kind::DaemonSet, "", "", "v2 v2", "v2 v2"),
            (Kind::DaemonSet, daemon_surge, "", "v2 v2", "v2 v2"),
        ] {
            let case = format!("{kind:?}: {spec}; {change}");
            let mut fake = asleep(kind, spec);
            fake.patch(kind, "web", UPGRADE);
            edit(&mut fake, kind, change);
            fake.converge();
            assert_eq!(images(&fake), stopped, "{case}");

            let workload = fake.get(kind, "web");
            assert!(!has_outdated_pods(kind, &workload), "{case}");
            for field in ["readyReplicas", "availableReplicas", "numberReady"] {
                assert_eq!(workload.field("status").int(field).unwrap_or_default(), 0, "{case}");
            }
            run(&mut fake);
            assert_eq!(images(&fake), started, "{case}");
        }
    }

    #[test]
    fn workload_says_that_it_sleeps_until_one_of_its_pods_starts() {
        for kind in [Kind::Deployment, Kind::StatefulSet, Kind::DaemonSet] {
            let mut fake = asleep(kind, "");
            assert!(fake.get(kind, "web").condition(SLEEPING).is_some(), "{kind:?}");

            let pod = fake.all(Kind::Pod).remove(0);
            fake.patch(Kind::Pod, pod.name(), "{'status': {'reason': null}}");
            fake.converge();
            assert_eq!(fake.get(kind, "web").condition(SLEEPING), None, "{kind:?}");
        }
    }

    #[test]
    fn progress_deadline_starts_at_the_wake() {
        let mut fake = asleep(Kind::Deployment, "");
        fake.patch(Kind::Deployment, "web", UPGRADE);
        fake.converge();
        let before = fake.get(Kind::Deployment, "web");
        fake.now += SignedDuration::from_hours(24);
        assert!(fake.converge().is_empty());
        assert_eq!(fake.get(Kind::Deployment, "web"), before);
        assert_eq!(fake.plan(&DEPLOYMENT, "web").requeue_at, None);
        assert_eq!(progress(&fake), "ClusterAsleep");

        fake.awaits_visit = false;
        for (seconds, reason) in [(0, "DeploymentResumed"), (600, "DeploymentResumed"), (1, "ProgressDeadlineExceeded")]
        {
            fake.now += SignedDuration::from_secs(seconds);
            fake.converge();
            assert_eq!(progress(&fake), reason);
        }
    }

    #[test]
    fn outdated_pods_follow_from_the_generation_and_the_counts() {
        let unobserved = "'metadata': {'generation': 2}, 'status': {'observedGeneration': 1}";
        let partition = "'spec': {'updateStrategy': {'rollingUpdate': {'partition': 2}}}";
        let upgraded = "'replicas': 3, 'currentRevision': 'a', 'updateRevision': 'b'";
        for (kind, fields, expected) in [
            (Kind::Deployment, unobserved.to_owned(), true),
            (Kind::Deployment, format!("{unobserved}, 'spec': {{'paused': true}}"), false),
            (Kind::Deployment, "'status': {'replicas': 2, 'updatedReplicas': 1}".to_owned(), true),
            (Kind::Deployment, "'status': {'replicas': 2, 'updatedReplicas': 2}".to_owned(), false),
            (Kind::StatefulSet, format!("{unobserved}, 'spec': {{'updateStrategy': {{'type': 'OnDelete'}}}}"), false),
            (Kind::StatefulSet, format!("{partition}, 'status': {{{upgraded}}}"), true),
            (Kind::StatefulSet, format!("{partition}, 'status': {{{upgraded}, 'updatedReplicas': 1}}"), false),
            (Kind::StatefulSet, format!("{partition}, 'status': {{'replicas': 3, 'updatedReplicas': 2}}"), true),
            (Kind::DaemonSet, unobserved.to_owned(), false),
        ] {
            let workload = Object::new(parse(&format!("{{{fields}}}")));
            assert_eq!(has_outdated_pods(kind, &workload), expected, "{kind:?}: {fields}");
        }
    }
}
