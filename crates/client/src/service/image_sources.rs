//! Reads images that other tools build: OCI image layouts, the archives of `docker save`, root file
//! systems as tar files or directories, and Dockerfiles.

use super::{
    ignored::Selection,
    platform::{self, Platform},
    tar_layer,
    tree::Tree,
};
use crate::{exit::Exit, failure::Failure, text, whole_file};
use data_encoding::HEXLOWER;
use identity::Sha256;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

const JSON_BYTES: u64 = 16 << 20;
/// The maximum nesting depth of indexes.
const INDEXES: usize = 4;
const LAYOUT_MARK: &str = "oci-layout";
const DOCKER_MANIFEST: &str = "manifest.json";

/// The configuration of an image.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ImageConfig {
    #[serde(flatten)]
    pub(super) platform: Platform,
    pub(super) config: Option<RunConfig>,
    rootfs: Option<RootFs>,
}

#[derive(Deserialize)]
struct RootFs {
    /// The digests of the uncompressed layers.
    diff_ids: Option<Vec<String>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct RunConfig {
    pub(super) entrypoint: Option<Vec<String>>,
    pub(super) cmd: Option<Vec<String>>,
    pub(super) env: Option<Vec<String>>,
    pub(super) working_dir: Option<String>,
    pub(super) user: Option<String>,
    pub(super) stop_signal: Option<String>,
    pub(super) exposed_ports: Option<BTreeMap<String, Value>>,
    pub(super) volumes: Option<BTreeMap<String, Value>>,
}

/// An index has manifests, and a manifest has the rest.
#[derive(Deserialize)]
struct ImageManifest {
    manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

#[derive(Deserialize)]
struct Descriptor {
    digest: String,
    platform: Option<Platform>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DockerManifest {
    config: String,
    layers: Vec<String>,
}

pub(super) fn is_dockerfile(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    name.split('.').any(|part| ["dockerfile", "containerfile"].contains(&part)) && path.is_file()
}

pub(super) fn is_layout(dir: &Path) -> bool {
    dir.join(LAYOUT_MARK).is_file()
}

/// Adds an image of any of these kinds to a tree. `arch` chooses among several.
pub(super) fn add_image(
    tree: &mut Tree<'_>,
    path: &Path,
    arch: Option<&str>,
) -> Result<ImageConfig, Failure> {
    if is_layout(path) {
        return add_layout(tree, path, path, arch);
    }
    if path.is_dir() {
        return tree.add_path(path, "", &|_| Selection::Include).map(|()| ImageConfig::default());
    }
    let failed = |error| Failure::file(path, &error);
    if !is_dockerfile(path)
        && !is_image_archive(path).map_err(|error| {
            failed(error).next("an image is a tar file, a directory or a Dockerfile")
        })?
    {
        return tar_layer::apply(tree, path).map(|()| ImageConfig::default());
    }
    let temporary = crate::private_dir::create("polity-image-").map_err(failed)?;
    let dir = temporary.path().join("image");
    match is_dockerfile(path) {
        true => build(path, &dir, arch)?,
        false => {
            tar_layer::open(path).and_then(|mut archive| archive.unpack(&dir)).map_err(failed)?
        }
    }
    match dir.join(DOCKER_MANIFEST).is_file() {
        true => add_docker_archive(tree, &dir, path, arch),
        false => add_layout(tree, &dir, path, arch),
    }
}

/// `dir` has the files of the archive `source`.
fn add_docker_archive(
    tree: &mut Tree<'_>,
    dir: &Path,
    source: &Path,
    arch: Option<&str>,
) -> Result<ImageConfig, Failure> {
    let mut all = Vec::new();
    for manifest in read_json::<Vec<DockerManifest>>(&within(dir, DOCKER_MANIFEST)?)? {
        let config: ImageConfig = read_json(&within(dir, &manifest.config)?)?;
        all.push((config.platform.clone(), (manifest, config)));
    }
    // With several platforms, Docker lists only one here, and all of them in the layout beside it.
    if is_layout(dir) && arch.is_some_and(|arch| !all.iter().any(|(it, _)| it.fits(arch))) {
        return add_layout(tree, dir, source, arch);
    }
    let (manifest, config) = platform::choose(all, arch, source)?;
    let check = |name: &str, digest: &str| {
        let content = tar_layer::open(&within(dir, name)?).map(tar::Archive::into_inner);
        let reason = match content.and_then(sha256) {
            Ok(found) if found == digest => return Ok(()),
            Ok(_) => "its SHA-256 is wrong".into(),
            Err(error) => error.to_string(),
        };
        Err(damaged(source, &format!("{name}: {reason}")))
    };
    if let Some(hex) = manifest.config.split(['/', ':', '.']).rfind(|part| part.len() == 64) {
        check(&manifest.config, &format!("sha256:{hex}"))?;
    }
    if let Some(RootFs { diff_ids: Some(digests) }) = &config.rootfs {
        if digests.len() != manifest.layers.len() {
            return Err(damaged(
                source,
                "its manifest and its configuration list different layers",
            ));
        }
        manifest.layers.iter().zip(digests).try_for_each(|(layer, digest)| check(layer, digest))?;
    }
    manifest.layers.iter().try_for_each(|layer| tar_layer::apply(tree, &within(dir, layer)?))?;
    Ok(config)
}

fn is_image_archive(path: &Path) -> io::Result<bool> {
    let mut count = 0;
    for entry in tar_layer::open(path)?.entries()? {
        let entry = entry.map_err(|error| match count {
            0 => io::Error::other("it is not a tar file"),
            _ => io::Error::other(format!("it is cut off or damaged ({error})")),
        })?;
        let name =
            String::from_utf8_lossy(&entry.path_bytes()).trim_start_matches("./").to_string();
        let has_images =
            || serde_json::from_reader::<_, Vec<DockerManifest>>(entry.take(JSON_BYTES)).is_ok();
        if name == LAYOUT_MARK || (name == DOCKER_MANIFEST && has_images()) {
            return Ok(true);
        }
        count += 1;
    }
    if count == 0 { Err(io::Error::other("it has no files")) } else { Ok(false) }
}

fn add_layout(
    tree: &mut Tree<'_>,
    dir: &Path,
    source: &Path,
    arch: Option<&str>,
) -> Result<ImageConfig, Failure> {
    let mut manifest: ImageManifest = read_json(&within(dir, "index.json")?)?;
    for _ in 0..INDEXES {
        let Some(mut all) = manifest.manifests.take() else { break };
        // One image can be listed under several tags.
        all.sort_by(|one, other| one.digest.cmp(&other.digest));
        all.dedup_by(|one, other| one.digest == other.digest);
        let all = all
            .into_iter()
            .map(|it| Ok((platform_of(dir, &it)?, it)))
            .collect::<Result<_, Failure>>()?;
        let chosen: Descriptor = platform::choose(all, arch, source)?;
        manifest = read_json(&blob(dir, &chosen)?)?;
    }
    manifest
        .layers
        .iter()
        .flatten()
        .try_for_each(|layer| tar_layer::apply(tree, &blob(dir, layer)?))?;
    read_json(&blob(
        dir,
        &manifest.config.ok_or_else(|| damaged(source, "it has no configuration"))?,
    )?)
}

/// An index need not repeat the platform that the configuration of an image has.
fn platform_of(dir: &Path, image: &Descriptor) -> Result<Platform, Failure> {
    if let Some(platform) = &image.platform {
        return Ok(platform.clone());
    }
    let ImageManifest { config, .. } = read_json(&blob(dir, image)?)?;
    config.map_or(Ok(Platform::default()), |config| read_json(&blob(dir, &config)?))
}

fn damaged(source: &Path, reason: &str) -> Failure {
    Failure::usage(format!("{} is damaged: {}", text::path(source), text::escape(reason)))
        .next("save the image again")
}

fn sha256(mut content: impl Read) -> io::Result<String> {
    let mut hasher = Sha256::new();
    let mut buffer = vec![0; 256 << 10];
    while let count @ 1.. = content.read(&mut buffer)? {
        hasher.update(&buffer[..count]);
    }
    Ok(format!("sha256:{}", HEXLOWER.encode(&hasher.finish())))
}

/// A file of a layout, checked against its digest.
fn blob(dir: &Path, Descriptor { digest, .. }: &Descriptor) -> Result<PathBuf, Failure> {
    let path = within(dir, &format!("blobs/{}", digest.replacen(':', "/", 1)))?;
    if File::open(&path).and_then(sha256).map_err(|error| Failure::file(&path, &error))? != *digest
    {
        return Err(Failure::usage(format!(
            "{} does not have the SHA-256 that names it",
            text::path(&path)
        ))
        .next("save the image again"));
    }
    Ok(path)
}

/// An archive must not make the packer read other files of this machine.
fn within(dir: &Path, name: &str) -> Result<PathBuf, Failure> {
    let real = |path: &Path| path.canonicalize().map_err(|error| Failure::file(path, &error));
    let top = real(dir)?;
    let path = real(&dir.join(name))?;
    if !path.starts_with(top) {
        return Err(Failure::usage(format!("{} leads out of the image", text::escape(name))));
    }
    // Reading a named pipe or a device might never end.
    if !path.is_file() {
        return Err(Failure::usage(format!(
            "{} in the image is not a regular file",
            text::escape(name)
        )));
    }
    Ok(path)
}

fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, Failure> {
    let bytes =
        whole_file::read_bounded(path, JSON_BYTES).map_err(|error| Failure::file(path, &error))?;
    serde_json::from_slice(&bytes)
        .map_err(|error| Failure::usage(format!("{}: {error}", text::path(path))))
}

/// Has buildah build a Dockerfile into a layout.
fn build(dockerfile: &Path, layout: &Path, arch: Option<&str>) -> Result<(), Failure> {
    let tag: OsString = ["oci:".as_ref(), layout.as_os_str()].into_iter().collect();
    let mut command = Command::new("buildah");
    // With `--platform`, buildah may ask a registry even for a base image that it has.
    let foreign_arch = arch.filter(|arch| *arch != std::env::consts::ARCH);
    // In the OCI format, buildah ignores SHELL and ONBUILD.
    command
        .args(["build", "--format=docker", "--timestamp=0", "--tag"])
        .arg(tag)
        .args(foreign_arch.map(|arch| format!("--platform=linux/{}", platform::oci_name(arch))))
        .arg("--file")
        .arg(dockerfile)
        .arg(".")
        .current_dir(disk::parent_dir(dockerfile));
    match command.stdin(Stdio::null()).stdout(io::stderr()).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(Failure::new(
            Exit::Stopped,
            format!("buildah could not build {} ({status})", text::path(dockerfile)),
        )),
        Err(error) => Err(Failure::usage(format!(
            "a Dockerfile needs buildah: {}",
            whole_file::plain(&error)
        ))
        .next("install it, or pack what 'docker save' writes")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_regular_files_of_the_image_are_read() {
        let temporary = tempfile::TempDir::new().unwrap();
        let dir = temporary.path().join("image");
        std::fs::create_dir(&dir).unwrap();
        File::create(dir.join("inside")).unwrap();
        File::create(dir.join("../outside")).unwrap();
        std::os::unix::fs::symlink("../outside", dir.join("link")).unwrap();
        assert!(Command::new("mkfifo").arg(dir.join("pipe")).status().unwrap().success());
        for name in ["inside", "../outside", "link", "pipe"] {
            assert_eq!(within(&dir, name).is_ok(), name == "inside", "{name}");
        }
    }
}
