//! The command `check`: formatting, lints and project rules. It changes no source file.

use crate::{debug_build, guests, models, project::Project, setup, steps::Steps};
use std::process::Command;

/// Value crates and state machines, which must build without an operating system (ARCHITECTURE.md,
/// "Rules").
const PURE: [&str; 6] = ["identity", "objects", "protocol", "api", "ledger", "work"];

/// Runs all checks.
pub(crate) fn run(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    setup::targets(project, steps)?;
    lint(project, steps);
    let mut rules = debug_build::cargo(steps, "test --quiet --package xtask --test rules");
    steps.check("project rules", &mut rules);
    Ok(())
}

/// The lints, and the tests outside the workspace's test programs.
pub(crate) fn for_system_tests(project: &Project, steps: &mut Steps) {
    lint(project, steps);
    steps.attempt(|steps| guests::test(project, steps));
    let mut examples = debug_build::cargo(steps, "test --workspace --doc --quiet");
    steps.check("examples in the documentation", &mut examples);
}

fn lint(project: &Project, steps: &mut Steps) {
    let mut format = steps.cargo("fmt --all --check");
    steps.check("formatting (to correct it: cargo xtask fix)", &mut format);
    steps.attempt(|steps| lint_guests(project, steps));
    steps.attempt(|steps| models::check(project, steps));
    lint_fuzz_target(project, steps);
    steps.check("the gRPC code", grpc_generator(steps, "run").arg("--check"));
    steps.check("lints of the gRPC generator", grpc_generator(steps, "clippy").arg("-Dwarnings"));
    let mut pure = debug_build::cargo(steps, "check --quiet --target wasm32-unknown-unknown");
    pure.args(PURE.iter().flat_map(|name| ["--package", name]));
    steps.check("value crates and state machines for wasm32-unknown-unknown", &mut pure);
    steps.attempt(lints_and_links);
}

/// A command of cargo for `xtask/examples/grpc.rs`.
pub(crate) fn grpc_generator(steps: &Steps, verb: &str) -> Command {
    steps.cargo(&format!("{verb} --quiet --locked -p xtask --features grpc --example grpc --"))
}

fn lint_guests(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    for guest in guests::rust_crates(project)? {
        let mut format = steps.cargo("fmt --check");
        steps.check("formatting of a guest", format.current_dir(&guest));
        let mut lint = steps.cargo_in(
            &guest,
            &guests::build_directory(project),
            "clippy --quiet --locked --all-targets",
        );
        steps.check("lints of a guest", lint.args(["--", "-D", "warnings"]));
    }
    Ok(())
}

/// With `--keep-going`, a deadline could cut cargo off before it reports an earlier failure.
fn lints_and_links(steps: &mut Steps) -> anyhow::Result<()> {
    let mut lint = debug_build::cargo(steps, "clippy --quiet --workspace --all-targets");
    steps.check("lints", lint.args(["--", "-Dwarnings"]));
    // `cargo doc` reuses the results of the lints if features and variables are the same.
    // `--examples` gives the same features. The two variables are internal to `cargo clippy`, and
    // the second repeats its arguments. If they differ, cargo only checks the crates again.
    let mut links = debug_build::cargo(steps, "doc --quiet --workspace --lib --bins --examples");
    links.args(["--no-deps", "--document-private-items"]);
    links.env("RUSTC_WORKSPACE_WRAPPER", setup::sysroot(steps)?.join("bin/clippy-driver"));
    links.env("CLIPPY_ARGS", "-Dwarnings__CLIPPY_HACKERY__");
    // The documentation is for people who read the sources, so links to private items are allowed.
    links.env("RUSTDOCFLAGS", "-D warnings -A rustdoc::private_intra_doc_links");
    steps.run("links in the documentation", &mut links)
}

/// Checks formatting and lints of the fuzz target, which is outside of the workspace.
fn lint_fuzz_target(project: &Project, steps: &mut Steps) {
    let directory = project.root.join("fuzz");
    let mut format = steps.cargo("fmt --check");
    steps.check("formatting of the fuzz target", format.current_dir(&directory));
    let mut lint = steps.cargo_in(
        &directory,
        &project.target.join("fuzz-build"),
        "clippy --quiet --locked --bin decoder --example seeds",
    );
    // Clippy links nothing, so the fuzzer's C++ library is not needed. With this variable its build
    // script does not build it.
    lint.env("CUSTOM_LIBFUZZER_PATH", "/nonexistent/libfuzzer.a").args(["--", "-D", "warnings"]);
    steps.check("lints of the fuzz target", &mut lint);
}
