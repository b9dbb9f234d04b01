//! A script on the node in the background: with nothing set up, and with a granted directory.

use crate::background_node::Machine;
use std::fs;

const SCRIPT: &str = "
import os, pathlib, sys
print('random', os.urandom(8).hex())
pathlib.Path('key.txt').write_text(os.environ['POLITY_DEVICE'])
if len(sys.argv) > 1:
    version = pathlib.Path(sys.argv[1], 'version')
    version.write_text(str(int(version.read_text()) + 1))
    sys.exit(int(sys.argv[2]))
";

#[test]
fn a_script_runs_on_each_executor_and_changes_only_what_was_granted() {
    let machine = Machine::new();
    let (project, app) = (machine.path("project"), machine.path("app"));
    fs::write(project.join("check.py"), SCRIPT).unwrap();
    fs::create_dir(&app).unwrap();
    fs::write(app.join("version"), "1").unwrap();

    let ran =
        machine.polity(&["run", "check.py", "--all-nodes", "-o", "out", "--json"]).ok().json();
    let devices = ran["devices"].as_array().unwrap();
    let lines: std::collections::BTreeSet<_> =
        devices.iter().map(|it| it["line"].as_str()).collect();
    assert_eq!(lines.len(), 3, "each device has its own random numbers: {lines:?}");
    let key = devices[0]["device"].as_str().unwrap();
    let file = project.join(format!("out/{}/files/key.txt", &key[40..]));
    assert_eq!(fs::read_to_string(&file).unwrap(), key);
    assert_eq!(machine.polity(&["job", "logs"]).ok().out.matches(": random ").count(), 3);

    let collect = ["storage", "gc", "--grace", "0s"];
    machine.polity(&collect).ok();
    machine.polity(&["job", "get", "-o", "again"]).ok();
    machine.polity(&["verify", "again"]).ok();
    fs::write(project.join("again/added"), "").unwrap();
    assert!(machine.polity(&["verify", "again"]).ok().out.contains("not covered by a receipt"));
    // The receipt does not vouch for another directory, least of all for the results of a job.
    fs::create_dir(project.join("other")).unwrap();
    fs::copy(project.join("again/receipt.polity"), project.join("other/receipt.polity")).unwrap();
    assert!(machine.polity(&["verify", "other"]).ok().err.contains("covers no file"));
    fs::create_dir(project.join("other/.polity")).unwrap();
    assert_eq!(machine.polity(&["verify", "other"]).code, Some(123));
    fs::write(&file, "another key").unwrap();
    let changed = machine.polity(&["verify", "out"]);
    assert!(changed.code == Some(123) && changed.out.contains("changed"), "{changed:?}");

    fs::write(project.join("hang.py"), "print('so far', flush=True)\nwhile True: pass").unwrap();
    let hung = machine.polity(&["run", "hang.py", "--all-nodes", "--wall", "5s", "--node", key]);
    assert!(hung.code == Some(126) && hung.out.contains("timed out  so far"), "{hung:?}");

    machine.polity(&["down"]).ok();
    let config = machine.embedded().join("config.toml");
    let rule = format!("\n[[fleet.access]]\nkeys = [\"owner\"]\nwrite = [{app:?}]\n");
    fs::write(&config, fs::read_to_string(&config).unwrap_or_default() + &rule).unwrap();
    let node = machine.polity(&["node", "describe", "--json"]).ok().json()["node"].clone();
    let path = app.to_string_lossy();
    for (code, version) in [("4", "1"), ("0", "2")] {
        let run =
            ["run", "check.py", "--all-nodes", "--write", &path, "--arg", &path, "--arg", code];
        let ran = machine.polity(&[&run[..], &["--node", node.as_str().unwrap()]].concat());
        assert_eq!(ran.code, code.parse().ok(), "{ran:?}");
        assert_eq!(fs::read_to_string(app.join("version")).unwrap(), version);
    }
}
