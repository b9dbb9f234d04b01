//! `polity job select-inputs`: gives the Python package the rules of `polity run` for inputs that
//! are results. It reads pairs of a selection and its paths as JSON from stdin.

use crate::{context::Context, ordering::input_options::InputOptions};
use client::{
    exit::Exit,
    failure::Failure,
    job::earlier_results::{EarlierResults, Selection},
};
use serde_json::json;
use std::{
    io::{self, Read},
    path::PathBuf,
};

const MAX_REQUEST_BYTES: u64 = 1 << 30;

pub(super) fn run(options: InputOptions, context: &Context<'_>) -> Result<Exit, Failure> {
    let groups: Vec<(Selection, Vec<PathBuf>)> =
        serde_json::from_reader(io::stdin().lock().take(MAX_REQUEST_BYTES))
            .map_err(|error| Failure::usage(format!("the list of inputs is invalid: {error}")))?;
    let mut earlier = EarlierResults::new(options.policy(None));
    let selected: Result<Vec<_>, _> =
        groups.into_iter().map(|(selection, paths)| earlier.select(&selection, paths)).collect();
    let answer = json!({ "groups": selected?, "notes": earlier.into_notes() });
    context.out.data(&answer, || format!("{answer}\n"))?;
    Ok(Exit::Success)
}
