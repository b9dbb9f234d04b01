//! The warnings of a stage's program about likely mistakes.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remarks {
    /// The first warning: a line with the message, and maybe one with advice.
    pub warning: Option<String>,
    /// The fields that the program uses and no line has had.
    pub missing_fields: Vec<String>,
}

impl Remarks {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Combines the remarks about two sets of lines.
    #[must_use]
    pub fn merged(mut self, later: Self) -> Self {
        self.missing_fields.retain(|field| later.missing_fields.contains(field));
        Self { warning: self.warning.or(later.warning), ..self }
    }
}
