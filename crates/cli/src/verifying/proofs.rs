//! Steps that making a proof and checking it share.

use crate::{
    content::bar::{Bar, rate},
    terminal::out::Out,
};
use client::{embargo::OnRead, failure::Failure};
use identity::Digest;
use std::cell::Cell;

pub(crate) fn parse_challenge(text: &str) -> Result<Digest, Failure> {
    text.trim_start_matches('\u{feff}').trim().parse().map_err(|_| {
        Failure::usage("--challenge: a challenge has 52 letters and digits")
            .next("the verifier creates one with: polity proof challenge")
    })
}

/// Shows the progress of `work`, and afterwards how fast it read.
pub(crate) fn with_bar<T>(
    out: Out,
    work: impl FnOnce(OnRead<'_>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let (bar, read_bytes) = (Bar::new(out, None), Cell::new(0));
    let result = work(&|done: u64, all: u64| {
        read_bytes.set(done);
        bar.set(done, Some(all));
    });
    let time = bar.close();
    if result.is_ok() && time.as_secs() > 0 {
        out.print_message(format!("read {}", rate(read_bytes.get(), time)));
    }
    result
}
