//! Chooses wheels from a Python index (PEP 503 and 691), and reads their dependencies.

use super::{MAX_METADATA_BYTES, checked};
use crate::{
    Error, Session,
    http::{below, describe},
    need::{Need, normalized},
    pattern,
    solver::GLIBC,
    version::Version,
};
use flate2::read::DeflateDecoder;
use protocol::linux::{Day, Package, PackageFormat};
use rawzip::{CompressionMethod, ZipArchive};
use reqwest::Url;
use serde_json::{Value, json};
use std::{cmp::Reverse, fs::File, io::Read, path::Path};

pub(crate) struct Wheel {
    pub(crate) file_name: String,
    pub(crate) url: Url,
    /// As in PEP 691.
    details: Value,
}

/// The wheels in the first index that knows the name.
pub(crate) fn list(session: &Session<'_>, name: &str) -> Result<Vec<Wheel>, Error> {
    for index in session.settings.python_indexes()? {
        let page = below(&index, &format!("{}/", normalized(name)));
        let Some(body) = session.http.get(&page)? else { continue };
        let files = if body.trim_ascii_start().starts_with(b"{") {
            let answer = serde_json::from_slice::<Value>(&body);
            let files = answer.and_then(|answer| serde_json::from_value(answer["files"].clone()));
            files.map_err(|error| Error::download(describe(&page), error))?
        } else {
            links(&String::from_utf8_lossy(&body))
        };
        let wheel = |details: Value| {
            let file_name =
                details["filename"].as_str().filter(|name| name.ends_with(".whl"))?.into();
            let mut url = page.join(details["url"].as_str()?).ok()?;
            if url.origin() == page.origin() {
                url.set_username(page.username()).and(url.set_password(page.password())).ok()?;
            }
            // A server must not name files of this machine.
            (url.scheme() != "file" || page.scheme() == "file").then_some(Wheel {
                file_name,
                url,
                details,
            })
        };
        return Ok(files.into_iter().filter_map(wheel).collect());
    }
    Ok(Vec::new())
}

