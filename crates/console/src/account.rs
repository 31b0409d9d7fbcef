//! The parts of the page that differ between a personal and a shared console.

use maud::{DOCTYPE, Markup, html};

use crate::state::Console;
use crate::ui::{self, Button, Tone};

/// Maximum number of groups to show without a click.
const MAX_OPEN_GROUPS: usize = 20;

/// Renders what a browser without a token or session sees. Only a shared console has a `login_url`.
pub(crate) fn locked(login_url: Option<&str>) -> Markup {
    match login_url {
        Some(url) => html! {
            div.page-header { h1 { "Sign in to Allotment" } }
            div.card {
                (ui::empty("You are signed out", html! {
                    p { "Use your organization's account to see and request clusters." }
                    a.button.primary id="sign-in" href=(url) { "Sign in" }
                }))
            }
        },
        None => html! {
            div.page-header { h1 { "Open the console from your terminal" } }
            div.card {
                (ui::empty("This browser has no valid token", html! {
                    p { "The console prints a new URL each time it starts. Open that URL to continue." }
                    (ui::copyable("allot console"))
                }))
            }
        },
    }
}

/// Renders the button that ends the session of a shared console.
pub(crate) fn sign_out(console: &Console) -> Markup {
    html! {
        @if console.is_shared {
            form data-action="sign-out" {
                button type="submit" { "Sign out" }
                div.outcome role="alert" data-keep {}
            }
        }
    }
}

/// Renders the way to make the views cover another namespace.
pub(crate) fn add_namespace(console: &Console) -> Markup {
    if !console.is_shared {
        return html! { "To add a namespace, start the console with " code { "-n NAMESPACE" } "." };
    }
    let button = Button { label: "Add namespace", action: "add-namespace", fields: &[], is_destructive: false };
    let input = html! { input id="added-namespace" name="namespace" required; };
    let field = ui::field("added-namespace", "Namespace to add", "This browser remembers it.", input);
    ui::dialog("add-namespace", &button, "Add a namespace", field)
}

/// Renders the first step for a user whose namespaces the console could not find.
pub(crate) fn namespace_notice(console: &Console) -> Markup {
    let groups = console.groups.borrow();
    html! {
        @if console.cache.known_namespaces().is_empty() {
            div id="no-namespace" {
                (ui::notice(Tone::Info, "The console found no namespace for you", html! {
                    p { "Add your team's namespace. If you have no team, send your name and groups to a team's owner." }
                    p { "You are signed in as " code { (console.user.as_deref().unwrap_or_default()) } "." }
                    details open[groups.len() <= MAX_OPEN_GROUPS] {
                        summary { "Your groups (" (groups.len()) ")" }
                        @for group in groups.iter() { code { (group) } " " }
                    }
                    div.row { (add_namespace(console)) }
                }))
            }
        }
    }
}

/// Renders the document that explains a failed login.
pub(crate) fn login_failure(cause: &str, login_url: &str) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { "Sign-in failed · Allotment" }
                link rel="icon" href="/assets/icon.svg";
                link rel="stylesheet" href="/assets/console.css";
            }
            body {
                main {
                    div.page-header { h1 { "Sign-in failed" } }
                    div.card { (ui::empty(cause, html! { a.button.primary href=(login_url) { "Sign in again" } })) }
                }
            }
        }
    }
}
