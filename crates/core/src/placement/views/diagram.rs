//! Draws a [`PlacementMap`] as two columns, in DOT or SVG.
//!
//! Seeds that the same projects reach share a box, so the size of the picture depends only on the bindings.

use std::collections::BTreeMap;

use super::{PlacementMap, Reach, SeedSummary};

/// Maximum number of names in a box.
const MAX_LINES: usize = 8;
// Lengths in pixels.
const CHAR_WIDTH: usize = 8;
const LINE_HEIGHT: usize = 19;
const PADDING: usize = 12;
const MARGIN: usize = 20;
const HEADER: usize = 48;
const COLUMN_GAP: usize = 200;
const MIN_WIDTH: usize = 160;

const PLAIN: Style = Style { fill: "#f1f5f9", stroke: "#475569" };
const RESTRICTED: Style = Style { fill: "#dbeafe", stroke: "#1d4ed8" };
const RESERVED: Style = Style { fill: "#fef3c7", stroke: "#b45309" };
const STRANDED: Style = Style { fill: "#fee2e2", stroke: "#b91c1c" };

/// A graph with an edge from each box of projects to each box of Seeds that they can reach.
#[derive(Clone, Debug)]
pub struct Diagram {
    projects: Vec<Node>,
    seeds: Vec<Node>,
    edges: Vec<(usize, usize, Style)>,
}

#[derive(Clone, Debug)]
struct Node {
    titles: Vec<String>,
    lines: Vec<String>,
    style: Style,
}

#[derive(Clone, Copy, Debug)]
struct Style {
    fill: &'static str,
    stroke: &'static str,
}

impl Diagram {
    /// Builds the graph of a map.
    pub fn new(map: &PlacementMap) -> Self {
        let mut classes = BTreeMap::<(Vec<usize>, Option<&str>), Vec<&SeedSummary>>::new();
        for seed in &map.seeds {
            let users = (0..map.reach.len()).filter(|index| map.reach[*index].seeds.binary_search(&seed.name).is_ok());
            classes.entry((users.collect(), seed.reserved_by.as_deref())).or_default().push(seed);
        }
        let mut classes = Vec::from_iter(classes);
        // Ordering by the mean position of the neighbors avoids most crossings.
        let position = |users: &[usize]| (100 * users.iter().sum::<usize>()).checked_div(users.len());
        classes.sort_by_key(|((users, _), _)| position(users).unwrap_or(usize::MAX));

        let projects: Vec<Node> = map.reach.iter().map(Node::of_projects).collect();
        let (mut seeds, mut edges) = (Vec::new(), Vec::new());
        for ((users, holder), members) in classes {
            let style = |user: usize| if holder.is_some() { RESERVED } else { projects[user].style };
            edges.extend(users.into_iter().map(|user| (user, seeds.len(), style(user))));
            seeds.push(Node::of_seeds(holder, &members));
        }
        Diagram { projects, seeds, edges }
    }

