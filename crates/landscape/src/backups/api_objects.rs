//! Reads the platform's objects from an external API server, at one revision and one page at a time.

use std::collections::{BTreeSet, VecDeque};
use std::io;

use allotment_api::controlplanes::names::CLUSTER_NAME_LABEL;
use allotment_api::names::{GROUP, PLANES_NAMESPACE, SYSTEM_NAMESPACE};
use allotment_api::placement::GARDEN_NAMESPACE;
use allotment_api::requests::Purpose;
use allotment_api::tenancy::names::{GROUP_LABEL, PROJECT_LABEL};
use allotment_controllers::instance::FIRST_SERVER_CONFIG_MAP;
use allotment_core::tenancy::KNOWN_PEOPLE;
use allotment_fields::Fields as _;
use allotment_framework::{error_chain, is_not_found, with_timeout};
use allotment_machinery::json::{self, Value};
use allotment_machinery::object::Encoded;
use allotment_store::Key;
use futures::stream::{self, Stream, TryStreamExt as _};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret};
use kube::api::{ApiResource, DynamicObject, GetParams, ListParams, VersionMatch};
use kube::core::Request;
use kube::{Api, Client, Resource as _};

use super::kinds::{Kinds, stored_name};
use crate::areas;
use crate::webhook::WEBHOOK_AUTHORITY;

/// One object can have a megabyte.
const PAGE_SIZE: u32 = 50;
/// Helm's records and the tokens that the API server has signed belong to the Kubernetes cluster.
const OWN_SECRET_TYPES: &str = "type!=helm.sh/release.v1,type!=kubernetes.io/service-account-token";
/// The namespace whose UID identifies an API server.
pub(super) const KUBE_SYSTEM: &str = "kube-system";

/// The objects of one resource that one series of requests returns.
struct Source {
    resource: ApiResource,
    namespace: Option<&'static str>,
    selection: Selection,
}

enum Selection {
    /// One object, for a resource that the platform cannot list.
    Named(&'static str),
    Listed(ListParams),
}

struct Reader {
    client: Client,
    sources: VecDeque<Source>,
    /// The namespaces of the platform's own kinds.
    used_namespaces: BTreeSet<String>,
    /// The namespaces that the platform manages, with all of their Secrets.
    own_namespaces: BTreeSet<String>,
    control_plane_namespaces: BTreeSet<String>,
}

/// Returns the API server's current revision.
pub(super) async fn read_revision(client: &Client) -> kube::Result<String> {
    let list = with_timeout(Api::<Purpose>::all(client.clone()).list(&ListParams::default().limit(1))).await?;
    Ok(list.metadata.resource_version.unwrap_or_default())
}

/// Returns the objects as they were at `revision`. The stream fails once the API server has compacted that revision.
pub(super) fn read(
    client: Client,
    kinds: &Kinds,
    revision: &str,
) -> impl Stream<Item = io::Result<(Key, Encoded)>> + Send + use<> {
    let reader = Reader {
        client,
        sources: sources(kinds, revision),
        used_namespaces: [KUBE_SYSTEM.to_owned()].into(),
        own_namespaces: [SYSTEM_NAMESPACE, PLANES_NAMESPACE, GARDEN_NAMESPACE].map(str::to_owned).into(),
        control_plane_namespaces: BTreeSet::new(),
    };
    let pages = stream::try_unfold(reader, |mut reader| async move {
        let Some(source) = reader.sources.pop_front() else { return Ok(None) };
        let page = reader.read_page(source).await?;
        io::Result::Ok(Some((stream::iter(page.into_iter().map(Ok)), reader)))
    });
    pages.try_flatten()
}

/// The platform's own kinds decide which Namespaces belong to it, and those decide on the Secrets.
fn sources(kinds: &Kinds, revision: &str) -> VecDeque<Source> {
    let all = ListParams::default().limit(PAGE_SIZE).at(revision).matching(VersionMatch::Exact);
    let list = |resource, params: &ListParams| Source {
        resource,
        namespace: None,
        selection: Selection::Listed(params.clone()),
    };
    let mut sources: VecDeque<_> = kinds.list().into_iter().map(|kind| list(kind, &all)).collect();

    sources.push_back(list(ApiResource::erase::<Namespace>(&()), &all));
    sources.push_back(list(ApiResource::erase::<Secret>(&()), &all.clone().fields(OWN_SECRET_TYPES)));

    let config_maps = ApiResource::erase::<ConfigMap>(&());
    for name in kinds.markers().chain([KNOWN_PEOPLE, FIRST_SERVER_CONFIG_MAP]) {
        let selection = Selection::Named(name);
        sources.push_back(Source { resource: config_maps.clone(), namespace: Some(SYSTEM_NAMESPACE), selection });
    }
    if kinds.has(&areas::tenancy::AREA) {
        let settings = list(config_maps, &all.fields("metadata.name!=kube-root-ca.crt"));
        sources.push_back(Source { namespace: Some(GARDEN_NAMESPACE), ..settings });
    }
    sources
}

impl Reader {
    /// Reads the next page of `source`, and queues the rest.
    async fn read_page(&mut self, source: Source) -> io::Result<Vec<(Key, Encoded)>> {
        let response = self.request(&source).await.map_err(|error| {
            io::Error::other(format!(
                "cannot read {} from the API server: {}",
                source.resource.plural,
                error_chain(&error)
            ))
        })?;
        let Some(response) = response else { return Ok(Vec::new()) };
        let response = json::parse(response.as_bytes()).map_err(|error| io::Error::other(error.to_string()))?;
        let objects = match source.selection {
            Selection::Named(_) => std::slice::from_ref(&response),
            Selection::Listed(_) => response.list("items"),
        };

        let mut page = Vec::new();
        for object in objects {
            if self.select(&source.resource, object) {
                page.push(encode(&source.resource, object)?);
            }
        }

        let token = response.text("metadata.continue");
        if let Selection::Listed(params) = &source.selection
            && !token.is_empty()
        {
            // The token has the revision.
            let params = ListParams { resource_version: None, version_match: None, ..params.clone() };
            self.sources.push_front(Source { selection: Selection::Listed(params.continue_token(token)), ..source });
        }
        Ok(page)
    }

