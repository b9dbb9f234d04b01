//! Chooses R source packages from a mirror of CRAN, and reads DESCRIPTION files.

use super::{MAX_METADATA_BYTES, checked};
use crate::{
    Error, Session,
    http::below,
    need::{Need, translate},
    pattern,
    version::Version,
};
use flate2::read::GzDecoder;
use protocol::linux::{Day, Package, PackageFormat};
use reqwest::Url;
use std::{
    cmp::Reverse,
    fs::File,
    io::{self, Read},
    path::Path,
};

pub(crate) fn is_part_of_r(name: &str) -> bool {
    let parts = "base compiler datasets graphics grDevices grid methods parallel splines stats \
        stats4 tcltk tools utils";
    translate(parts, name).is_some()
}

pub(crate) fn urls(session: &Session<'_>, name: &str, file_name: &str) -> Result<Vec<Url>, Error> {
    let current = below(&session.settings.cran()?, "src/contrib");
    Ok(vec![below(&current, file_name), below(&current, &format!("Archive/{name}/{file_name}"))])
}

/// A page below `src/contrib`, which is empty if the mirror lacks it.
pub(crate) fn page(session: &Session<'_>, path: &str) -> Result<String, Error> {
    let body =
        session.http.get(&below(&session.settings.cran()?, &format!("src/contrib/{path}")))?;
    Ok(String::from_utf8_lossy(&body.unwrap_or_default()).replace('\r', ""))
}

/// Downloads the stated version, or else the latest that existed on the day. `index` is the text of
/// PACKAGES.
pub(crate) fn choose(
    session: &Session<'_>,
    index: &str,
    need: &Need,
    as_of: Option<Day>,
) -> Result<Package, Error> {
    let current =
        index.split("\n\n").find(|entry| field(entry, "Package").eq_ignore_ascii_case(&need.name));
    let name = current.map_or(need.name.clone(), |entry| field(entry, "Package"));
    let download = |version: &str| {
        let file_name = format!("{name}_{version}.tar.gz");
        session.note(format!("Downloading {file_name} from CRAN for {}.", need.origin));
        let received =
            session.download(&urls(session, &name, &file_name)?, &file_name, None, &|_| ())?;
        let package = checked(
            PackageFormat::RSource,
            "cran",
            &file_name,
            &received.sha256,
            received.size_bytes,
        )?;
        session.archives.keep(received, &package).map(|()| package)
    };
    if let Some(version) = need.bounds.split(',').find_map(|bound| bound.strip_prefix("==")) {
        return download(version);
    }
    let fits = |version: &str| Version::of(version).is_within(&need.bounds);
    let is_late = |day: &&str| as_of.is_some_and(|as_of| **day > *as_of.to_string());
    let version = current.map(|entry| field(entry, "Version")).filter(|version| fits(version));
    let latest = version.map(|version| download(&version)).transpose()?;
    if let Some(package) = &latest {
        let text = description(&session.archives.path(package), &package.file_name)?;
        if field(&text, "Date/Publication").get(..10).filter(is_late).is_none() {
            return Ok(package.clone());
        }
    }
    let archive = page(session, &format!("Archive/{name}/"))?;
    let rows = pattern!(r#"_([0-9.-]+)\.tar\.gz"(?:.*?([0-9]{4}-[0-9]{2}-[0-9]{2}) )?"#)
        .captures_iter(&archive);
    let best = rows.filter(|row| fits(&row[1])).max_by_key(|row| {
        (Reverse(row.get(2).map(|day| day.as_str()).filter(is_late)), Version::of(&row[1]))
    });
    best.map(|row| download(&row[1])).transpose()?.or(latest).ok_or_else(|| Error::Unavailable {
        reason: format!("{}, which neither your channels nor CRAN have", need.demand()),
        next:
            "check the name; for a package of Bioconductor, set CONDA_CHANNELS=conda-forge,bioconda"
                .into(),
    })
}

pub(crate) fn description(path: &Path, file_name: &str) -> Result<String, Error> {
    let read = || -> io::Result<String> {
        for entry in tar::Archive::new(GzDecoder::new(File::open(path)?)).entries()? {
            let entry = entry?;
            if entry.path()?.iter().skip(1).eq(["DESCRIPTION"]) {
                let mut bytes = Vec::new();
                entry.take(MAX_METADATA_BYTES).read_to_end(&mut bytes)?;
                return Ok(String::from_utf8_lossy(&bytes).into());
            }
        }
        Err(io::Error::other("the package has no DESCRIPTION"))
    };
    read().map_err(|error| Error::download(file_name, error))
}

pub(crate) fn dependencies(description: &str, origin: &str) -> Result<Vec<Need>, Error> {
    let list = ["Depends", "Imports", "LinkingTo"].map(|name| field(description, name)).join(",");
    let mut needs = Vec::new();
    for item in list.split(',').filter(|item| !item.trim().is_empty()) {
        let need = Need::parse(PackageFormat::RSource, item, origin)?;
        if need.name == "R" {
            needs.push(Need { bounds: need.bounds, ..Need::conda("r-base", origin) });
        } else if !is_part_of_r(&need.name) {
            needs.push(need);
        }
    }
    Ok(needs)
}

/// A field continues on indented lines.
fn field(text: &str, name: &str) -> String {
    let mut lines = text.lines();
    let first = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    let rest = lines.take_while(|line| line.starts_with([' ', '\t']));
    first.into_iter().chain(rest).collect::<String>().trim().into()
}
