//! Explains R scripts that expect an interactive session.

use super::{
    advice::{Advice, Advisor, MAX_SCRIPT_BYTES, has_extension},
    join, names_in, split,
};
use crate::{text, whole_file};

impl Advisor<'_> {
    /// Explains a failed call of `setwd` whose path cannot be mapped.
    pub(super) fn failed_setwd(&self, printed: &str) -> Option<Advice> {
        let place = self
            .line_with("setwd(")
            .filter(|_| printed.contains("cannot change working directory"))?;
        Some(Advice::plain(format!(
            "{place} changes to a directory that does not exist. Remove that call, and record from \
             the directory that it means."
        )))
    }

    /// For an R script that needs the objects of an earlier one.
    pub(super) fn shared_session(&self, printed: &str) -> Option<Advice> {
        let [program, script] = &self.spec.command[..] else { return None };
        let name = [("object '", "' not found"), ("could not find function \"", "\"")]
            .iter()
            .find_map(|(before, after)| Some(printed.rsplit_once(before)?.1.split_once(after)?.0))
            .filter(|_| program == "Rscript")?;
        let (dir, own) = split(script);
        let folder = self.project.root.join(&self.spec.working_dir).join(dir);
        let mut siblings = names_in(&folder).ok()?;
        siblings.retain(|other| other != own && has_extension(other, "r"));
        siblings.sort();
        let code_of = |other: &String| {
            let code = whole_file::read_bounded(&folder.join(other), MAX_SCRIPT_BYTES);
            String::from_utf8_lossy(&code.unwrap_or_default()).into_owned()
        };
        let mut with_pipe =
            ["dplyr", "tidyverse", "magrittr"].map(|it| format!("library({it})")).into_iter();
        let is_in_sibling =
            |call: &String| siblings.iter().any(|other| code_of(other).contains(call));
        if let Some(call) = with_pipe.find(|call| name == "%>%" && is_in_sibling(call)) {
            return Some(Advice::plain(format!(
                "The script uses %>%, but only its neighbours call {call}. Load that first:\n  {}",
                record_in_r(&format!("{call}; {}", source_call(script)))
            )));
        }
        let defines = |other: &&String| {
            code_of(other).lines().any(|line| {
                let rest = line.strip_prefix(name).unwrap_or_default().trim_start();
                rest.starts_with("<-") || rest.starts_with('=')
            })
        };
        let other = join(dir, siblings.iter().find(defines)?);
        Some(Advice::plain(format!(
            "{} defines {}. Record both scripts in one session of R:\n  {}",
            text::escape(&other),
            text::escape(name),
            record_in_r(&[&other, script].map(|path| source_call(path)).join("; "))
        )))
    }
}

/// Without `print.eval`, R would draw no plot of ggplot2.
pub(super) fn source_call(script: &str) -> String {
    format!("source({script:?}, print.eval = TRUE)")
}

pub(super) fn record_in_r(code: &str) -> String {
    format!("polity record -- Rscript -e {}", text::shell_quote(code))
}
