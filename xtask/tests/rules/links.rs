//! Every relative link in a Markdown file leads to a file, and every anchor to a heading.

use crate::{
    assert_rule,
    crates::root,
    pages::{self, is_page, read},
};
use std::collections::BTreeMap;

#[test]
fn every_relative_link_and_anchor_resolves() {
    let pages = pages::below("");
    assert!(pages.contains(&root().join("docs/README.md")));
    let mut broken = Vec::new();
    for page in pages {
        for target in targets(&read(&page)) {
            let (file, anchor) = target.split_once('#').unwrap_or((target.as_str(), ""));
            let path = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            let has_anchor = || anchors(&read(&path)).iter().any(|known| known == anchor);
            if !path.exists() || (!anchor.is_empty() && is_page(&path) && !has_anchor()) {
                broken.push(format!("{}: {target}", page.display()));
            }
        }
    }
    assert_rule("These links lead nowhere. Correct them, or restore their targets:", broken);
}

#[test]
fn links_and_headings_in_code_are_ignored() {
    let page = "# A `b`, c\n[x](a.md#b) `[y](no)` [z](https://a.example)\n```\n# [n](no)\n```\n\
                ## A b c\n";
    assert_eq!(targets(page), ["a.md#b"]);
    assert_eq!(anchors(page), ["a-b-c", "a-b-c-1"]);
}

/// The lines outside fenced blocks.
fn prose(page: &str) -> Vec<&str> {
    let mut is_code = false;
    let mut lines = Vec::new();
    for line in page.lines() {
        if line.trim_start().starts_with("```") {
            is_code = !is_code;
        } else if !is_code {
            lines.push(line);
        }
    }
    lines
}

/// The targets of the relative links.
fn targets(page: &str) -> Vec<String> {
    let mut targets = Vec::new();
    for line in prose(page) {
        let without_code: String = line.split('`').step_by(2).collect();
        let links = without_code.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        targets.extend(links.filter(|target| !target.contains(':')).map(String::from));
    }
    targets
}

/// The anchors that GitHub gives the headings. A repeated heading gets a number.
fn anchors(page: &str) -> Vec<String> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    let mut anchors = Vec::new();
    for heading in prose(page).into_iter().filter(|line| line.starts_with('#')) {
        let mut anchor = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        anchor.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
        let count = counts.entry(anchor.clone()).or_default();
        anchors.push(if *count == 0 { anchor } else { format!("{anchor}-{count}") });
        *count += 1;
    }
    anchors
}
