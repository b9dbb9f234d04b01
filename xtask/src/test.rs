//! The command `test`: installs tools, builds the guests, and runs all checks and tests.

use crate::{
    c_compiler::CCompiler,
    check, guest_tools, guests, helia,
    project::{Project, cargo},
    python_package, setup, small_interpreters,
    steps::{Steps, succeeds},
    test_tools,
    web::WebTools,
};
use std::process::Command;

/// Runs everything that the continuous integration runs.
pub(crate) fn run(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    setup::targets(project, steps)?;
    let compiler = CCompiler::find_or_install(project, steps)?;
    test_tools::find_or_install(steps)?;
    test_tools::find_or_install_servers(project, steps)?;
    guests::build_rust(project, steps)?;
    guests::build_c(project, steps, &compiler)?;
    guest_tools::set_up(project, steps, &compiler)?;
    guests::test(project, steps)?;
    helia::set_up(project, steps)?;
    let web = WebTools::find_or_install(project, steps)?;

    // The tests of edge devices run the client with the Python of these tools.
    python_package::install(project, steps)?;
    let mut environment =
        vec![("POLITY_GUESTS", project.guests()), ("POLITY_HELIA", project.helia())];
    environment.extend(small_interpreters::set_up(project, steps)?);
    let has_nextest = succeeds(Command::new(cargo()).args(["nextest", "--version"]));
    let commands = if has_nextest {
        // The lints compile the examples; linking them takes a minute.
        vec!["nextest run --locked --workspace --lib --bins --tests"]
    } else {
        eprintln!("\ncargo-nextest is not installed; plain `cargo test` runs the tests instead");
        // A test of whole nodes is many threads, so these run one at a time.
        vec![
            "test --locked --workspace --exclude polity --lib --bins --tests",
            "test --locked --package polity --lib --bins",
            "test --locked --package polity --test processes -- --test-threads 1",
        ]
    };
    let mut build = steps.cargo("test --locked --workspace --lib --bins --tests --no-run");
    steps.run("build of the tests", &mut build)?;
    let tests = |steps: &mut Steps| {
        for command in commands {
            let mut tests = steps.cargo(command);
            steps.run("tests", tests.envs(environment.clone()))?;
        }
        python_package::test(project, steps, &environment)?;
        web.test(project, steps, &environment)
    };
    // Tests of whole nodes often wait for timeouts and disks, and the checks use that time.
    steps.side_by_side(tests, |steps| check::sources(project, steps))?;
    let mut examples = steps.cargo("test --locked --workspace --doc --quiet");
    steps.run("examples in the documentation", &mut examples)
}
