//! The tools that Rust tests need besides their own program.

use crate::{
    c_compiler::CCompiler, grpc_clients, guest_tools, guests, helia, models, project::Project,
    python_package, small_interpreters, steps::Steps, test_tools,
};
use std::path::PathBuf;

/// Variables that tell the tests where their tools are.
pub(super) type Environment = Vec<(&'static str, PathBuf)>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tool {
    Namespaces,
    /// Mosquitto, nginx, PostgreSQL, and what builds and runs boxes.
    Servers,
    S3Server,
    /// The example programs, and the compilers that the pages in `docs/guests` use.
    Guests,
    Helia,
    Grpcio,
    /// Debian has none, so only the tests of `--peers` use it.
    Grpcurl,
    /// The Python that runs the client of edge devices.
    PythonTools,
    /// The small CPython and QuickJS-ng.
    Interpreters,
    /// The programs that run models.
    Models,
}

impl Tool {
    /// What a run without options needs.
    pub(super) const ALL: [Self; 9] = [
        Self::Namespaces,
        Self::Servers,
        Self::S3Server,
        Self::Guests,
        Self::Helia,
        Self::Grpcio,
        Self::PythonTools,
        Self::Interpreters,
        Self::Models,
    ];
}

/// Installs or builds the tools that are missing.
pub(super) fn set_up(
    project: &Project,
    steps: &mut Steps,
    tools: impl IntoIterator<Item = Tool>,
) -> anyhow::Result<Environment> {
    let mut environment = vec![
        ("POLITY_GUESTS", project.guests()),
        ("POLITY_HELIA", project.helia()),
        ("HF_HUB_CACHE", project.hub_cache()),
    ];
    for tool in tools {
        match tool {
            Tool::Namespaces => test_tools::find_or_install(steps)?,
            Tool::Servers => test_tools::find_or_install_servers(steps)?,
            Tool::S3Server => test_tools::install_s3_server(project, steps)?,
            Tool::Guests => {
                let compiler = CCompiler::find_or_install(project, steps)?;
                guests::build_rust(project, steps)?;
                guests::build_c(project, steps, &compiler)?;
                guest_tools::set_up(project, steps, &compiler)?;
            }
            Tool::Grpcio => grpc_clients::install_grpcio(project, steps)?,
            Tool::Grpcurl => grpc_clients::install_grpcurl(project, steps)?,
            Tool::Helia => helia::set_up(project, steps)?,
            Tool::Models => drop(models::build(project, steps)?),
            Tool::PythonTools => drop(python_package::install(project, steps)?),
            Tool::Interpreters => environment.extend(small_interpreters::set_up(project, steps)?),
        }
    }
    Ok(environment)
}
