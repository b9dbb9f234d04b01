//! The manual stays short, lists all its pages, and names versions by their numbers.

use crate::{
    assert_rule,
    crates::root,
    pages::{self, read},
};
use std::path::{Path, PathBuf};

const GUIDE_WORDS: usize = 1_300;
const MANUAL_WORDS: usize = 75_000;
const FRONT_PAGE_WORDS: [(&str, usize); 3] =
    [("README.md", 800), ("ARCHITECTURE.md", 2_000), ("SECURITY.md", 2_500)];
/// The generated reference, and the details of SECURITY.md.
const NOT_COUNTED: [&str; 2] = ["reference/commands.md", "reference/security.md"];
const RELEASED_COMMITS: [&str; 3] = ["d399c3e", "f90a517", "74de154"];

#[test]
fn every_page_keeps_its_budget_of_words() {
    let reference = root().join("docs/reference");
    let guides = manual().filter(|page| !page.starts_with(&reference));
    let front_pages = FRONT_PAGE_WORDS.map(|(page, budget)| (root().join(page), budget));
    let violations = guides
        .map(|page| (page, GUIDE_WORDS))
        .chain(front_pages)
        .filter(|(page, budget)| words(page) > *budget)
        .map(|(page, budget)| format!("{}: {} words of {budget}", page.display(), words(&page)))
        .collect();
    assert_rule("Shorten these pages, or move their exact rules to docs/reference:", violations);
}

#[test]
fn the_manual_keeps_its_budget_of_words() {
    let counted = manual().filter(|page| !NOT_COUNTED.iter().any(|name| page.ends_with(name)));
    let total: usize = counted.map(|page| words(&page)).sum();
    assert!(
        total <= MANUAL_WORDS,
        "The manual has {total} words, and may have {MANUAL_WORDS}. State each fact once, and move \
         the reasons for a design to docs/dev/decisions."
    );
}

#[test]
fn the_index_lists_every_page() {
    let docs = root().join("docs");
    let index = read(&docs.join("README.md"));
    let violations = manual()
        .map(|page| page.strip_prefix(&docs).expect("the page is in docs").display().to_string())
        .filter(|name| name != "README.md" && !index.contains(&format!("]({name})")))
        .collect();
    assert_rule("Link these pages in docs/README.md:", violations);
}

#[test]
fn no_page_for_users_names_a_commit_as_a_version() {
    let front_pages = FRONT_PAGE_WORDS.map(|(page, _)| root().join(page));
    let mut violations = Vec::new();
    // A measurement names the commit that was measured.
    for page in manual().chain(front_pages).filter(|page| !page.ends_with("benchmarks.md")) {
        let text = read(&page);
        for commit in RELEASED_COMMITS {
            // This is the name of a released interpreter.
            if text.replace(&format!("python@{commit}"), "").contains(commit) {
                violations.push(format!("{}: {commit}", page.display()));
            }
        }
    }
    assert_rule("Use the version's number, and put upgrade steps into CHANGELOG.md:", violations);
}

/// The pages for users.
fn manual() -> impl Iterator<Item = PathBuf> {
    pages::below("docs").into_iter().filter(|page| !page.starts_with(root().join("docs/dev")))
}

/// Counts as `wc -w` does.
fn words(page: &Path) -> usize {
    read(page).split_whitespace().count()
}
