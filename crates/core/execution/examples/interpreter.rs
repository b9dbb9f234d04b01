//! Makes the Python interpreter as one program, and compiles programs ahead. `cargo xtask python`
//! fetches the parts and runs this.

use bytes::Bytes;
use execution::{Config, is_packaged, make_python, package};
use std::{error::Error, fs, path::Path, process::ExitCode};

const HELP: &str = "\
interpreter make VERSION PARTS PROGRAM.wasm
    Makes `python`, or a released version such as `python@74de154`, from the files in the
    directory PARTS. Prints its CID.
interpreter cid PROGRAM.wasm
    Prints the CID of a program.
interpreter is-packaged POLITY CID
    Fails unless the nodes of the executable POLITY find that program compiled ahead.
interpreter package PROGRAM.wasm FILE.aot
    Compiles a program for common x86-64 processors, or for this one if it is of another kind.
    Nodes load FILE.aot if it is in share/polity beside the directory of their `polity`.";

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = args.iter().map(String::as_str).collect();
    let done = match words.as_slice() {
        ["make", version, parts, program] => store(make_python(version, Path::new(parts)), program),
        ["package", program, file] => fs::read(program)
            .map_err(Into::into)
            .and_then(|program| Ok(package(&Bytes::from(program), Path::new(file))?)),
        ["cid", program] => fs::read(program)
            .map(|program| println!("{}", objects::file(&program.into()).0.cid))
            .map_err(Into::into),
        ["is-packaged", polity, cid] => check_packaged(polity, cid),
        _ => Err(HELP.into()),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn check_packaged(polity: &str, cid: &str) -> Result<(), Box<dyn Error>> {
    let config = Config { executable: Some(polity.into()), ..Config::default() };
    if is_packaged(&config, cid.parse()?)? {
        Ok(())
    } else {
        Err("it is not compiled ahead".into())
    }
}

/// Writes an interpreter, and prints its CID.
fn store(made: Result<Vec<u8>, execution::Error>, program: &str) -> Result<(), Box<dyn Error>> {
    let made = made?;
    fs::write(program, &made)?;
    println!("{}", objects::file(&made.into()).0.cid);
    Ok(())
}
