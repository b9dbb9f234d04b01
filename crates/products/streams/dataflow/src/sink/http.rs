//! The sink that sends each write as the body of a POST.

use super::{Delivery, Keys, Sink, joined, utc};
use crate::{Error, Part, error::excerpt, http};
use bytes::Bytes;
use protocol::port::Answer;
use reqwest::{Client, RequestBuilder, StatusCode};
use std::time::{Duration, Instant};
use url::Url;
use zeroize::Zeroizing;

/// Heroku's router and Go's `TimeoutHandler` report a timeout as 503. A busy server answers sooner.
const LATE_REFUSAL: Duration = Duration::from_secs(4);

pub(super) struct HttpSink {
    client: Client,
    url: Url,
    token: Option<Zeroizing<String>>,
    keys: Keys,
}

impl HttpSink {
    pub(super) async fn open(url: &str, part: &Part) -> Result<Self, Error> {
        let url = http::parse_url(url)?;
        let token = part.secret.clone();
        if token.as_ref().is_some_and(|token| token.is_empty() || token.contains(char::is_control))
        {
            return Err(Error::Failed(
                "The token is empty or has a line break. Set it again with `polity secret set`."
                    .into(),
            ));
        }
        Ok(Self { client: http::client_for(&url).await?, url, token, keys: Keys::of(part) })
    }

    fn request(&self, key: String, correction: u64) -> RequestBuilder {
        let request = (self.client.post(self.url.clone()))
            .header("Content-Type", "text/plain; charset=utf-8")
            .header("Idempotency-Key", format!("\"{key}\""))
            .header("Polity-Correction", correction);
        match &self.token {
            Some(token) => request.bearer_auth(token.as_str()),
            None => request,
        }
    }

    async fn post(&self, request: RequestBuilder, body: Bytes) -> Result<(), Error> {
        let (bytes, started) = (body.len(), Instant::now());
        let response =
            http::send(request.header("Content-Length", bytes).body(body), bytes).await?;
        let (status, retry_after) = (response.status(), http::retry_after(&response));
        // A token that is cut off would not be found and hidden.
        let max_bytes = http::REFUSAL_BYTES + self.token.as_ref().map_or(0, |token| token.len());
        // The status decides. A body that is read lets the connection serve the next request.
        let body = http::body_of(response, max_bytes).await.unwrap_or_default();
        if status.is_success() {
            return Ok(());
        }
        let mut body = String::from_utf8_lossy(&body).into_owned();
        if let Some(token) = &self.token {
            body = body.replace(token.as_str(), "[token]");
        }
        let text = format!("{} answers {status}: {:?}.", self.url.authority(), excerpt(&body));
        let is_late = started.elapsed() >= LATE_REFUSAL;
        if status == StatusCode::SERVICE_UNAVAILABLE && retry_after.is_none() && is_late {
            return Err(Error::TooSlow(text));
        }
        if let Some(error) = http::temporary_error(status, retry_after, &text) {
            return Err(error);
        }
        let advice = match status.as_u16() {
            413 => {
                return Err(Error::Rejected(format!(
                    "{text} Raise the server's limit for the size of a body."
                )));
            }
            400 | 422 => {
                return Err(Error::Rejected(format!(
                    "{text} Check the URL, and that the server takes such lines of text by POST."
                )));
            }
            _ if status.is_redirection() => "The sink follows no redirect. Write the final URL.",
            401 | 403 => "Set the right token with `polity secret set`.",
            _ => "Check the URL, and that the server takes lines of text by POST.",
        };
        Err(Error::Failed(format!("{text} {advice}")))
    }
}

impl Sink for HttpSink {
    fn write<'a>(
        &'a mut self,
        batches: &'a [Delivery],
        correction: u64,
    ) -> Answer<'a, Result<(), Error>> {
        Box::pin(async move {
            let Some((first, last)) = batches.first().zip(batches.last()) else { return Ok(()) };
            let key = self.keys.of_lines(correction, first.after + 1, last.last_line());
            let unverified = batches.iter().any(|batch| batch.unverified);
            let request = (self.request(key, correction))
                .header("Polity-First-Line", first.after + 1)
                .header("Polity-Time", utc(first.time))
                .header("Polity-Unverified", u16::from(unverified));
            self.post(request, joined(batches)).await
        })
    }

    fn take_back(&mut self, kept_lines: u64, correction: u64) -> Answer<'_, Result<(), Error>> {
        let request = self.request(self.keys.of_undo(correction), correction);
        Box::pin(self.post(request.header("Polity-Kept-Lines", kept_lines), Bytes::new()))
    }
}
