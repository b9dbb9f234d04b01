//! Archives behind shell scripts.

use crate::{
    contract,
    support::{SECRET, noise, open, script},
};
use futures::future::try_join_all;
use protocol::port::ArchiveError;

#[tokio::test]
async fn the_program_in_the_manual_is_an_archive() {
    let page = include_str!("../../../../../../docs/reference/tiers.md");
    let text = page.split_once("```sh tape.sh\n").unwrap().1.split_once("```").unwrap().0;
    let dir = tempfile::tempdir().unwrap();
    contract::check(&script(&text.replace("/mnt/tape", dir.path().to_str().unwrap()))).await;
}

#[tokio::test]
async fn a_failure_shows_the_end_of_stderr_without_secret_or_escapes() {
    let text = r#"seq 50000 >&2; printf '\033[2J%s: no tape' "$POLITY_SECRET" >&2; exit 28"#;
    let result = open(&script(text)).await.put("a", noise(1, 200)).await;
    let Err(ArchiveError::Full(message)) = result else { panic!("{result:?}") };
    assert!(message.contains("*****: no tape") && message.len() < 600, "{message}");
    assert!(!message.contains(SECRET) && !message.contains('\x1b'), "{message}");
}

#[tokio::test]
async fn a_program_that_stores_nothing_is_found_out() {
    // It also leaves a process behind that holds its pipes.
    let error = open(&script("sleep 600 &")).await.put("a", noise(1, 200)).await.unwrap_err();
    assert!(error.to_string().contains("keeps its own copy"), "{error}");
}

#[tokio::test]
async fn readers_of_one_object_share_a_download() {
    let archive = open(&script("case $1 in list) echo a;; get) echo $$;; esac")).await;
    let reads = try_join_all((0..8).map(|_| archive.read("a", 0..20))).await.unwrap();
    assert!(reads.iter().all(|process| *process == reads[0]));
    assert_ne!(archive.get("a").await.unwrap(), reads[0]);
}
