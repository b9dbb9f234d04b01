//! `--gpus`, with `/dev/zero` as a stand-in for the device.

use super::{SLOT, inside, shell, until_explained, write_box};
use crate::storage::TestNetwork;
use std::fs;

/// In the form that NVIDIA's tool writes.
const CDI: &str = r#"---
cdiVersion: 0.5.0
kind: example.org/gpu
devices:
- name: "0"
  containerEdits:
    deviceNodes:
    - path: /dev/cards/gpu0
      hostPath: /dev/zero
containerEdits:
  env:
  - VENDOR=example
  hooks:
  - hookName: createContainer
    path: /usr/bin/absent
    args: [absent, create-symlinks, --link, "libgpu.so.1.2::/opt/gpu/libgpu.so.1"]
  - hookName: createContainer
    path: /usr/bin/absent
    args: [absent, update-ldcache, --folder, /opt/gpu]
  mounts:
  - containerPath: /opt/gpu/libgpu.so.1.2
    hostPath: DIR/library
    options: [ro, nosuid, nodev, bind]
"#;
const PROBE: &str = "exec 2>/dev/null; library=$LD_LIBRARY_PATH/libgpu.so.1; echo >> $library x; \
    test -c /dev/cards/gpu0 && echo > /dev/cards/gpu0 && \
    echo $VENDOR $(cat $library) $(head -c 3 /dev/cards/gpu0 | wc -c) || echo none";
/// Under runc the program is process 1, which ignores SIGTERM unless it has a handler.
const SERVER: &str = "entry = ['sh', '-c', 'trap exit TERM; httpd -f -p 8080 -h /www & wait']\n";
const FOUND: &str = "example driver 3\n";

fn boxes_get_the_gpu(isolation: &str) {
    let cdi = tempfile::tempdir().unwrap();
    let path = cdi.path().to_str().unwrap();
    fs::write(cdi.path().join("gpu.yaml"), CDI.replace("DIR", path)).unwrap();
    shell(cdi.path(), "echo driver > library; chmod 666 library; echo '{' > other.json");
    let mut network = TestNetwork::up(1, |_| {
        format!(
            "[boxes]\nwithout_limits = true\nisolation = '{isolation}'\ncdi_dirs = ['{path}']\n"
        )
    });
    let dir = network.path("");
    let node = &*network.node(0);
    write_box(&dir, "probe", &[&format!("entry = ['sh', '-c', '({PROBE}) > found']\n")]);
    node.polity(&["service", "pack", "probe", "--name", "probe"]).ok();
    let task = |gpus, out| {
        node.polity(&["run", "box:probe", "--gpus", gpus, "-o", out]).ok();
        shell(&dir, &format!("cat {out}/found"))
    };
    assert_eq!(task("1", "with"), FOUND);

    write_box(&dir, "web", &[SERVER, SLOT]);
    node.polity(&["service", "run", "web", "--gpus", "1"]).ok();
    assert_eq!(inside(node, "web", PROBE), FOUND);
    // The update needs the only GPU.
    fs::write(dir.join("web/version"), "2").unwrap();
    node.polity(&["service", "update", "web", "web"]).ok();
    assert_eq!(inside(node, "web", &format!("cat /app/version; {PROBE}")), format!("2{FOUND}"));

    fs::remove_file(cdi.path().join("library")).unwrap();
    node.polity(&["service", "run", "web", "--name", "late", "--gpus", "1", "--detach"]).ok();
    until_explained(node, "late", "gpu.yaml");
    assert_eq!(task("0", "without"), "none\n");
}

#[test]
fn boxes_get_the_gpu_with_the_built_in_isolation() {
    boxes_get_the_gpu("builtin");
}

#[test]
fn boxes_get_the_gpu_with_runc() {
    boxes_get_the_gpu("runc");
}