    /// Renders the graph for Graphviz.
    pub fn to_dot(&self) -> String {
        let mut lines =
            vec!["digraph placement {\n  rankdir=LR;\n  node [shape=box, style=\"filled,rounded\"];".into()];
        for (prefix, nodes) in [("projects", &self.projects), ("seeds", &self.seeds)] {
            for (index, node) in nodes.iter().enumerate() {
                let label: String = node.text().map(|line| escape(line) + "\\l").collect();
                let Style { fill, stroke } = node.style;
                lines.push(format!(r#"  {prefix}{index} [label="{label}", fillcolor="{fill}", color="{stroke}"];"#));
            }
        }
        for (from, to, Style { stroke, .. }) in &self.edges {
            lines.push(format!(r#"  projects{from} -> seeds{to} [color="{stroke}"];"#));
        }
        lines.join("\n") + "\n}\n"
    }

    /// Renders the graph as a self-contained image.
    pub fn to_svg(&self) -> String {
        let height = |nodes: &[Node]| HEADER + nodes.iter().map(|node| node.height() + MARGIN).sum::<usize>();
        let start = MARGIN + column_width(&self.projects);
        let (middle, end) = (start + COLUMN_GAP / 2, start + COLUMN_GAP);
        let (width, height) =
            (end + column_width(&self.seeds) + MARGIN, height(&self.projects).max(height(&self.seeds)));
        let mut out = vec![
            format!(r#"<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" role="img""#),
            format!(r#"  viewBox="0 0 {width} {height}" font-family="monospace" font-size="13">"#),
            "<title>The Seeds that each project can reach</title>".to_owned(),
            r#"<rect width="100%" height="100%" fill="white"/>"#.to_owned(),
        ];
        let left = draw_column(&mut out, "Projects", &self.projects, MARGIN);
        let right = draw_column(&mut out, "Seeds", &self.seeds, end);
        for &(from, to, Style { stroke, .. }) in &self.edges {
            let (from, to) = (left[from], right[to]);
            let curve = format!("M{start},{from} C{middle},{from} {middle},{to} {end},{to}");
            out.push(format!(r#"<path d="{curve}" fill="none" stroke="{stroke}" stroke-width="2" opacity="0.8"/>"#));
        }
        out.join("\n") + "\n</svg>\n"
    }
}

impl Node {
    fn of_projects(reach: &Reach) -> Self {
        let mut titles: Vec<String> = reach.sources.iter().map(|source| format!("bound by {source}")).collect();
        let mut style = RESTRICTED;
        if titles.is_empty() {
            titles.push("no SeedBinding".to_owned());
            style = PLAIN;
        }
        if reach.seeds.is_empty() {
            titles.push("no Seed in reach".to_owned());
            style = STRANDED;
        }
        Node { titles, lines: truncated(reach.projects.clone()), style }
    }

    fn of_seeds(holder: Option<&str>, seeds: &[&SeedSummary]) -> Self {
        let lines = seeds.iter().map(|seed| {
            let state = if seed.available { "" } else { ", unavailable" };
            format!("{} ({}, Shoots: {}{state})", seed.name, seed.region, seed.load())
        });
        let (title, style) = match holder {
            Some(holder) => (format!("reserved by {holder}"), RESERVED),
            None => ("shared".to_owned(), PLAIN),
        };
        Node { titles: vec![title], lines: truncated(lines.collect()), style }
    }

    fn text(&self) -> impl Iterator<Item = &String> {
        self.titles.iter().chain(&self.lines)
    }

    fn height(&self) -> usize {
        self.text().count() * LINE_HEIGHT + 2 * PADDING
    }
}

/// Draws boxes below a heading, and returns the vertical center of each.
fn draw_column(out: &mut Vec<String>, heading: &str, nodes: &[Node], x: usize) -> Vec<usize> {
    out.push(format!(r#"<text x="{x}" y="{}" font-size="16" font-weight="bold">{heading}</text>"#, HEADER - PADDING));
    let (width, mut y, mut centers) = (column_width(nodes), HEADER, Vec::new());
    for node in nodes {
        let (height, Style { fill, stroke }) = (node.height(), node.style);
        out.push(format!(
            r#"<rect x="{x}" y="{y}" width="{width}" height="{height}" rx="6" fill="{fill}" stroke="{stroke}"/>"#
        ));
        for (index, line) in node.text().enumerate() {
            let (color, weight) = if index < node.titles.len() { (stroke, "bold") } else { ("black", "normal") };
            let (x, y) = (x + PADDING, y + PADDING + index * LINE_HEIGHT + LINE_HEIGHT * 3 / 4);
            out.push(format!(r#"<text x="{x}" y="{y}" fill="{color}" font-weight="{weight}">{}</text>"#, escape(line)));
        }
        centers.push(y + height / 2);
        y += height + MARGIN;
    }
    centers
}

fn column_width(nodes: &[Node]) -> usize {
    let longest = nodes.iter().flat_map(Node::text).map(|line| line.chars().count()).max().unwrap_or(0);
    (longest * CHAR_WIDTH + 2 * PADDING).max(MIN_WIDTH)
}

fn truncated(mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > MAX_LINES {
        let omitted = lines.split_off(MAX_LINES - 1).len();
        lines.push(format!("and {omitted} more"));
    }
    lines
}

/// Replaces markup characters with numeric entities, which both formats understand.
fn escape(text: &str) -> String {
    let replace = |character: char| match character {
        '<' | '>' | '&' | '"' | '\\' => format!("&#{};", u32::from(character)),
        _ => character.to_string(),
    };
    text.chars().filter(|character| !character.is_control()).map(replace).collect()
}
