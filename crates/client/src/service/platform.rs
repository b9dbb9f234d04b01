//! The operating system and processor of an image, and the choice among the images of an index.

use super::tree::Tree;
use crate::{failure::Failure, text};
use serde::Deserialize;
use std::{env::consts::ARCH, path::Path};

/// The processors whose names differ between OCI and Rust.
const PROCESSORS: [(&str, &str); 5] = [
    ("amd64", "x86_64"),
    ("arm64", "aarch64"),
    ("386", "x86"),
    ("ppc64le", "powerpc64"),
    ("loong64", "loongarch64"),
];

/// A field that the image leaves out is empty.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Platform {
    os: String,
    architecture: String,
    variant: Option<String>,
}

/// The name of a processor in Rust, from that in OCI.
pub(super) fn processor(name: &str) -> &str {
    PROCESSORS.iter().find(|(oci, _)| *oci == name).map_or(name, |(_, rust)| *rust)
}

pub(super) fn oci_name(processor: &str) -> &str {
    PROCESSORS.iter().find(|(_, rust)| *rust == processor).map_or(processor, |(oci, _)| *oci)
}

/// The only image for Linux, or else the one for `arch`, by default that of this machine.
pub(super) fn choose<T>(
    mut all: Vec<(Platform, T)>,
    arch: Option<&str>,
    source: &Path,
) -> Result<T, Failure> {
    let arch = arch.unwrap_or(ARCH);
    // An index also lists attestations.
    all.retain(|(it, _)| it.architecture != "unknown");
    let mut listed: Vec<_> =
        all.iter().map(|(it, _)| format!("{}/{}", it.os, it.architecture)).collect();
    listed.sort();
    all.retain(|(it, _)| it.is_linux());
    if all.len() > 1 {
        all.retain(|(it, _)| it.fits(arch));
    }
    // Nodes do not report their variant, and the lowest one runs on most of them.
    let lowest = all.iter().map(|(it, _)| it.variant.clone()).min().flatten();
    all.retain(|(it, _)| it.variant == lowest);
    let has = |images: &str| {
        format!("{} has {images} for linux/{}", text::path(source), text::escape(oci_name(arch)))
    };
    match all.len() {
        1 => Ok(all.remove(0).1),
        0 if listed.is_empty() => Err(Failure::usage(has("no image")).next("save the image again")),
        0 => Err(Failure::usage(format!(
            "{}, only for {}",
            has("no image"),
            text::escape(&listed.join(", "))
        ))
        .next("save one for that platform, or choose another with arch in service.toml")),
        count => Err(Failure::usage(has(&format!("{count} images"))).next("save exactly one")),
    }
}

impl Platform {
    fn is_linux(&self) -> bool {
        matches!(&*self.os, "" | "linux")
    }

    fn arch(&self) -> Option<&str> {
        (!self.architecture.is_empty()).then(|| processor(&self.architecture))
    }

    pub(super) fn fits(&self, arch: &str) -> bool {
        self.is_linux() && self.arch().is_none_or(|own| own == arch)
    }

    /// The processor of a box with these files. Its programs count more than the image's label,
    /// because a cross-compiled program is often in an image with the label of the machine that
    /// built it.
    pub(super) fn arch_of_box(
        &self,
        wanted: Option<&str>,
        tree: &Tree<'_>,
    ) -> Result<String, Failure> {
        let Some(wanted) = wanted else {
            return Ok(self.arch().or(tree.processor()).unwrap_or(ARCH).into());
        };
        let found = tree.processor().or(self.arch()).unwrap_or(wanted);
        if found == wanted || (self.fits(wanted) && tree.has_programs_for(wanted)) {
            return Ok(wanted.into());
        }
        let [wanted, found] = [wanted, found].map(|name| text::escape(oci_name(name)));
        Err(Failure::usage(format!("arch is {wanted}, but the image is for {found}"))
            .next(format!("leave out arch, or use an image for linux/{wanted}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen<'a>(names: &[&'a str]) -> Option<&'a str> {
        let image = |name: &&'a str| {
            let mut parts = name.split('/').map(String::from);
            let (os, architecture) = (parts.next().unwrap(), parts.next().unwrap());
            (Platform { os, architecture, variant: parts.next() }, *name)
        };
        choose(names.iter().map(image).collect(), Some("arm"), Path::new("image")).ok()
    }

    #[test]
    fn the_lowest_variant_for_linux_is_chosen() {
        let all = ["windows/arm", "linux/arm/v7", "linux/arm/v6", "linux/amd64", "unknown/unknown"];
        assert_eq!(chosen(&all), Some("linux/arm/v6"));
        assert_eq!(chosen(&["windows/arm"]), None);
        assert_eq!(chosen(&["linux/arm", "linux/arm"]), None);
    }
}
