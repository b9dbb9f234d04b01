//! The files of the page, which are in `web/view`.

macro_rules! files {
    ($($path:literal),* $(,)?) => {
        &[$(($path, include_bytes!(concat!("../../../../../web/", $path)))),*]
    };
}

/// Far more segments than the path of any screen has.
const MAX_DEPTH: usize = 16;
const PAGE: &str = include_str!("../../../../../web/view/index.html");

/// The page for every path that names no file. Its links are relative to that path, so they also
/// hold behind a proxy that serves the view below a prefix.
pub(super) fn page(path: &str) -> String {
    let depth = path.matches('/').skip(1).take(MAX_DEPTH).count();
    PAGE.replace("=\"/", &format!("=\"./{}", "../".repeat(depth)))
}

/// By their paths below `/web/`.
pub(super) const FILES: &[(&str, &[u8])] = files![
    "view/address.js",
    "view/api.js",
    "view/app.js",
    "view/components.js",
    "view/definition.js",
    "view/dom.js",
    "view/file_list.js",
    "view/format.js",
    "view/frame.js",
    "view/icon.svg",
    "view/last_hour.js",
    "view/listing.js",
    "view/news.js",
    "view/programs.js",
    "view/progress.js",
    "view/result.js",
    "view/screens/content.js",
    "view/screens/data.js",
    "view/screens/disputes.js",
    "view/screens/fleet.js",
    "view/screens/job.js",
    "view/screens/jobs.js",
    "view/screens/ledger.js",
    "view/screens/metrics.js",
    "view/screens/network.js",
    "view/screens/node.js",
    "view/screens/owners.js",
    "view/screens/run.js",
    "view/screens/services.js",
    "view/screens/streams.js",
    "view/screens/trust.js",
    "view/service_log.js",
    "view/state.js",
    "view/streaming.js",
    "view/task_panel.js",
    "view/timeline.js",
    "view/unused_screens.js",
    "view/verification.js",
    "view/view.css",
];

pub(super) fn media_type(path: &str) -> &'static str {
    match path.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "application/octet-stream",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{collections::BTreeSet, fs, path::PathBuf};

    #[test]
    fn the_page_finds_its_files_from_every_depth() {
        assert!(page("/jobs").contains(r#"src="./web/view/app.js""#));
        assert!(page("/jobs/abc").contains(r#"src="./../web/view/app.js""#));
        assert!(!page("/").contains("=\"/"));
    }

    #[test]
    fn every_file_of_the_view_is_served_and_all_stay_small() {
        let web =
            PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").unwrap()).join("../../../web");
        let list = |dir: &'static str| {
            let names = fs::read_dir(web.join(dir)).unwrap().map(|it| it.unwrap().file_name());
            names.map(move |name| format!("{dir}/{}", name.to_str().unwrap()))
        };
        let others = ["view/index.html", "view/screens", "view/types.d.ts"];
        let served = FILES.iter().map(|(path, _)| *path).chain(others).map(String::from);
        let present: BTreeSet<_> = list("view").chain(list("view/screens")).collect();
        assert_eq!(served.collect::<BTreeSet<_>>(), present);
        assert!(FILES.iter().map(|(_, bytes)| bytes.len()).sum::<usize>() < 250_000);
    }
}
