//! The stage `window`: values for each key over spans of event time.

mod grid;
mod panes;
mod sessions;

use crate::{
    Reason, Stage, Step,
    compute::{Computations, Group},
    event_time,
    inputs::Inputs,
    key::KeyFields,
    options::Options,
    output::Output,
    time,
    zone::Zone,
};
use grid::Grid;
use panes::Panes;
use sessions::Sessions;
use std::rc::Rc;

pub(crate) const OPTIONS: &[&str] =
    &["size", "slide", "offset", "gap", "lateness", "compute", "by"];

/// Computes and writes the results of windows.
struct Results {
    key_fields: KeyFields,
    computations: Computations,
    zone: Option<Rc<Zone>>,
}

pub(crate) fn build(
    options: &mut Options,
    inputs: &mut Inputs,
    _: Step,
) -> Result<Box<dyn Stage>, Reason> {
    let computations = Computations::new(options, inputs)?;
    let zone = inputs.zone.clone();
    let results = |key_fields: &KeyFields| {
        let names: Vec<_> = computations.names().chain(["start", "end", "update"]).collect();
        key_fields.check_names(&names)?;
        Ok::<_, Reason>(Results { key_fields: key_fields.clone(), computations, zone })
    };
    let lateness_ms = options.duration_ms("lateness")?.unwrap_or(0);
    options.pin_duration("lateness", lateness_ms);
    if let Some(gap_ms) = options.positive_duration_ms("gap")? {
        options.refuse_beside("gap", &["size", "slide", "offset"])?;
        options.pin_duration("gap", gap_ms);
        return event_time::build(options, inputs, gap_ms, |key_fields| {
            Ok(Sessions::new(results(key_fields)?, gap_ms, lateness_ms))
        });
    }
    let grid = Grid::new(options, inputs.zone.clone())?;
    event_time::build(options, inputs, grid.approximate_size_ms(), |key_fields| {
        Ok(Panes::new(results(key_fields)?, grid, lateness_ms))
    })
}

impl Results {
    fn span(&self, start: i64, end: i64) -> String {
        time::span_members(start, end, self.zone.as_deref())
    }

    /// `span` comes from [`Self::span`].
    fn write(&self, out: &mut Output, key: &str, span: &str, group: &Group, is_update: bool) {
        out.lines.push('{');
        self.key_fields.write(&mut out.lines, key, group.quoted);
        out.lines.push_str(span);
        self.computations.write(&mut out.lines, group);
        if is_update {
            out.lines.push_str("\"update\":true");
        }
        out.end_object();
    }
}
