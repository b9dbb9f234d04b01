//! Responds with the listing of a directory as an HTML page without scripts.

use super::{
    file::abort_body,
    head::{CACHE_ONE_WEEK, ResponseHead},
    http_error::HttpError,
    prefetch::{BlockSource, PREFETCH_BLOCKS, Prefetcher},
    request::ContentRequest,
    resolve::ResolvedPath,
};
use axum::{
    body::{Body, Bytes},
    http::{HeaderValue, StatusCode, header},
    response::Response,
};
use futures::stream;
use objects::{DirectoryWalker, Entry, LinkCid};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use std::{fmt::Write as _, io};
use tokio::sync::OwnedSemaphorePermit;

/// The version of the page's layout. It is part of the ETag: raise it when the layout changes.
const VERSION: u32 = 1;
/// Entries that are read, and sorted, before the page begins. Entries past these follow unsorted.
const SORTED: usize = 20_000;
/// Entries of one directory that are read at most.
const ENTRIES: u64 = 1 << 32;
/// Characters that are not escaped in a link.
const KEPT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const STYLE: &str = "body{font-family:sans-serif;margin:2em}\
                     td,th{text-align:left;padding:.1em 1.5em .1em 0}\
                     td:nth-child(2){text-align:right}td:nth-child(3){font-family:monospace}";
/// The content security policy: no scripts, pictures or forms.
const POLICY: &str = "default-src 'none'; style-src data:; base-uri 'none'; \
                      form-action 'none'; frame-ancestors 'none'";

struct Page {
    walker: DirectoryWalker,
    prefetcher: Prefetcher,
    entries: Vec<Entry<LinkCid>>,
    text: String,
    /// Whether the part of the page before the entries was sent.
    begun: bool,
    ended: bool,
    _permit: OwnedSemaphorePermit,
}

/// Responds with a page that lists the directory at the end of the path.
pub(super) async fn respond(
    request: &ContentRequest,
    resolved: ResolvedPath,
    source: &BlockSource,
    permit: OwnedSemaphorePermit,
) -> Result<Response, HttpError> {
    let (cid, root) = (resolved.cid().clone(), resolved.end.cid);
    let head = ResponseHead {
        etag: format!("\"DirIndex-{VERSION}_CID-{cid}\""),
        cache: CACHE_ONE_WEEK,
        media_type: "text/html; charset=utf-8".into(),
        disposition: None,
        roots: resolved.roots,
        size_bytes: None,
        ranges: false,
    };
    let mut response = if request.head || request.has(&head.etag) {
        head.respond(request, StatusCode::OK, Body::empty())
    } else {
        let mut page = Page {
            walker: DirectoryWalker::lenient(root, ENTRIES),
            prefetcher: Prefetcher::new(source.clone()),
            entries: Vec::new(),
            text: page_start(request),
            begun: false,
            ended: false,
            _permit: permit,
        };
        page.entries = page.walker.give_links(root, resolved.end.bytes)?;
        while page.entries.len() < SORTED && page.read().await? {}
        page.entries.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        let body = Body::from_stream(stream::try_unfold(page, Page::step));
        head.respond(request, StatusCode::OK, body)
    };
    let policy = HeaderValue::from_static(POLICY);
    response.headers_mut().insert(header::CONTENT_SECURITY_POLICY, policy);
    Ok(response)
}

impl Page {
    /// Reads the next block; false at the end.
    async fn read(&mut self) -> Result<bool, HttpError> {
        let wanted: Vec<_> = self.walker.upcoming().take(PREFETCH_BLOCKS).collect();
        let Some(cid) = wanted.first().copied() else { return Ok(false) };
        let bytes = self.prefetcher.first(&wanted).await?;
        self.entries.extend(self.walker.give_links(cid, bytes)?);
        Ok(true)
    }

    async fn step(mut self) -> Result<Option<(Bytes, Self)>, io::Error> {
        if self.ended {
            return Ok(None);
        }
        if self.begun
            && let Some(cid) = self.walker.wanted()
        {
            self.read().await.map_err(|error| abort_body("listing", cid, &error))?;
        }
        if !self.begun && self.walker.wanted().is_some() {
            let note = "<p>This directory is very large: only the first names are sorted.</p>\n";
            self.text.push_str(note);
        }
        if !self.begun {
            self.text.push_str("<table>\n<tr><th>Name<th>Bytes of its blocks<th>CID\n");
        }
        self.begun = true;
        for entry in self.entries.drain(..) {
            row(&mut self.text, &entry);
        }
        if self.walker.wanted().is_none() {
            self.text.push_str("</table>\n");
            self.ended = true;
        }
        let text = std::mem::take(&mut self.text);
        Ok(Some((text.into(), self)))
    }
}

/// The page up to its entries.
fn page_start(request: &ContentRequest) -> String {
    let mut path = String::from("/ipfs/");
    path.push_str(request.path.split('/').nth(2).unwrap_or_default());
    for segment in &request.segments {
        path.push('/');
        path.push_str(segment);
    }
    let path = escaped(&path);
    let style = utf8_percent_encode(STYLE, KEPT);
    let parent = if request.segments.is_empty() { "" } else { "<p><a href=\"../\">..</a></p>\n" };
    format!(
        "<!DOCTYPE html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n<title>{path}</title>\n\
         <link rel=\"stylesheet\" href=\"data:text/css,{style}\">\n\
         <h1>Index of {path}</h1>\n{parent}"
    )
}

fn row(text: &mut String, entry: &Entry<LinkCid>) {
    let link = utf8_percent_encode(&entry.name, KEPT);
    let (name, cid, size_bytes) = (escaped(&entry.name), &entry.cid, entry.size_bytes);
    // Writing to a string cannot fail.
    let _ = writeln!(
        text,
        "<tr><td><a href=\"./{link}\">{name}</a><td>{size_bytes}\
         <td><a href=\"/ipfs/{cid}?filename={link}\">{cid}</a>"
    );
}

/// Escapes text for HTML, attributes included.
fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\'' => out.push_str("&#39;"),
            // Characters that change the writing direction would let one name look like another.
            '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => out.push('\u{fffd}'),
            c if c.is_control() => out.push('\u{fffd}'),
            c => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};

    #[test]
    fn names_cannot_inject_html_or_break_links() {
        let name = "\"><script>alert('&')</script>\u{202e}\n%2e?#:";
        let cid = Cid::of(Codec::Raw, b"x").into();
        let mut text = String::new();
        row(&mut text, &Entry { name: name.into(), cid, size_bytes: 1 });
        assert!(!text.contains("<script") && !text.contains('\''), "{text}");
        assert!(text.contains("&quot;&gt;&lt;script&gt;alert(&#39;&amp;&#39;)"), "{text}");
        assert!(text.contains("%252e%3F%23%3A\">"), "{text}");
        assert_eq!(text.lines().count(), 1);
    }
}
