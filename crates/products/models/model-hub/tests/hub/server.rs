//! A hub on the loopback interface with the repository `ana/tiny`. Like the real one, it lists files
//! in pages, and redirects to another server for large files.

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA256, digest};
use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use std::{
    io::ErrorKind,
    sync::{Arc, Mutex, MutexGuard},
};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpListener,
    task::JoinSet,
};

pub(crate) const COMMIT: &str = "0123456789abcdef0123456789abcdef01234567";
const LARGE_BYTES: usize = 100;

#[derive(Default)]
pub(crate) struct State {
    files: Vec<(String, String)>,
    storage_url: String,
    /// The head of each request.
    pub(crate) requests: Vec<String>,
    /// The next answers of the storage server break after that many bytes, the last number first.
    pub(crate) cuts: Vec<usize>,
    /// The status and headers of the next answers, the last first.
    pub(crate) refusals: Vec<(u16, &'static str)>,
    pub(crate) is_gated: bool,
    pub(crate) is_down: bool,
    pub(crate) ignores_ranges: bool,
    pub(crate) damages: bool,
}

pub(crate) struct Server {
    pub(crate) url: String,
    state: Arc<Mutex<State>>,
    _tasks: JoinSet<()>,
}

impl Server {
    pub(crate) async fn start(files: &[(&str, &str)]) -> Self {
        let files = files.iter().map(|(path, text)| (path.to_string(), text.to_string())).collect();
        let state = Arc::new(Mutex::new(State { files, ..State::default() }));
        let mut tasks = JoinSet::new();
        let mut listen = async || {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let url = format!("http://{}", listener.local_addr().unwrap());
            tasks.spawn(serve(listener, state.clone()));
            url
        };
        let (url, storage_url) = (listen().await, listen().await);
        state.lock().unwrap().storage_url = storage_url;
        Self { url, state, _tasks: tasks }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// How many requests contained a text.
    pub(crate) fn count(&self, text: &str) -> usize {
        self.state().requests.iter().filter(|head| head.contains(text)).count()
    }
}

async fn serve(listener: TcpListener, state: Arc<Mutex<State>>) {
    loop {
        let mut stream = BufReader::new(listener.accept().await.unwrap().0);
        let mut head = String::new();
        while stream.read_line(&mut head).await.unwrap() > 2 {}
        let answer = state.lock().unwrap().answer(&head);
        // A client that wants only a header hangs up.
        if let Err(error) = stream.write_all(answer.as_bytes()).await {
            assert!(matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset));
        }
    }
}

impl State {
    fn answer(&mut self, head: &str) -> String {
        self.requests.push(head.into());
        if let Some((status, headers)) = self.refusals.pop() {
            return reply(status, headers, "");
        }
        let parts: Vec<_> = head.split(' ').nth(1).unwrap().split('/').skip(1).collect();
        let page = |files: &[_]| Value::from_iter(files.iter().map(entry)).to_string();
        let content =
            |path: &[&str]| &self.files.iter().find(|it| it.0 == path.join("/")).unwrap().1;
        match &parts[..] {
            _ if self.is_down => String::new(),
            ["api", "models", "ana", "tiny", rest @ ..] => match rest {
                ["revision", "main" | "refs%2Fpr%2F1"] => {
                    reply(200, "", &json!({"sha": COMMIT}).to_string())
                }
                ["tree", _] => {
                    reply(200, "link: </more>; rel=\"next\"\r\n", &page(&self.files[..1]))
                }
                _ => reply(404, "x-error-code: RevisionNotFound\r\n", ""),
            },
            ["more"] => reply(200, "", &page(&self.files[1..])),
            _ if self.is_gated => reply(401, "x-error-code: GatedRepo\r\n", ""),
            ["ana", "tiny", "resolve", COMMIT, path @ ..] if content(path).len() < LARGE_BYTES => {
                reply(200, "", content(path))
            }
            ["ana", "tiny", "resolve", COMMIT, path @ ..] => reply(
                302,
                &format!("location: {}/large/{}\r\n", self.storage_url, path.join("/")),
                "",
            ),
            ["large", path @ ..] => {
                let range = head.lines().find_map(|line| line.strip_prefix("range: bytes="));
                let range = range.filter(|_| !self.ignores_ranges);
                let offset = range.map_or(0, |range| range.trim_end_matches('-').parse().unwrap());
                let body = &content(path)[offset..];
                let body = if self.damages { body.replace('7', "8") } else { body.into() };
                let answer = reply(if offset > 0 { 206 } else { 200 }, "", &body);
                answer[..answer.len() - self.cuts.pop().map_or(0, |sent| body.len() - sent)].into()
            }
            _ => reply(401, "", ""),
        }
    }
}

fn entry((path, text): &(String, String)) -> Value {
    let hex = |algorithm, text: &str| HEXLOWER.encode(digest(algorithm, text.as_bytes()).as_ref());
    let oid = hex(&SHA1_FOR_LEGACY_USE_ONLY, &format!("blob {}\0{text}", text.len()));
    let lfs = (text.len() >= LARGE_BYTES).then(|| json!({"oid": hex(&SHA256, text)}));
    json!({"type": "file", "path": path, "size": text.len(), "oid": oid, "lfs": lfs})
}

fn reply(status: u16, headers: &str, body: &str) -> String {
    let size = body.len();
    format!(
        "HTTP/1.1 {status} \r\nconnection: close\r\ncontent-length: {size}\r\n{headers}\r\n{body}"
    )
}
