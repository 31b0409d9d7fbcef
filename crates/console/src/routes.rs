//! The route table of the views.

use allotment_api::catalog::{CloudProfile, NamespacedCloudProfile, PrivateCloudProfile, Shoot};
use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::hosts::HostConfig;
use allotment_api::nodes::NodePool;
use allotment_api::placement::Seed;
use allotment_api::requests::{Cluster, ClusterProvider, ClusterRequest, ClusterSnapshot};
use allotment_api::tenancy::Project;
use allotment_core::catalog::PrivateKind;
use futures::future::LocalBoxFuture;
use kube::Resource;
use kube::api::ApiResource;

use crate::context::Context;
use crate::navigation::Section;
use crate::pages::object::{self, Subject};
use crate::pages::{
    cluster, clusters, control_plane, control_planes, guest, hosts, nodes, overview, placement, pod, profile, profiles,
    providers, releases, request, request_form, requests, search, seeds, shoot, snapshots, teams,
};
use crate::problem::Problem;
use crate::ui::View;

/// A view, and the navigation around it.
pub(crate) struct Rendered {
    pub(crate) view: View,
    pub(crate) sections: Vec<&'static Section>,
}

/// Renders the view at the context's URL.
pub(crate) async fn render(cx: &Context) -> Rendered {
    let (view, sections) = tokio::join!(route(cx), cx.navigation.sections(&cx.platform.client, cx.known_namespaces()));
    Rendered { view, sections }
}

fn route(cx: &Context) -> LocalBoxFuture<'_, View> {
    match cx.location.segments()[..] {
        [] => Box::pin(overview::home(cx)),
        ["overview"] => Box::pin(overview::show(cx)),
        ["requests"] => Box::pin(requests::list(cx)),
        ["requests", "new"] => Box::pin(request_form::show(cx)),
        ["requests", ns, name] => {
            let page = tabs::<ClusterRequest>(cx, ns, name, request::show(cx, ns, name));
            Box::pin(guest::show_or(cx, ns, name, page))
        }
        ["requests", ns, name, "edit"] => Box::pin(request_form::edit(cx, ns, name)),
        ["requests", ns, name, "pods", pod_ns, pod] => Box::pin(pod::show(cx, [ns, name], pod_ns, pod)),
        ["teams"] => Box::pin(teams::list(cx)),
        ["teams", name] => tabs::<Project>(cx, "", name, teams::show(cx, name)),
        ["clusters"] => Box::pin(clusters::list(cx)),
        ["clusters", ns, name] => tabs::<Cluster>(cx, ns, name, cluster::show(cx, ns, name)),
        ["snapshots"] => Box::pin(snapshots::list(cx)),
        ["snapshots", ns, name] => tabs::<ClusterSnapshot>(cx, ns, name, snapshots::show(cx, ns, name)),
        ["providers"] => Box::pin(providers::list(cx)),
        ["providers", name] => tabs::<ClusterProvider>(cx, "", name, providers::show(cx, name)),
        ["hosts"] => Box::pin(hosts::list(cx)),
        ["hosts", name] => tabs::<HostConfig>(cx, "", name, hosts::show(cx, name)),
        ["nodes"] => Box::pin(nodes::list(cx)),
        ["nodes", ns, name] => tabs::<NodePool>(cx, ns, name, nodes::show(cx, ns, name)),
        ["control-planes"] => Box::pin(control_planes::list(cx)),
        ["control-planes", ns, name] => tabs::<NestedControlPlane>(cx, ns, name, control_plane::show(cx, ns, name)),
        ["placement"] => Box::pin(placement::show(cx)),
        ["placement", "seeds", name] => tabs::<Seed>(cx, "", name, seeds::show(cx, name)),
        ["placement", "shoots", ns, name] => tabs::<Shoot>(cx, ns, name, shoot::show(cx, ns, name)),
        ["profiles"] => Box::pin(profiles::list(cx)),
        ["profiles", name] => tabs::<CloudProfile>(cx, "", name, profile::cloud(cx, name)),
        ["profiles", ns, name] => {
            tabs::<PrivateCloudProfile>(cx, ns, name, profile::private(cx, PrivateKind::Private, ns, name))
        }
        ["profiles", "namespaced", ns, name] => {
            tabs::<NamespacedCloudProfile>(cx, ns, name, profile::private(cx, PrivateKind::Namespaced, ns, name))
        }
        ["releases"] => Box::pin(releases::list(cx)),
        ["releases", provider, config] => Box::pin(releases::show(cx, provider, config)),
        ["search"] => Box::pin(search::show(cx)),
        _ => Box::pin(async { Err(Problem::NotFound("The console has no page at this address.".to_owned())) }),
    }
}

/// Adds the Events and the YAML to the page of an object.
fn tabs<'a, K: Resource<DynamicType = ()>>(
    cx: &'a Context,
    namespace: &'a str,
    name: &'a str,
    summary: impl Future<Output = View> + 'a,
) -> LocalBoxFuture<'a, View> {
    Box::pin(object::show(cx, Subject { resource: ApiResource::erase::<K>(&()), namespace, name }, Box::pin(summary)))
}
