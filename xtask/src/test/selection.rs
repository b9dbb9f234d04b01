//! Finds the test programs whose tests match the given names, and the tools that these tests need.

use super::{Build, names, tools::Tool};
use crate::project::{Member, Project, Target};
use anyhow::ensure;
use std::collections::BTreeSet;

/// The tests that need a tool, by the start of `CRATE/PROGRAM/TEST`.
const NEEDS: &[(&str, &[Tool])] = &[
    ("archive/archive/bucket::", &[Tool::S3Server]),
    ("containers/", &[Tool::Namespaces, Tool::Servers]),
    ("dataflow/connectors/", &[Tool::Namespaces, Tool::Servers, Tool::S3Server]),
    ("execution/examples/", &[Tool::Guests]),
    ("native/", &[Tool::Namespaces]),
    ("polity/processes/", &[Tool::Namespaces, Tool::Servers, Tool::Interpreters]),
    ("polity/processes/access::grpc::grpcio_", &[Tool::Grpcio]),
    ("polity/processes/access::grpc::grpcurl_", &[Tool::Grpcurl]),
    ("polity/processes/background_node::", &[Tool::Guests]),
    ("polity/processes/catalog::model_programs::", &[Tool::Models]),
    ("polity/processes/edge::", &[Tool::PythonTools]),
    ("polity/processes/helia::", &[Tool::Helia]),
    ("polity/processes/newcomer::", &[Tool::Guests]),
    ("polity/processes/newcomer::guides::grpcurl_", &[Tool::Grpcio, Tool::Grpcurl]),
    ("tpm/swtpm/", &[Tool::Servers]),
];

/// The tests whose names contain one of the given substrings.
pub(super) struct Selection {
    /// One for each crate with such a test.
    pub(super) builds: Vec<Build>,
    pub(super) tools: BTreeSet<Tool>,
}

impl Selection {
    /// # Errors
    /// If one of the texts matches no test.
    pub(super) fn of(project: &Project, texts: &[&str]) -> anyhow::Result<Self> {
        let mut selection = Self { builds: Vec::new(), tools: BTreeSet::new() };
        let mut unmatched = texts.to_vec();
        for member in &project.members {
            let mut programs = BTreeSet::new();
            for program in member.test_programs() {
                let mut tests = names::of_program(&program.src_path)?;
                tests.retain(|test| texts.iter().any(|text| test.contains(text)));
                unmatched.retain(|text| !tests.iter().any(|test| test.contains(text)));
                selection.tools.extend(tests.iter().flat_map(|test| tools(member, program, test)));
                if !tests.is_empty() {
                    programs.insert(program.option());
                }
            }
            if !programs.is_empty() {
                // In a build of the whole workspace, a crate has all its features, too.
                let options = format!("--locked --package {} --all-features", member.name);
                selection.builds.push(Build { options, programs });
            }
        }
        ensure!(
            unmatched.is_empty(),
            "no Rust test has `{}` in its name. A name has the modules and the function, but not the \
             crate: streams::lifetime::orders_are_renewed. For all tests of a crate, run: cargo \
             nextest run -p CRATE",
            unmatched.join("` or `")
        );
        Ok(selection)
    }
}

fn tools(member: &Member, program: &Target, test: &str) -> Vec<Tool> {
    let path = full_name(member, program, test);
    let needs = NEEDS.iter().filter(|(start, _)| path.starts_with(start));
    needs.flat_map(|(_, tools)| tools.iter().copied()).collect()
}

fn full_name(member: &Member, program: &Target, test: &str) -> String {
    format!("{}/{}/{test}", member.name, program.name)
}

#[cfg(test)]
mod tests {
    use super::{NEEDS, Project, Selection, Tool, full_name, names};
    use crate::test::PEER_TESTS;

    fn select(texts: &[&str]) -> anyhow::Result<Selection> {
        Selection::of(&Project::find()?, texts)
    }

    fn lines(selection: &Selection) -> Vec<String> {
        selection.builds.iter().map(|build| build.line(|_| true)).collect()
    }

    #[test]
    fn a_name_selects_its_program_and_only_the_tools_of_its_test() -> anyhow::Result<()> {
        let own = select(&["tests::a_name_selects_its_program"])?;
        assert_eq!(lines(&own), ["--locked --package xtask --all-features --bin xtask"]);
        assert!(own.tools.is_empty());

        let peers = select(PEER_TESTS)?;
        assert_eq!(lines(&peers), ["--locked --package polity --all-features --test processes"]);
        assert!(peers.tools.contains(&Tool::Helia) && !peers.tools.contains(&Tool::Models));
        Ok(())
    }

    #[test]
    fn a_text_that_matches_no_test_is_an_error() {
        let error = select(&["helia::", "no such test"]).err().expect("it fails").to_string();
        assert!(error.starts_with("no Rust test has `no such test` in its name"), "{error}");
    }

    #[test]
    fn every_row_of_the_needs_has_a_test() -> anyhow::Result<()> {
        let mut unused: Vec<_> = NEEDS.iter().map(|(start, _)| *start).collect();
        for member in &Project::find()?.members {
            for program in member.test_programs() {
                for test in names::of_program(&program.src_path)? {
                    let name = full_name(member, program, &test);
                    unused.retain(|start| !name.starts_with(start));
                }
            }
        }
        assert!(unused.is_empty(), "no test starts with {unused:?}; correct NEEDS");
        Ok(())
    }
}
