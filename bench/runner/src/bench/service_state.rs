//! The part of the bench `services` about state: what the snapshots of a SQLite database cost.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::LocalNetwork,
    process,
    sample::Sample,
};
use anyhow::{Context as _, ensure};
use serde_json::Value;
use std::{
    process::Command,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

const LIMIT: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(100);
/// Writes a service that runs the body of each request as SQL.
const WRITE_SERVICE: &str = r#"
    mkdir -p rootfs/bin rootfs/www/cgi-bin
    cp -L --parents /usr/bin/sqlite3 $(ldd /usr/bin/sqlite3 | grep -o '/[^ ]*') rootfs
    cp /bin/busybox rootfs/bin
    for name in sh httpd head; do ln -s busybox rootfs/bin/$name; done
    printf '%s\n' '#!/bin/sh' 'printf "Content-Type: text/plain\r\n\r\n"' \
        'head -c $CONTENT_LENGTH | /usr/bin/sqlite3 /data/db 2>&1' > rootfs/www/cgi-bin/sql
    chmod +x rootfs/www/cgi-bin/sql
    printf '%s\n' "image = 'rootfs'" "files = []" "entry = ['/bin/httpd', '-f', '-h', '/www']" \
        "state = ['/data']" "[slot.http]" "port = 80" > service.toml"#;

struct Database<'a> {
    env: &'a BenchEnv,
    network: LocalNetwork,
    /// The root of the last snapshot that was seen.
    root: Value,
}

pub(super) fn run(env: &BenchEnv) -> anyhow::Result<Vec<Figure>> {
    let (rows, rounds) = (env.full_or_quick(586_000, 58_600), env.full_or_quick(60, 6));
    let dir = env.new_dir("sqlite")?;
    let written = Command::new("sh").args(["-ec", WRITE_SERVICE]).current_dir(&dir).status()?;
    ensure!(written.success(), "Debian: apt-get install busybox-static sqlite3");
    let mut db = Database { env, network: LocalNetwork::start(env, 1, 1)?, root: Value::Null };
    let options = ["--name", "db", "--disk", "2GiB", "--snapshot-every", "1s"];
    db.polity(&[&["service", "run", &dir.to_string_lossy()], &options[..]].concat())?;
    let state_bytes = db.sql(&format!(
        "create table t as select randomblob(1000) v from generate_series(1, {rows}); \
         select page_count * page_size from pragma_page_count, pragma_page_size;"
    ))?;
    db.costs_until_saved()?;

    let (mut growths, mut pauses, mut largest) = (Vec::new(), Vec::new(), 0.0_f64);
    for _ in 0..rounds {
        let before = db.store_bytes()?;
        let changed = db.sql(&format!(
            "update t set v = randomblob(1000) where rowid in \
             (select value from generate_series(1, {rows}) order by random() limit 200); select changes();"
        ))?;
        ensure!(changed == 200.0, "SQLite changed {changed} rows");
        let mut added = 0.0;
        for cost in db.costs_until_saved()? {
            added += number(&cost, "added_bytes")?;
            pauses.push(number(&cost, "pause_ms")?);
        }
        let after = db.store_bytes()?;
        // Space that was freed meanwhile must not hide what the snapshot has added.
        growths.push((after - before).max(added));
        largest = largest.max(after);
    }
    let growths = Sample::new(growths)?;
    let megabytes = state_bytes / 1e6;
    Ok(vec![
        Figure::new(format!("SQLite of {megabytes:.0} MB: a snapshot of 200 changed rows adds"))
            .with("p50", growths.median(), Unit::Bytes)
            .with("max", growths.percentile(100), Unit::Bytes)
            .goal("max", Goal::AtMost(20e6)),
        Figure::new(format!("the store's peak during {rounds} of these, over the state's size"))
            .with("", largest / state_bytes, Unit::Ratio)
            .goal("", Goal::AtMost(3.0)),
        Figure::new("the pause of the box for each")
            .with_times(&Sample::new(pauses)?)
            .goal("p95", Goal::AtMost(1_000.0)),
    ])
}

fn number(object: &Value, name: &str) -> anyhow::Result<f64> {
    object[name].as_f64().with_context(|| format!("{object} has no {name}"))
}

impl Database<'_> {
    fn polity(&self, args: &[&str]) -> anyhow::Result<String> {
        Ok(process::run(&self.env.scratch, &mut self.network.home().polity(args), LIMIT)?.stdout)
    }

    /// Runs statements that print one number.
    fn sql(&self, text: &str) -> anyhow::Result<f64> {
        let answer = self.polity(&["service", "call", "db", "/cgi-bin/sql", "--body", text])?;
        answer.trim().parse::<f64>().with_context(|| format!("SQLite says: {answer}"))
    }

    fn store_bytes(&self) -> anyhow::Result<f64> {
        let status = self.network.home().query(self.env, &["storage", "status"])?;
        Ok(number(&status, "pack_bytes")? + number(&status, "index_bytes")?)
    }

    /// Waits for a snapshot that began after this call, and returns the costs of all new ones.
    fn costs_until_saved(&mut self) -> anyhow::Result<Vec<Value>> {
        let now_ms = SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis() as u64;
        let (began, mut costs) = (Instant::now(), Vec::new());
        loop {
            let service = self.network.home().query(self.env, &["service", "explain", "db"])?;
            let state = &service["states"]["0"];
            if state["root"] != self.root {
                self.root = state["root"].clone();
                costs.push(service["state_costs"]["0"].clone());
            }
            if state["taken"].as_u64() > Some(now_ms) {
                return Ok(costs);
            }
            ensure!(began.elapsed() < LIMIT, "the service takes no snapshot: {service}");
            std::thread::sleep(POLL);
        }
    }
}
