//! Replaces the generated parts of pages. A part lies between `<!-- TASK: NAME -->` and `<!-- /TASK -->`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};

const START_CLOSE: &str = " -->\n";

/// The text of each part, by its name.
pub(crate) type Parts<'a> = BTreeMap<&'a str, String>;

/// Returns the new text of each page under `root`. Fails unless the pages have exactly the parts that `task` fills.
pub(crate) fn render(root: &Path, pages: &[&str], task: &str, parts: &Parts<'_>) -> Result<Vec<(PathBuf, String)>> {
    let mut rendered = Vec::new();
    for page in pages {
        let old = std::fs::read_to_string(root.join(page)).with_context(|| format!("cannot read {page}"))?;
        let new = replace_parts(&old, task, parts).with_context(|| format!("cannot update {page}"))?;
        rendered.push((root.join(page), new));
    }
    for name in parts.keys() {
        let marker = format!("<!-- {task}: {name}{START_CLOSE}");
        ensure!(rendered.iter().any(|(_, text)| text.contains(&marker)), "no page has the part {name}");
    }
    Ok(rendered)
}

pub(crate) fn write(pages: &[(PathBuf, String)]) -> Result<()> {
    for (path, text) in pages {
        std::fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

fn replace_parts(page: &str, task: &str, parts: &Parts<'_>) -> Result<String> {
    let start = format!("<!-- {task}: ");
    let end = format!("<!-- /{task} -->");
    let mut pieces = page.split(start.as_str());
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (name, rest) = piece.split_once(START_CLOSE).context("a marker is not closed")?;
        let (_, prose) = rest.split_once(end.as_str()).with_context(|| format!("the part {name} has no {end}"))?;
        let content = parts.get(name).with_context(|| format!("nothing fills the part {name}"))?;
        text += &format!("{start}{name}{START_CLOSE}\n{content}\n{end}{prose}");
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replace(page: &str) -> Result<String> {
        replace_parts(page, "bench", &Parts::from([("run", "New\n".to_owned())]))
    }

    #[test]
    fn replaces_only_the_marked_parts() {
        let page = |text: &str| format!("Before\n<!-- bench: run -->\n\n{text}\n\n<!-- /bench -->\nAfter\n").repeat(2);
        assert_eq!(replace(&page("Old")).unwrap(), page("New"));
        let of_another_task = "<!-- other: run -->\nOld\n<!-- /other -->\n";
        assert_eq!(replace(of_another_task).unwrap(), of_another_task);
    }

    #[test]
    fn rejects_a_part_that_is_open_or_would_keep_old_figures() {
        let error = |page: &str| replace(page).unwrap_err().to_string();
        assert_eq!(error("<!-- bench: gone -->\n<!-- /bench -->"), "nothing fills the part gone");
        let open = "<!-- bench: run -->\nProse\n<!-- bench: headlines -->\n<!-- /bench -->";
        assert_eq!(error(open), "the part run has no <!-- /bench -->");
    }
}
