//! Downloads from a hub on the loopback interface.
#![allow(clippy::unwrap_used)]

mod server;

use model_hub::{Download, Error, Importer, Progress, Requirements, Settings, Source, download};
use server::{COMMIT, Server};
use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    fs,
    net::TcpListener,
    path::Path,
};
use tempfile::TempDir;

const LLAMA: (&str, &str) = ("config.json", r#"{"model_type":"llama","torch_dtype":"bfloat16"}"#);
const BERT: (&str, &str) = ("config.json", r#"{"model_type":"bert"}"#);
const GEMMA: (&str, &str) =
    ("config.json", r#"{"model_type":"gemma","architectures":["GemmaForCausalLM"]}"#);
const TOKENIZER: (&str, &str) = ("tokenizer.json", "{}");
const WEIGHTS: &str = "model.safetensors";

struct World {
    server: Server,
    home: TempDir,
    variables: Vec<(&'static str, String)>,
    requirements: Requirements<'static>,
    progress: Cell<(u64, u64)>,
    /// In seconds, and whether a token was advised.
    pauses: RefCell<Vec<(u64, bool)>>,
}

/// Refuses safetensors and cut graphs, with a description of their preview.
struct FakeImporter;

impl Importer for FakeImporter {
    fn data_files(&self, _: &Path) -> Result<BTreeSet<String>, String> {
        Ok(["model.onnx_data".into(), "Constant_7".into()].into())
    }

    fn check_preview(&self, model: &Path) -> Result<(), String> {
        if model.is_file() {
            let real_bytes = fs::read(model).unwrap().iter().position(|byte| *byte == 0);
            return real_bytes.map_or(Ok(()), |count| Err(format!("a graph cut at {count}")));
        }
        assert!(model.join(TOKENIZER.0).exists());
        let weights = fs::read_to_string(model.join(WEIGHTS)).unwrap();
        let real_bytes = weights.trim_end_matches('\0').len();
        Err(format!("in {}: {real_bytes} of {}", model.display(), weights.len()))
    }
}

/// 4,000 bytes in which no part equals another.
fn weights() -> String {
    (1_000..2_000).map(|number| number.to_string()).collect()
}

impl World {
    async fn new(small: &[(&str, &str)], large: &[&str]) -> Self {
        let weights = weights();
        let large = large.iter().map(|path| (*path, weights.as_str()));
        let server = Server::start(&Vec::from_iter(small.iter().copied().chain(large))).await;
        let home = tempfile::tempdir().unwrap();
        let variables =
            vec![("HF_ENDPOINT", server.url.clone()), ("HOME", home.path().display().to_string())];
        let requirements = Requirements {
            families: &["llama"],
            max_bytes: 8_000,
            weight_bits: None,
            onnx_names: &["model.onnx"],
            has_other_purpose: false,
            importer: &FakeImporter,
        };
        Self {
            server,
            home,
            variables,
            requirements,
            progress: Cell::default(),
            pauses: RefCell::default(),
        }
    }

    async fn llama() -> Self {
        let unneeded = ["pytorch_model.bin", "onnx/model.onnx", "consolidated.safetensors"];
        Self::new(&[LLAMA, TOKENIZER], &[&unneeded[..], &[WEIGHTS]].concat()).await
    }

    fn set(&mut self, name: &'static str, value: &str) {
        self.variables.insert(0, (name, value.into()));
    }

    fn settings(&self) -> Result<Settings, Error> {
        let find = |name: &str| self.variables.iter().find(|it| it.0 == name);
        Settings::from_variables(&|name| Some(find(name)?.1.clone().into()))
    }

    async fn get(&self, source: &str) -> Result<Download, Error> {
        let settings = self.settings()?;
        let source = Source::parse(source, &settings).unwrap();
        let on_progress = |progress| match progress {
            Progress::Bytes { done, total } => self.progress.set((done, total)),
            Progress::Waiting { pause, needs_token } => {
                self.pauses.borrow_mut().push((pause.as_secs(), needs_token));
            }
        };
        download(&settings, &source, self.requirements, &on_progress).await
    }

    async fn assert_fails(&self, source: &str, cause: &str) {
        let message = self.get(source).await.unwrap_err().to_string();
        assert!(message.contains(cause), "{message}");
    }

    async fn assert_gets_weights(&self) -> Download {
        let found = self.get("ana/tiny").await.unwrap();
        assert_eq!(fs::read_to_string(found.path.join(WEIGHTS)).unwrap(), weights());
        found
    }
}

#[tokio::test]
async fn only_needed_files_are_downloaded_once_into_the_standard_cache() {
    let world = World::llama().await;
    let found = world.assert_gets_weights().await;
    let cache = world.home.path().join(".cache/huggingface/hub/models--ana--tiny");
    assert_eq!(found.path, cache.join("snapshots").join(COMMIT));
    assert_eq!(fs::read_to_string(cache.join("refs/main")).unwrap(), COMMIT);
    // The digest is from `git hash-object`.
    let blob = Path::new("../../blobs/9e26dfeeb6e641a33dae4961196235bdb965b21b");
    assert_eq!(found.path.join(TOKENIZER.0).read_link().unwrap(), blob);
    let total_bytes = 4_002 + LLAMA.1.len() as u64;
    assert_eq!(world.progress.get(), (total_bytes, total_bytes));
    assert_eq!(world.get("ana/tiny@refs/pr/1").await.unwrap(), found);
    assert_eq!(world.server.count("/resolve/"), 3);
}

#[tokio::test]
async fn a_broken_download_resumes_at_once_and_in_the_next_call() {
    for ignores_ranges in [false, true] {
        let world = World::llama().await;
        world.server.state().cuts = vec![0, 500, 1_000];
        world.assert_fails("ana/tiny", "again to resume").await;
        world.server.state().ignores_ranges = ignores_ranges;
        world.assert_gets_weights().await;
        assert!(world.server.state().requests.last().unwrap().contains("bytes=1500-"));
    }
}

#[tokio::test]
async fn damage_on_the_way_or_in_the_cache_is_found_and_repaired() {
    let mut world = World::llama().await;
    world.server.state().damages = true;
    world.assert_fails("ana/tiny", "model.safetensors does not match").await;
    world.server.state().damages = false;
    let file = world.assert_gets_weights().await.path.join(WEIGHTS);
    fs::write(file, weights().replace('3', "4")).unwrap();
    world.set("HF_HUB_OFFLINE", "1");
    world.assert_fails("ana/tiny", "no complete copy").await;
    world.set("HF_HUB_OFFLINE", "0");
    world.assert_gets_weights().await;
}

#[tokio::test]
async fn only_the_hub_gets_the_token() {
    let utf16: Vec<_> = "\u{feff}secret\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (name, value) in [("HF_TOKEN", "secret\n"), ("HF_TOKEN_PATH", "~/token"), ("HF_HOME", "~")]
    {
        let mut world = World::llama().await;
        fs::write(world.home.path().join("token"), &utf16).unwrap();
        world.set(name, value);
        world.assert_gets_weights().await;
        assert!(!format!("{:?}", world.settings()).contains("secret"));
        for head in &world.server.state().requests {
            assert_eq!(head.contains("Bearer secret\r\n"), !head.contains("/large/"), "{head}");
        }
    }
}

#[tokio::test]
async fn the_cache_serves_without_a_network() {
    let mut world = World::llama().await;
    assert!(!world.assert_gets_weights().await.is_offline);
    world.server.state().is_down = true;
    assert!(world.assert_gets_weights().await.is_offline);
    world.assert_fails("ana/other", "cannot download from 127.0.0.1").await;
    world.set("HF_HUB_OFFLINE", "True");
    world.server.state().requests.clear();
    world.assert_gets_weights().await;
    world.set("HF_HUB_CACHE", "~/empty");
    world.assert_fails("ana/tiny", "unset HF_HUB_OFFLINE").await;
    assert_eq!(world.server.count(""), 0);
}

#[tokio::test]
async fn a_silent_hub_and_invalid_variables_are_reported() {
    let (mut world, silent) = (World::llama().await, TcpListener::bind("127.0.0.1:0").unwrap());
    world.set("HF_ENDPOINT", &format!("http://{}", silent.local_addr().unwrap()));
    world.set("HF_HUB_ETAG_TIMEOUT", "0.01");
    world.assert_fails("ana/tiny", "no data for 0.01 s").await;
    for name in ["HF_HUB_DOWNLOAD_TIMEOUT", "HF_TOKEN", "HF_ENDPOINT"] {
        world.set(name, "two words");
        assert!(world.settings().unwrap_err().to_string().starts_with(name));
    }
}

#[tokio::test]
async fn unsuitable_models_are_refused_before_their_weights_are_requested() {
    let cases: [(_, &[&str], _, _); 12] = [
        (
            GEMMA,
            &[WEIGHTS, "onnx/decoder.onnx", "onnx/decoder_q4.onnx"],
            "ana/tiny",
            "in any format",
        ),
        (GEMMA, &["pytorch_model.bin"], "ana/tiny", "in any format"),
        (LLAMA, &["onnx/model.onnx"], "ana/tiny", "only the ONNX export"),
        (LLAMA, &[WEIGHTS], "ana/other", "no model ana/other"),
        (LLAMA, &[WEIGHTS], "ana/tiny@v2", "no revision v2"),
        (LLAMA, &[WEIGHTS], "ana/tiny/a.gguf", "no file a.gguf"),
        (LLAMA, &[WEIGHTS], "ana/tiny", "no tokenizer.json"),
        (LLAMA, &["a.bin"], "ana/tiny/a.bin", "not a .gguf or .onnx file"),
        (LLAMA, &["pytorch_model.bin"], "ana/tiny", "only in pickle files"),
        (BERT, &[WEIGHTS], "ana/tiny", "the architecture bert"),
        (LLAMA, &["a.gguf", "b.gguf"], "ana/tiny", "(a.gguf, b.gguf)"),
        (LLAMA, &["../outside.gguf"], "ana/tiny", "no GGUF file"),
    ];
    for (config, large, source, cause) in cases {
        let world = World::new(&[config], large).await;
        world.assert_fails(source, cause).await;
        assert_eq!(world.server.count("/large/"), 0);
    }
    let world = World::llama().await;
    world.server.state().is_gated = true;
    world.assert_fails("ana/tiny", "ana/tiny is gated").await;
}

#[tokio::test]
async fn the_size_limit_applies_to_the_converted_weights() {
    let mut world = World::llama().await;
    world.requirements.max_bytes = 1_500;
    for weight_bits in [None, Some(8)] {
        world.requirements.weight_bits = weight_bits;
        world.assert_fails("ana/tiny", "--quantize").await;
    }
    assert_eq!(world.server.count("/large/"), 0);
    world.requirements.weight_bits = Some(4);
    world.assert_gets_weights().await;
}

#[tokio::test]
async fn an_onnx_file_comes_with_its_data_and_its_tokenizer() {
    let large =
        [WEIGHTS, "onnx/model.onnx", "onnx/model.onnx_data", "onnx/Constant_7", "onnx/small.onnx"];
    let world = World::new(&[BERT, TOKENIZER], &large).await;
    let path = world.get("ana/tiny").await.unwrap().path;
    assert!(path.ends_with("onnx/model.onnx"));
    assert!(path.with_file_name("Constant_7").exists());
    let names = ["model.onnx_data", "../tokenizer.json", "small.onnx", "../model.safetensors"];
    assert_eq!(names.map(|name| path.with_file_name(name).exists()), [true, true, false, false]);
    let address = format!("{}/ana/tiny/blob/main/onnx/small.onnx", world.server.url);
    assert_eq!(world.get(&address).await.unwrap().path, path.with_file_name("small.onnx"));
}

#[tokio::test]
async fn addresses_mean_the_same_as_names() {
    let settings = World::llama().await.settings().unwrap();
    let parse = |text| Source::parse(text, &settings);
    for (address, name) in [
        ("https://huggingface.co/a/b/", "a/b@main"),
        ("hf://models/a/b", "a/b"),
        ("hf://models/a/b@v1/c/d.gguf", "a/b/c/d.gguf@v1"),
        ("a/b@refs/pr/1/d.onnx", "a/b/d.onnx@refs/pr/1"),
        ("hf://a/b@new%2Fidea/d.onnx", "a/b/d.onnx@new/idea"),
        ("hf.co/a/b/tree/refs%2Fpr%2F1", "a/b@refs/pr/1"),
        ("https://huggingface.co/a/b/resolve/v1/c/d.gguf?download=true", "hf://a/b/c/d.gguf@v1"),
    ] {
        assert_eq!(parse(address).unwrap(), parse(name).unwrap());
    }
    for text in ["a", "./a", "/a/b", "~/a", "a/b@", "a/b@../c", "a/b/../c", "https://c.example/a/b"]
    {
        assert_eq!(parse(text), None, "{text}");
    }
}

#[tokio::test]
async fn the_importer_refuses_large_weights_by_their_header() {
    let mut world = World::new(&[LLAMA, TOKENIZER, (WEIGHTS, &"w".repeat(3_000_000))], &[]).await;
    world.requirements.max_bytes = 1 << 30;
    world.assert_fails("ana/tiny", "in ana/tiny: 1048576 of 3000000").await;
    assert!(world.progress.get().0 < 100);
    assert_eq!(world.server.count("/large/"), 1);
}

#[tokio::test]
async fn the_importer_judges_the_export_of_a_generator_by_the_start_of_its_graph() {
    let small = ["model.onnx", "model.onnx_data", "Constant_7"];
    assert!(World::new(&[GEMMA], &small).await.get("ana/tiny").await.unwrap().path.is_file());

    let mut world = World::new(&[GEMMA, ("model.onnx", &"w".repeat(9_000_000))], &[]).await;
    world.requirements.max_bytes = 1 << 30;
    world.assert_fails("ana/tiny", "a graph cut at 4194304").await;
    assert!(world.progress.get().0 < 100);
}

#[tokio::test]
async fn rate_limits_and_outages_are_waited_out_but_not_for_ever() {
    let world = World::llama().await;
    let outage = (503, "ratelimit: \"api\";r=9;t=200\r\nretry-after: 0\r\n");
    world.server.state().refusals = vec![(429, "ratelimit: \"api\";r=0;t=0\r\n"), outage];
    world.assert_gets_weights().await;
    assert_eq!(world.pauses.take(), [(0, false), (1, true)]);
    for (refusals, cause) in [
        (vec![outage; 6], "the hub answers 503"),
        (vec![(429, "retry-after: 86400\r\n")], "limits your requests; set HF_TOKEN"),
    ] {
        world.server.state().refusals.clone_from(&refusals);
        world.assert_fails("ana/other", cause).await;
        world.server.state().refusals = refusals;
        assert!(world.assert_gets_weights().await.is_offline);
    }
}
