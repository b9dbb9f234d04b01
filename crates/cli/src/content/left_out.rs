//! Reports the blocks that the import or export of a CAR file left out.

use crate::terminal::out::Out;
use client::{exit::Exit, text};
use objects::LeftOut;

/// Reports blocks that a CAR file lacks, or that the node cannot keep, and returns the exit code.
pub(crate) fn report(left_out: &LeftOut, out: Out) -> Exit {
    let Some(first) = &left_out.first else { return Exit::Success };
    let blocks = text::plural(left_out.count as usize, "block");
    out.print_message(format!(
        "{blocks} left out, because their codec or hash is not supported here; the first is {first}"
    ));
    Exit::Unverified
}
