//! The bench `s3`: durable writes and reads through `polity s3` beside SeaweedFS, and a listing among
//! a million keys. `s3.py` is the client of both.

use super::{
    bench_env::BenchEnv,
    catalog::send,
    cluster::api_address,
    figure::{Figure, Goal, Unit},
    local_network::LocalNetwork,
    process::{self, BackgroundProcess, until},
    sample::Sample,
    seaweed::{ACCESS_KEY, BUCKET, SECRET_KEY, Seaweed},
};
use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use std::{fs, process::Command, time::Duration};
use xtask_lib::steps::Steps;

const LIMIT: Duration = Duration::from_secs(600);
const KEYS_PER_PAGE: u64 = 1_000;

pub(crate) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let sizes = [
        ("4 MiB", 4 << 20, env.full_or_quick(64, 16)),
        ("64 KiB", 64 << 10, env.full_or_quick(2_048, 128)),
    ];
    let transfers = |server: &Value| {
        let measure =
            |&(_, bytes, count): &(&str, u64, u64)| client(env, server, "transfer", [bytes, count]);
        sizes.iter().map(measure).collect::<anyhow::Result<Vec<_>>>()
    };
    let weed = Seaweed::start(env, steps)?;
    let theirs = transfers(&json!({
        "url": weed.endpoint, "access_key_id": ACCESS_KEY, "secret_access_key": SECRET_KEY,
    }))?;
    drop(weed);

    let (network, log) = (LocalNetwork::start(env, 1, 1)?, env.unused_path("s3"));
    let _endpoint = BackgroundProcess::start(
        &mut network.home().polity(&["s3", "--listen", "0", "--json"]),
        &log,
    )?;
    let server: Value = until("the endpoint to listen", LIMIT, || {
        Ok(fs::read_to_string(&log)?.lines().find_map(|line| serde_json::from_str(line).ok()))
    })?;
    ensure!(server["url"].is_string(), "the endpoint did not start: {server}");
    let api = api_address(&network.home().data)?;
    let change = |change: Value| {
        let body = json!({ "change": change }).to_string();
        let answer = send(&api, &format!("POST /v1/buckets/{BUCKET}/changes"), &body)?;
        ensure!(answer.starts_with("HTTP/1.1 200"), "{answer}");
        Ok(())
    };
    change("create".into())?;
    let mut figures = Vec::new();
    for ((ours, theirs), (size, ..)) in transfers(&server)?.iter().zip(&theirs).zip(sizes) {
        for method in ["PUT", "GET"] {
            let rate = |rates: &Value| rates[method].as_f64().context("the client printed no rate");
            let weed = Figure::new("SeaweedFS").with("", rate(theirs)?, Unit::BytesPerS);
            let figure = Figure::new(format!("{method} of {size} with 16 clients"))
                .with("", rate(ours)?, Unit::BytesPerS)
                .relative_goal("", &weed, Goal::AtLeast(1.0))
                .compared_with(&weed)
                .note("median of three rounds; both sync their writes");
            figures.push(figure.printed());
        }
    }

    let keys = env.full_or_quick(1_000_000, 20_000);
    for page in 0..keys / KEYS_PER_PAGE {
        let object = |number| json!({ "key": format!("many/{number:08}"), "etag": format!("{number:032x}") });
        let objects: Vec<_> =
            (page * KEYS_PER_PAGE..(page + 1) * KEYS_PER_PAGE).map(object).collect();
        change(json!({ "put": { "objects": objects } }))?;
    }
    let times = Sample::new(serde_json::from_value(client(env, &server, "list", [keys, 100])?)?)?;
    let memory = network.home().peak_memory_bytes()?;
    figures.push(
        Figure::new(format!("a page of {KEYS_PER_PAGE} among {keys} keys, at a random place"))
            .with_times(&times)
            .goal("p50", Goal::AtMost(20.0))
            .with("node's peak memory", memory, Unit::Memory),
    );
    Ok(figures)
}

fn client(env: &BenchEnv, server: &Value, mode: &str, numbers: [u64; 2]) -> anyhow::Result<Value> {
    let mut python = Command::new("python3");
    python.args(["-c", include_str!("s3.py"), BUCKET, mode]).args(numbers.map(|it| it.to_string()));
    python.env("S3_SERVER", server.to_string());
    Ok(serde_json::from_str(&process::run(&env.scratch, &mut python, LIMIT)?.stdout)?)
}
