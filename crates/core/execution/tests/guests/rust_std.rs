//! Runs a Rust program that uses the standard library, compiled here as a module and as a
//! component.

use super::{
    stored_files::{TestReader, loaded, stored},
    support::{LIMITS, engine, request},
};
use bytes::Bytes;
use execution::{Engine, RunOutput, RunRequest, RunResult, inspect};
use protocol::{End, Limits, NoResult};
use std::{fs, process::Command, sync::Arc};

/// The source of the guest. Its first argument selects what it does.
const SOURCE: &str = r#"
use std::{env, fs, io::{self, Read, Seek, SeekFrom, Write}, path::Path, time::{Duration, Instant, SystemTime}};

fn main() {
    let args: Vec<String> = env::args().collect();
    assert_eq!(args[0], "program");
    assert_eq!(env::vars().count(), 0);
    match args[1].as_str() {
        "sum" => sum(),
        "files" => files(),
        "large" => large(),
        "far" => far(),
        "time" => time(),
        "map" => map(),
        "network" => network(),
        "panic" => panic!("as asked"),
        "exit" => std::process::exit(args[2].parse().unwrap()),
        "recurse" => println!("{}", recurse(0)),
        other => panic!("{other}"),
    }
}

fn sum() {
    let mut names: Vec<_> = fs::read_dir("/in").unwrap().map(|e| e.unwrap().file_name()).collect();
    let listed = names.clone();
    names.sort();
    assert_eq!(names, listed, "sorted");
    for name in names {
        let path = Path::new("/in").join(&name);
        let text = fs::read_to_string(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().len(), text.len() as u64);
        let sum: f64 = text.split([',', '\n']).filter_map(|n| n.parse::<f64>().ok()).sum();
        println!("{} {sum}", name.to_str().unwrap());
        fs::write(Path::new("/out").join(&name), format!("{sum:e}\n")).unwrap();
    }
    let mut input = String::new();
    io::stdin().read_to_string(&mut input).unwrap();
    eprint!("{}", input.to_uppercase());
}

fn files() {
    fs::create_dir_all("/out/a/b").unwrap();
    let mut file = fs::File::options().read(true).write(true).create(true).open("/out/a/b/c").unwrap();
    file.write_all(b"hello world").unwrap();
    file.seek(SeekFrom::Start(6)).unwrap();
    file.write_all(b"there").unwrap();
    file.rewind().unwrap();
    let mut text = String::new();
    file.read_to_string(&mut text).unwrap();
    assert_eq!(text, "hello there");
    file.set_len(5).unwrap();
    file.sync_all().unwrap();
    drop(file);
    let mut file = fs::File::options().append(true).open("/out/a/b/c").unwrap();
    file.write_all(b"!").unwrap();
    fs::copy("/out/a/b/c", "/out/copy").unwrap();
    fs::rename("/out/a/b", "/out/moved").unwrap();
    fs::write("/out/temporary", "x").unwrap();
    fs::remove_file("/out/temporary").unwrap();
    fs::remove_dir("/out/a").unwrap();
    fs::create_dir_all("/out/gone/deep").unwrap();
    fs::write("/out/gone/deep/file", "x").unwrap();
    fs::remove_dir_all("/out/gone").unwrap();
    assert!(fs::metadata("/out/gone").is_err());
    assert!(fs::write("/in/new", "x").is_err());
    assert!(fs::File::create("/in/a.csv").is_err());
    assert!(fs::read("/in/none").is_err());
    assert!(fs::read("/etc/passwd").is_err());
    assert!(fs::read("/in/../../etc/passwd").is_err());
    assert_eq!(fs::read("/out/../in/a.csv").unwrap(), fs::read("a.csv").unwrap());
    assert!(fs::read_dir("/").unwrap().count() > 3);
    let about = fs::metadata("/out/copy").unwrap();
    let age = about.modified().unwrap().duration_since(SystemTime::UNIX_EPOCH).unwrap();
    assert_eq!(age.as_secs(), 946_684_800);
    print!("{}", fs::read_to_string("/out/moved/c").unwrap());
}

fn open(path: &str) -> fs::File {
    fs::File::options().read(true).write(true).create(true).open(path).unwrap()
}

/// Reads, rewrites and removes more than a run keeps in memory.
fn large() {
    let mut input = fs::File::open("/in/big").unwrap();
    let mut part = vec![0; 70_001];
    let mut files = ["/tmp/scratch", "result", "big"].map(open);
    for step in 0..150_u64 {
        input.seek(SeekFrom::Start(step * 1_000_003 % 3_000_000)).unwrap();
        input.read_exact(&mut part).unwrap();
        let file = &mut files[step as usize % 3];
        file.seek(SeekFrom::Start(step * 7_654_321 % 18_000_000)).unwrap();
        file.write_all(&part).unwrap();
        if step % 50 == 20 {
            let end = file.stream_position().unwrap();
            file.set_len(end - 5).unwrap();
        }
        file.seek(SeekFrom::Start(step * 123_457)).unwrap();
        let count = file.read(&mut part).unwrap();
        io::stderr().write_all(&part[..count]).unwrap();
    }
    drop(files);
    fs::remove_file("/tmp/scratch").unwrap();
    fs::hard_link("result", "linked").unwrap();
    fs::rename("a.csv", "renamed").unwrap();
    open("b.csv").set_len(2).unwrap();
    io::copy(&mut io::stdin(), &mut open("copy")).unwrap();
}

