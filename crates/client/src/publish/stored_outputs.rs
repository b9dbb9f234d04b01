//! Removes the stored outputs from a notebook. Nobody signs them, but readers take them for results.

use crate::{Failure, text, whole_file};
use offline::notebook::FILE_BYTES;
use serde_json::{Value, json};
use std::path::Path;

/// The notebook without outputs. `None` if it has none.
pub(super) fn strip(path: &Path) -> Result<Option<Vec<u8>>, Failure> {
    let bytes = whole_file::read_bounded(path, FILE_BYTES);
    let bytes = bytes.map_err(|error| Failure::file(path, &error))?;
    let parsed = String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').parse::<Value>();
    let mut notebook = parsed.map_err(|error| {
        Failure::usage(format!("the outputs of {} cannot be removed: {error}", text::path(path)))
            .next("clear them in Jupyter, and save the notebook")
    })?;
    let mut is_changed = strip_cells(&mut notebook);
    // Format 3 has its cells here.
    for sheet in items(&mut notebook, "worksheets") {
        is_changed |= strip_cells(sheet);
    }
    if let Some(Value::Object(metadata)) = notebook.get_mut("metadata") {
        is_changed |= metadata.remove("widgets").is_some();
    }
    Ok(is_changed.then(|| format!("{notebook:#}\n").into_bytes()))
}

/// Returns whether a cell had outputs.
fn strip_cells(parent: &mut Value) -> bool {
    let mut is_changed = false;
    for outputs in items(parent, "cells").filter_map(|cell| cell.get_mut("outputs")) {
        is_changed |= *outputs != json!([]);
        *outputs = json!([]);
    }
    is_changed
}

fn items<'a>(parent: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> {
    parent.get_mut(key).and_then(Value::as_array_mut).into_iter().flatten()
}
