//! Downloads a piece from Filecoin providers over HTTP (FRC-0066), and trusts none of them.

use crate::{PieceCid, excerpt, http, offload};
use bytes::Bytes;
use futures::{StreamExt, stream};
use protocol::port::{ArchiveError, MAX_ARCHIVED_BYTES};
use reqwest::{Client, StatusCode, Url};
use std::{
    ops::Range,
    sync::atomic::{AtomicBool, Ordering},
};

const MAX_PROVIDERS: usize = 8;
const MAX_STRIPE_BYTES: u64 = 4 << 20;
const PARALLEL_STRIPES: usize = 8;

/// The download of one object.
pub(crate) struct Retrieval {
    name: String,
    pub(crate) piece: PieceCid,
    /// At least one.
    providers: Vec<Provider>,
}

struct Provider {
    url: Url,
    client: Client,
    /// A provider that has failed is asked for no further stripes.
    has_failed: AtomicBool,
}

impl Retrieval {
    /// `location` is a piece CID, followed by the URLs of its providers.
    pub(crate) async fn new(name: &str, location: &str) -> Result<Self, ArchiveError> {
        let wrong = || {
            ArchiveError::Refused(format!(
                "The tier's program lists {name} with {:?}. Let it print the name alone, or with a \
                 piece CID (bafkzcib…) and the https URLs of providers.",
                excerpt(location)
            ))
        };
        let mut words = location.split_whitespace();
        let piece = words.next().and_then(PieceCid::parse);
        let piece =
            piece.filter(|it| it.size_bytes() <= MAX_ARCHIVED_BYTES as u64).ok_or_else(wrong)?;
        let mut providers = Vec::new();
        for base in words.take(MAX_PROVIDERS) {
            // Providers choose their own URLs, so a bad one must not block the others.
            match http::parse_url(&format!("{}/piece/{piece}", base.trim_end_matches('/'))) {
                Some(url)
                    if url.fragment().is_none()
                        && (url.scheme() == "https" || http::is_loopback(&url)) =>
                {
                    let client = http::client_for(&url).await?;
                    providers.push(Provider { url, client, has_failed: false.into() });
                }
                _ => tracing::warn!(name, "a provider's URL is not a plain https URL"),
            }
        }
        if providers.is_empty() {
            return Err(wrong());
        }
        Ok(Self { name: name.into(), piece, providers })
    }

    /// Takes stripes from all providers at once. If they do not add up to the piece, takes the
    /// whole from one provider after the other, so one honest provider is enough.
    pub(crate) async fn fetch(&self) -> Result<Bytes, ArchiveError> {
        if let Some(bytes) = self.striped().await {
            match self.check(bytes).await {
                Ok(bytes) => return Ok(bytes),
                Err(_) => tracing::warn!(piece = %self.piece, "a provider has sent a wrong stripe"),
            }
        }
        let (mut report, mut errors) = (format!("No provider delivers {}.", self.name), Vec::new());
        for provider in &self.providers {
            match self.whole(provider).await {
                Ok(bytes) => return Ok(bytes),
                Err(error) => {
                    report = format!("{report} {}", self.report(provider, &error));
                    errors.push(error);
                }
            }
        }
        let is_lost = errors
            .iter()
            .all(|it| matches!(it, ArchiveError::Missing(_) | ArchiveError::Damaged(_)));
        Err(errors.pop().filter(|_| is_lost).unwrap_or(ArchiveError::Unavailable(report)))
    }

    /// Checks the whole copy of every provider.
    pub(crate) async fn check_each(&self) -> Result<(), ArchiveError> {
        for provider in &self.providers {
            let copy = self.whole(provider).await;
            copy.map_err(|error| ArchiveError::Unavailable(self.report(provider, &error)))?;
        }
        Ok(())
    }

    async fn striped(&self) -> Option<Bytes> {
        let size = self.piece.size_bytes();
        let step = size.div_ceil(self.providers.len() as u64).clamp(1, MAX_STRIPE_BYTES);
        let mut stripes = stream::iter(0..size.div_ceil(step))
            .map(|at| self.stripe(at as usize, at * step..size.min((at + 1) * step)))
            .buffered(PARALLEL_STRIPES);
        let mut bytes = Vec::with_capacity(size as usize);
        while let Some(stripe) = stripes.next().await {
            bytes.extend_from_slice(&stripe?);
        }
        Some(bytes.into())
    }

    async fn stripe(&self, number: usize, range: Range<u64>) -> Option<Bytes> {
        for provider in self.providers.iter().cycle().skip(number).take(self.providers.len()) {
            if provider.has_failed.load(Ordering::Relaxed) {
                continue;
            }
            match self.download(provider, range.clone()).await {
                Ok(bytes) => return Some(bytes),
                Err(error) => {
                    self.report(provider, &error);
                    provider.has_failed.store(true, Ordering::Relaxed);
                }
            }
        }
        None
    }

    async fn whole(&self, provider: &Provider) -> Result<Bytes, ArchiveError> {
        self.check(self.download(provider, 0..self.piece.size_bytes()).await?).await
    }

    async fn download(
        &self,
        provider: &Provider,
        range: Range<u64>,
    ) -> Result<Bytes, ArchiveError> {
        let (mut request, size) =
            (provider.client.get(provider.url.clone()), range.end - range.start);
        if size < self.piece.size_bytes() {
            request = http::with_range(request, &range);
        }
        let response = http::send(request, 0).await?;
        match (response.status(), range.start) {
            (StatusCode::PARTIAL_CONTENT, _) | (StatusCode::OK, 0) => {
                http::body(response, size as usize).await
            }
            (StatusCode::NOT_FOUND, _) => Err(ArchiveError::Missing(self.name.clone())),
            (StatusCode::OK, _) => Err(ArchiveError::Unavailable("It ignores ranges.".into())),
            (status, _) => Err(ArchiveError::Unavailable(format!("It answers {status}."))),
        }
    }

    async fn check(&self, bytes: Bytes) -> Result<Bytes, ArchiveError> {
        let (piece, damaged) = (self.piece, ArchiveError::Damaged(self.name.clone()));
        offload(move || if PieceCid::of(&bytes) == piece { Ok(bytes) } else { Err(damaged) }).await
    }

    /// Logs a provider's failure, and returns the message.
    fn report(&self, provider: &Provider, error: &ArchiveError) -> String {
        let (host, piece) = (provider.url.authority(), self.piece);
        let text = match error {
            ArchiveError::Missing(_) => format!("The provider {host} does not have {piece}."),
            ArchiveError::Damaged(_) => {
                format!("The provider {host} sends wrong bytes for {piece}.")
            }
            _ => format!("The provider {host} failed. {error}"),
        };
        tracing::warn!("{text}");
        text
    }
}
