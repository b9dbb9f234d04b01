//! A part of the bench `accounts`: what a licence adds to a call at a published address.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::LocalNetwork,
    process,
    sample::Sample,
    services::EMPTY_MODULE,
};
use anyhow::{Context as _, ensure};
use serde_json::Value;
use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::TcpStream,
    process::Command,
    time::{Duration, Instant},
};

const LIMIT: Duration = Duration::from_secs(60);
const ROUNDS: usize = 5;
/// Enough for each round to include the durable writes of the count.
const CALLS: u32 = 2_048;

pub(super) fn run(env: &BenchEnv) -> anyhow::Result<Vec<Figure>> {
    let (network, dir) = (LocalNetwork::start(env, 1, 1)?, env.new_dir("licence")?);
    let output = |mut command: Command, line: &str| {
        command.args(line.split(' ')).current_dir(&dir);
        anyhow::Ok(process::run(&env.scratch, &mut command, LIMIT)?.stdout)
    };
    let owner = |line: &str| output(network.home().polity(&[]), line);
    let holder = |line: &str, field: &str| {
        let program = Command::new(network.home().polity(&[]).get_program());
        let json: Value =
            serde_json::from_str(&output(program, &format!("{line} --json --data holder"))?)?;
        json[field].as_str().map(String::from).with_context(|| format!("no {field} in {json}"))
    };
    fs::write(dir.join("empty.wasm"), EMPTY_MODULE)?;
    owner("service run empty.wasm")?;
    let publish = "service publish empty --listen 127.0.0.1:0";
    let mut open = connect(&owner(publish)?)?;
    let mut licensed = connect(&owner(&format!("{publish} --licensed"))?)?;
    let key = holder("key show", "owner")?;
    fs::write(
        dir.join("grant"),
        owner(&format!("grant {key} --may call:empty --calls 1000000 --path /v1"))?,
    )?;
    let token =
        holder(&format!("grant token {}", holder("grant accept grant", "grant")?), "token")?;
    let header = format!("authorization: Bearer {token}\r\n");
    call(&mut licensed, &header)?;
    let mut added = Vec::new();
    for _ in 0..ROUNDS {
        let mut total_ms = 0.0;
        for _ in 0..CALLS {
            total_ms += call(&mut licensed, &header)? - call(&mut open, "")?;
        }
        added.push(total_ms / f64::from(CALLS));
    }
    let figure = Figure::new("a licence with a count and a path adds to a call")
        .with("", Sample::new(added)?.median(), Unit::Ms)
        .goal("", Goal::AtMost(0.2))
        .note("the mean on an open connection, with the writes of the count");
    Ok(vec![figure])
}

/// Connects to the last of these addresses, once the node listens there.
fn connect(urls: &str) -> anyhow::Result<BufReader<TcpStream>> {
    let url = urls.lines().last().context("nothing was published")?;
    let began = Instant::now();
    loop {
        match TcpStream::connect(url.trim_start_matches("http://").trim_end_matches('/')) {
            Ok(stream) => {
                stream.set_read_timeout(Some(LIMIT))?;
                return Ok(BufReader::new(stream));
            }
            Err(error) => ensure!(began.elapsed() < LIMIT, "{url}: {error}"),
        }
    }
}

/// The milliseconds of one call. Its answer has no body.
fn call(stream: &mut BufReader<TcpStream>, header: &str) -> anyhow::Result<f64> {
    let (request, mut head) =
        (format!("GET /v1 HTTP/1.1\r\nhost: bench\r\n{header}\r\n"), String::new());
    let began = Instant::now();
    stream.get_mut().write_all(request.as_bytes())?;
    while stream.read_line(&mut head)? > "\r\n".len() {}
    ensure!(head.starts_with("HTTP/1.1 200"), "{head}");
    Ok(began.elapsed().as_secs_f64() * 1e3)
}
