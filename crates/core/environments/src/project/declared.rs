//! Reads the files in which a project lists its packages.

use super::{Findings, file_name, read_text};
use crate::{
    Error, need::Need, pattern, settings::is_of_anaconda, sources::cran, version::Version,
};
use protocol::linux::PackageFormat;
use serde_json::Value;
use std::path::Path;

/// Of the lists for one language, the first counts.
pub(super) const FILES: [&str; 6] = [
    "environment.yml",
    "environment.yaml",
    "requirements.txt",
    "pyproject.toml",
    "renv.lock",
    "DESCRIPTION",
];
/// For `-r FILE` within such a file.
const MAX_NESTING: usize = 8;

pub(super) fn read(root: &Path, chosen: Option<&Path>) -> Result<Findings, Error> {
    let mut findings = Findings::default();
    if let Some(path) = chosen {
        findings.read_file(path)?;
        return Ok(findings);
    }
    for pair in FILES.chunks(2) {
        let earlier: Vec<_> = findings.needs.clone();
        if let Some(path) = pair.iter().map(|name| root.join(name)).find(|path| path.is_file()) {
            findings.read_file(&path)?;
        }
        // The versions in environment.yml win.
        let mut added = findings.needs.split_off(earlier.len());
        added.retain(|need| {
            !earlier.iter().any(|other| !other.bounds.is_empty() && other.key() == need.key())
        });
        findings.needs.append(&mut added);
    }
    Ok(findings)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

impl Findings {
    fn read_file(&mut self, path: &Path) -> Result<(), Error> {
        let text = read_text(path)?;
        let name = &file_name(path);
        match name.rsplit('.').next().unwrap_or_default() {
            "yml" | "yaml" => self.read_conda(
                &serde_norway::from_str(&text).map_err(|error| Error::invalid(name, error))?,
                path,
            ),
            "toml" => {
                // The whole error quotes its line, which may have a token.
                let file =
                    toml::from_str(&text).map_err(|error| Error::invalid(name, error.message()))?;
                self.read_pyproject(&file, name)
            }
            "lock" => self.read_renv(
                &serde_json::from_str(&text).map_err(|error| Error::invalid(name, error))?,
                name,
            ),
            "DESCRIPTION" => cran::dependencies(&text, name).map(|needs| self.needs.extend(needs)),
            _ => self.read_pip(&text, path, 0),
        }
    }

    fn add(&mut self, need: Need) {
        let of_other_systems = pattern!(
            "^(appnope|appscript|pyobjc.*|python-app|libcxx.*|cctools.*|ld64.*|tapi|sigtool|.*-(osx|win)-(64|arm64)|\
             pywin32.*|pypiwin32|(py)?winpty|win-inet-pton|wincertstore|vc|vc14-runtime|vs20.*|ucrt|m2w64-.*|msys2-.*|\
             icc-rt|pkg-resources|sysroot-linux-64|kernel-headers-linux-64)$"
        );
        if of_other_systems.is_match(&need.key()) {
            self.leave_out(
                &need.origin,
                &format!("{}, which belongs to another system", need.name),
            );
        } else {
            self.needs.push(need);
        }
    }

    fn leave_out(&mut self, origin: &str, what: &str) {
        self.notes.push(format!("{origin}: left out {what}."));
    }

    fn read_conda(&mut self, file: &Value, path: &Path) -> Result<(), Error> {
        let origin = &file_name(path);
        if !file["dependencies"].is_array() {
            return Err(Error::invalid(origin, "it has no list 'dependencies'"));
        }
        self.channels.extend(items(&file["channels"]).filter_map(Value::as_str).map(String::from));
        for item in items(&file["dependencies"]).filter(|item| !item.is_null()) {
            match item.as_str() {
                Some(spec) => self.read_conda_spec(spec, origin)?,
                None if item.get("pip").is_some() => {
                    for line in items(&item["pip"]) {
                        self.read_pip_line(line.as_str().unwrap_or(&line.to_string()), path, 0)?;
                    }
                }
                None => {
                    return Err(Error::invalid(origin, "a dependency must look like 'numpy=1.26'"));
                }
            }
        }
        if self.channels.iter().any(|channel| is_of_anaconda(channel) && channel != "nodefaults") {
            self.leave_out(origin, "Anaconda's own channels; conda-forge takes their place");
        }
        Ok(())
    }

    fn read_conda_spec(&mut self, mut spec: &str, origin: &str) -> Result<(), Error> {
        if let Some((channel, rest)) = spec.rsplit_once("::") {
            self.channels
                .push(pattern!("/(noarch|(linux|osx|win)-[a-z0-9]+)$").replace(channel, "").into());
            spec = rest;
        }
        let mut need = Need::parse(PackageFormat::Conda, spec, origin)?;
        // An export lists these with versions that differ between systems. The solver adds its own.
        let runtimes = pattern!(
            "^(_.*|libgfortran.*|llvm-openmp|intel-openmp|compiler-rt|ca-certificates|blas|mkl[_-].*|numpy-base)$"
        );
        if runtimes.is_match(&need.name) && !need.bounds.is_empty() && !need.bounds.contains('*') {
            self.leave_out(origin, &format!("{}, which depends on the system", need.name));
            return Ok(());
        }
        if let Some(parts) =
            pattern!("^=*([[:word:].*+!]+)[= ]([[:word:].*]+)$").captures(&need.bounds.clone())
        {
            let (_, [version, build]) = parts.extract();
            if build.contains('*') {
                need.bounds = format!("{version} {build}");
            } else {
                need.bounds = if version == "*" { String::new() } else { format!("={version}") };
                self.leave_out(origin, &format!("the build {build} of {} {version}", need.name));
            }
        }
        self.add(need);
        Ok(())
    }

    fn read_pip(&mut self, text: &str, path: &Path, depth: usize) -> Result<(), Error> {
        if depth > MAX_NESTING {
            return Err(Error::invalid(file_name(path), "it includes itself"));
        }
        text.replace("\\\n", " ").lines().try_for_each(|line| self.read_pip_line(line, path, depth))
    }

    fn read_pip_line(&mut self, line: &str, path: &Path, depth: usize) -> Result<(), Error> {
        let origin = &file_name(path);
        let line = pattern!(r"(^|\s)(#|--hash).*").replace(line, "");
        let line = pattern!("^(-e|--editable)[ =]*").replace(line.trim(), "");
        if let Some(other) = line.strip_prefix("--requirement").or(line.strip_prefix("-r")) {
            let other = other.trim_start_matches([' ', '=']).trim_start_matches("file:");
            if other.contains("://") {
                return Err(Error::invalid(
                    origin,
                    "it includes a URL; save that file in the project",
                ));
            }
            let other = path.with_file_name(other);
            self.read_pip(&read_text(&other)?, &other, depth + 1)?;
        } else if let Some(option) = pattern!("^(--[a-z-]+|-[a-z])").find(&line) {
            self.leave_out(origin, &format!("the option {}", option.as_str()));
        } else if line.starts_with('.') {
            self.leave_out(origin, &format!("the local package '{line}'"));
        } else if let Some((name, _)) = line.split_once(" @ file:") {
            // `pip freeze` writes this for a package that conda has installed.
            self.leave_out(origin, &format!("the path of {name}"));
            self.add(Need::conda(&Need::parse(PackageFormat::Wheel, name, origin)?.key(), origin));
        } else if pattern!("^[[:word:].-]+=[0-9]").is_match(&line) {
            // `conda list --export` writes this.
            match line.strip_suffix("=pypi_0") {
                Some(spec) => {
                    self.add(Need::parse(PackageFormat::Wheel, &spec.replace('=', "=="), origin)?)
                }
                None => self.read_conda_spec(&line, origin)?,
            }
        } else if !line.is_empty() {
            self.add_python(&line, origin)?;
        }
        Ok(())
    }

    fn add_python(&mut self, spec: &str, origin: &str) -> Result<(), Error> {
        let need = Need::parse(PackageFormat::Wheel, spec, origin)?;
        self.add(match need.key().as_str() {
            "python" => Need { bounds: need.bounds, ..Need::conda("python", origin) },
            _ => need,
        });
        Ok(())
    }

    fn read_pyproject(&mut self, file: &Value, origin: &str) -> Result<(), Error> {
        if let Some(bounds) = file["project"]["requires-python"].as_str() {
            self.add_python(&format!("python {bounds}"), origin)?;
        }
        for spec in items(&file["project"]["dependencies"]) {
            self.add_python(spec.as_str().unwrap_or_default(), origin)?;
        }
        let of_poetry = file["tool"]["poetry"]["dependencies"].as_object().into_iter().flatten();
        for (name, entry) in of_poetry.filter(|(_, entry)| entry["optional"] != true) {
            let bounds = entry.as_str().or(entry["version"].as_str());
            let bounds = bounds.ok_or_else(|| {
                Error::invalid(origin, format!("{name} needs one released version"))
            })?;
            let extras: Vec<_> = items(&entry["extras"]).filter_map(Value::as_str).collect();
            let marker = entry["markers"].as_str().unwrap_or_default();
            self.add_python(
                &format!("{name}[{}] {};{marker}", extras.join(","), poetry_bounds(bounds)),
                origin,
            )?;
        }
        Ok(())
    }

    fn read_renv(&mut self, file: &Value, origin: &str) -> Result<(), Error> {
        let version = file["R"]["Version"].as_str();
        let version = version.ok_or_else(|| Error::invalid(origin, "it states no version of R"))?;
        self.add(Need::parse(PackageFormat::Conda, &format!("r-base ={version}"), origin)?);
        for (name, entry) in file["Packages"].as_object().into_iter().flatten() {
            let source = entry["Source"].as_str().unwrap_or("Repository");
            if name == "renv" || cran::is_part_of_r(name) {
                continue;
            }
            if !matches!(source, "Repository" | "CRAN" | "Bioconductor") {
                return Err(Error::invalid(
                    origin,
                    format!("{name} comes from {source}, but only released packages can be locked"),
                ));
            }
            let version = entry["Version"].as_str().unwrap_or_default();
            self.add(Need::parse(PackageFormat::RSource, &format!("{name} =={version}"), origin)?);
        }
        Ok(())
    }
}

/// `^1.2` allows all of 1 from there on, and `~1.2` all of 1.2.
fn poetry_bounds(bounds: &str) -> String {
    let text = bounds.trim_start_matches(['^', '~']);
    let version = Version::of(text);
    let fixed = match bounds.as_bytes() {
        b"*" => return String::new(),
        [b'0'..=b'9', ..] => return format!("=={bounds}"),
        [b'^', ..] => (0..2).take_while(|index| version.part(*index) == 0).count() + 1,
        [b'~', b'0'..=b'9', ..] => 2,
        _ => return bounds.into(),
    };
    format!(">={text},=={}.*", text.split('.').take(fixed).collect::<Vec<_>>().join("."))
}
