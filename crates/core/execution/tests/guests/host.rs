//! Runs a program with files and devices of its machine, as a module and as a component.

use super::{
    rust_std::compile,
    support::{LIMITS, command, engine, engine_of, request},
};
use bytes::Bytes;
use execution::{Engine, GuestInterface, RunOutput, RunRequest, RunResult};
use protocol::{
    End, Limits, NoResult,
    port::{DeviceError, HostChange, HostContent, HostDevice, HostEntry, HostView},
};
use std::{
    io::{ErrorKind, Read, Write},
    os::unix::net::UnixStream,
    sync::Arc,
    time::Duration,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const SOURCE: &str = r#"
use std::{env, fs, io::{ErrorKind, Read, Write}, time::{Duration, SystemTime, UNIX_EPOCH}};

fn main() {
    match env::args().nth(1).unwrap().as_str() {
        "read" => read(),
        "write" => write(),
        "nothing" => {}
        "sleep" => std::thread::sleep(Duration::from_secs(3600)),
        _ => talk(),
    }
}

fn read() {
    let seconds = |time: SystemTime| time.duration_since(UNIX_EPOCH).unwrap().as_secs();
    for path in ["/etc/app/link", "/tmp/data/a", "/proc/loadavg"] {
        print!("{} ", fs::read_to_string(path).unwrap());
    }
    for path in ["/etc/app", "/etc/app/conf"] {
        print!("{} ", seconds(fs::metadata(path).unwrap().modified().unwrap()));
    }
    print!("{} {}", fs::read_dir("/etc/app/empty").unwrap().count(), seconds(SystemTime::now()));
    for result in [
        fs::write("/etc/app/conf", "x"),
        fs::write("/etc/app/new", "x"),
        fs::write("/etc/new", "x"),
        fs::write("/srv/beside", "x"),
        fs::remove_file("/proc/loadavg"),
        fs::rename("/tmp/data", "/tmp/moved"),
        fs::rename("/srv", "/moved"),
    ] {
        assert_eq!(result.unwrap_err().kind(), ErrorKind::ReadOnlyFilesystem);
    }
}

fn write() {
    fs::write("/etc/app/state/count", "2").unwrap();
    fs::rename("/srv/app/old", "/srv/app/new").unwrap();
    fs::remove_file("/srv/app/gone").unwrap();
    fs::create_dir("/srv/app/made").unwrap();
    fs::write("/tmp/draft", "fresh").unwrap();
    fs::rename("/tmp/draft", "/srv/missing").unwrap();
    fs::copy("/in/srv/input", "/result").unwrap();
}

fn talk() {
    let mut port = fs::OpenOptions::new().read(true).write(true).open("/dev/ttyS0").unwrap();
    port.write_all(b"ping").unwrap();
    let mut answer = [0; 4];
    port.read_exact(&mut answer).unwrap();
    print!("{}", String::from_utf8_lossy(&answer));
}
"#;

/// Waits for the device or a clock: for 20 ms before it asks, and for an hour afterwards. Prints
/// the name of each first event.
const POLL: &str = r#"
(data (i32.const 0) "d") (data (i32.const 48) "c")
(data (i32.const 400) "dev/ttyS0") (data (i32.const 420) "ping")
(data (i32.const 440) "\a4\01\00\00\04\00\00\00")
(func $wait (param $ns i64)
  (i32.store8 (i32.const 8) (i32.const 1))
  (i64.store (i32.const 72) (local.get $ns))
  (drop (call $poll_oneoff (i32.const 0) (i32.const 200) (i32.const 2) (i32.const 300)))
  (call $print (i32.const 200) (i32.const 1)))
(func (export "_start")
  (drop (call $path_open (i32.const 5) (i32.const 0) (i32.const 400) (i32.const 9) (i32.const 0)
    (i64.const 0x8000042) (i64.const 0) (i32.const 0) (i32.const 16)))
  (call $wait (i64.const 20000000))
  (drop (call $fd_write (i32.load (i32.const 16)) (i32.const 440) (i32.const 1) (i32.const 300)))
  (call $wait (i64.const 3600000000000)))
"#;

const SECOND_NS: u64 = 1_000_000_000;

/// One test for each form of the guest, because compiling it takes most of the time.
#[tokio::test]
async fn a_module_uses_files_and_devices_of_its_machine() {
    let guest = Guest::new("wasm32-wasip1");
    guest.check_files().await;
    guest.check_device().await;
    let refused = RunResult::NoResult(NoResult::Refused);
    assert_eq!(engine_of(GuestInterface::V3).run(guest.request("read", files())).await, refused);
    for path in ["/out", "/in/x", "relative", "/a/../b"] {
        let view = HostView { writable: [path.into()].into(), ..HostView::default() };
        assert_eq!(guest.engine.run(guest.request("nothing", view)).await, refused, "{path}");
    }
}

#[tokio::test]
async fn a_component_uses_files_and_devices_of_its_machine() {
    let guest = Guest::new("wasm32-wasip2");
    guest.check_files().await;
    guest.check_device().await;
}

#[tokio::test]
async fn a_poll_waits_for_a_device_or_a_clock() {
    let guest = Guest { engine: engine(), program: command(POLL) };
    assert_eq!(guest.converse("").await.stdout, "cd");
}

fn file(text: &'static str) -> HostContent {
    HostContent::File(text.into())
}

fn files() -> HostView {
    let entries = [
        ("/etc/app", HostContent::Directory),
        ("/etc/app/conf", file("conf")),
        ("/etc/app/empty", HostContent::Directory),
        ("/etc/app/link", HostContent::Symlink("conf".into())),
        ("/etc/app/state", HostContent::Directory),
        ("/etc/app/state/count", file("1")),
        ("/proc/loadavg", file("0.5")),
        ("/srv/app", HostContent::Directory),
        ("/srv/app/gone", file("gone")),
        ("/srv/app/kept", file("kept")),
        ("/srv/app/old", HostContent::Directory),
        ("/srv/app/old/inner", file("inner")),
        ("/tmp/data/a", file("a")),
    ];
    let entry = |((path, content), second): ((&str, _), u64)| {
        (path.to_owned(), HostEntry { content, modified_ns: second * SECOND_NS })
    };
    HostView {
        now_ns: 1_800_000_000 * SECOND_NS,
        entries: entries.into_iter().zip(1_700_000_000..).map(entry).collect(),
        writable: ["/etc/app/state", "/srv/app", "/srv/missing"].map(String::from).into(),
        ..HostView::default()
    }
}

/// A device whose other end the test holds.
#[derive(Debug)]
struct Port(UnixStream);

fn port() -> (HostView, tokio::net::UnixStream) {
    let (near, far) = UnixStream::pair().unwrap();
    far.set_nonblocking(true).unwrap();
    let device: Arc<dyn HostDevice> = Arc::new(Port(near));
    let view = HostView { devices: [("/dev/ttyS0".into(), device)].into(), ..HostView::default() };
    (view, tokio::net::UnixStream::from_std(far).unwrap())
}

impl HostDevice for Port {
    /// Takes the byte that it finds. The guest that polls reads none, and the answer has four.
    fn is_readable(&self) -> bool {
        self.read(&mut [0], 0, 1).is_ok()
    }

    fn read(&self, buffer: &mut [u8], _offset: u64, wait_ms: u64) -> Result<usize, DeviceError> {
        self.0.set_read_timeout(Some(Duration::from_millis(wait_ms))).unwrap();
        (&self.0).read(buffer).map_err(|error| match error.kind() {
            ErrorKind::WouldBlock => DeviceError::NotReady,
            _ => DeviceError::Failed,
        })
    }

    /// Takes one byte at a time, like a slow line.
    fn write(&self, bytes: &[u8], _offset: u64, _wait_ms: u64) -> Result<usize, DeviceError> {
        (&self.0).write(&bytes[..1]).map_err(|_| DeviceError::Failed)
    }
}

struct Guest {
    engine: Engine,
    program: Bytes,
}

impl Guest {
    fn new(target: &str) -> Self {
        Self { engine: engine(), program: compile(SOURCE, target) }
    }

    fn request(&self, action: &str, view: HostView) -> RunRequest {
        RunRequest {
            args: vec![action.into()],
            inputs: vec![("srv/input".into(), "input".into())],
            limits: Limits { memory_bytes: 64 << 20, wall_ms: 3_600_000, ..LIMITS },
            host: Some(view),
            ..request(&self.program)
        }
    }

    async fn run(&self, action: &str, view: HostView) -> RunOutput {
        let result = self.engine.run(self.request(action, view)).await;
        let RunResult::Done(output) = result else { panic!("{action}: {result:?}") };
        assert_eq!(output.end, End::Exit(0), "{}", String::from_utf8_lossy(&output.stderr));
        output
    }

    async fn check_files(&self) {
        let read = self.run("read", files()).await;
        assert_eq!(read.stdout, "conf a 0.5 1700000000 1700000001 0 1800000000");
        assert_eq!((read.outputs, read.host_changes), Default::default());

        let written = self.run("write", files()).await;
        assert_eq!(written.outputs, [("result".to_owned(), Bytes::from("input"))]);
        let now = |content, origin: Option<&str>| HostChange::Written {
            content,
            origin: origin.map(String::from),
        };
        let expected = [
            ("/etc/app/state/count", now(file("2"), Some("/etc/app/state/count"))),
            ("/srv/app/gone", HostChange::Removed),
            ("/srv/app/made", now(HostContent::Directory, None)),
            ("/srv/app/new", now(HostContent::Directory, Some("/srv/app/old"))),
            ("/srv/app/new/inner", now(file("inner"), Some("/srv/app/old/inner"))),
            ("/srv/app/old", HostChange::Removed),
            ("/srv/app/old/inner", HostChange::Removed),
            ("/srv/missing", now(file("fresh"), None)),
        ];
        assert_eq!(written.host_changes, expected.map(|(path, one)| (path.into(), one)).into());
    }

    /// Runs the guest, and answers its question on the device.
    async fn converse(&self, action: &str) -> RunOutput {
        let (view, mut far) = port();
        let answer = async {
            let mut question = [0; 4];
            far.read_exact(&mut question).await.unwrap();
            assert_eq!(&question, b"ping");
            far.write_all(b"pong").await.unwrap();
        };
        tokio::join!(self.run(action, view), answer).0
    }

    async fn check_device(&self) {
        assert_eq!(self.converse("talk").await.stdout, "pong");
        for action in ["talk", "sleep"] {
            let (view, _far) = port();
            let mut request = self.request(action, view);
            request.limits.wall_ms = 50;
            assert_eq!(self.engine.run(request).await, RunResult::NoResult(NoResult::WallTime));
        }
        let (view, mut far) = port();
        let mut question = [0; 4];
        tokio::select! {
            output = self.run("talk", view) => panic!("nobody answered: {output:?}"),
            asked = far.read_exact(&mut question) => asked.unwrap(),
        };
        // The engine has one thread, which the dropped run has left. Without devices sleep is virtual.
        self.run("sleep", files()).await;
    }
}
