//! The manual lists all its pages, and names versions by their numbers.

use crate::{
    assert_rule,
    crates::root,
    pages::{self, read},
};
use std::path::PathBuf;

const FRONT_PAGES: [&str; 3] = ["README.md", "ARCHITECTURE.md", "SECURITY.md"];
const RELEASED_COMMITS: [&str; 5] = ["d399c3e", "f90a517", "74de154", "7dd813f", "118a127"];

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
    let front_pages = FRONT_PAGES.map(|page| root().join(page));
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
