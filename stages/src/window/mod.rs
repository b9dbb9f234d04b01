//! The stage `window`: values for each key over spans of event time.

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
};
use panes::{Grid, Panes};
use sessions::Sessions;

pub(crate) const OPTIONS: &[&str] =
    &["size", "slide", "offset", "gap", "lateness", "compute", "by"];

/// The sliding windows that one line may be in.
const OVERLAP: i64 = 100_000;

/// Computes and writes the results of windows.
struct Results {
    key_fields: KeyFields,
    computations: Computations,
}

pub(crate) fn build(
    options: &mut Options,
    inputs: &mut Inputs,
    _: Step,
) -> Result<Box<dyn Stage>, Reason> {
    let computations = Computations::new(options, inputs)?;
    let results = |key_fields: &KeyFields| {
        let names: Vec<_> = computations.names().chain(["start", "end", "update"]).collect();
        key_fields.check_names(&names)?;
        Ok::<_, Reason>(Results { key_fields: key_fields.clone(), computations })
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
    let size_ms = options.positive_duration_ms("size")?.ok_or_else(|| {
        options.missing("size", "the length of a window, such as 1m; or gap for sessions")
    })?;
    let slide_ms = options.positive_duration_ms("slide")?.unwrap_or(size_ms);
    if slide_ms > size_ms || size_ms / slide_ms > OVERLAP {
        return Err(format!("the option slide must be between size and 1/{OVERLAP} of it"));
    }
    let offset_ms = options.duration_ms("offset")?.unwrap_or(0);
    for (name, ms) in [("size", size_ms), ("slide", slide_ms), ("offset", offset_ms)] {
        options.pin_duration(name, ms);
    }
    event_time::build(options, inputs, size_ms, |key_fields| {
        Ok(Panes::new(results(key_fields)?, Grid { size_ms, slide_ms, offset_ms }, lateness_ms))
    })
}

impl Results {
    /// `span` comes from [`crate::time::span_members`].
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
