//! The objects and permissions that the placement rules read.

use allotment_api::placement::Seed;
use allotment_api::tenancy::Project;
use allotment_core::write::ObjectKey;
use k8s_openapi::api::core::v1::ConfigMap;

use crate::Denial;
use crate::lookup::Results;

/// A read that a rule needs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lookup {
    /// The Project that owns the request's namespace.
    Project,
    /// The scheduler's ConfigMap.
    Config,
    /// The Seed with this name.
    Seed(String),
    /// Whether a ProjectGroup owns the request's namespace.
    IsGroupNamespace,
    /// Whether any Seed exists.
    HasSeeds,
    /// Whether the Seed with this name hosts Shoots.
    HostsShoots(String),
    /// Whether the caller may update the Shoot's `binding` subresource.
    MayMigrate,
    /// Whether the caller has the verb `taint-seeds` in all namespaces.
    IsOperator,
    /// Whether the caller may update this Cluster.
    MayUpdateCluster(ObjectKey),
    /// Whether the caller may get this Secret.
    MayGetSecret(ObjectKey),
    /// Whether this Cluster has tenants.
    HasTenants(ObjectKey),
}

/// The result of a [`Lookup`].
#[derive(Clone, Debug)]
pub enum Found {
    /// The object does not exist.
    Nothing,
    /// A Project.
    Project(Box<Project>),
    /// A ConfigMap.
    Config(Box<ConfigMap>),
    /// A Seed.
    Seed(Box<Seed>),
    /// The answer to a question.
    Answer(bool),
}

/// The results of the lookups performed so far.
pub type LookupResults = Results<Lookup, Found>;

/// The reason why a rule did not admit a write.
#[derive(Debug)]
pub enum Halt {
    /// The rule needs the result of a lookup.
    Needs(Lookup),
    /// The write is denied.
    Denied(Denial),
}

impl From<Denial> for Halt {
    fn from(denial: Denial) -> Self {
        Halt::Denied(denial)
    }
}

impl LookupResults {
    pub(super) fn project(&self) -> Result<Option<&Project>, Halt> {
        Ok(if let Found::Project(project) = self.require(Lookup::Project)? { Some(project) } else { None })
    }

    pub(super) fn config(&self) -> Result<Option<&ConfigMap>, Halt> {
        Ok(if let Found::Config(config) = self.require(Lookup::Config)? { Some(config) } else { None })
    }

    pub(super) fn seed(&self, name: &str) -> Result<Option<&Seed>, Halt> {
        Ok(if let Found::Seed(seed) = self.require(Lookup::Seed(name.to_owned()))? { Some(seed) } else { None })
    }

    pub(super) fn answer(&self, question: Lookup) -> Result<bool, Halt> {
        Ok(matches!(self.require(question)?, Found::Answer(true)))
    }

    fn require(&self, lookup: Lookup) -> Result<&Found, Halt> {
        self.get(&lookup).ok_or(Halt::Needs(lookup))
    }
}
