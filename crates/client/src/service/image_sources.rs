//! Reads what other tools make: image layouts of OCI, the archives of `docker save`, root file systems as
//! tar files or directories, and Dockerfiles.

use super::{tar_layer, tree::Tree};
use crate::{exit::Exit, failure::Failure, text, whole_file};
use data_encoding::HEXLOWER;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

const JSON_BYTES: u64 = 16 << 20;
/// How deep indexes may lie within each other.
const INDEXES: usize = 4;
const LAYOUT_MARK: &str = "oci-layout";
const DOCKER_MANIFEST: &str = "manifest.json";

/// How an image says that it is to be run.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ImageConfig {
    pub(super) architecture: Option<String>,
    pub(super) config: Option<RunConfig>,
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
struct Manifest {
    manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

#[derive(Deserialize)]
struct Descriptor {
    digest: String,
    platform: Option<ImageConfig>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DockerManifest {
    config: String,
    layers: Vec<String>,
}

/// The name of a processor in Rust, from that in Go.
pub(super) fn processor(name: &str) -> &str {
    match name {
        "amd64" => "x86_64",
        "arm64" => "aarch64",
        other => other,
    }
}

pub(super) fn is_dockerfile(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    name.split('.').any(|part| ["dockerfile", "containerfile"].contains(&part)) && path.is_file()
}

pub(super) fn is_layout(dir: &Path) -> bool {
    dir.join(LAYOUT_MARK).is_file()
}

/// Adds an image of any of these kinds to a tree.
pub(super) fn add_image(tree: &mut Tree<'_>, path: &Path) -> Result<ImageConfig, Failure> {
    if is_layout(path) {
        return add_layout(tree, path);
    }
    if path.is_dir() {
        return tree.add_path(path, "", &|_| false).map(|()| ImageConfig::default());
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
        true => build(path, &dir)?,
        false => {
            tar_layer::open(path).and_then(|mut archive| archive.unpack(&dir)).map_err(failed)?
        }
    }
    if !dir.join(DOCKER_MANIFEST).is_file() {
        return add_layout(tree, &dir);
    }
    let all: Vec<DockerManifest> = read_json(&within(&dir, DOCKER_MANIFEST)?)?;
    let [DockerManifest { config, layers }] = &all[..] else {
        return Err(not_one_image(path, all.len()));
    };
    layers.iter().try_for_each(|layer| tar_layer::apply(tree, &within(&dir, layer)?))?;
    read_json(&within(&dir, config)?)
}

fn is_image_archive(path: &Path) -> io::Result<bool> {
    let mut count = 0;
    for entry in tar_layer::open(path)?.entries()? {
        let entry = entry.map_err(|error| match count {
            0 => io::Error::other("it is no tar file"),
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

fn add_layout(tree: &mut Tree<'_>, dir: &Path) -> Result<ImageConfig, Failure> {
    let mut manifest: Manifest = read_json(&within(dir, "index.json")?)?;
    for _ in 0..INDEXES {
        let Some(mut all) = manifest.manifests.take() else { break };
        let arch_of = |it: &Descriptor| {
            it.platform
                .as_ref()
                .and_then(|it| Some(processor(it.architecture.as_ref()?).to_string()))
        };
        // An index also lists attestations, for the processor "unknown".
        all.retain(|it| arch_of(it).as_deref() != Some("unknown"));
        if all.len() > 1 {
            all.retain(|it| arch_of(it).is_none_or(|arch| arch == std::env::consts::ARCH));
        }
        all.dedup_by(|one, other| one.digest == other.digest);
        let [only] = &all[..] else { return Err(not_one_image(dir, all.len())) };
        manifest = read_json(&blob(dir, only)?)?;
    }
    manifest
        .layers
        .iter()
        .flatten()
        .try_for_each(|layer| tar_layer::apply(tree, &blob(dir, layer)?))?;
    read_json(&blob(dir, &manifest.config.ok_or_else(|| not_one_image(dir, 0))?)?)
}

fn not_one_image(path: &Path, count: usize) -> Failure {
    Failure::usage(format!(
        "{} has {} for this processor",
        text::path(path),
        text::plural(count, "image")
    ))
    .next("save exactly one")
}

/// A file of a layout, checked against its digest.
fn blob(dir: &Path, Descriptor { digest, .. }: &Descriptor) -> Result<PathBuf, Failure> {
    let path = within(dir, &format!("blobs/{}", digest.replacen(':', "/", 1)))?;
    let hash = || {
        let mut file = File::open(&path)?;
        let mut hasher = Sha256::new();
        let mut buffer = vec![0; 256 << 10];
        while let count @ 1.. = file.read(&mut buffer)? {
            hasher.update(&buffer[..count]);
        }
        Ok(format!("sha256:{}", HEXLOWER.encode(&hasher.finalize())))
    };
    if hash().map_err(|error| Failure::file(&path, &error))? != *digest {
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
    Some(path)
        .filter(|it| it.starts_with(top))
        .ok_or_else(|| Failure::usage(format!("{} leads out of the image", text::escape(name))))
}

fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, Failure> {
    let bytes =
        whole_file::read_bounded(path, JSON_BYTES).map_err(|error| Failure::file(path, &error))?;
    serde_json::from_slice(&bytes)
        .map_err(|error| Failure::usage(format!("{}: {error}", text::path(path))))
}

/// Has buildah build a Dockerfile into a layout.
fn build(dockerfile: &Path, layout: &Path) -> Result<(), Failure> {
    let tag: OsString = ["oci:".as_ref(), layout.as_os_str()].into_iter().collect();
    let mut command = Command::new("buildah");
    command
        .args(["build", "--timestamp=0", "--tag"])
        .arg(tag)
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
