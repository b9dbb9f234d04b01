//! The source for files under the real logrotate, in each of its modes.

use crate::{
    file_source::append,
    support::{Feed, numbers},
};
use protocol::flow::{Format, SourceAddress};
use std::{env, fs, os::unix::fs::PermissionsExt, path::Path};
use tempfile::TempDir;
use tokio::process::Command;

const MODES: [&str; 7] = [
    "create",
    "nocreate",
    "copytruncate",
    "copy",
    "renamecopy",
    "create\nolddir old",
    "copytruncate\nolddir old",
];
const COMPRESSIONS: [&str; 3] = ["nocompress", "compress", "compress\ndelaycompress"];
/// Lines from one rotation to the next.
const LINES: u64 = 200;

/// Appends the lines of a round, and rotates the log.
async fn rotate(root: &Path, options: &str, round: u64) {
    let (log, config) = (root.join("logs/app.log"), root.join("logrotate.conf"));
    append(&log, numbers(round * LINES..(round + 1) * LINES));
    let text = format!("{log:?} {{\nrotate 9\n{options}\ndateformat -%Y%m%d{round:02}\n}}\n");
    fs::write(&config, text).unwrap();
    fs::set_permissions(&config, fs::Permissions::from_mode(0o600)).unwrap();
    let mut command = Command::new("logrotate");
    command.env("PATH", format!("{}:/usr/sbin", env::var("PATH").unwrap()));
    command.args(["--force", "--state"]).arg(root.join("state")).arg(config);
    let output = command.output().await.unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// Two rotations while the source reads, and three while it is closed.
async fn check(from: &str, options: &str) {
    println!("{from} with {options:?}");
    let directory = TempDir::new().unwrap();
    let root = directory.path();
    fs::create_dir_all(root.join("logs/old")).unwrap();
    let (log, path) = (root.join("logs/app.log"), root.join(from).to_str().unwrap().into());
    let mut feed = Feed::new(SourceAddress::Files { path, follow: true }, Format::Lines, root);
    append(&log, numbers(0..LINES));
    feed.expect(&numbers(0..LINES)).await;
    let expected = numbers(LINES..3 * LINES) + "open\n";
    tokio::join!(feed.expect(&expected), async {
        rotate(root, options, 1).await;
        rotate(root, options, 2).await;
        append(&log, "open\n");
    });
    feed.close();
    for round in 3..6 {
        rotate(root, options, round).await;
    }
    append(&log, "closed\n");
    feed.expect(&(numbers(3 * LINES..6 * LINES) + "closed\n")).await;
    feed.close();
    append(&log, "end\n");
    feed.expect("end\n").await;
}

async fn check_all_modes(from: &str) {
    for mode in MODES {
        for compression in COMPRESSIONS {
            for names in ["nodateext", "dateext"] {
                check(from, &[mode, compression, names].join("\n")).await;
            }
        }
    }
}

#[tokio::test]
async fn the_name_of_a_log_gives_each_line_once_and_in_order() {
    check_all_modes("logs/app.log").await;
}

#[tokio::test]
async fn a_pattern_that_covers_the_rotated_files_gives_each_line_once_and_in_order() {
    check_all_modes("logs/app.log*").await;
}