/// Uses offsets that do not fit 32 bits.
fn far() {
    let mut input = fs::File::open("b.csv").unwrap();
    let mut word = [0; 8];
    let offset = input.seek(SeekFrom::End(-8)).unwrap();
    input.read_exact(&mut word).unwrap();
    let mut file = open("far");
    file.seek(SeekFrom::Start(offset)).unwrap();
    file.write_all(&word).unwrap();
}

fn time() {
    let (wall, start) = (SystemTime::now(), Instant::now());
    std::thread::sleep(Duration::from_secs(3600));
    let slept = start.elapsed();
    assert!(slept >= Duration::from_secs(3600) && slept < Duration::from_secs(3601), "{slept:?}");
    println!("{} {}", wall.duration_since(SystemTime::UNIX_EPOCH).unwrap().as_nanos(), slept.as_nanos());
}

/// The order of a hash map depends on the randomness that the guest gets.
fn map() {
    let map: std::collections::HashMap<u32, u32> = (0..100).map(|n| (n, n)).collect();
    println!("{:?}", map.keys().collect::<Vec<_>>());
}

fn network() {
    use std::net::{TcpListener, TcpStream, ToSocketAddrs, UdpSocket};
    assert!(TcpStream::connect("127.0.0.1:80").is_err());
    assert!(TcpListener::bind("127.0.0.1:0").is_err());
    assert!(UdpSocket::bind("127.0.0.1:0").is_err());
    assert!("example.com:80".to_socket_addrs().is_err());
}

#[inline(never)]
fn recurse(depth: u64) -> u64 {
    let here = std::hint::black_box([depth; 64]);
    if depth == u64::MAX { 0 } else { recurse(depth + 1) + here[3] }
}
"#;

/// Compiles the source of a program.
pub(crate) fn compile(source_text: &str, target: &str) -> Bytes {
    let directory = tempfile::tempdir().unwrap();
    let (source, program) =
        (directory.path().join("guest.rs"), directory.path().join("guest.wasm"));
    fs::write(&source, source_text).unwrap();
    let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let compiled = Command::new(rustc)
        .args(["--edition", "2024", "--target", target, "-O", "-o"])
        .args([&program, &source])
        .current_dir(std::env::var_os("CARGO_MANIFEST_DIR").unwrap())
        .output()
        .unwrap();
    assert!(compiled.status.success(), "{}", String::from_utf8_lossy(&compiled.stderr));
    fs::read(program).unwrap().into()
}

fn request_with(program: &Bytes, args: &[&str]) -> RunRequest {
    let mut request = request(program);
    request.args = args.iter().map(|&arg| arg.into()).collect();
    request.inputs =
        vec![("b.csv".into(), "0.1,0.2\n".into()), ("a.csv".into(), "1,2.5,-7e3\n".into())];
    request.stdin = Some("to stderr".into());
    request.limits = Limits { memory_bytes: 64 << 20, ..LIMITS };
    request
}

/// There are only two tests, because compiling the guest takes most of their time.
#[tokio::test]
async fn the_rust_standard_library_works_in_a_module() {
    let guest = Guest::new("wasm32-wasip1");
    guest.check_standard_library().await;
    guest.check_large_files().await;
    assert_eq!(guest.run(&["exit", "42"]).await.end, End::Exit(42));
}

#[tokio::test]
async fn the_rust_standard_library_works_alike_in_a_component() {
    let (component, module) = (Guest::new("wasm32-wasip2"), Guest::new("wasm32-wasip1"));
    component.check_standard_library().await;
    component.check_large_files().await;
    // WASI 0.2.0 distinguishes only success and failure.
    assert_eq!(component.run(&["exit", "42"]).await.end, End::Exit(1));
    for args in [&["sum"][..], &["files"], &["map"], &["network"], &["panic"], &["exit", "0"]] {
        let (one, other) = (component.run(args).await, module.run(args).await);
        assert_eq!(one.end, other.end, "{args:?}");
        assert_eq!(one.stdout, other.stdout, "{args:?}");
        assert_eq!(one.outputs, other.outputs, "{args:?}");
        if args != ["panic"] {
            assert_eq!(one.stderr, other.stderr, "{args:?}");
        }
    }
}

struct Guest {
    engine: Engine,
    program: Bytes,
}

