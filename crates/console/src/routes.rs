//! The route table of the views, and the sections of the navigation.

use futures::future::LocalBoxFuture;

use crate::context::Context;
use crate::pages::{
    cluster, clusters, control_plane, control_planes, new_request, overview, placement, profile, profiles, releases,
    request, requests, search, seeds, shoot,
};
use crate::problem::Problem;
use crate::ui::View;

/// An entry of the navigation.
pub(crate) struct Section {
    pub(crate) path: &'static str,
    pub(crate) label: &'static str,
    /// The key that opens the section after `g`.
    pub(crate) key: char,
    /// The data of an SVG path on a 24 by 24 grid.
    pub(crate) icon: &'static str,
}

pub(crate) const SECTIONS: [Section; 7] = [
    Section { path: "/", label: "Overview", key: 'o', icon: "M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z" },
    Section { path: "/requests", label: "Requests", key: 'r', icon: "M4 13l3-8h10l3 8v6H4zM4 13h5l1 2h4l1-2h5" },
    Section { path: "/clusters", label: "Clusters", key: 'c', icon: "M12 3l8 4v10l-8 4-8-4V7zM4 7l8 4 8-4M12 11v10" },
    Section {
        path: "/control-planes",
        label: "Control planes",
        key: 'n',
        icon: "M4 4h16v6H4zM4 14h16v6H4zM8 7h1M8 17h1",
    },
    Section {
        path: "/placement",
        label: "Placement",
        key: 'p',
        icon: "M3 10h5v4H3zM16 4h5v4h-5zM16 16h5v4h-5zM8 12h4M16 6h-4v12h4",
    },
    Section {
        path: "/profiles",
        label: "Cloud profiles",
        key: 'f',
        icon: "M12 4l9 4-9 4-9-4zM3 12l9 4 9-4M3 16l9 4 9-4",
    },
    Section { path: "/releases", label: "Releases", key: 'e', icon: "M4 4h8l8 8-8 8-8-8zM8 8h1" },
];

/// Renders the view at the context's URL.
pub(crate) fn render(cx: &Context) -> LocalBoxFuture<'_, View> {
    match cx.location.segments()[..] {
        [] => Box::pin(overview::show(cx)),
        ["requests"] => Box::pin(requests::list(cx)),
        ["requests", "new"] => Box::pin(new_request::show(cx)),
        ["requests", namespace, name] => Box::pin(request::show(cx, namespace, name)),
        ["clusters"] => Box::pin(clusters::list(cx)),
        ["clusters", namespace, name] => Box::pin(cluster::show(cx, namespace, name)),
        ["control-planes"] => Box::pin(control_planes::list(cx)),
        ["control-planes", namespace, name] => Box::pin(control_plane::show(cx, namespace, name)),
        ["placement"] => Box::pin(placement::show(cx)),
        ["placement", "seeds", name] => Box::pin(seeds::show(cx, name)),
        ["placement", "shoots", namespace, name] => Box::pin(shoot::show(cx, namespace, name)),
        ["profiles"] => Box::pin(profiles::list(cx)),
        ["profiles", name] => Box::pin(profile::cloud(cx, name)),
        ["profiles", namespace, name] => Box::pin(profile::private(cx, namespace, name)),
        ["releases"] => Box::pin(releases::list(cx)),
        ["releases", provider, config] => Box::pin(releases::show(cx, provider, config)),
        ["search"] => Box::pin(search::show(cx)),
        _ => Box::pin(async { Err(Problem::NotFound("The console has no page at this address.".to_owned())) }),
    }
}
