//! SeaweedFS on the loopback interface, with one bucket whose writes are synced.

use super::{
    bench_env::BenchEnv,
    local_network::free_ports,
    process::{self, BackgroundProcess, until},
};
use anyhow::{Context as _, ensure};
use std::{fs, net::TcpStream, process::Command, time::Duration};
use tempfile::TempDir;
use xtask_lib::steps::Steps;

pub(crate) const ACCESS_KEY: &str = "bench";
pub(crate) const SECRET_KEY: &str = "bench-secret";
pub(crate) const BUCKET: &str = "bench";

const LIMIT: Duration = Duration::from_secs(120);
const INSTALL: &str = "this needs `weed` and `rclone`; conda-forge has seaweedfs and rclone";
const OPTIONS: &str = "server -s3 -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false \
    -master.volumeSizeLimitMB=1024 -volume.max=100 -volume.minFreeSpace=0 -s3.port.iceberg=0 \
    -filer.localSocket=filer.sock -s3.localSocket=s3.sock -dir=.";

/// The server ends, and its data is deleted, when this is dropped.
pub(crate) struct Seaweed {
    pub(crate) endpoint: String,
    _server: BackgroundProcess,
    dir: TempDir,
}

impl Seaweed {
    pub(crate) fn start(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Self> {
        let parent = env.new_dir("seaweed")?;
        let (dir, ports) = (tempfile::tempdir_in(&parent)?, free_ports(&env.used_ports, 8)?);
        let mut weed = steps.command("weed");
        weed.args(OPTIONS.split(' ')).current_dir(&dir);
        weed.env("AWS_ACCESS_KEY_ID", ACCESS_KEY).env("AWS_SECRET_ACCESS_KEY", SECRET_KEY);
        for (part, ports) in ["master", "volume", "filer", "s3"].iter().zip(ports.chunks(2)) {
            weed.arg(format!("-{part}.port={}", ports[0]));
            weed.arg(format!("-{part}.port.grpc={}", ports[1]));
        }
        let mut server =
            BackgroundProcess::start(&mut weed, &parent.join("weed.log")).context(INSTALL)?;
        let address = format!("127.0.0.1:{}", ports[6]);
        until("SeaweedFS to listen", LIMIT, || {
            ensure!(server.exit_status()?.is_none(), "SeaweedFS has ended; {INSTALL}");
            Ok(TcpStream::connect(&address).ok())
        })?;
        let script = format!(
            "printf '%s\\n' 's3.bucket.create -name {BUCKET}' \
             'fs.configure -locationPrefix=/buckets/ -fsync -apply' \
             | weed shell -master=127.0.0.1:{}.{} -filer=127.0.0.1:{}.{}",
            ports[0], ports[1], ports[4], ports[5]
        );
        let shown =
            process::run(&env.scratch, Command::new("sh").args(["-c", &script]), LIMIT)?.stdout;
        ensure!(
            shown.replace(' ', "").contains("\"fsync\":true"),
            "SeaweedFS does not sync: {shown}"
        );
        let endpoint = format!("http://{address}");
        let config = format!(
            "[weed]\ntype = s3\nprovider = SeaweedFS\nendpoint = {endpoint}\nno_check_bucket = true\n\
             access_key_id = {ACCESS_KEY}\nsecret_access_key = {SECRET_KEY}\n"
        );
        fs::write(dir.path().join("rclone.conf"), config)?;
        // The first large write waits about 15 s for volumes, which no figure may include.
        fs::write(dir.path().join("warm-up"), vec![1; 4 << 20])?;
        let weed = Self { endpoint, _server: server, dir };
        let mut copy = weed.rclone(&["copy", "warm-up", &format!("weed:{BUCKET}")]);
        process::run(&env.scratch, copy.current_dir(&weed.dir), LIMIT).context(INSTALL)?;
        // Concurrent writes fail until the bucket has all of its first seven volumes.
        until("the volumes of SeaweedFS", LIMIT, || {
            Ok(fs::read_to_string(parent.join("weed.log"))?
                .contains("Registered Volume 7 ")
                .then_some(()))
        })?;
        Ok(weed)
    }

    /// An rclone that knows this server as `weed:`.
    pub(crate) fn rclone(&self, args: &[&str]) -> Command {
        let mut command = Command::new("rclone");
        command.arg("--config").arg(self.dir.path().join("rclone.conf")).args(args);
        command.env("AWS_EC2_METADATA_DISABLED", "true").env_remove("AWS_CA_BUNDLE");
        command
    }
}
