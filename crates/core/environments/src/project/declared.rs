//! Reads the files in which a project lists its packages.

use super::{Findings, file_name, read_text};
use crate::{
    Error,
    need::{Certainty, Need},
    pattern,
    settings::is_anaconda_channel,
    sources::{cran, pypi},
    version::Version,
};
use protocol::linux::PackageFormat;
use serde_json::Value;
use std::{path::Path, slice};

/// In pairs for conda, Python and R. Only the first existing file of a pair is read.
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
        let system_specific = pattern!(
            "^(appnope|appscript|pyobjc.*|python-app|libcxx.*|cctools.*|ld64.*|tapi|sigtool|.*-(osx|win)-(64|arm64)|\
             pywin32.*|pypiwin32|(py)?winpty|win-inet-pton|wincertstore|vc|vc14-runtime|vs20.*|ucrt|m2w64-.*|msys2-.*|\
             icc-rt|pkg-resources|sysroot-linux-64|kernel-headers-linux-64|.*-linux-aarch64|libwinpthread|vcomp14|\
             pyreadline3?|(console|powershell)-shortcut.*|anaconda-.*|navigator-updater|ruamel-yaml-conda|\
             tensorflow-(intel|metal))$"
        );
        // Exports list these with versions that differ between systems. The solver adds its own.
        let runtimes = pattern!(
            "^(-.*|libgfortran.*|llvm-openmp|intel-openmp|compiler-rt|ca-certificates|blas|mkl-.*|numpy-base)$"
        );
        let key = need.key();
        let is_pinned = need.bounds.starts_with('=') && !need.bounds.contains('*');
        let is_exported_mkl =
            key.split('-').next() == Some("mkl") && need.certainty == Certainty::Exported;
        let is_variant =
            |other: &&Need| key == "py-opencv" && other.key() == key && other.name != need.name;
        if system_specific.is_match(&key) || is_exported_mkl || is_pinned && runtimes.is_match(&key)
        {
            self.leave_out(&need.origin, &format!("{}, which depends on the system", need.name));
        } else if let Some(other) = self.needs.iter().find(is_variant) {
            let what = format!("{}, because {} has the same files", need.name, other.name);
            self.leave_out(&need.origin, &what);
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
        // People often delete the prefix of an export, but never pin the certificates themselves.
        let mut specs = items(&file["dependencies"]).filter_map(Value::as_str);
        let is_export =
            file["prefix"].is_string() || specs.any(|spec| spec.starts_with("ca-certificates="));
        self.channels.extend(items(&file["channels"]).filter_map(Value::as_str).map(String::from));
        for item in items(&file["dependencies"]).filter(|item| !item.is_null()) {
            match item.as_str() {
                Some(spec) => self.read_conda_spec(spec, origin, is_export)?,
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
        if self
            .channels
            .iter()
            .any(|channel| is_anaconda_channel(channel) && channel != "nodefaults")
        {
            self.leave_out(origin, "Anaconda's own channels; conda-forge takes their place");
        }
        Ok(())
    }

    fn read_conda_spec(
        &mut self,
        mut spec: &str,
        origin: &str,
        is_export: bool,
    ) -> Result<(), Error> {
        if let Some((channel, rest)) = spec.rsplit_once("::") {
            self.channels.push(channel.into());
            spec = rest;
        }
        // `conda env export --from-history` writes ranges in brackets.
        let spec = pattern!(r#"\[version=['"]?([^'"]*)['"]?\]$"#).replace(spec, " $1");
        let mut need = Need::parse(PackageFormat::Conda, &spec, origin)?;
        if is_export {
            need.certainty = Certainty::Exported;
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
        // A backslash at the end of a comment continues nothing.
        let text = pattern!(r"(?m)^[ \t]*#.*").replace_all(text, "");
        text.replace("\\\n", " ").lines().try_for_each(|line| self.read_pip_line(line, path, depth))
    }

    fn read_pip_line(&mut self, line: &str, path: &Path, depth: usize) -> Result<(), Error> {
        let origin = &file_name(path);
        let line = pattern!(r"(^|\s)(#|--(hash|config-settings|global-option|install-option)).*")
            .replace(line, "");
        let is_local = !line.contains("://")
            && !line.contains('@')
            && pattern!(r"^(-e|--editable|\.)|\.(whl|zip|tar\.gz)$").is_match(line.trim());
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
            let option = option.as_str();
            let advice = match option {
                "-i" | "--index-url" => "; if you trust that index, set PIP_INDEX_URL",
                "--extra-index-url" => "; if you trust that index, set PIP_EXTRA_INDEX_URL",
                _ => "",
            };
            self.leave_out(origin, &format!("the option {option}{advice}"));
        } else if is_local {
            self.leave_out(origin, &format!("the local package '{line}'"));
        } else if let Some((name, path)) = line.split_once(" @ file:") {
            // `pip freeze` writes this for a package that conda has installed.
            self.leave_out(origin, &format!("the path of {name}"));
            let name = Need::parse(PackageFormat::Wheel, name, origin)?.key();
            let wheel = pattern!(r"/[^/-]+-([0-9][0-9.]*)-[^/]*\.whl").captures(path);
            let bounds = wheel.map(|parts| format!("={}", &parts[1])).unwrap_or_default();
            self.add(Need { bounds, certainty: Certainty::Exported, ..Need::conda(&name, origin) });
        } else if pattern!("^[[:word:].-]+=[0-9]").is_match(&line) {
            // `conda list --export` writes this.
            match line.strip_suffix("=pypi_0") {
                Some(spec) => {
                    self.add(Need::parse(PackageFormat::Wheel, &spec.replace('=', "=="), origin)?)
                }
                None => self.read_conda_spec(&line, origin, line.matches('=').count() > 1)?,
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
            // On PyPI, these are empty packages that only point to the real ones.
            "sklearn" => Need { name: "scikit-learn".into(), bounds: String::new(), ..need },
            "bs4" => Need { name: "beautifulsoup4".into(), bounds: String::new(), ..need },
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
        for (name, entry) in
            file["tool"]["poetry"]["dependencies"].as_object().into_iter().flatten()
        {
            let alternatives = entry.as_array().map_or(slice::from_ref(entry), Vec::as_slice);
            for entry in alternatives.iter().filter(|entry| entry["optional"] != true) {
                self.read_poetry_entry(name, entry, origin)?;
            }
        }
        Ok(())
    }

    fn read_poetry_entry(&mut self, name: &str, entry: &Value, origin: &str) -> Result<(), Error> {
        if entry["path"].is_string() {
            self.leave_out(origin, &format!("the local package '{name}'"));
            return Ok(());
        }
        if entry["git"].is_string() || entry["url"].is_string() {
            return Err(pypi::unreleased(origin, name));
        }
        let bounds = poetry_bounds(entry.as_str().or(entry["version"].as_str()).unwrap_or("*"));
        let extras: Vec<_> = items(&entry["extras"]).filter_map(Value::as_str).collect();
        let mut markers = Vec::from_iter(entry["markers"].as_str().map(|text| format!("({text})")));
        if let Some(platform) = entry["platform"].as_str() {
            markers.push(format!("sys_platform == '{platform}'"));
        }
        let python = poetry_bounds(entry["python"].as_str().unwrap_or("*"));
        for bound in pattern!("([<>=!~]+)([^,]+)").captures_iter(&python) {
            let has_patch = bound[2].split('.').count() > 2;
            let variable = if has_patch { "python_full_version" } else { "python_version" };
            markers.push(format!("{variable} {} '{}'", &bound[1], &bound[2]));
        }
        self.add_python(
            &format!("{name}[{}] {bounds};{}", extras.join(","), markers.join(" and ")),
            origin,
        )
    }

    fn read_renv(&mut self, file: &Value, origin: &str) -> Result<(), Error> {
        let version = file["R"]["Version"].as_str();
        let version = version.ok_or_else(|| Error::invalid(origin, "it states no version of R"))?;
        let r = Need::parse(PackageFormat::Conda, &format!("r-base ={version}"), origin)?;
        self.add(Need { certainty: Certainty::Exported, ..r });
        for (name, entry) in file["Packages"].as_object().into_iter().flatten() {
            let source = entry["Source"].as_str().unwrap_or("Repository");
            if name == "renv" || cran::is_part_of_r(name) {
                continue;
            }
            if !matches!(source, "Repository" | "CRAN" | "Bioconductor") {
                return Err(Error::Unavailable {
                    reason: format!(
                        "{origin}: {name} comes from {source}, but only released packages can be locked"
                    ),
                    next: format!(
                        "remove its entry; if your scripts need it and CRAN has a release, run: polity install environment --add r-{name}"
                    ),
                });
            }
            let version = entry["Version"].as_str().unwrap_or_default();
            self.add(Need::parse(PackageFormat::RSource, &format!("{name} =={version}"), origin)?);
        }
        Ok(())
    }
}

/// Translates to pip's notation. That has no `||`, so only the last alternative is kept.
fn poetry_bounds(bounds: &str) -> String {
    let last = bounds.rsplit('|').next().unwrap_or_default();
    let parts = pattern!("([<>=!~^]+ *)?[^ ,]+").find_iter(last.trim());
    let parts: Vec<_> = parts.map(|part| poetry_bound(&part.as_str().replace(' ', ""))).collect();
    parts.join(",")
}

/// `^1.2` means `>=1.2,<2`, and `~1.2` means `>=1.2,<1.3`.
fn poetry_bound(bounds: &str) -> String {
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
