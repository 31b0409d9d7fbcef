//! The namespace that a placement or catalog view is limited to, like a command with `-n`.

use futures::future::join_all;
use maud::{Markup, html};

use super::shoots::ShootSummary;
use crate::context::{Context, is_namespace};
use crate::problem::Problem;
use crate::ui;

/// Maximum number of namespaces to offer. Each takes a watch.
const MAX_CHOICES: usize = 12;

/// All namespaces if the user can list all Shoots, or else one. The query parameter `namespace` selects it.
pub(super) struct Scope {
    namespace: Option<String>,
    /// The namespaces that the user can switch to. An empty name stands for all.
    choices: Vec<String>,
}

impl Scope {
    pub(super) async fn of(cx: &Context) -> Result<Self, Problem> {
        let selected = Some(cx.param("namespace").to_owned()).filter(|name| !name.is_empty());
        if let Some(name) = selected.as_ref().filter(|name| !is_namespace(name)) {
            return Err(Problem::Invalid(format!("{name} is not the name of a namespace.")));
        }
        match cx.list_all::<ShootSummary>().await {
            Ok(_) => return Ok(Scope { namespace: selected, choices: vec![String::new()] }),
            Err(Problem::Forbidden(_)) => {}
            Err(problem) => return Err(problem),
        }
        let mut names = cx.namespaces().await;
        names.truncate(MAX_CHOICES);
        let lists = join_all(names.iter().map(|name| cx.list_in::<ShootSummary>(name))).await;
        let choices: Vec<String> =
            names.into_iter().zip(lists).filter_map(|(name, list)| list.ok().map(|_| name)).collect();
        let namespace = selected.unwrap_or_else(|| choices.first().unwrap_or(&cx.platform.namespace).clone());
        if choices.contains(&namespace) {
            cx.record_namespace("Shoot", namespace.clone());
        }
        Ok(Scope { namespace: Some(namespace), choices })
    }

    pub(super) fn namespace(&self) -> Option<&str> {
        self.namespace.as_deref()
    }

    /// Qualifies a title with the namespace.
    pub(super) fn qualify(&self, title: &str) -> String {
        self.namespace().map_or_else(|| title.to_owned(), |namespace| format!("{title} in {namespace}"))
    }

    /// Renders a command, with `-n` if there is a namespace.
    pub(super) fn command(&self, cx: &Context, words: &[&str]) -> Markup {
        match self.namespace() {
            Some(namespace) => ui::command(cx, &[words, &["-n", namespace][..]].concat()),
            None => ui::command(cx, words),
        }
    }

    /// Renders the selected namespace and links to the others.
    pub(super) fn switcher(&self, cx: &Context) -> Markup {
        let Some(selected) = &self.namespace else { return html! {} };
        let others = self.choices.iter().filter(|choice| *choice != selected);
        html! {
            nav.tabs aria-label="Namespace" {
                @for choice in std::iter::once(selected).chain(others) {
                    a href=(cx.location.with(&[("namespace", choice.as_str()), ("page", "")]))
                        aria-current=[(choice == selected).then_some("true")] {
                        @if choice.is_empty() { "All namespaces" } @else { (choice) }
                    }
                }
            }
        }
    }
}
