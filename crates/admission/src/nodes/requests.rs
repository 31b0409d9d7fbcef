//! Validation of a ClusterRequest's `spec.nodes`, and of `spec.nodePool` in a ProviderConfig of the provider `nested`.

use allotment_api::controlplanes::NestedConfigSpec;
use allotment_core::nodes::MAX_LOCAL_NODES;
use allotment_core::nodes::validation::validate_template;
use allotment_machinery::field::{FieldError, Path};

use super::pool::runtime_obstacle;

/// Validates a request with these values of `spec.nodes` and `spec.dedicated`.
pub fn validate_request(nodes: i64, dedicated: Option<bool>) -> Vec<FieldError> {
    let at = Path::new("spec");
    let mut errors = Vec::new();
    if !usize::try_from(nodes).is_ok_and(|nodes| (1..=MAX_LOCAL_NODES).contains(&nodes)) {
        errors.push(FieldError::invalid(&at.child("nodes"), nodes, format!("must be from 1 to {MAX_LOCAL_NODES}")));
    }
    if dedicated == Some(false) {
        let detail = "a request with spec.nodes gets a dedicated cluster; remove one of the fields";
        errors.push(FieldError::forbidden(&at.child("dedicated"), detail));
    }
    errors
}

/// Validates the pool of a ProviderConfig.
pub fn validate_config(config: &NestedConfigSpec, old: Option<&NestedConfigSpec>) -> Vec<FieldError> {
    let at = Path::new("spec").child("nodePool");
    // Other Cluster API templates affect only new Clusters.
    let source = |config: &NestedConfigSpec| {
        config.node_pool.as_ref().map(|template| (template.source.kind(), template.source.local.clone()))
    };
    if old.is_some_and(|old| source(old) != source(config)) {
        let detail =
            "field is immutable, because it decides the traits of existing Clusters; create another ProviderConfig";
        return vec![FieldError::forbidden(&at.child("source"), detail)];
    }
    let Some(template) = &config.node_pool else { return Vec::new() };
    let mut errors = validate_template(&at, template);
    if template.source.local.as_ref().is_some_and(|local| !local.mounts.is_empty()) {
        let detail = "each cluster has the mounts of its ClusterRequest; set spec.mounts there";
        errors.push(FieldError::forbidden(&at.child("source").child("local").child("mounts"), detail));
    }
    if template.source.cluster_api.as_ref().is_some_and(|source| source.template_namespace.is_none()) {
        let detail = "name the namespace of the templates, which the platform copies for each cluster";
        errors.push(FieldError::required(&at.child("source").child("clusterAPI").child("templateNamespace"), detail));
    }
    let obstacle = config.runtime.and_then(|runtime| runtime_obstacle(runtime, template));
    errors.extend(obstacle.map(|obstacle| FieldError::forbidden(&Path::new("spec").child("runtime"), obstacle)));
    errors
}
