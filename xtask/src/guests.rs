//! Builds and tests the programs in `examples/guests`.

use crate::{
    c_compiler::CCompiler,
    guest_tools,
    included::{EXTENSIONS, STAGES},
    project::Project,
    setup,
    steps::Steps,
};
use anyhow::Context as _;
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The command `guests`: installs the tools, builds the guests, and prints their directory.
pub(crate) fn run(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    setup::targets(project, steps)?;
    build(project, steps)?;
    println!("{}", project.guests().display());
    Ok(())
}

/// Builds all guests, and installs the compilers that the manual's examples use.
pub(crate) fn build(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    let compiler = CCompiler::find_or_install(project, steps)?;
    build_rust(project, steps)?;
    build_c(project, steps, &compiler)?;
    guest_tools::set_up(project, steps, &compiler)
}

/// Builds the Rust guests, each as a module and, as `NAME-component`, as a component.
pub(crate) fn build_rust(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    for source in rust_sources(project)? {
        build_crate(
            project,
            steps,
            &source,
            &[("", "wasm32-wasip1"), ("-component", "wasm32-wasip2")],
        )?;
    }
    Ok(())
}

/// Builds a Rust guest for each of the targets, each given with the suffix of its file name.
fn build_crate(
    project: &Project,
    steps: &mut Steps,
    source: &Path,
    targets: &[(&str, &str)],
) -> anyhow::Result<()> {
    let name = name_of(source)?;
    let directory = build_directory(project);
    let mut build = steps.cargo_in(source, &directory, "build --quiet --locked --release");
    build.args(targets.iter().flat_map(|(_, target)| ["--target", target]));
    steps.run(&format!("guest {name}"), &mut build)?;
    for (ending, target) in targets {
        let built = directory.join(format!("{target}/release/{name}.wasm"));
        install(project, &format!("{name}{ending}"), &built)?;
    }
    Ok(())
}

/// Builds the C guests. Each is a single file `NAME/NAME.c`.
pub(crate) fn build_c(
    project: &Project,
    steps: &mut Steps,
    compiler: &CCompiler,
) -> anyhow::Result<()> {
    for directory in sources(project)? {
        let name = name_of(&directory)?;
        let source = directory.join(format!("{name}.c"));
        if source.is_file() {
            let built = build_directory(project).join(format!("{name}.wasm"));
            let mut compile = compiler.command(steps, &source, &built);
            steps.run(&format!("guest {name}"), &mut compile)?;
            install(project, name, &built)?;
        }
    }
    Ok(())
}

/// Runs the tests of the guests and of the ready-made stages, as native programs.
pub(crate) fn test(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    for source in rust_sources(project)? {
        let title = format!("tests of guest {}", name_of(&source)?);
        let mut test =
            steps.cargo_in(&source, &build_directory(project), "test --quiet --locked --release");
        steps.check(&title, &mut test);
    }
    // Without optimisation they build faster, and an overflow is a failure.
    let source = project.root.join(STAGES.directory);
    let mut test = steps.cargo_in(&source, &build_directory(project), "test --quiet --locked");
    steps.run("tests of the stages", &mut test)
}

/// The directories of all Rust crates that become WASI programs, or parts of one.
pub(crate) fn rust_crates(project: &Project) -> anyhow::Result<Vec<PathBuf>> {
    let mut crates = rust_sources(project)?;
    crates.extend(EXTENSIONS.iter().chain([&STAGES]).map(|it| project.root.join(it.directory)));
    Ok(crates)
}

/// The directories of the guests that are Rust crates.
fn rust_sources(project: &Project) -> anyhow::Result<Vec<PathBuf>> {
    Ok(sources(project)?.into_iter().filter(|path| path.join("Cargo.toml").is_file()).collect())
}

/// The target directory of the guests. In the workspace's own one, cargo would wait for the lock.
pub(crate) fn build_directory(project: &Project) -> PathBuf {
    project.target.join("guests-build")
}

fn sources(project: &Project) -> anyhow::Result<Vec<PathBuf>> {
    let directory = project.guest_sources();
    let mut found = Vec::new();
    for entry in fs::read_dir(&directory).with_context(|| directory.display().to_string())? {
        let path = entry?.path();
        if path.is_dir() {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

fn name_of(source: &Path) -> anyhow::Result<&str> {
    source.file_name().and_then(|name| name.to_str()).context("a guest's name is not UTF-8")
}

/// Copies a built guest to the directory of guests, and renames it at the end, so that no test
/// reads an incomplete file.
fn install(project: &Project, name: &str, built: &Path) -> anyhow::Result<()> {
    let directory = project.guests();
    fs::create_dir_all(&directory).with_context(|| directory.display().to_string())?;
    let partial = directory.join(format!(".{name}.partial"));
    fs::copy(built, &partial).with_context(|| built.display().to_string())?;
    fs::rename(&partial, directory.join(format!("{name}.wasm")))?;
    Ok(())
}
