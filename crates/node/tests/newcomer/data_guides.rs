//! Follows the guides to storing and protecting data, with the other owners and servers that they
//! assume. Pytest runs their examples for the Python package.

use super::new_user::{Newcomer, POLITY};
use crate::test_network::{CommandOutput, Node, free_port};
use age::secrecy::ExposeSecret;
use std::{
    fs,
    io::{BufRead, BufReader},
    process::{Child, Stdio},
};

#[test]
fn the_pages_for_three_owners_work() {
    let user = Newcomer::new();
    let gateway = format!("127.0.0.1:{}", free_port());
    fs::create_dir_all(user.at("data/polity")).unwrap();
    let config = format!("[ipfs.gateway]\naddr = \"{gateway}\"\n");
    fs::write(user.at("data/polity/config.toml"), config).unwrap();
    fs::write(user.at("variables"), format!("export GATEWAY={gateway}\n")).unwrap();
    // The file that `age-keygen` writes.
    let key = age::pq::Identity::generate();
    let file = format!("# public key: {}\n{}\n", key.to_public(), key.to_string().expose_secret());
    fs::write(user.at("work/key.txt"), file).unwrap();

    let owners = [("data/polity", "Lab A"), ("work/lab-b", "Lab B"), ("work/lab-c", "Lab C")];
    let _nodes = found(&user, &owners);
    user.follow("docs/guides/storage.md");
    user.follow("docs/guides/snapshots.md");
    user.follow("docs/guides/private-jobs.md");
    user.follow("docs/guides/datasets.md");
    user.follow("docs/reference/statistics.md");
    user.follow("docs/guides/federated.md");
}

#[test]
fn the_pages_for_one_owner_work() {
    let user = Newcomer::new();
    user.follow("docs/guides/anonymize.md");
    user.follow("docs/reference/kv.md");
    let _endpoint = S3Endpoint::serve(&user, &[]);
    user.follow("docs/guides/buckets.md");
}

#[test]
fn the_pages_on_tiers_work() {
    let user = Newcomer::new();
    // The spare node and the server of the cold tier each have their own network.
    let _spare = found(&user, &[("work/spare", "Spare")]);
    fs::remove_file(user.at("work/genesis")).unwrap();
    let _server = found(&user, &[("work/server", "Server")]);
    let _endpoint = S3Endpoint::serve(&user, &["--data", "server"]);
    let create_bucket = ". ../variables && curl -sSf --aws-sigv4 aws:amz:us-east-1:s3 \
        -u $AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY -H x-amz-content-sha256:UNSIGNED-PAYLOAD \
        -X PUT $AWS_ENDPOINT_URL/archive";
    CommandOutput::from(user.command("sh").args(["-c", create_bucket]).output().unwrap()).ok();
    user.follow("docs/reference/tiers.md");
    user.follow("docs/operate/tiers.md");
}

/// Founds and starts a network. Each owner is a data directory in the user's home, and a name.
fn found(user: &Newcomer, owners: &[(&str, &str)]) -> Vec<Node> {
    let polity = |data: &str, args: &[&str]| {
        let output = user.command(POLITY).arg("--data").arg(user.at(data)).args(args).output();
        CommandOutput::from(output.unwrap()).ok()
    };
    let mut lines = Vec::new();
    for &(data, name) in owners {
        let listen = format!("--listen=/ip4/127.0.0.1/udp/{}/quic-v1", free_port());
        let show = ["key", "show", "--json", "--name", name, "--address=127.0.0.1", &listen];
        lines.push(polity(data, &show).json()["founding_line"].as_str().unwrap().to_owned());
    }
    fs::write(user.at("work/lines"), lines.join("\n")).unwrap();
    polity(owners[0].0, &["found", "lines", "--demonstration", "-o", "genesis"]);

    let genesis = format!("--genesis={}", user.at("work/genesis").display());
    let mut nodes: Vec<_> = owners
        .iter()
        .map(|(data, _)| Node::up(&user.at(data), &[genesis.as_str()], None))
        .collect();
    for node in &mut nodes {
        node.ready(u64::try_from(owners.len()).unwrap());
    }
    nodes
}

/// A running `polity s3`.
struct S3Endpoint(Child);

impl S3Endpoint {
    /// Starts the endpoint, and pastes its settings into the user's shell.
    fn serve(user: &Newcomer, options: &[&str]) -> Self {
        let mut command = user.command(POLITY);
        command.args(options).args(["s3", "--listen", "0", "--json"]).stdout(Stdio::piped());
        let mut endpoint = Self(command.spawn().unwrap());
        let mut line = String::new();
        BufReader::new(endpoint.0.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        let settings: serde_json::Value = serde_json::from_str(&line).unwrap();
        // JSON's quotes suit the shell too.
        let variables = format!(
            "export AWS_ENDPOINT_URL={} AWS_ACCESS_KEY_ID={} AWS_SECRET_ACCESS_KEY={}\n",
            settings["url"], settings["access_key_id"], settings["secret_access_key"]
        );
        fs::write(user.at("variables"), variables).unwrap();
        endpoint
    }
}

impl Drop for S3Endpoint {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ended = self.0.kill();
        let _ended = self.0.wait();
    }
}
