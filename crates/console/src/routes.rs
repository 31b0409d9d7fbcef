//! The route table of the views, and the sections of the navigation.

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
pub(crate) async fn render(cx: &Context) -> View {
    match cx.location.segments()[..] {
        [] => overview::show(cx).await,
        ["requests"] => requests::list(cx).await,
        ["requests", "new"] => new_request::show(cx).await,
        ["requests", namespace, name] => request::show(cx, namespace, name).await,
        ["clusters"] => clusters::list(cx).await,
        ["clusters", namespace, name] => cluster::show(cx, namespace, name).await,
        ["control-planes"] => control_planes::list(cx).await,
        ["control-planes", namespace, name] => control_plane::show(cx, namespace, name).await,
        ["placement"] => placement::show(cx).await,
        ["placement", "seeds", name] => seeds::show(cx, name).await,
        ["placement", "shoots", namespace, name] => shoot::show(cx, namespace, name).await,
        ["profiles"] => profiles::list(cx).await,
        ["profiles", name] => profile::cloud(cx, name).await,
        ["profiles", namespace, name] => profile::private(cx, namespace, name).await,
        ["releases"] => releases::list(cx).await,
        ["releases", provider, config] => releases::show(cx, provider, config).await,
        ["search"] => search::show(cx).await,
        _ => Err(Problem::NotFound("The console has no page at this address.".to_owned())),
    }
}
