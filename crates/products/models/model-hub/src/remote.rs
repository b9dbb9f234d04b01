//! The HTTP requests for one repository.

use crate::{Error, Progress, Settings, Source, cache::is_hex, source::is_relative};
use bytes::Bytes;
use reqwest::{Client, Response, Url, header, redirect::Policy};
use rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs};
use serde::{Deserialize, de::DeserializeOwned};
use std::{iter, sync::Arc, time::Duration};

const MAX_RETRIES: u32 = 5;
/// The hub counts requests in windows of five minutes.
const MAX_PAUSE: Duration = Duration::from_secs(600);
const MAX_REDIRECTS: usize = 10;
/// A page of a listing has up to 1,000 files.
const MAX_PAGES: usize = 20;
const MAX_PAGE_BYTES: usize = 16 << 20;

/// The files of one commit.
pub(crate) struct Listing {
    pub(crate) commit: String,
    pub(crate) files: Vec<ListedFile>,
}

pub(crate) struct ListedFile {
    pub(crate) path: String,
    pub(crate) size_bytes: u64,
    /// In hex: the SHA-256 of a large file, or Git's SHA-1 of a small one.
    pub(crate) digest: Option<String>,
}

pub(crate) struct Remote<'a> {
    client: Client,
    settings: &'a Settings,
    source: &'a Source,
    on_progress: &'a dyn Fn(Progress),
}

/// An answer whose body is still to be read.
pub(crate) struct Body {
    pub(crate) response: Response,
    timeout: Duration,
}

#[derive(Deserialize)]
struct Revision {
    sha: String,
}

#[derive(Deserialize)]
struct TreeEntry {
    r#type: String,
    path: String,
    #[serde(default)]
    size: u64,
    oid: String,
    lfs: Option<LargeFile>,
}

#[derive(Deserialize)]
struct LargeFile {
    oid: String,
}

impl<'a> Remote<'a> {
    pub(crate) fn new(
        settings: &'a Settings,
        source: &'a Source,
        on_progress: &'a dyn Fn(Progress),
    ) -> Result<Self, Error> {
        let endpoint = &settings.endpoint;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        if roots.is_empty() && endpoint.scheme() == "https" {
            let problem =
                "must name a file of PEM certificates, or be unset with ca-certificates installed";
            return Err(Error::Variable { variable: "SSL_CERT_FILE", problem });
        }
        let tls = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| network(endpoint, &error))?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let builder = Client::builder()
            .tls_backend_preconfigured(tls)
            .redirect(Policy::none())
            .user_agent(concat!("polity/", env!("CARGO_PKG_VERSION")));
        let is_loopback = matches!(endpoint.host_str(), Some("localhost" | "127.0.0.1" | "[::1]"));
        let client = if is_loopback { builder.no_proxy() } else { builder }.build();
        Ok(Self {
            client: client.map_err(|error| network(endpoint, &error))?,
            settings,
            source,
            on_progress,
        })
    }

    pub(crate) async fn list(&self) -> Result<Listing, Error> {
        let api = |rest: [&str; 2]| self.url(&["api", "models"], rest);
        let timeout = self.settings.listing_timeout;
        let answer = self.get(api(["revision", &self.source.revision]), 0, timeout).await?;
        let Revision { sha: commit } = answer.json().await?;
        if !is_hex(&commit, 40) {
            return Err(Error::Answer("names an invalid commit".into()));
        }
        let (mut url, mut files) = (api(["tree", &commit]), Vec::new());
        url.set_query(Some("recursive=true"));
        for _ in 0..MAX_PAGES {
            let page = self.get(url, 0, timeout).await?;
            let next = page.next_page();
            let mut entries: Vec<TreeEntry> = page.json().await?;
            entries.retain(|entry| entry.r#type == "file" && is_relative(&entry.path));
            files.extend(entries.into_iter().map(|TreeEntry { path, size, oid, lfs, .. }| {
                let (digest, digits) = lfs.map_or((oid, 40), |large| (large.oid, 64));
                ListedFile {
                    path,
                    size_bytes: size,
                    digest: Some(digest).filter(|it| is_hex(it, digits)),
                }
            }));
            let Some(next) = next else { return Ok(Listing { commit, files }) };
            url = next;
        }
        Err(Error::Answer(format!("lists more than {MAX_PAGES} pages of files")))
    }

    /// Asks for a file from `offset` on. A server may send all of it instead.
    pub(crate) async fn file(&self, commit: &str, path: &str, offset: u64) -> Result<Body, Error> {
        let url = self.url(&[], ["resolve", commit].into_iter().chain(path.split('/')));
        self.get(url, offset, self.settings.download_timeout).await
    }

    fn url<'p>(&self, before: &[&str], after: impl IntoIterator<Item = &'p str>) -> Url {
        let mut url = self.settings.endpoint.clone();
        url.path_segments_mut()
            .expect("an HTTP URL has a path")
            .pop_if_empty()
            .extend(before)
            .extend(self.source.repository.split('/'))
            .extend(after);
        url
    }

    /// Waits out rate limits and short outages. A retry starts at the hub, because the address of a
    /// download expires.
    async fn get(&self, url: Url, offset: u64, timeout: Duration) -> Result<Body, Error> {
        let mut retries = 0;
        loop {
            let body = self.follow(url.clone(), offset, timeout).await?;
            let status = body.response.status();
            if status.is_success() {
                return Ok(body);
            }
            let is_transient = matches!(status.as_u16(), 408 | 429 | 500 | 502..=504);
            let pause = Duration::from_secs(body.pause_seconds().unwrap_or(1 << retries));
            if !is_transient || retries == MAX_RETRIES || pause > MAX_PAUSE {
                return Err(self.refusal(&body));
            }
            let needs_token = status == 429 && self.settings.authorization.is_none();
            (self.on_progress)(Progress::Waiting { pause, needs_token });
            tokio::time::sleep(pause).await;
            retries += 1;
        }
    }

    /// Follows redirects itself, so that only the hub gets the token.
    async fn follow(&self, mut url: Url, offset: u64, timeout: Duration) -> Result<Body, Error> {
        let Settings { endpoint, authorization, .. } = self.settings;
        for _ in 0..=MAX_REDIRECTS {
            if !["https", endpoint.scheme()].contains(&url.scheme()) {
                return Err(Error::Answer("redirects to an address without HTTPS".into()));
            }
            let is_hub = url.origin() == endpoint.origin();
            let mut request = self.client.get(url.clone());
            if let Some(authorization) = authorization.as_ref().filter(|_| is_hub) {
                request = request.header(header::AUTHORIZATION, authorization);
            }
            if offset > 0 {
                request = request.header(header::RANGE, format!("bytes={offset}-"));
            }
            let body = Body { response: within(timeout, &url, request.send()).await?, timeout };
            let status = body.response.status();
            url = match body.header("location").and_then(|location| url.join(location).ok()) {
                Some(next) if status.is_redirection() => next,
                _ => return Ok(body),
            };
        }
        Err(Error::Answer(format!("redirects more than {MAX_REDIRECTS} times")))
    }

    fn refusal(&self, body: &Body) -> Error {
        let Source { repository, revision, .. } = self.source.clone();
        let status = body.response.status();
        let url = body.response.url();
        if url.origin() != self.settings.endpoint.origin() {
            return network_failure(url, format!("it answers {status}"));
        }
        match (body.header("x-error-code"), status.as_u16()) {
            (Some("GatedRepo"), _) => Error::Gated(repository),
            (Some("RevisionNotFound"), _) => {
                Error::Missing { repository, what: format!("revision {revision}") }
            }
            (_, 401) if self.settings.authorization.is_some() => {
                let problem = "or the token file has a token that the hub refuses; replace it";
                Error::Variable { variable: "HF_TOKEN", problem }
            }
            (_, 401 | 403 | 404) if revision == "main" => Error::NoRepository(repository),
            (_, 401 | 403 | 404) => Error::NoRepository(format!("{repository}@{revision}")),
            (_, 429) if self.settings.authorization.is_some() => {
                Error::RateLimited { advice: "run the command again later to resume" }
            }
            (_, 429) => Error::RateLimited {
                advice: "set HF_TOKEN, because anonymous users at one address share their limit",
            },
            (_, 408 | 500..) => Error::Outage(status),
            _ => Error::Answer(format!("answers {status}")),
        }
    }
}

