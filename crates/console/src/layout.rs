//! The page frame, and the header and notices around every view.

use std::collections::{BTreeMap, BTreeSet};

use maud::{DOCTYPE, Markup, html};
use serde::Serialize;

use crate::account;
use crate::context::Reads;
use crate::location::Location;
use crate::navigation::Section;
use crate::problem::Problem;
use crate::routes::Rendered;
use crate::state::Console;
use crate::ui::{self, Page, Tone};

/// Maximum number of undecodable objects to name.
const MAX_NAMES: usize = 5;
const MENU_ICON: &str = "M4 6h16M4 12h16M4 18h16";
const THEME_ICON: &str = "M20 14.5A8.5 8.5 0 1 1 9.5 4a7 7 0 0 0 10.5 10.5z";
const KEYBOARD_ICON: &str = "M3 6h18v12H3zM7 10h.1M12 10h.1M17 10h.1M8 14h8";

/// One event of a view's stream.
#[derive(Serialize)]
pub(crate) struct Update {
    title: String,
    /// The content of the `main` element.
    html: String,
    /// The user and the server, for the sidebar.
    identity: String,
    /// The links to the sections that the user can use.
    sections: String,
    /// The list of keyboard shortcuts, which includes those sections.
    keys: String,
    /// Whether a watch is interrupted.
    stale: bool,
    /// Whether the API server rejects the credentials.
    rejected: bool,
}

/// Renders the document. It is the same for every URL, and the script fills in the view.
pub(crate) fn frame(login_url: Option<&str>) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { "Allotment" }
                link rel="icon" href="/assets/icon.svg";
                link rel="stylesheet" href="/assets/console.css";
                link rel="stylesheet" href="/assets/views.css";
                script type="module" src="/assets/console.js" {}
            }
            body {
                div.frame {
                    (sidebar())
                    (topbar())
                    main id="main" tabindex="-1" aria-busy="true" {
                        (ui::empty("Loading…", html! { noscript { "The console needs JavaScript." } }))
                    }
                }
                div id="toast" role="status" {}
                (shortcuts())
                (report())
                template id="locked" { (account::locked(login_url)) }
            }
        }
    }
}

fn sidebar() -> Markup {
    html! {
        nav.sidebar aria-label="Sections" {
            div {
                a.skip href="#main" { "Skip to content" }
                div.brand { img src="/assets/icon.svg" alt="" width="24" height="24"; "Allotment" }
                div id="sections" {}
                div id="identity" {}
            }
        }
    }
}

fn topbar() -> Markup {
    html! {
        header.topbar {
            button id="menu" type="button" aria-expanded="false" aria-controls="sections" { (icon(MENU_ICON)) "Menu" }
            form role="search" {
                input id="search" type="search" placeholder="Search (press /)" aria-label="Search" autocomplete="off";
            }
            span.badge.neutral id="connection" role="status" { "Connecting" }
            button id="theme" type="button" aria-label="Switch theme" title="Switch theme" { (icon(THEME_ICON)) }
            button type="button" data-dialog="shortcuts" aria-label="Keyboard shortcuts" title="Keyboard shortcuts" {
                (icon(KEYBOARD_ICON))
            }
        }
    }
}

fn navigation(sections: &[&Section], current: Option<&Section>) -> Markup {
    html! {
        @for group in sections.chunk_by(|a, b| a.group == b.group) {
            @if !group[0].group.is_empty() { p { (group[0].group) } }
            @for section in group {
                @let is_current = current.is_some_and(|current| current.path == section.path);
                a href=(section.path) data-key=(section.path) data-shortcut=(section.key)
                    aria-current=[is_current.then_some("page")] { (icon(section.icon)) (section.label) }
            }
        }
    }
}

fn keys(sections: &[&Section]) -> Markup {
    let keys = [
        ("Search", html! { kbd { "/" } }),
        ("Next or previous row", html! { kbd { "j" } " " kbd { "k" } }),
        ("Request a cluster", html! { kbd { "n" } }),
        ("Switch theme", html! { kbd { "t" } }),
        ("This list", html! { kbd { "?" } }),
    ];
    let sections = sections.iter().map(|section| (section.label, html! { kbd { "g" } " " kbd { (section.key) } }));
    ui::facts(keys.into_iter().chain(sections))
}

