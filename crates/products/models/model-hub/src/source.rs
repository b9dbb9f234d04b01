//! A reference to a model on the hub, as a user writes it.

use crate::Settings;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// `owner/name`
    pub(crate) repository: String,
    /// A branch, a tag or a commit.
    pub(crate) revision: String,
    pub(crate) file: Option<String>,
}

impl Source {
    /// Reads `owner/name[/file][@revision]`, `hf://[models/]owner/name[@revision][/file]`, or the
    /// address of a repository or of one of its files.
    pub fn parse(text: &str, settings: &Settings) -> Option<Self> {
        let address = without_scheme(text.trim());
        let own = without_scheme(settings.endpoint.as_str()).trim_end_matches('/');
        let hosts = [own, "huggingface.co", "www.huggingface.co", "hf.co"];
        let page = hosts.iter().find_map(|host| address.strip_prefix(host)?.strip_prefix('/'));
        let text = match page {
            Some(page) => page.split(['?', '#']).next()?,
            None => text.trim().trim_start_matches("hf://models/").trim_start_matches("hf://"),
        };
        let (path, revision) = text.split_once('@').unwrap_or((text, "main"));
        let (revision, last) = split_revision(revision.trim_end_matches('/'));
        let parts: Vec<_> = path.trim_end_matches('/').split('/').chain(last).collect();
        let ([owner, name], rest) = parts.split_first_chunk()?;
        let (revision, file) = match rest {
            ["tree" | "blob" | "resolve", revision, file @ ..] => (*revision, file),
            file => (revision, file),
        };
        let revision = revision.replace("%2F", "/");
        let file = (!file.is_empty()).then(|| file.join("/").replace("%20", " "));
        let are_relative = file.iter().chain([&revision]).all(|path| is_relative(path));
        let repository = format!("{owner}/{name}");
        (is_name(owner) && is_name(name) && are_relative).then_some(Self {
            repository,
            revision,
            file,
        })
    }

    /// The repository, and the file if the user named one.
    pub fn name(&self) -> String {
        match &self.file {
            Some(file) => format!("{}/{file}", self.repository),
            None => self.repository.clone(),
        }
    }
}

/// Separates a revision from the file after it. Without such a file, a slash is part of a branch.
fn split_revision(text: &str) -> (&str, Option<&str>) {
    let is_special = text.starts_with("refs/pr/") || text.starts_with("refs/convert/");
    let has_file = [".gguf", ".onnx", ".safetensors"].iter().any(|end| text.ends_with(end));
    match text.match_indices('/').nth(if is_special { 2 } else { 0 }) {
        Some((at, _)) if has_file => (&text[..at], Some(&text[at + 1..])),
        _ => (text, None),
    }
}

fn without_scheme(address: &str) -> &str {
    address.trim_start_matches("https://").trim_start_matches("http://")
}

/// The cache joins owner and name with `--`.
fn is_name(name: &str) -> bool {
    let is_word = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    name.starts_with(is_word)
        && name.chars().all(|letter| is_word(letter) || "-.".contains(letter))
        && !name.contains("--")
}

/// Whether a path stays below the directory that it is joined to.
pub(crate) fn is_relative(path: &str) -> bool {
    path.split('/').all(|part| !["", ".", ".."].contains(&part) && !part.contains(char::is_control))
}