    async fn request(&self, source: &Source) -> kube::Result<Option<String>> {
        let collection = Request::new(DynamicObject::url_path(&source.resource, source.namespace));
        let request = match &source.selection {
            Selection::Named(name) => collection.get(name, &GetParams::default()),
            Selection::Listed(params) => collection.list(params),
        };
        match with_timeout(self.client.request_text(request.map_err(kube::Error::BuildRequest)?)).await {
            Err(error) if is_not_found(&error) && matches!(source.selection, Selection::Named(_)) => Ok(None),
            response => response.map(Some),
        }
    }

    /// Returns whether an object belongs to the platform, and notes what it says about later ones.
    fn select(&mut self, resource: &ApiResource, object: &Value) -> bool {
        let namespace = object.text("metadata.namespace");
        let name = object.text("metadata.name");
        match resource.kind.as_str() {
            "ConfigMap" => true,
            "Secret" => self.has_secret(object),
            "Namespace" => {
                if [PROJECT_LABEL, GROUP_LABEL].iter().any(|label| object.entry("metadata.labels", label).is_some()) {
                    self.own_namespaces.insert(name.to_owned());
                }
                self.used_namespaces.contains(name) || self.own_namespaces.contains(name)
            }
            kind => {
                self.used_namespaces.insert(namespace.to_owned());
                if kind == "NestedControlPlane" {
                    self.control_plane_namespaces.insert(namespace.to_owned());
                }
                true
            }
        }
    }

    fn has_secret(&self, secret: &Value) -> bool {
        let namespace = secret.text("metadata.namespace");
        if self.own_namespaces.contains(namespace) {
            // Each installation has a CA of its own for its webhooks.
            return (namespace, secret.text("metadata.name")) != (PLANES_NAMESPACE, WEBHOOK_AUTHORITY);
        }

        let mut owners = secret.list("metadata.ownerReferences").iter();
        let is_owned = owners.any(|owner| owner.text("apiVersion").split('/').next() == Some(GROUP));
        let has_cluster_name = secret.entry("metadata.labels", CLUSTER_NAME_LABEL).is_some();
        is_owned || (has_cluster_name && self.control_plane_namespaces.contains(namespace))
    }
}

fn encode(resource: &ApiResource, object: &Value) -> io::Result<(Key, Encoded)> {
    let key = Key {
        tenant: super::tenant(),
        resource: stored_name(resource),
        namespace: object.text("metadata.namespace").into(),
        name: object.text("metadata.name").into(),
    };
    let body = object.as_object().and_then(Encoded::of);
    let body = body.ok_or_else(|| io::Error::other(format!("{} {} has no UID", resource.kind, key.name)))?;
    Ok((key, body))
}