impl Guest {
    fn new(target: &str) -> Self {
        let program = compile(SOURCE, target);
        inspect(&program).unwrap();
        Self { engine: engine(), program }
    }

    async fn run_request(&self, request: RunRequest) -> RunOutput {
        match self.engine.run(request).await {
            RunResult::Done(output) => output,
            RunResult::NoResult(reason) => panic!("no result: {reason:?}"),
        }
    }

    /// Runs the guest with its inputs in memory and in a store, and checks that both outputs are equal.
    async fn run(&self, args: &[&str]) -> RunOutput {
        let output = self.run_request(request_with(&self.program, args)).await;
        let again = stored(request_with(&self.program, args), |_| {});
        assert_eq!(output, self.run_request(again).await, "{args:?}");
        output
    }

    async fn check_large_files(&self) {
        let big = Bytes::from(Vec::from_iter(0..251_u8).repeat(13_000));
        let mut request = request_with(&self.program, &["large"]);
        request.inputs.push(("big".into(), big.clone()));
        request.stdin = Some(big);
        for (fuel, output_bytes, end) in [
            (70_000_000, 1 << 30, End::OutOfFuel),
            (1 << 40, 40 << 20, End::OutputLimit),
            (1 << 40, 1 << 30, End::Exit(0)),
        ] {
            request.limits = Limits { fuel, output_bytes, ..request.limits };
            let in_memory = self.run_request(request.clone()).await;
            let on_disk = self.run_request(stored(request.clone(), |_| {})).await;
            assert_eq!((on_disk.end, on_disk.fuel_used), (end, in_memory.fuel_used));
            assert!(on_disk.spilled.is_some() && loaded(on_disk) == in_memory, "{end:?}");
        }

        let with_reader =
            |reader: TestReader| stored(request.clone(), |inputs| inputs.reader = Arc::new(reader));
        let mut stalled = with_reader(TestReader::Stalled);
        stalled.limits.wall_ms = 50;
        let full_disk = stored(request.clone(), |inputs| inputs.spill_dir.reserve_bytes = u64::MAX);
        for (request, reason) in [
            (with_reader(TestReader::Files(Default::default())), NoResult::MissingObject),
            (stalled, NoResult::WallTime),
            (full_disk, NoResult::HostFailure),
        ] {
            assert!(self.engine.run(request).await == RunResult::NoResult(reason), "{reason:?}");
        }

        request.args = vec!["far".into()];
        request.limits.output_bytes = 16 << 30;
        let far = stored(request, |inputs| {
            inputs.reader = Arc::new(TestReader::Offsets);
            inputs.own[0].size_bytes = 16 << 30;
        });
        let (_, file) = self.run_request(far).await.spilled.unwrap().outputs.remove(0);
        let mut word = [0; 8];
        (file.read_at)((16 << 30) - 8, &mut word).unwrap();
        assert_eq!((file.size_bytes, u64::from_le_bytes(word)), (16 << 30, (16 << 30) - (1 << 20)));
    }

    async fn check_standard_library(&self) {
        let sum = self.run(&["sum"]).await;
        assert_eq!(sum.end, End::Exit(0), "{sum:?}");
        assert_eq!(sum.stdout, "a.csv -6996.5\nb.csv 0.30000000000000004\n");
        assert_eq!(sum.stderr, "TO STDERR");
        let file = |path: &str, text: &'static str| (path.to_owned(), Bytes::from(text));
        let sums = [file("a.csv", "-6.9965e3\n"), file("b.csv", "3.0000000000000004e-1\n")];
        assert_eq!(sum.outputs, sums);

        let files = self.run(&["files"]).await;
        assert_eq!(files.end, End::Exit(0), "{files:?}");
        assert_eq!(files.stdout, "hello!");
        assert_eq!(files.outputs, [file("copy", "hello!"), file("moved/c", "hello!")]);

        let time = self.run(&["time"]).await;
        assert_eq!(time.end, End::Exit(0), "{time:?}");
        assert!(time.stdout.starts_with(b"946684800000"), "{:?}", time.stdout);

        let map = self.run(&["map"]).await;
        let mut other = request_with(&self.program, &["map"]);
        other.seed = identity::Digest::plain(b"other seed");
        assert_ne!(self.run_request(other).await.stdout, map.stdout);

        let network = self.run(&["network"]).await;
        assert_eq!(network.end, End::Exit(0), "{network:?}");

        let panicked = self.run(&["panic"]).await;
        assert_eq!(panicked.end, End::Trap(protocol::Trap::Unreachable));
        assert!(String::from_utf8_lossy(&panicked.stderr).contains("as asked"));
        // The stack of a Rust program is in its own memory, so its overflow is a trap of the
        // program, with a comparable result.
        assert!(matches!(self.run(&["recurse"]).await.end, End::Trap(_)));
    }
}
