//! The command `python`: builds the users' interpreter, with numpy and pandas, compiles it ahead,
//! and tests it.

use crate::{
    debug_build,
    project::Project,
    python_package,
    small_interpreters::{self, JAVASCRIPT},
    steps::{Steps, succeeds},
    wheels,
};
use anyhow::{Context as _, bail, ensure};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
};

const USAGE: &str = "usage: cargo xtask python [--test | --released | --suites [OPTION]…]";
/// The name and the CID of a version. The build is reproducible.
type Version = (&'static str, &'static str);
const CURRENT: Version =
    ("python", include_str!("../../python/interpreter/python.cid").trim_ascii());
/// The latest comes first.
const RELEASED: [Version; 3] = [
    ("python@7dd813f", include_str!("../../python/interpreter/released/7dd813f.cid").trim_ascii()),
    ("python@74de154", include_str!("../../python/interpreter/released/74de154.cid").trim_ascii()),
    ("python@f90a517", include_str!("../../python/interpreter/released/f90a517.cid").trim_ascii()),
];
/// The publisher's own runner for the unchanged interpreter needs this.
const WASMTIME: &str = "wasmtime==49.0.0";

pub(crate) fn run(project: &Project, steps: &mut Steps, args: &[String]) -> anyhow::Result<()> {
    match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => {
            let maker = build_maker(project, steps)?;
            install(project, steps, &maker, CURRENT)?;
            let javascript = small_interpreters::fetch(project, steps)?.join(JAVASCRIPT);
            copy(&javascript, &project.interpreters().join("javascript.wasm"))
        }
        ["--released"] => {
            let maker = build_maker(project, steps)?;
            for (version, pinned) in RELEASED {
                let Made { path, cid } = make(project, steps, &maker, version)?;
                ensure!(cid == pinned, "{version} is {cid}, so its receipts cannot rerun");
                fs::remove_file(path)?;
            }
            Ok(())
        }
        ["--suites", ..] => compare_suites(project, steps, &args[1..]),
        _ => bail!(USAGE),
    }
}

/// Builds the interpreters for the debug build of `polity`, unless the target directory has them for
/// this engine: the current one, and those of 0.3.0 and 0.2.1, whose receipts the tests rerun.
pub(crate) fn install_if_outdated(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    debug_build::example(project, steps, "script")?;
    let (released, released_cid) = RELEASED[0];
    if !program(project, released).is_file() && runs(project, steps, released_cid) {
        // The target directory is from before the release.
        for ending in ["aot", "wasm"] {
            let path = |version| program(project, version).with_extension(ending);
            fs::rename(path(CURRENT.0), path(released)).context("the earlier interpreter")?;
        }
    }
    for (version, cid) in [CURRENT, RELEASED[0], RELEASED[1]] {
        if !(program(project, version).is_file() && runs(project, steps, cid)) {
            let maker = debug_build::example(project, steps, "interpreter")?;
            install(project, steps, &maker, (version, cid))?;
        }
    }
    Ok(())
}

fn program(project: &Project, version: &str) -> PathBuf {
    project.interpreters().join(format!("{version}.wasm"))
}

/// Whether this engine finds an interpreter compiled ahead.
fn runs(project: &Project, steps: &Steps, cid: &str) -> bool {
    let [runner, arguments @ ..] = script_runner(project, cid);
    let (inputs, bytes_and_fuel) = (project.root.join("python/suites"), (1 << 30).to_string());
    let mut trial = steps.command(runner);
    trial.args(arguments).args([&bytes_and_fuel; 2]).arg(inputs).args(["-c", "pass"]);
    succeeds(trial.stdin(Stdio::null()))
}

/// The command that runs a script without a node. The caller appends the limits.
fn script_runner(project: &Project, cid: &str) -> [PathBuf; 3] {
    // The runner finds the installed files from any path beside `polity`.
    let beside_polity = project.target.join("debug/xtask");
    [project.target.join("debug/examples/script"), beside_polity, cid.into()]
}

/// An optimised build of the program that makes and compiles interpreters.
fn build_maker(project: &Project, steps: &mut Steps) -> anyhow::Result<PathBuf> {
    let line = "build --locked --release --package execution --example interpreter";
    steps.run("the engine", &mut steps.cargo(line))?;
    Ok(project.target.join("release/examples/interpreter"))
}

/// Puts the interpreter where the programs of this target directory look for it.
fn install(
    project: &Project,
    steps: &mut Steps,
    maker: &Path,
    (version, cid): Version,
) -> anyhow::Result<()> {
    let made = make(project, steps, maker, version)?;
    ensure!(
        made.cid == cid,
        "{version} is {}, but should be {cid} on every machine. If you changed the current \
         interpreter on purpose, write the new CID into python/interpreter/python.cid",
        made.cid
    );
    let program = program(project, version);
    fs::rename(&made.path, &program).with_context(|| program.display().to_string())?;
    let mut package = steps.command(maker);
    package.arg("package").arg(&program).arg(program.with_extension("aot"));
    steps.run("the interpreter, compiled ahead (some minutes)", &mut package)
}

struct Made {
    path: PathBuf,
    cid: String,
}

fn make(project: &Project, steps: &mut Steps, maker: &Path, version: &str) -> anyhow::Result<Made> {
    let parts = project.target.join("python");
    let files = ["python.wasm", "python-stdlib.zip"];
    wheels::fetch_once(project, steps, &parts, "python.txt", &files)?;
    fs::create_dir_all(project.interpreters())?;
    let path = project.interpreters().join("python.made");
    let mut make = steps.command(maker);
    let cid = steps.output(
        "the interpreter (some minutes)",
        make.args(["make", version]).arg(parts).arg(&path),
    )?;
    Ok(Made { path, cid: cid.trim().into() })
}

/// Runs the libraries' own tests in this interpreter and in the published one.
fn compare_suites(project: &Project, steps: &mut Steps, options: &[String]) -> anyhow::Result<()> {
    install_if_outdated(project, steps)?;
    let directory = project.target.join("python-suites");
    let package = include_str!("../../python/interpreter/python.txt").split(' ').next();
    let requirements = format!("{}\n{WASMTIME}\n", package.unwrap_or_default());
    let tools = python_package::environment(steps, &directory.join("tools"), &requirements)?;
    let mut compare = steps.command(tools.join("python"));
    compare.args(["-B", "python/suites/compare.py"]).args(options);
    compare
        .arg("--directory")
        .arg(&directory)
        .arg("--runner")
        .args(script_runner(project, CURRENT.1));
    steps.run("the libraries' own tests", &mut compare)
}

/// Replaces a file atomically, because nodes may be reading it.
pub(crate) fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    let draft = to.with_extension("new");
    fs::copy(from, &draft).with_context(|| draft.display().to_string())?;
    fs::rename(&draft, to).with_context(|| to.display().to_string())
}
