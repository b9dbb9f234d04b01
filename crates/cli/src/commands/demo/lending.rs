//! Runs an ordinary shell command among the demo's owners, in an image of this machine's own tools.

use super::Demo;
use crate::local_node::connect;
use api::{
    NodeApi,
    lending::OfferChange,
    request::{
        call,
        list::{SetOffer, TestGvisor},
    },
};
use client::{
    DataDir, Exit, Failure,
    verify::{self, NetworkPins, Review, Summary},
};
use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Stdio,
};
use tokio::process::Command;

const TOOLS: [&str; 4] = ["sh", "cut", "sort", "head"];
/// The warmest hours of a week.
const SCRIPT: &str = r#"cut -d, -f1,2 "$1" | sort -t, -k2nr | head -3 > warmest"#;
const WEEKS: &str = "JFK-2013-W2[89].csv";

impl Demo<'_> {
    /// `owners` begins with the author. Returns the reason if this machine cannot lend.
    pub(super) async fn run_at_lenders(
        &self,
        owners: &[&DataDir],
        pins: &NetworkPins,
    ) -> Result<Option<String>, Failure> {
        let [author, lenders @ ..] = owners else { return Ok(None) };
        let home = connect::node(author)?;
        if let Err(error) = call(&home, TestGvisor {}).await {
            let advice = error.next.map(|next| format!("{next}\n")).unwrap_or_default();
            return Ok(Some(format!("{}.\n{advice}Then run: polity demo", error.message)));
        }
        let image = self.dir.join("image");
        if let Err(failure) = copy_tools(&image).await {
            return Ok(Some(format!("{failure}.")));
        }
        self.step("The owners lend their machines, and run a shell command under gVisor");
        let owner = home.status().await?.owner;
        let offer = OfferChange { without_control_groups: true, ..OfferChange::default() };
        for lender in lenders {
            call(&connect::node(lender)?, SetOffer { owner, offer }).await?;
        }
        let (data, results) = (self.dir.join("example"), self.dir.join("lent"));
        let exe = env::current_exe().map_err(Failure::internal)?;
        let mut run = Command::new(&exe);
        run.args(["run", "--verify=2of3", "--each", WEEKS, "--image"]).arg(image);
        run.arg("--data").arg(author.root()).arg("-o").arg(&results);
        run.args(["--", "sh", "-c", SCRIPT, "-", "{}"]).current_dir(&data);
        let ran = run.stdin(Stdio::null()).kill_on_drop(true).output().await;
        let ran = ran.map_err(|error| Failure::file(&exe, &error))?;
        if !ran.status.success() {
            let printed = String::from_utf8_lossy(&ran.stderr);
            return Err(Failure::new(Exit::NotAgreed, format!("the command failed:\n{printed}")));
        }
        let checked = verify::check_at(&results, None, pins)?;
        let summary = Summary::of(&checked, &Review { inputs: vec![data], ..Review::default() });
        if summary.is_none_or(|summary| summary.exit != Exit::Success) {
            return Err(Failure::new(Exit::Unverified, checked.text()));
        }
        self.print_indented(&format!("Two owners agree on: {SCRIPT}"));
        Ok(None)
    }
}

/// Builds a root file system of the tools and their libraries.
async fn copy_tools(root: &Path) -> Result<(), Failure> {
    let mut files = Vec::new();
    for tool in TOOLS {
        let path = Path::new("/bin").join(tool);
        let listed = Command::new("ldd").arg(&path).output().await;
        let listed = listed.map_err(|error| Failure::file("ldd".as_ref(), &error))?;
        let words = String::from_utf8_lossy(&listed.stdout);
        let libraries = words.split_whitespace().filter(|word| word.starts_with('/'));
        files.extend(libraries.map(PathBuf::from));
        files.push(path);
    }
    for file in files {
        let copy = root.join(file.strip_prefix("/").unwrap_or(&file));
        if !copy.exists() {
            let copied =
                fs::create_dir_all(disk::parent_dir(&copy)).and_then(|()| fs::copy(&file, &copy));
            copied.map_err(|error| Failure::file(&file, &error))?;
        }
    }
    Ok(())
}
