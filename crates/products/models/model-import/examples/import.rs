//! Converts a model without a node: `import SOURCE OUT_DIR [PRECISION] [PURPOSE]`.
//!
//! The manifest that it writes lists the files without their CIDs. It prints the cost of a short item.

use model_format::{MANIFEST_FILE, ModelFile, Options};
use model_import::Settings;
use std::{error::Error, fs, path::Path, process::ExitCode};

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let Err(error) = run(&args) else { return ExitCode::SUCCESS };
    eprintln!("{error}");
    ExitCode::FAILURE
}

fn run(args: &[String]) -> Result<(), Box<dyn Error>> {
    let [source, out_dir, choices @ ..] = args else {
        return Err("usage: import SOURCE OUT_DIR [PRECISION] [PURPOSE]".into());
    };
    let mut settings = Settings::default();
    for choice in choices {
        match serde_json::from_value(choice.as_str().into()) {
            Ok(purpose) => settings.purpose = purpose,
            Err(_) => settings.precision = serde_json::from_value(choice.as_str().into())?,
        }
    }
    let out_dir = Path::new(out_dir);
    let mut manifest = model_import::import(source.as_ref(), &settings, out_dir, &|_| {})?.manifest;
    for entry in fs::read_dir(out_dir)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name != MANIFEST_FILE {
            let size_bytes = entry.metadata()?.len();
            manifest.files.push(ModelFile { name, cid: String::new(), size_bytes });
        }
    }
    manifest.files.sort_by(|a, b| a.name.cmp(&b.name));
    fs::write(out_dir.join(MANIFEST_FILE), serde_json::to_vec(&manifest)?)?;
    println!("{:?}", model_import::cost(&manifest, &Options::default(), 100));
    Ok(())
}