impl Body {
    pub(crate) async fn chunk(&mut self) -> Result<Option<Bytes>, Error> {
        within(self.timeout, &self.response.url().clone(), self.response.chunk()).await
    }

    fn header(&self, name: &str) -> Option<&str> {
        self.response.headers().get(name)?.to_str().ok()
    }

    /// From `RateLimit: "api";r=0;t=55` if no request remains, or else from `Retry-After`.
    fn pause_seconds(&self) -> Option<u64> {
        let reset = self.header("ratelimit").unwrap_or_default().split(',').filter_map(|limit| {
            let number = |key: &str| -> Option<u64> {
                limit.split(';').find_map(|part| part.trim().strip_prefix(key)?.parse().ok())
            };
            number("t=").filter(|_| number("r=") == Some(0))
        });
        // The time of the reset may be rounded down.
        let reset = reset.max().map(|seconds| seconds.saturating_add(1));
        reset.or_else(|| self.header("retry-after")?.parse().ok())
    }

    fn next_page(&self) -> Option<Url> {
        let link = self.header("link")?.split('<').find(|link| link.contains("rel=\"next\""))?;
        self.response.url().join(link.split_once('>')?.0).ok()
    }

    async fn json<T: DeserializeOwned>(mut self) -> Result<T, Error> {
        let mut json = Vec::new();
        while json.len() < MAX_PAGE_BYTES
            && let Some(chunk) = self.chunk().await?
        {
            json.extend_from_slice(&chunk);
        }
        serde_json::from_slice(&json)
            .map_err(|_| Error::Answer("sends something other than a list of files".into()))
    }
}

async fn within<T>(
    timeout: Duration,
    url: &Url,
    work: impl Future<Output = reqwest::Result<T>>,
) -> Result<T, Error> {
    match tokio::time::timeout(timeout, work).await {
        // The address of a download has a signature, which is a secret.
        Ok(result) => result.map_err(|error| network(url, &error.without_url())),
        Err(_) => Err(network_failure(url, format!("no data for {} s", timeout.as_secs_f64()))),
    }
}

fn network(url: &Url, error: &(dyn std::error::Error + 'static)) -> Error {
    let root_cause = iter::successors(Some(error), |error| error.source()).last();
    network_failure(url, root_cause.unwrap_or(error).to_string())
}

pub(crate) fn network_failure(url: &Url, cause: String) -> Error {
    Error::Network { host: url.host_str().unwrap_or_default().into(), cause }
}
