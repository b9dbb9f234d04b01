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
    collections::BTreeMap,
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

/// Downloads the stated version, or else the latest that existed on the day and supports that series
/// of R, or else the oldest. `index` is the text of PACKAGES.
pub(crate) fn choose(
    session: &Session<'_>,
    index: &str,
    need: &Need,
    r_series: Option<&str>,
    as_of: Option<Day>,
) -> Result<Package, Error> {
    // Entries with a path are the copies for the next release of R.
    let current = index.split("\n\n").find(|entry| {
        field(entry, "Package").eq_ignore_ascii_case(&need.name) && field(entry, "Path").is_empty()
    });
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
    let unavailable = || Error::Unavailable {
        reason: format!("{}, which neither your channels nor CRAN have", need.demand()),
        next: "check the name and version; for a Bioconductor package, set \
               CONDA_CHANNELS=conda-forge,bioconda"
            .into(),
    };
    if let Some(version) = need.bounds.split(',').find_map(|bound| bound.strip_prefix("==")) {
        return match download(version) {
            Err(Error::Unavailable { .. }) => Err(unavailable()),
            result => result,
        };
    }
    let fits = |version: &str| Version::of(version).is_within(&need.bounds);
    let is_late = |day: &str| as_of.is_some_and(|as_of| *day > *as_of.to_string());
    let r = r_series.map(|series| Version::of(&format!("{series}.99")));
    let is_too_new = |package: &Package| -> Result<bool, Error> {
        let text = description(&session.archives.path(package), &package.file_name)?;
        let needs_newer_r = dependencies(&text, &package.file_name)?.iter().any(|need| {
            need.name == "r-base" && r.as_ref().is_some_and(|r| !r.is_within(&need.bounds))
        });
        Ok(needs_newer_r || field(&text, "Date/Publication").get(..10).is_some_and(is_late))
    };
    let version = current.map(|entry| field(entry, "Version")).filter(|version| fits(version));
    let mut chosen = version.map(|version| download(&version)).transpose()?;
    if let Some(package) = &chosen
        && !is_too_new(package)?
    {
        return Ok(package.clone());
    }
    let archive = page(session, &format!("Archive/{name}/"))?;
    let rows = pattern!(r#"_([0-9.-]+)\.tar\.gz"(?:.*?([0-9]{4}-[0-9]{2}-[0-9]{2}) )?"#)
        .captures_iter(&archive);
    let mut rows: BTreeMap<_, _> =
        rows.filter(|row| fits(&row[1])).map(|row| (Version::of(&row[1]), row)).collect();
    while let Some((_, row)) = rows.pop_last() {
        // A date in the listing saves a download, but not all mirrors have one in this form.
        let is_skipped = !rows.is_empty() && row.get(2).is_some_and(|day| is_late(day.as_str()));
        if !is_skipped && !is_too_new(chosen.insert(download(&row[1])?))? {
            break;
        }
    }
    chosen.ok_or_else(unavailable)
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
