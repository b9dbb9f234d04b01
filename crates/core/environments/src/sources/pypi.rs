//! Chooses wheels from a Python index (PEP 503 and 691), and reads their dependencies.

use super::{MAX_METADATA_BYTES, checked};
use crate::{
    Error, Event, Session,
    archives::entries,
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
use std::{cell::Cell, cmp::Reverse, fs::File, io::Read, path::Path};

/// From this size on, a download is announced with its size.
const LARGE_WHEEL_BYTES: u64 = 10 << 20;

/// A wheel or a source archive in an index.
pub(crate) struct Distribution {
    pub(crate) file_name: String,
    pub(crate) url: Url,
    /// As in PEP 691.
    details: Value,
}

/// The error for a requirement that names a repository or an archive.
pub(crate) fn unreleased(origin: &str, name: &str) -> Error {
    Error::Unavailable {
        reason: format!("{origin}: {name} comes from a URL or a path, which cannot be locked"),
        next: format!(
            "state a released version instead, or remove the entry; {}",
            build_advice("URL", "NAME")
        ),
    }
}

/// A build runs the package's code with a network, so it is left to the user.
fn build_advice(source: &str, name: &str) -> String {
    format!(
        "if it is pure Python and you trust it, build a wheel: \
         pip wheel --no-deps -w wheels {source} && \
         PIP_FIND_LINKS=wheels polity install environment --add pypi:{name}"
    )
}

fn local_wheels(session: &Session<'_>, name: &str) -> Result<Vec<Distribution>, Error> {
    let wheel = |path: &Path| {
        let file_name = path.file_name()?.to_str()?;
        let (package, _) = file_name.strip_suffix(".whl")?.split_once('-')?;
        let url = Url::from_file_path(std::path::absolute(path).ok()?).ok()?;
        let wheel = Distribution { file_name: file_name.into(), url, details: Value::Null };
        (normalized(package) == normalized(name)).then_some(wheel)
    };
    let mut wheels = Vec::new();
    for directory in session.settings.wheel_directories.iter().filter(|path| path.is_dir()) {
        wheels.extend(entries(directory)?.iter().filter_map(|path| wheel(path)));
    }
    Ok(wheels)
}

/// The user's own wheels of a package, and its files in the first index that knows the name.
pub(crate) fn list(session: &Session<'_>, name: &str) -> Result<Vec<Distribution>, Error> {
    let mut found = local_wheels(session, name)?;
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
        let distribution = |details: Value| {
            let file_name = details["filename"].as_str()?.into();
            let mut url = page.join(details["url"].as_str()?).ok()?;
            if url.origin() == page.origin() {
                url.set_username(page.username()).and(url.set_password(page.password())).ok()?;
            }
            // A server must not name files of this machine.
            (url.scheme() != "file" || page.scheme() == "file").then_some(Distribution {
                file_name,
                url,
                details,
            })
        };
        found.extend(files.into_iter().filter_map(distribution));
        break;
    }
    Ok(found)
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

impl Distribution {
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

    /// Whether it lies in a directory of `find-links`.
    pub(crate) fn is_local(&self) -> bool {
        self.details.is_null()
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
            wheel.is_local(),
            wheel.version().is_released(),
            Reverse(late),
            wheel.version(),
            is_compiled,
            &wheel.file_name,
        )
    });
    let wheel = best.ok_or_else(|| no_wheel(&wheels, need, python))?;
    let Distribution { file_name, url, details } = wheel;
    if as_of.is_some() && wheel.day().is_none() && !wheel.is_local() {
        session.note(format!("Your Python index has no dates, so {file_name} may be too new."));
    }
    let (channel, source) =
        if wheel.is_local() { ("local", "find-links") } else { ("pypi", "PyPI") };
    session.note(format!("Taking {file_name} from {source} for {}.", need.origin));
    let size_bytes = details["size"].as_u64();
    if let Some(size_bytes) = size_bytes.filter(|bytes| *bytes >= LARGE_WHEEL_BYTES) {
        (session.on_event)(Event::DownloadStarted { packages: 1, size_bytes });
    }
    let done_bytes = Cell::new(0);
    let received =
        session.download(std::slice::from_ref(url), file_name, size_bytes, &|count| {
            done_bytes.set(done_bytes.get() + count);
            if let Some(size_bytes) = size_bytes {
                (session.on_event)(Event::Downloaded { done_bytes: done_bytes.get(), size_bytes });
            }
        })?;
    let sha256 = details["hashes"]["sha256"].as_str().unwrap_or(&received.sha256);
    let package = checked(PackageFormat::Wheel, channel, file_name, sha256, received.size_bytes)?;
    session.archives.keep(received, &package)?;
    Ok(package)
}

/// Whether a version has source code, but no wheel for any Python on Linux.
pub(crate) fn has_only_source(files: &[Distribution], bounds: &str) -> bool {
    let is_source = |file: &Distribution| {
        let version = pattern!(r"-([^-]+)\.(tar\.gz|tar\.bz2|zip)$").captures(&file.file_name);
        version.is_some_and(|version| Version::of(&version[1]).is_within(bounds))
    };
    let is_wheel = |file: &Distribution| {
        pattern!(r"(-any|manylinux.*_x86_64)\.whl$").is_match(&file.file_name)
            && file.version().is_within(bounds)
    };
    files.iter().any(is_source) && !files.iter().any(is_wheel)
}

fn no_wheel(files: &[Distribution], need: &Need, python: &str) -> Error {
    let Need { name, bounds, .. } = need;
    let has_wheel = files
        .iter()
        .any(|file| file.file_name.ends_with(".whl") && file.version().is_within(bounds));
    let (cause, next) = if has_wheel {
        (
            format!("no wheel of it for Python {python} on Linux"),
            "state another version of it or of Python".into(),
        )
    } else if has_only_source(files, bounds) {
        let advice = build_advice(&format!("'{name}{bounds}'"), name);
        (
            "only its source code".into(),
            format!("state a version that has a wheel or is in a channel; or {advice}"),
        )
    } else if files.is_empty() {
        ("no such package".into(), "correct the name".into())
    } else {
        ("no such version".into(), "state another version".into())
    };
    Error::Unavailable { reason: format!("{}, but PyPI has {cause}", need.demand()), next }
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
