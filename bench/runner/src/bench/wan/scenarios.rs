//! The rows of `wan` that only have to work: a script, a model, and nodes of two versions.

use super::{
    client::Client,
    figures::timed,
    network::{OWNERS, Wan},
};
use crate::bench::{bench_env::BenchEnv, figure::Figure};
use anyhow::{Context as _, ensure};
use links::Profile;
use std::{array, fs, process::Command};
use xtask_lib::project::Project;

const MODEL: &str = "Xenova/all-MiniLM-L6-v2";

pub(super) fn readme(env: &BenchEnv, profile: Profile) -> anyhow::Result<Vec<Figure>> {
    let wan = Wan::start(env, profile)?;
    let client = Client::patient(&wan)?;
    let examples = Project::find()?.root.join("examples");
    let files = ["warmest.py", "data"].map(|name| examples.join(name));
    client.execute(Command::new("cp").arg("-r").args(files).arg("."))?;
    let job = "warmest.py --each data/JFK-2013-W0*.csv \
               --collect all.csv=warmest.csv --collect-header -o out";
    let (took, sent) = wan.count(|| client.run(job))?;
    let rows = fs::read_to_string(client.dir().join("all.csv"))?;
    let has_first_week = rows.contains("JFK-2013-W01,2013-01-06T19:00:00Z,44.96");
    ensure!(has_first_week && rows.lines().count() == 10, "the result is wrong:\n{rows}");
    client.polity("verify out")?;
    let ran = timed(wan.figure("the README's example", sent), took);
    let (witnessed, sent) = wan.count(|| client.polity("witness out"))?;
    client.polity("verify out")?;
    Ok(vec![ran, timed(wan.figure("witnessing the README's example", sent), witnessed.took)])
}

pub(super) fn model(env: &BenchEnv, profile: Profile) -> anyhow::Result<Vec<Figure>> {
    let wan = Wan::start(env, profile)?;
    let client = Client::patient(&wan)?;
    let cache = Project::find()?.hub_cache();
    let mut add = client.command(&format!("model add minilm@1.0.0 {MODEL}"));
    client.execute(add.env("HF_HUB_OFFLINE", "1").env("HF_HUB_CACHE", &cache)).with_context(
        || format!("the hosts have no internet, so {} must have {MODEL}", cache.display()),
    )?;
    let question = "model run minilm --prompt sky --verify 2of3 -o out";
    let (answer, sent) = wan.count(|| client.polity(question))?;
    client.polity("verify out")?;
    Ok(vec![timed(wan.figure("the first answer of MiniLM", sent), answer.took)])
}

pub(super) fn mixed_versions(env: &BenchEnv, old_hosts: &[usize]) -> anyhow::Result<Vec<Figure>> {
    let old = env.wan.old_program()?;
    let programs: [_; OWNERS] =
        array::from_fn(|host| if old_hosts.contains(&host) { &*old } else { &*env.polity });
    let wan = Wan::start_with(env, Profile::Near, &programs, &old)?;
    let (took, sent) = wan.count(|| {
        let client = Client::new(&wan)?;
        let mut took = client.small_tasks(100)?;
        took += Client::new(&wan)?.shared_input(20, 8_000_000)?;
        took += Client::new(&wan)?.separate_inputs(8, 2_000_000)?;
        // No node can stand in for another here.
        let sums = client.write_files(1, 8_000_000)?.repeat(2);
        Ok(took + client.checksums("--input 00.bin --arg 00.bin --array 2 --verify 5of5", &sums)?)
    })?;
    wan.check_nobody_is_blamed(env)?;
    let title = format!("four jobs with the earlier program on the hosts {old_hosts:?}");
    Ok(vec![timed(wan.figure(&title, sent), took)])
}