fn shortcuts() -> Markup {
    html! {
        dialog id="shortcuts" aria-label="Keyboard shortcuts" {
            div.stack {
                h2 { "Keyboard shortcuts" }
                div id="keys" {}
                div.row { button type="button" data-close { "Close" } }
            }
        }
    }
}

/// Renders the dialog for the result of an action. The action's own dialog can vanish with its row.
fn report() -> Markup {
    html! {
        dialog id="report" aria-labelledby="report-title" {
            div.stack {
                div.stack id="report-content" {}
                div.row { button type="button" data-close { "Close" } }
            }
        }
    }
}

fn icon(path: &str) -> Markup {
    html! { svg.icon viewBox="0 0 24 24" aria-hidden="true" { path d=(path) {} } }
}

/// Adds the header and the notices to a view.
pub(crate) fn update(console: &Console, location: &Location, rendered: Rendered, reads: &Reads) -> Update {
    let Rendered { view, sections } = rendered;
    let current = current_section(&sections, location);
    // Without valid credentials, a view cannot tell what the user would see.
    let view = reads.rejected.clone().map_or(view, |cause| Err(Problem::Unauthorized(cause)));
    let rejected = matches!(view, Err(Problem::Unauthorized(_)));
    let view = if rejected && console.is_shared { Err(Problem::Unverified) } else { view };
    let page = view.unwrap_or_else(|problem| Page::new(problem.title(), html! { div.card.alone { (problem) } }));
    let main = html! {
        div.page-header {
            div {
                @if let Some(section) = current.filter(|_| location.segments().len() > 1) {
                    a.breadcrumb href=(section.path) { (section.label) }
                }
                div.row { h1 { (page.title) } (page.badges) }
                div.muted { (page.subtitle) }
            }
            div.row { (page.actions) }
        }
        @if !rejected && !page.serves_guests { (account::namespace_notice(console)) }
        (notices(reads))
        div.stack id="view" { (page.body) }
        @if page.serves_guests { (account::namespace_notice(console)) }
        @if !reads.only_namespaces.is_empty() {
            div.muted.small id="scope" {
                "Your permissions cover only some namespaces. This page covers " (coverage(&reads.only_namespaces))
                ". " (account::add_namespace(console))
            }
        }
    };
    let user = console.user.as_ref().unwrap_or(&console.platform.context);
    let identity = html! {
        strong { @for part in user.split_inclusive([':', '@']) { (part) wbr; } }
        div.muted { (console.platform.server.trim_start_matches("https://")) }
        (account::sign_out(console))
    };
    Update {
        title: page.title,
        html: main.into_string(),
        identity: identity.into_string(),
        sections: navigation(&sections, current).into_string(),
        keys: keys(&sections).into_string(),
        stale: reads.stale.is_some(),
        rejected,
    }
}

/// Returns the section of a URL. The start page is the user's first section.
fn current_section<'a>(sections: &[&'a Section], location: &Location) -> Option<&'a Section> {
    let first = location.segments().first().copied();
    sections.iter().copied().find(|section| first.is_none() || section.path.strip_prefix('/') == first)
}

/// Names the namespaces that were read for each kind, such as `Clusters and Shoots in a; AccessRequests in a, b`.
fn coverage(namespaces: &BTreeMap<String, BTreeSet<String>>) -> String {
    let mut kinds: BTreeMap<Vec<&str>, Vec<String>> = BTreeMap::new();
    for (kind, names) in namespaces {
        kinds.entry(names.iter().map(String::as_str).collect()).or_default().push(format!("{kind}s"));
    }
    let parts = kinds.iter().map(|(names, kinds)| {
        let kinds = match &kinds[..] {
            [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
            _ => kinds.concat(),
        };
        format!("{kinds} in {}", names.join(", "))
    });
    parts.collect::<Vec<_>>().join("; ")
}

fn notices(reads: &Reads) -> Markup {
    let names: Vec<&str> = reads.undecodable.iter().take(MAX_NAMES).map(String::as_str).collect();
    let more = reads.undecodable.len() - names.len();
    html! {
        @if let Some(cause) = &reads.stale {
            div id="stale" { (ui::notice(Tone::Warning, "This page may be out of date", format!("{cause}; retrying"))) }
        }
        @if !names.is_empty() {
            div id="undecodable" {
                (ui::notice(Tone::Warning, "Some objects cannot be decoded and are left out", html! {
                    (names.join(", ")) @if more > 0 { " and " (more) " more" }
                }))
            }
        }
    }
}
