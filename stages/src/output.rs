//! The lines that a step has produced: results, late lines and dead lines.

use crate::json;

/// How much of a dead line is kept. With every byte escaped it still fits into a line of a stream.
const DEAD_BYTES: usize = 2 << 20;

#[derive(Default)]
pub(crate) struct Output {
    pub(crate) lines: String,
    pub(crate) late: String,
    pub(crate) dead: String,
}

impl Output {
    pub(crate) fn pass(&mut self, line: &str) {
        self.lines.extend([line, "\n"]);
    }

    /// Ends an object whose members each end with a comma.
    pub(crate) fn end_object(&mut self) {
        if self.lines.ends_with(',') {
            self.lines.pop();
        }
        self.lines.push_str("}\n");
    }

    pub(crate) fn late(&mut self, line: &str) {
        self.late.extend([line, "\n"]);
    }

    pub(crate) fn dead(&mut self, line: &str, reason: &str) {
        self.dead.push_str("{\"reason\":");
        json::write_text(&mut self.dead, reason);
        self.dead.push_str(",\"line\":");
        json::write_text(&mut self.dead, &line[..line.floor_char_boundary(DEAD_BYTES)]);
        self.dead.push_str(if line.len() > DEAD_BYTES { ",\"truncated\":true}\n" } else { "}\n" });
    }
}
