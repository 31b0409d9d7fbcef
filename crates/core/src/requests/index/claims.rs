//! The claims on each Cluster's API groups, parsed once for each change.

use std::sync::Arc;

use allotment_api::requests::Cluster;
use allotment_api::state::DamagedState;

use super::RequestIndex;
use crate::api_groups::{CLAIMS, Claims};
use crate::metadata::annotation;
use crate::write::ObjectKey;

/// The annotation [`CLAIMS`] of a Cluster, and the result of parsing it.
#[derive(Clone, Debug)]
pub(super) struct ParsedClaims {
    text: Arc<str>,
    claims: Result<Arc<Claims>, DamagedState>,
}

impl RequestIndex {
    /// Returns the claims of a Cluster. Only a Cluster that differs from the index's needs parsing.
    pub(crate) fn claims(&self, cluster: &Cluster) -> Result<Arc<Claims>, DamagedState> {
        let Some(text) = annotation(&cluster.metadata, CLAIMS) else { return Ok(Arc::default()) };
        match self.parsed_claims.get(&ObjectKey::of(&cluster.metadata)) {
            Some(parsed) if *parsed.text == *text => parsed.claims.clone(),
            _ => Claims::of(cluster).map(Arc::new),
        }
    }

    /// Returns the Clusters of a Purpose on which API groups are claimed.
    pub fn clusters_with_claims(&self, purpose: &str) -> impl Iterator<Item = &ObjectKey> {
        let clusters = self.cluster_keys.by_purpose.get(purpose).into_iter().flatten();
        clusters.filter(|key| self.parsed_claims.contains_key(key))
    }

    /// Records that a Cluster was added, replaced or removed.
    pub(super) fn index_claims(&mut self, key: &ObjectKey, cluster: Option<&Cluster>) {
        let parsed = cluster.and_then(|cluster| {
            let text = annotation(&cluster.metadata, CLAIMS)?;
            Some(ParsedClaims { text: text.into(), claims: self.claims(cluster) })
        });
        self.parsed_claims.put(key.clone(), parsed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::requests::{Object, ObjectKind};

    const OWNED: &str = r#"{"a.example.com":{"prefix":"a-","namespace":"team","state":"Owned"}}"#;

    fn cluster(claims: &str) -> Arc<Cluster> {
        let mut cluster = Cluster::new("c", Default::default());
        cluster.metadata.namespace = Some("n".to_owned());
        cluster.metadata.annotations = Some([(CLAIMS.to_owned(), claims.to_owned())].into());
        Arc::new(cluster)
    }

    #[test]
    fn parses_claims_once_for_each_change() {
        let read = |index: &RequestIndex| index.claims(&cluster(OWNED)).expect("valid claims");
        let mut index = RequestIndex::new();
        index.apply(Object::Cluster(cluster(OWNED)));
        let first = read(&index);
        index.apply(Object::Cluster(cluster(OWNED)));
        assert!(Arc::ptr_eq(&first, &read(&index)));

        index.apply(Object::Cluster(cluster("{")));
        assert_eq!(index.claims(&cluster("{")).unwrap_err().annotation, CLAIMS);
        assert_eq!(read(&index), first, "another version of the Cluster has its own claims");

        let key = ObjectKey::new("n", "c");
        index.delete(ObjectKind::Cluster, &key);
        assert!(!index.parsed_claims.contains_key(&key));
    }
}
