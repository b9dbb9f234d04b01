//! `verify.html`: one file that verifies a receipt or a study in a browser. Its parts are in
//! `web/verify`.

use crate::{
    failure::Failure,
    job::layout::{PAGE, is_page},
    text, whole_file,
};
use data_encoding::BASE64;
use sha2::{Digest, Sha256};
use std::path::{Path, PathBuf};

macro_rules! part {
    ($name:literal) => {
        include_str!(concat!("../../../web/verify/", $name))
    };
}

static VERIFIER: &[u8] = include_bytes!("../../../web/verify/verifier.wasm.gz");
/// The parts that the view of `polity web` uses too, by their paths below `web/`.
pub static SHARED_PARTS: &[(&str, &[u8])] = &[
    ("verify/chosen.js", part!("chosen.js").as_bytes()),
    ("verify/formats.js", part!("formats.js").as_bytes()),
    ("verify/wasi.js", part!("wasi.js").as_bytes()),
    ("verify/report.js", part!("report.js").as_bytes()),
    ("verify/theme.css", part!("theme.css").as_bytes()),
    ("verify/verifier.js", part!("verifier.js").as_bytes()),
    ("verify/verifier.wasm.gz", VERIFIER),
    ("verify/worker.js", part!("worker.js").as_bytes()),
];

/// The page. It is the same for all receipts.
pub fn html() -> String {
    let script = joined(&[
        part!("chosen.js"),
        part!("report.js"),
        part!("verifier.js"),
        part!("zip.js"),
        part!("formats.js"),
        part!("widgets.js"),
        part!("documents.js"),
        part!("preview.js"),
        part!("graph.js"),
        part!("provenance.js"),
        part!("study.js"),
        part!("page.js"),
    ]);
    let worker = joined(&[part!("wasi.js"), part!("worker.js")]);
    let style = concat!(part!("theme.css"), part!("page.css"), part!("study.css"));
    // The page may run its own script and the verifier, and reach nothing.
    let policy = format!(
        "default-src 'none'; script-src '{}' 'wasm-unsafe-eval'; style-src '{}'; \
         worker-src blob:; frame-src blob:; img-src data:; base-uri 'none'; form-action 'none'",
        source_hash(&script),
        source_hash(style)
    );
    part!("page.html")
        .replace("{{policy}}", &policy)
        .replace("{{version}}", env!("CARGO_PKG_VERSION"))
        .replace("{{style}}", style)
        .replace("{{worker}}", &worker)
        .replace("{{script}}", &script)
        .replace("{{verifier}}", &BASE64.encode(VERIFIER))
}

/// Joins modules into one script. Each may import only from earlier ones, with one line per import.
fn joined(modules: &[&str]) -> String {
    let lines = modules.iter().flat_map(|module| module.lines());
    let lines = lines.filter(|line| !line.starts_with("import "));
    lines.flat_map(|line| [line.strip_prefix("export ").unwrap_or(line), "\n"]).collect()
}

fn source_hash(source: &str) -> String {
    format!("sha256-{}", BASE64.encode(&Sha256::digest(source)))
}

/// Writes the page into a directory, and returns its path. It replaces an earlier page, but no
/// other file.
pub fn write(dir: &Path) -> Result<PathBuf, Failure> {
    let path = dir.join(PAGE);
    if path.symlink_metadata().is_ok() && !is_page(&path) {
        let message = format!("{} is another file, so the page was not written", text::path(&path));
        return Err(Failure::usage(message).next(
            "copy the receipt to another directory, and there run: polity verify receipt.polity \
             --with-page",
        ));
    }
    whole_file::write_over(&path, html().as_bytes())
        .map_err(|error| Failure::file(&path, &error))?;
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn the_page_replaces_an_earlier_page_and_no_other_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = write(dir.path()).unwrap();
        fs::write(&path, [crate::job::layout::PAGE_BEGINNING, b"of an earlier version"].concat())
            .unwrap();
        write(dir.path()).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), html());

        fs::write(&path, "a result").unwrap();
        assert!(write(dir.path()).unwrap_err().message.contains("is another file"));
        assert_eq!(fs::read_to_string(&path).unwrap(), "a result");
    }
}
