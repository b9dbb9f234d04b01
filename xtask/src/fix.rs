//! The command `fix`: corrects generated code, formatting, and lints that clippy can correct.

use crate::{check, guests, project::Project, steps::Steps};

/// Corrects the workspace, the guests and the fuzz target.
pub(crate) fn run(project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
    steps.run("the gRPC code", &mut check::grpc_generator(steps, "run"))?;
    let mut lint =
        steps.cargo("clippy --fix --allow-dirty --allow-staged --workspace --all-targets");
    steps.run("lints", &mut lint)?;
    let mut format = steps.cargo("fmt --all");
    steps.run("formatting", &mut format)?;
    for guest in guests::rust_crates(project)? {
        let mut lint = steps.cargo_in(
            &guest,
            &guests::build_directory(project),
            "clippy --fix --allow-dirty --allow-staged --all-targets",
        );
        steps.run("lints of a guest", &mut lint)?;
        let mut format = steps.cargo("fmt");
        steps.run("formatting of a guest", format.current_dir(&guest))?;
    }
    let mut format = steps.cargo("fmt --all");
    steps
        .run("formatting of the model programs", format.current_dir(project.root.join("models")))?;
    let mut format = steps.cargo("fmt");
    steps.run("formatting of the fuzz target", format.current_dir(project.root.join("fuzz")))
}
