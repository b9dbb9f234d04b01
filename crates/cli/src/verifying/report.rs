//! Ends a check: prints its last line, and writes the page that repeats it in a browser.

use crate::terminal::out::{Out, Tone};
use client::{exit::Exit, failure::Failure, text};
use std::path::Path;

pub(crate) fn print_headline(exit: Exit, caveats: &[String], out: Out) {
    out.print_message(match exit {
        Exit::Success if caveats.is_empty() => out.paint(Tone::Good, "OK"),
        Exit::Success => format!("{}, but {}", out.paint(Tone::Warn, "OK"), caveats.join("; ")),
        Exit::Unpinned => {
            "The checks succeeded, but you must name the network that you trust: --genesis HASH"
                .into()
        }
        Exit::NotComparable => {
            "The checks succeeded, but the tasks that ran again cannot be compared".into()
        }
        _ => out.paint(Tone::Bad, "FAIL"),
    });
}

/// Writes `verify.html` into a directory, and says so.
pub(crate) fn write_page(dir: &Path, out: Out) -> Result<(), Failure> {
    let path = client::page::write(dir)?;
    out.print_message(format!("To verify in a browser, open {}", text::path(&path)));
    Ok(())
}
