//! Packs the sources of the model programs, from which `polity install models` builds them: the
//! path and the text of each file, each ended by a zero byte, and all of it deflated.

use flate2::{Compression, write::DeflateEncoder};
use std::{
    env, fs,
    io::{self, Write},
    path::{Path, PathBuf},
};

const ROOT: &str = "../..";

fn main() -> io::Result<()> {
    let mut archive = DeflateEncoder::new(Vec::new(), Compression::best());
    for path in ["models", "rust-toolchain.toml"] {
        println!("cargo:rerun-if-changed={ROOT}/{path}");
        add(path, &mut archive)?;
    }
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    fs::write(out.join("model_sources"), archive.finish()?)
}

fn add(path: &str, archive: &mut impl Write) -> io::Result<()> {
    let file = Path::new(ROOT).join(path);
    if !file.is_dir() {
        // Sources are text.
        let text = String::from_utf8(fs::read(file)?).ok().filter(|text| !text.contains('\0'));
        return text.map_or(Ok(()), |text| write!(archive, "{path}\0{text}\0"));
    }
    let names = fs::read_dir(file)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into()));
    let mut names = names.collect::<io::Result<Vec<String>>>()?;
    names.retain(|name| !name.starts_with('.') && name != "target" && name != "tests");
    names.sort();
    names.iter().try_for_each(|name| add(&format!("{path}/{name}"), archive))
}
