//! The files of the page, which are in `web/view`.

macro_rules! files {
    ($($path:literal),* $(,)?) => {
        &[$(($path, include_bytes!(concat!("../../../../web/", $path)))),*]
    };
}

/// The page for every address that names no file.
pub(super) const PAGE: &str = include_str!("../../../../web/view/index.html");

/// By their paths below `/web/`.
pub(super) const FILES: &[(&str, &[u8])] = files![
    "view/api.js",
    "view/app.js",
    "view/dom.js",
    "view/icon.svg",
    "view/news.js",
    "view/parts.js",
    "view/progress.js",
    "view/result.js",
    "view/screens/content.js",
    "view/screens/disputes.js",
    "view/screens/job.js",
    "view/screens/jobs.js",
    "view/screens/ledger.js",
    "view/screens/metrics.js",
    "view/screens/network.js",
    "view/screens/node.js",
    "view/screens/run.js",
    "view/screens/services.js",
    "view/screens/streams.js",
    "view/state.js",
    "view/verification.js",
    "view/view.css",
    "view/words.js",
];

pub(super) fn media_type(path: &str) -> &'static str {
    match path.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "application/octet-stream",
    }
}
