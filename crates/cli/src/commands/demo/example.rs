//! The program and the data that `polity demo` carries, so that it runs anywhere.

use client::failure::Failure;
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The example program `cycles`, as `cargo xtask guests` builds it.
const PROGRAM: &[u8] = include_bytes!("cycles.wasm");

macro_rules! weeks {
    ($station:literal) => {
        weeks! { $station,
            "01" "02" "03" "04" "05" "06" "07" "08" "09" "10" "11" "12" "13" "14" "15" "16" "17" "18"
            "19" "20" "21" "22" "23" "24" "25" "26" "27" "28" "29" "30" "31" "32" "33" "34" "35" "36"
            "37" "38" "39" "40" "41" "42" "43" "44" "45" "46" "47" "48" "49" "50" "51" "52"
        }
    };
    ($station:literal, $($week:literal)+) => {
        [$((
            concat!($station, "-2013-W", $week, ".csv"),
            include_str!(concat!("../../../../../examples/data/", $station, "-2013-W", $week, ".csv")),
        )),+]
    };
}

/// A year of weather at two airports. With fewer files a lying node could get no task to lie about.
const DATA: [[(&str, &str); 52]; 2] = [weeks!("JFK"), weeks!("LGA")];

/// Writes the program and the data to `directory`. Returns the program's path, and a pattern for
/// the data.
pub(super) fn write(directory: &Path) -> Result<(PathBuf, Vec<String>), Failure> {
    let write = |name: &str, content: &[u8]| {
        let path = directory.join(name);
        fs::write(&path, content).map_err(|error| Failure::file(&path, &error))
    };
    fs::create_dir(directory).map_err(|error| Failure::file(directory, &error))?;
    write("cycles.wasm", PROGRAM)?;
    DATA.iter().flatten().try_for_each(|(name, text)| write(name, text.as_bytes()))?;
    let data = directory.join("*.csv").to_string_lossy().into_owned();
    Ok((directory.join("cycles.wasm"), vec![data]))
}
