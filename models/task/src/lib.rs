//! What both model programs do: read the task, answer each item, and report failures.
//!
//! A program's `main` is `run(|task| { /* load the model */ task.answer_each(|item| …) })`.

mod text;

pub use text::decode_text;
pub use tokenizers::{self, Tokenizer};

use model_format::{
    Answer, FORMAT, ITEMS_DIR, MANIFEST_FILE, MODEL_DIR, Manifest, OPTIONS_FILE, Options,
    PREFIX_FORMAT, TOKENIZER_FILE,
};
use serde::de::DeserializeOwned;
use std::{
    fs, io,
    path::{Path, PathBuf},
    process::ExitCode,
};

/// An error is a sentence for the user.
pub type Result<T> = std::result::Result<T, String>;

const IN_DIR: &str = "/in";
const OUT_DIR: &str = "/out";

pub struct Task {
    pub manifest: Manifest,
    pub options: Options,
}

pub struct Item {
    /// The path below the directory of the items.
    pub name: String,
    pub bytes: Vec<u8>,
}

/// Reads the task, runs `program`, and prints its error.
pub fn run(program: impl FnOnce(&Task) -> Result<()>) -> ExitCode {
    match Task::read().and_then(|task| program(&task)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

impl Task {
    fn read() -> Result<Self> {
        let manifest: Manifest = read_json(&model_path(MANIFEST_FILE)?)?;
        if ![FORMAT, PREFIX_FORMAT].contains(&manifest.format) {
            let format = manifest.format;
            return Err(format!("the model has the unknown format {format}; update polity"));
        }
        for file in &manifest.files {
            let (name, expected) = (&file.name, file.size_bytes);
            let path = model_path(name)?;
            let size = fs::metadata(&path).map_err(|error| unreadable(&path, &error))?.len();
            if size != expected {
                return Err(format!(
                    "{name} has {size} bytes, not {expected}; add the model again"
                ));
            }
        }
        let options = Path::new(IN_DIR).join(OPTIONS_FILE);
        let options = if options.exists() { read_json(&options)? } else { Options::default() };
        Ok(Self { manifest, options })
    }

    /// The model's tokenizer, without the padding and truncation that its file may ask for.
    /// It is never freed, because freeing a vocabulary word by word only uses fuel.
    pub fn tokenizer(&self) -> Result<&'static mut Tokenizer> {
        let invalid = |error| format!("{TOKENIZER_FILE} is invalid ({error}); add the model again");
        let text = read_text(&model_path(TOKENIZER_FILE)?)?;
        let mut tokenizer: Tokenizer = text.parse().map_err(invalid)?;
        tokenizer.with_padding(None).with_truncation(None).map_err(invalid)?;
        Ok(Box::leak(Box::new(tokenizer)))
    }

    /// Writes an answer for every item, in the order of their names. The error has a line for each
    /// item that failed.
    pub fn answer_each(&self, mut answer: impl FnMut(&Item) -> Result<Answer>) -> Result<()> {
        let directory = Path::new(IN_DIR).join(ITEMS_DIR);
        let mut failures = Vec::new();
        for name in file_names(&directory).map_err(|error| unreadable(&directory, &error))? {
            let item = read(&directory.join(&name)).map(|bytes| Item { name: name.clone(), bytes });
            let answer = item.and_then(|item| answer(&item)).unwrap_or_else(|error| {
                failures.push(format!("{name}: {error}"));
                Answer::Failed { error }
            });
            let json = serde_json::to_string(&answer).map_err(|error| error.to_string())? + "\n";
            write_output(&format!("{name}.json"), json.as_bytes())?;
        }
        if failures.is_empty() { Ok(()) } else { Err(failures.join("\n")) }
    }
}

impl Item {
    /// See [`decode_text`].
    pub fn text(&self, options: &Options) -> Result<String> {
        if options.verbatim {
            let text = String::from_utf8(self.bytes.clone());
            return text.map_err(|_| "the file is not in UTF-8; save it as UTF-8".into());
        }
        decode_text(&self.bytes)
    }
}

/// The path of a file of the model. The name may come from the manifest, which anybody can write.
pub fn model_path(name: &str) -> Result<PathBuf> {
    if matches!(name, "" | "." | "..") || name.contains('/') {
        return Err(format!("{name:?} is not a file of the model; add the model again"));
    }
    Ok([IN_DIR, MODEL_DIR, name].iter().collect())
}

pub fn read(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).map_err(|error| unreadable(path, &error))
}

/// Writes the file `name` below `/out`.
pub fn write_output(name: &str, bytes: &[u8]) -> Result<()> {
    let path = Path::new(OUT_DIR).join(name);
    let directory = path.parent().filter(|directory| !directory.exists());
    directory
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| fs::write(&path, bytes))
        .map_err(|error| format!("cannot write {}: {error}", path.display()))
}

fn read_text(path: &Path) -> Result<String> {
    decode_text(&read(path)?).map_err(|error| format!("{}: {error}", path.display()))
}

fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T> {
    serde_json::from_str(&read_text(path)?)
        .map_err(|error| format!("{} is invalid: {error}", path.display()))
}

fn unreadable(path: &Path, error: &io::Error) -> String {
    format!("cannot read {}: {error}", path.display())
}

/// The sorted paths of all files below `root`.
fn file_names(root: &Path) -> io::Result<Vec<String>> {
    let (mut names, mut prefixes) = (Vec::new(), vec![String::new()]);
    while let Some(prefix) = prefixes.pop() {
        for entry in fs::read_dir(root.join(&prefix))? {
            let entry = entry?;
            let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
            if entry.file_type()?.is_dir() { prefixes.push(name + "/") } else { names.push(name) }
        }
    }
    names.sort();
    Ok(names)
}
