//! A command that the operator's rules permit, and the two ways to run it.

use crate::{
    Error, NativeRuntime, ProgramRule, error::shown, location::WantedPath, snapshot::Snapshot,
    write_back::write_back,
};
use concurrency::blocking;
use protocol::port::{PreparedProgram, RunRequest, RunResult};
use std::{collections::BTreeSet, env, mem, path::PathBuf};

/// What one command may touch. Only [`crate::AccessRules::allow`] makes one.
#[derive(Debug)]
pub struct Allowed {
    pub(crate) read: Vec<WantedPath>,
    pub(crate) write: Vec<WantedPath>,
    pub(crate) devices: Vec<WantedPath>,
    pub(crate) env: BTreeSet<String>,
    pub(crate) program: Option<AllowedProgram>,
    pub(crate) data_dir: PathBuf,
}

#[derive(Debug)]
pub(crate) struct AllowedProgram {
    pub(crate) rule: ProgramRule,
    pub(crate) sha256: [u8; 32],
    /// The arguments of the command.
    pub(crate) args: Vec<String>,
    pub(crate) unconfined: bool,
}

impl Allowed {
    /// The digest that the operator gave for the command's native program, if it has one.
    pub fn program_sha256(&self) -> Option<[u8; 32]> {
        self.program.as_ref().map(|program| program.sha256)
    }

    /// Runs a program on a copy of the allowed files, and writes its changes back if it ends with
    /// exit code 0. Dropping the future stops the program, but not a write that has begun.
    ///
    /// # Errors
    /// [`Error::Refused`] if the files cannot be copied, [`Error::TimedOut`], and [`Error::Failed`] if
    /// the changes cannot be written.
    pub async fn run_sandboxed(
        self,
        program: PreparedProgram,
        mut request: RunRequest,
    ) -> Result<RunResult, Error> {
        request.env.retain(|(name, _)| !self.env.contains(name));
        request.env.extend(self.variables()?);
        let Snapshot { view, originals } = blocking(move || Snapshot::take(&self)).await??;
        let printed = view.printed_until_timeout.clone();
        request.host = Some(view);
        let mut result = program(request).await;
        if let Some((stdout, stderr)) = printed.get().cloned() {
            return Err(Error::TimedOut { stdout, stderr });
        }
        if let RunResult::Done(output) = &mut result {
            let changes = mem::take(&mut output.host_changes);
            if output.end.is_success() && !changes.is_empty() {
                blocking(move || write_back(&originals, changes)).await??;
            }
        }
        Ok(result)
    }

    /// Runs the native program with the arguments that were allowed. Of the request only inputs,
    /// standard input, wall time and output limit count. Dropping the future kills the program.
    ///
    /// # Errors
    /// [`Error::Refused`] if the program did not start, [`Error::TimedOut`], and [`Error::Failed`]
    /// if the node lost track of it or cannot read its results.
    pub async fn run_native(self, request: RunRequest) -> Result<RunResult, Error> {
        let program = self.program.as_ref().ok_or_else(|| {
            Error::Refused("the command names no native program; name one with --native".into())
        })?;
        let (bytes, args) = (program.rule.path.clone().into(), program.args.clone());
        NativeRuntime::new([self]).run_or_explain(RunRequest { bytes, args, ..request }).await
    }

    /// The allowed variables that are set in the node's environment.
    pub(crate) fn variables(&self) -> Result<Vec<(String, String)>, Error> {
        let variable = |name: &String| match env::var(name) {
            Ok(value) => Some(Ok((name.clone(), value))),
            Err(env::VarError::NotPresent) => None,
            Err(env::VarError::NotUnicode(_)) => Some(Err(Error::Refused(format!(
                "the variable {} is not UTF-8; change it in the node's environment",
                shown(name)
            )))),
        };
        self.env.iter().filter_map(variable).collect()
    }
}
