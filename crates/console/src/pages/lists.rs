//! Components for long lists.

use maud::{Markup, Render, html};

use crate::context::Context;
use crate::ui;

/// Maximum number of items in a table cell.
const MAX_ITEMS: usize = 6;
/// Maximum number of items in a table cell with one item per line.
const MAX_LINES: usize = 3;

/// Renders one page of a table, or `empty`. The query parameter `param` selects the page.
pub(super) fn table<T>(
    cx: &Context,
    param: &str,
    items: &[T],
    headings: &[&str],
    row: impl Fn(&T) -> Vec<Markup>,
    empty: Markup,
) -> Markup {
    let (page, pager) = ui::paged(cx, param, items);
    if page.is_empty() {
        empty
    } else {
        html! { (ui::table(headings, page.iter().map(row))) (pager) }
    }
}

/// Renders a card with controls above a list.
pub(super) fn card(controls: Markup, list: Markup) -> Markup {
    html! { section.card data-key="list" { div.toolbar { (controls) } (list) } }
}

/// Renders the placeholder for a filtered list: `title` and `hint` apply only if no filter hides items.
pub(super) fn empty(cx: &Context, title: &str, hint: impl Render) -> Markup {
    match cx.param("q").is_empty() && cx.param("state").is_empty() {
        true => ui::empty(title, hint),
        false => ui::empty("No matches", "Change or clear the filter."),
    }
}

/// Renders the first few items in a line, and counts the rest.
pub(super) fn inline<T>(items: &[T], render: impl Fn(&T) -> Markup) -> Markup {
    html! {
        @if items.is_empty() { (ui::none()) }
        @for (index, item) in items.iter().take(MAX_ITEMS).enumerate() { @if index > 0 { ", " } (render(item)) }
        @if items.len() > MAX_ITEMS { span.muted { " and " (items.len() - MAX_ITEMS) " more" } }
    }
}

/// Renders the first few items below each other, and counts the rest.
pub(super) fn stacked<T>(items: &[T], render: impl Fn(&T) -> Markup) -> Markup {
    html! {
        @if items.is_empty() { (ui::none()) }
        @for item in items.iter().take(MAX_LINES) { div { (render(item)) } }
        @if items.len() > MAX_LINES { div.muted { "and " (items.len() - MAX_LINES) " more" } }
    }
}

/// Renders a value that may be missing.
pub(super) fn optional(value: Option<impl Render>) -> Markup {
    value.map_or_else(ui::none, |value| value.render())
}
