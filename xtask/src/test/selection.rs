//! Finds the test programs and suites that a run needs, and their tools, before anything is built.

use super::{
    names,
    suite::Suite,
    tiers::{self, Tier},
    tools::Tool,
};
use crate::project::Project;
use anyhow::ensure;
use std::collections::BTreeSet;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Filter<'a> {
    Tier(Tier),
    /// Parts of the names of Rust tests, and paths in suites.
    Names(&'a [&'a str]),
}

impl Filter<'_> {
    /// Whether the Rust test of this name runs.
    pub(super) fn accepts(self, name: &str) -> bool {
        match self {
            Self::Tier(tier) => Tier::of(name) == tier,
            Self::Names(parts) => parts.iter().any(|part| matches(name, part)),
        }
    }
}

/// A text with a slash is the start of a name, so that `work/` does not select `network/`.
fn matches(name: &str, part: &str) -> bool {
    if part.contains('/') { name.starts_with(part) } else { name.contains(part) }
}

#[derive(Default)]
pub(super) struct Selection<'a> {
    /// Cargo's options for each build of test programs.
    pub(super) builds: Vec<String>,
    /// Each with the path of the tests to run; `None` for all.
    pub(super) suites: Vec<(Suite, Option<&'a str>)>,
    /// The names of all Rust tests in the sources, selected or not.
    pub(super) all_tests: Vec<String>,
    pub(super) tools: BTreeSet<Tool>,
}

impl<'a> Selection<'a> {
    /// # Errors
    /// If a name matches no test.
    pub(super) fn of(project: &Project, filter: Filter<'a>) -> anyhow::Result<Self> {
        let mut selection = Self::default();
        let mut unmatched = Vec::new();
        match filter {
            Filter::Tier(Tier::Systems) => {
                selection.suites.extend(Suite::ALL.map(|suite| (suite, None)));
            }
            Filter::Tier(_) => {}
            Filter::Names(parts) => {
                selection.suites.extend(parts.iter().filter_map(|part| in_suite(part)));
                unmatched.extend(parts.iter().copied().filter(|part| in_suite(part).is_none()));
            }
        }
        selection.tools.extend(selection.suites.iter().flat_map(|(suite, _)| suite.tools()));
        for member in &project.members {
            let mut programs = String::new();
            for program in member.test_programs() {
                let mut tests = names::full_names(member, program)?;
                selection.all_tests.extend_from_slice(&tests);
                tests.retain(|test| filter.accepts(test));
                unmatched.retain(|part| !tests.iter().any(|test| matches(test, part)));
                selection.tools.extend(tests.iter().flat_map(|test| tiers::tools(test)));
                if !tests.is_empty() {
                    programs += &format!(" {}", program.option());
                }
            }
            // One build for each crate: `--lib` would build the unit tests of every selected crate.
            // In a build of the whole workspace, each crate but xtask has all its features, too.
            if !programs.is_empty() {
                let package = &member.name;
                let features = if package == "xtask" { "" } else { " --all-features" };
                selection.builds.push(format!("--package {package}{features}{programs}"));
            }
        }
        // The built programs have the last word on which tests exist, so these tiers miss none.
        if matches!(filter, Filter::Tier(Tier::Quick | Tier::Systems)) {
            selection.builds = vec!["--workspace --tests".into()];
        }
        ensure!(
            unmatched.is_empty(),
            "no test has `{}` in its name. Give a part of a name, such as streams::lifetime, a \
             crate, such as ledger/, or a file, such as python/tests/test_kv.py",
            unmatched.join("` or `")
        );
        Ok(selection)
    }
}

fn in_suite(name: &str) -> Option<(Suite, Option<&str>)> {
    Suite::ALL.into_iter().find_map(|suite| {
        let path = name.strip_prefix(suite.prefix())?;
        Some((suite, Some(path).filter(|path| !path.is_empty())))
    })
}

#[cfg(test)]
mod tests {
    use super::{Filter, Project, Selection, Suite, Tier, Tool};

    fn select(filter: Filter) -> anyhow::Result<Selection> {
        Selection::of(&Project::find()?, filter)
    }

    #[test]
    fn a_name_selects_its_program_and_only_the_tools_of_its_test() -> anyhow::Result<()> {
        let own = select(Filter::Names(&["tests::a_name_selects_its_program"]))?;
        assert_eq!(own.builds, ["--package xtask --lib"]);
        assert!(own.tools.is_empty());

        let peers = select(Filter::Tier(Tier::Peers))?;
        assert_eq!(peers.builds, ["--package polity --all-features --test processes"]);
        assert!(peers.tools.contains(&Tool::Helia) && !peers.tools.contains(&Tool::Models));
        Ok(())
    }

    #[test]
    fn a_name_with_a_slash_selects_a_crate_or_a_suite() -> anyhow::Result<()> {
        let selection = select(Filter::Names(&["work/", "web/", "python/tests/test_kv.py"]))?;
        assert_eq!(selection.builds, ["--package work --all-features --lib --test home"]);
        let suites = [(Suite::Pages, None), (Suite::Python, Some("tests/test_kv.py"))];
        assert_eq!(selection.suites, suites);
        Ok(())
    }

    #[test]
    fn a_text_that_matches_no_test_is_an_error() {
        let error = select(Filter::Names(&["helia::", "no such test"])).err().expect("it fails");
        assert!(error.to_string().starts_with("no test has `no such test` in its name"), "{error}");
    }

    #[test]
    fn the_quick_tests_install_nothing_on_the_system() -> anyhow::Result<()> {
        let quick = select(Filter::Tier(Tier::Quick))?;
        assert_eq!(Vec::from_iter(quick.tools), [Tool::SmallInterpreters]);
        assert!(quick.suites.is_empty());
        assert_eq!(select(Filter::Tier(Tier::Systems))?.suites.len(), Suite::ALL.len());
        Ok(())
    }
}
