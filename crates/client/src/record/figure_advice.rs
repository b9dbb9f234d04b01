//! Warns of figures that a step loses or redraws.

use super::{
    advice::{Advice, Advisor, FIGURE_EXTENSIONS, has_extension},
    r_advice::{record_in_r, source_call},
    split,
};
use crate::text;
use std::path::Path;

/// R draws into `Rplots.pdf` or a numbered file beside it, if a script names none.
pub(super) fn is_default_plot(path: &str) -> bool {
    let stem = path.strip_suffix(".pdf").unwrap_or_default();
    stem.trim_end_matches(|c: char| c.is_ascii_digit()).ends_with("Rplots")
}

impl Advisor<'_> {
    /// Advises a script whose plots go into the file of another step.
    pub fn on_shared_plot(&self) -> Option<Advice> {
        let is_shared = |path: &&String| {
            is_default_plot(path) && self.steps.other_producer(self.spec, path).is_some()
        };
        let path = self.run.files.keys().filter(is_shared).find(|path| self.spec.is_log(path))?;
        let fact = format!(
            "Its plots in {} are not kept, because another step writes that file.",
            text::escape(path)
        );
        Some(Advice::plain(match &self.spec.command[..] {
            [program, script] if program == "Rscript" => {
                let own = Path::new(split(script).1).with_extension("pdf");
                let code = format!("pdf({own:?}); {}", source_call(script));
                format!("{fact} To give them their own:\n  {}", record_in_r(&code))
            }
            _ => format!("{fact} To keep them, let it open a file with pdf()."),
        }))
    }

    /// Asks the author to look at the figures that a first recording replaces, or that were
    /// meant for a window.
    pub fn on_redrawn_figures(&self) -> Option<Advice> {
        let mut figures = self.run.results(self.spec);
        figures.retain(|path| {
            has_extension(path, FIGURE_EXTENSIONS)
                && (self.project.root.join(path).exists() || is_default_plot(path))
                && !self.steps.all.iter().any(|step| step.results.contains_key(*path))
        });
        (!figures.is_empty()).then(|| {
            Advice::plain(format!(
                "Look at {}. The box has no display, and its fonts and packages may differ from \
                 yours, so labels can move or be cut off.",
                super::named(figures)
            ))
        })
    }
}
