//! Checks published models, and converts them into the files that the model programs read.

mod cost;
mod error;
mod llama;
mod onnx;
mod source;

pub use cost::{Cost, cost};
pub use error::Error;
pub use llama::FAMILIES as LANGUAGE_FAMILIES;
use model_format::{Manifest, Precision, Purpose};
pub use onnx::file_names as onnx_file_names;
use std::{fs, path::Path};

/// The user's choices. `None` keeps the model's own setting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    pub precision: Option<Precision>,
    pub purpose: Option<Purpose>,
}

/// Converts a folder, a `.gguf` or an `.onnx` file into files in `out_dir`, and reports the progress
/// in permille. The caller fills in the manifest's `files` and `revision`, and writes it.
pub fn import(
    source: &Path,
    settings: &Settings,
    out_dir: &Path,
    on_progress: &dyn Fn(u16),
) -> Result<Manifest, Error> {
    let import = if is_onnx(source)? { onnx::import } else { llama::import };
    fs::create_dir_all(out_dir).map_err(Error::io(out_dir))?;
    import(source, settings, out_dir, on_progress)
}

fn is_onnx(path: &Path) -> Result<bool, Error> {
    if !path.is_dir() {
        source::open(path)?;
        return Ok(source::has_extension(path, "onnx"));
    }
    // Language models often come with an ONNX export, which the ONNX program cannot generate with.
    let config = source::read_json(&path.join("config.json"))?;
    if llama::is_known(&config) && !source::list(path, &["safetensors"])?.is_empty() {
        return Ok(false);
    }
    Ok(path.join("onnx").is_dir() || !source::list(path, &["onnx"])?.is_empty())
}
