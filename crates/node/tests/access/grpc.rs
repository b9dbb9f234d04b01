//! gRPC with real clients: Python's grpcio and grpcurl. The test of docs/reference/grpc.md runs a job with
//! grpcurl, too.

use super::tokens::{Holder, token_of};
use crate::{
    storage::TestNetwork,
    test_network::{CommandOutput, api_client::ApiClient, free_port, grpc_tools, program},
};
use api::request::list::{OrderJob, RevokeGrant};
use std::{
    fs,
    io::{BufRead, BufReader, read_to_string},
    process::{Command, Stdio},
};

fn run(command: &mut Command) -> CommandOutput {
    command.output().unwrap().into()
}

#[test]
fn grpcio_runs_a_job_to_its_receipt_and_every_call_has_the_rights_of_its_token() {
    let tls = format!("127.0.0.1:{}", free_port());
    let mut network = TestNetwork::up(1, |_| format!("[gateway.tls]\naddr = '{tls}'\n"));
    let dir = network.path("");
    let node = &*network.node(0);
    let plain = node.api_addr().to_string();
    fs::write(dir.join("owner.pem"), node.polity(&["key", "authority"]).ok().out).unwrap();
    program(&dir);
    let owner = Holder::owner_of(node);

    let python = || {
        let mut python = Command::new(grpc_tools::python());
        python.current_dir(&dir).env("PYTHONPATH", &dir).env("PYTHONDONTWRITEBYTECODE", "1");
        python
    };
    fs::copy(grpc_tools::proto(), dir.join("polity.proto")).unwrap();
    let generate = "-m grpc_tools.protoc -I. --python_out=. --grpc_python_out=. polity.proto";
    run(python().args(generate.split(' '))).ok();
    let variables = [
        ("NODE", plain),
        ("TLS_NODE", tls.clone()),
        ("OWNER", token_of(node)),
        ("READER", owner.grant("read").token()),
        ("HOLDER", owner.grant("read").token()),
        ("GUEST", owner.grant("submit").token()),
    ];
    run(python().args(["-c", include_str!("../grpc/client.py")]).envs(variables)).ok();
    assert_eq!(fs::read(dir.join("out/a.txt")).unwrap(), b"text");
    let verified = node.polity(&["verify", "out", "--details"]).ok();
    assert!(verified.out.contains("OK"), "{}", verified.out);

    let log = node.log();
    for path in ["\"/polity.v1.Jobs/ListJobs\"", "\"/v1/jobs\""] {
        let is_audited = |line: &str| line.contains("audit: refused") && line.contains(path);
        assert!(log.lines().any(is_audited), "{path}");
    }

    let mut curl = Command::new("curl");
    curl.current_dir(&dir).args(["-s", "--noproxy", "*", "--http2", "--cacert", "owner.pem"]);
    curl.args(["-o", "/dev/null", "-w", "%{http_version} %{http_code}"]);
    assert_eq!(run(curl.arg(format!("https://{tls}/v1/docs"))).ok().out, "1.1 200");
    assert!(run(curl.arg("--http1.0")).ok().out.ends_with(" 200"));
}

#[test]
fn grpcurl_lists_the_services_over_tls_and_loses_its_stream_with_its_grant() {
    let tls = format!("127.0.0.1:{}", free_port());
    let mut network = TestNetwork::up(1, |_| format!("[gateway.tls]\naddr = '{tls}'\n"));
    let dir = network.path("");
    let node = &*network.node(0);
    let plain = node.api_addr().to_string();
    fs::write(dir.join("owner.pem"), node.polity(&["key", "authority"]).ok().out).unwrap();
    let owner = Holder::owner_of(node);
    let reader = owner.grant("read");
    let stored = node.polity(&["put", program(&dir).to_str().unwrap(), "--json"]).ok().json();
    let order = serde_json::json!({"program": stored["root"], "kind": "standing"});
    let order = OrderJob { order: serde_json::from_value(order).unwrap() };
    let standing = ApiClient::of(&node.data).call(order).unwrap().job;

    let grpcurl = |args: &[&str]| {
        let mut grpcurl = Command::new(grpc_tools::grpcurl());
        grpcurl.current_dir(&dir).env("TOKEN", reader.token());
        grpcurl.args(["-expand-headers", "-H", "authorization: Bearer ${TOKEN}"]).args(args);
        grpcurl
    };
    let services = run(&mut grpcurl(&["-cacert", "owner.pem", &tls, "list"])).ok().out;
    for service in ["polity.v1.Keys", "grpc.reflection.v1alpha.ServerReflection"] {
        assert!(services.contains(service), "{services}");
    }
    let untrusted = run(&mut grpcurl(&[&tls, "list"]));
    assert!(untrusted.err.contains("certificate"), "{}", untrusted.err);

    let job = format!("{{\"job\": \"{standing}\"}}");
    let mut watch = grpcurl(&["-plaintext", "-d", &job, &plain, "polity.v1.Jobs/WatchJob"]);
    let mut watch = watch.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut events = BufReader::new(watch.stdout.take().unwrap());
    let has_begun = events.read_line(&mut String::new()).unwrap() > 0;
    let revocation = owner.revocation_of(&reader);
    ApiClient::of(&node.data).call(RevokeGrant { revocation }).unwrap();
    let error = read_to_string(watch.stderr.take().unwrap()).unwrap();
    assert!(has_begun && !watch.wait().unwrap().success(), "{error}");
    assert!(error.contains("Unauthenticated") && error.contains("\"unauthorized\""), "{error}");
}