fn links(html: &str) -> Vec<Value> {
    let links = pattern!(r#"<a\s((?:"[^"]*"|[^">])*)>([^<]*)"#).captures_iter(html);
    let details = links.filter_map(|link| {
        let attribute = |name: &str| {
            let value = link[1].split_once(&format!("{name}=\""))?.1.split('"').next()?;
            Some(value.replace("&gt;", ">").replace("&lt;", "<").replace("&amp;", "&"))
        };
        let url = attribute("href")?;
        Some(json!({
            "filename": link[2].trim(),
            "hashes": {"sha256": url.split("#sha256=").nth(1)},
            "url": url,
            "requires-python": attribute("data-requires-python"),
            "yanked": link[1].contains("data-yanked"),
        }))
    });
    details.collect()
}

impl Wheel {
    fn version(&self) -> Version {
        Version::of(self.file_name.split('-').nth(1).unwrap_or_default())
    }

    pub(crate) fn fits(&self, need: &Need, python: &str) -> bool {
        let is_yanked = !matches!(self.details["yanked"], Value::Null | Value::Bool(false));
        runs_on(&self.file_name, &Version::of(python))
            && Version::of(python)
                .is_within(self.details["requires-python"].as_str().unwrap_or_default())
            && self.version().is_within(&need.bounds)
            && (!is_yanked || need.bounds.starts_with("==") && !need.bounds.ends_with('*'))
    }

    fn day(&self) -> Option<&str> {
        self.details["upload-time"].as_str()?.get(..10)
    }
}

pub(crate) fn runs_on(file_name: &str, python: &Version) -> bool {
    let tags: Vec<_> = file_name.trim_end_matches(".whl").rsplit('-').collect();
    let [platforms, abi, interpreters, ..] = tags[..] else { return false };
    let fits_platform = |platform: &str| match platform.strip_suffix("_x86_64") {
        Some("manylinux1" | "manylinux2010" | "manylinux2014") => true,
        Some(system) => system
            .strip_prefix("manylinux_")
            .is_some_and(|glibc| Version::of(glibc) <= Version::of(GLIBC)),
        None => platform == "any",
    };
    let major = python.part(0);
    let own = format!("cp{major}{}", python.part(1));
    let fits_python = |tag: &str| {
        let is_earlier =
            |kind: &str| (0..=python.part(1)).any(|minor| tag == format!("{kind}{major}{minor}"));
        match abi {
            "none" => tag == own || tag == format!("py{major}") || is_earlier("py"),
            "abi3" => is_earlier("cp"),
            _ => abi.trim_end_matches(['m', 'u']) == own,
        }
    };
    platforms.split('.').any(fits_platform) && interpreters.split('.').any(fits_python)
}

/// Downloads the latest wheel that fits and existed on the day, or else the first one after it.
pub(crate) fn choose(
    session: &Session<'_>,
    need: &Need,
    python: &str,
    as_of: Option<Day>,
) -> Result<Package, Error> {
    let wheels = list(session, &need.name)?;
    let as_of = as_of.map(|day| day.to_string());
    let best = wheels.iter().filter(|wheel| wheel.fits(need, python)).max_by_key(|wheel| {
        let late = wheel.day().filter(|day| as_of.as_deref().is_some_and(|as_of| *day > as_of));
        let is_compiled = !wheel.file_name.ends_with("-any.whl");
        (
            wheel.version().is_released(),
            Reverse(late),
            wheel.version(),
            is_compiled,
            &wheel.file_name,
        )
    });
    let wheel = best.ok_or_else(|| Error::Unavailable {
        reason: format!(
            "{}, but PyPI has no such wheel for Python {python} on Linux",
            need.demand()
        ),
        next: "check the name, or state another version of it or of Python".into(),
    })?;
    let Wheel { file_name, url, details } = wheel;
    if as_of.is_some() && wheel.day().is_none() {
        session.note(format!("Your Python index has no dates, so {file_name} may be too new."));
    }
    session.note(format!("Downloading {file_name} from PyPI for {}.", need.origin));
    let received = session.download(
        std::slice::from_ref(url),
        file_name,
        details["size"].as_u64(),
        &|_| (),
    )?;
    let sha256 = details["hashes"]["sha256"].as_str().unwrap_or(&received.sha256);
    let package = checked(PackageFormat::Wheel, "pypi", file_name, sha256, received.size_bytes)?;
    session.archives.keep(received, &package)?;
    Ok(package)
}

pub(crate) fn dependencies(
    path: &Path,
    origin: &str,
    need: &Need,
    python: &str,
) -> Result<Vec<Need>, Error> {
    let text = metadata(path).map_err(|error| Error::download(origin, error))?;
    let headers = text.lines().take_while(|line| !line.is_empty());
    let mut needs = Vec::new();
    for line in headers.filter_map(|line| line.strip_prefix("Requires-Dist:")) {
        let (spec, marker) = line.split_once(';').unwrap_or((line, ""));
        let mut extras = need.extras.iter().map(String::as_str).chain([""]);
        if extras.any(|extra| crate::markers::holds(marker, python, extra) != Some(false)) {
            needs.push(Need::parse(PackageFormat::Wheel, spec, origin)?);
        }
    }
    Ok(needs)
}

fn metadata(path: &Path) -> Result<String, Box<dyn std::error::Error>> {
    let mut buffer = vec![0; rawzip::RECOMMENDED_BUFFER_SIZE];
    let archive = ZipArchive::from_file(File::open(path)?, &mut buffer)?;
    let mut entries = archive.entries(&mut buffer);
    while let Some(header) = entries.next_entry()? {
        let name = String::from_utf8_lossy(header.file_path().as_ref()).into_owned();
        if name.strip_suffix(".dist-info/METADATA").is_some_and(|top| !top.contains('/')) {
            let entry = archive.get_entry(header.wayfinder())?;
            let reader: Box<dyn Read> =
                match header.compression_method() == CompressionMethod::STORE {
                    true => Box::new(entry.reader()),
                    false => Box::new(DeflateDecoder::new(entry.reader())),
                };
            let mut bytes = Vec::new();
            reader.take(MAX_METADATA_BYTES).read_to_end(&mut bytes)?;
            return Ok(String::from_utf8_lossy(&bytes).into());
        }
    }
    Err("the wheel has no METADATA".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_wheels_for_the_box_and_its_python_fit() {
        for (tags, expected) in [
            ("py2.py3-none-any", true),
            ("cp312-cp312-manylinux_2_17_x86_64.manylinux2014_x86_64", true),
            ("cp38-abi3-manylinux_2_28_x86_64", true),
            ("cp313-abi3-manylinux_2_28_x86_64", false),
            ("cp312-cp312t-manylinux_2_28_x86_64", false),
            ("cp312-cp312-manylinux_2_39_x86_64", false),
            ("cp312-cp312-musllinux_1_1_x86_64", false),
            ("py3-none-manylinux2014_aarch64", false),
        ] {
            assert_eq!(
                runs_on(&format!("a-1-{tags}.whl"), &Version::of("3.12.1")),
                expected,
                "{tags}"
            );
        }
    }
}
