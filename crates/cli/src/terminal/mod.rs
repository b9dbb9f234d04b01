//! Talks to the user: output, progress, questions, pasted text and Ctrl-C.

pub(crate) mod advice;
pub(crate) mod confirm;
pub(crate) mod interruption;
pub(crate) mod out;
pub(crate) mod pasted;
pub(crate) mod pipes;
pub(crate) mod secret_line;
pub(crate) mod step_display;
