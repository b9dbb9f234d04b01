//! The command `check`: formatting, lints and project rules. It changes no source file.

use crate::{guests, models, project::Project, setup, steps::Steps};

/// Value crates and state machines, which must build without an operating system (ARCHITECTURE.md,
/// "Rules").
const PURE: [&str; 6] = ["identity", "objects", "protocol", "api", "ledger", "work"];

/// Runs all checks.
pub(crate) fn run(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    setup::targets(project, steps)?;
    formatting(steps)?;
    guests_and_pure_crates(project, steps)?;
    lints_and_links(steps)?;
    let mut rules = steps.cargo("test --quiet --package xtask --test rules");
    steps.run("project rules", &mut rules)
}

/// Checks the formatting of the workspace, which needs no build.
pub(crate) fn formatting(steps: &mut Steps) -> anyhow::Result<()> {
    let mut format = steps.cargo("fmt --all --check");
    steps.run("formatting (to correct it: cargo xtask fix)", &mut format)
}

/// Checks formatting and lints of the guests and the fuzz target, and that the pure crates build
/// without an operating system.
pub(crate) fn guests_and_pure_crates(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    for guest in guests::rust_crates(project)? {
        let mut format = steps.cargo("fmt --check");
        steps.run("formatting of a guest", format.current_dir(&guest))?;
        let mut lint = steps.cargo_in(
            &guest,
            &guests::build_directory(project),
            "clippy --quiet --locked --all-targets",
        );
        steps.run("lints of a guest", lint.args(["--", "-D", "warnings"]))?;
    }
    models::check(project, steps)?;
    fuzz_target(project, steps)?;
    let mut pure = steps.cargo("check --locked --target wasm32-unknown-unknown");
    pure.args(PURE.iter().flat_map(|name| ["--package", name]));
    steps.run("value crates and state machines for wasm32-unknown-unknown", &mut pure)
}

/// Checks the workspace without building it. `cargo xtask test` does the same while it builds, with
/// `xtask/compile-and-lint`.
fn lints_and_links(steps: &mut Steps) -> anyhow::Result<()> {
    let mut lint = steps.cargo("clippy --locked --workspace --all-targets -- -Dwarnings");
    steps.run("lints", &mut lint)?;
    // `cargo doc` reuses the results of the lints if features and variables are the same.
    // `--examples` gives the same features. The two variables are internal to `cargo clippy`, and
    // the second repeats its arguments. If they differ, cargo only checks the crates again.
    let mut links = steps.cargo("doc --locked --workspace --lib --bins --examples --no-deps");
    links.arg("--document-private-items");
    links.env("RUSTC_WORKSPACE_WRAPPER", setup::sysroot(steps)?.join("bin/clippy-driver"));
    links.env("CLIPPY_ARGS", "-Dwarnings__CLIPPY_HACKERY__");
    // The documentation is for people who read the sources, so links to private items are allowed.
    links.env("RUSTDOCFLAGS", "-D warnings -A rustdoc::private_intra_doc_links");
    steps.run("links in the documentation", &mut links)
}

/// Checks formatting and lints of the fuzz target, which is outside of the workspace.
fn fuzz_target(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    let directory = project.root.join("fuzz");
    let mut format = steps.cargo("fmt --check");
    steps.run("formatting of the fuzz target", format.current_dir(&directory))?;
    let mut lint = steps.cargo_in(
        &directory,
        &project.target.join("fuzz-build"),
        "clippy --quiet --locked --bin decoder --example seeds",
    );
    // Clippy links nothing, so the fuzzer's C++ library is not needed. With this variable its build
    // script does not build it.
    lint.env("CUSTOM_LIBFUZZER_PATH", "/nonexistent/libfuzzer.a").args(["--", "-D", "warnings"]);
    steps.run("lints of the fuzz target", &mut lint)
}
