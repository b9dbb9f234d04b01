//! Imports small graphs, whole and broken.

use super::{
    graph::{new_node, with_int},
    protobuf::{Message, Value, field},
};
use crate::{EmbeddingSettings, Imported, Settings};
use model_format::{
    Architecture, GRAPH_FILE, Manifest, Pipeline, Pooling, Precision, Purpose, TextInput,
};
use std::{fs, os::unix::fs::symlink, path::PathBuf};
use tempfile::TempDir;

const FLOAT: i64 = 1;
const INT8: i64 = 3;

struct Folder(TempDir);

impl Folder {
    fn with(graph: Message) -> Self {
        let folder = Self(TempDir::new().expect("a directory"));
        folder.write("model.onnx", model(graph));
        folder
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join("source").join(name)
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        fs::create_dir_all(super::parent(&self.path(name))).expect("a directory");
        fs::write(self.path(name), bytes).expect("a file");
    }

    fn import(&self, precision: Option<Precision>) -> Result<Manifest, String> {
        Ok(self.import_with(&Settings { precision, ..Settings::default() })?.manifest)
    }

    fn import_with(&self, settings: &Settings) -> Result<Imported, String> {
        crate::import(&self.path(""), settings, self.0.path(), &|_| {}).map_err(|e| e.to_string())
    }

    fn embedder() -> Self {
        let folder = Self::with(valid());
        folder.write("tokenizer.json", r#"{"model": {"vocab": {}}}"#);
        folder
    }

    fn pipeline(&self) -> Pipeline {
        match self.import(None).expect("a model").architecture {
            Architecture::Onnx(model) => model.pipeline,
            other => panic!("{other:?}"),
        }
    }

    #[track_caller]
    fn is_refused(&self, cause: &str) {
        let error = self.import(None).expect_err(cause);
        assert!(error.contains(cause), "{error}");
    }
}

fn model(graph: Message) -> Vec<u8> {
    let opset = Message::named("").with(field::VALUE, 17);
    Message::default().with(field::MODEL_GRAPH, graph).with(field::MODEL_OPSET, opset).encode()
}

/// Looks up `input_ids` in the weights.
fn graph(weights: Message) -> Message {
    let tensor = Message::default().with(field::TYPE_ELEMENT, FLOAT);
    let kind = Message::default().with(field::TYPE_TENSOR, tensor);
    let port = |name| Message::named(name).with(field::PORT_TYPE, kind.clone());
    Message::default()
        .with(field::GRAPH_INPUT, port("input_ids"))
        .with(field::GRAPH_OUTPUT, port("y"))
        .with(field::GRAPH_INITIALIZER, weights)
        .with(field::GRAPH_NODE, new_node("Gather", &["w", "input_ids"], "y"))
}

fn tensor(element: i64, shape: [i64; 2]) -> Message {
    let tensor = Message::default().with(field::TENSOR_NAME, "w").with(field::TENSOR_TYPE, element);
    tensor.with(field::TENSOR_SHAPE, shape[0]).with(field::TENSOR_SHAPE, shape[1])
}

fn data() -> Vec<u8> {
    (0..=255).cycle().take(1200).collect()
}

fn inline(element: i64, shape: [i64; 2]) -> Message {
    tensor(element, shape).with(field::TENSOR_RAW, Value::Bytes(data()))
}

fn external(location: &str, shape: [i64; 2]) -> Message {
    let entry = Message::named("location").with(field::VALUE, location);
    tensor(FLOAT, shape).with(field::TENSOR_IS_EXTERNAL, 1).with(field::TENSOR_EXTERNAL, entry)
}

fn valid() -> Message {
    graph(inline(FLOAT, [30, 10]))
}

#[test]
fn inline_and_external_weights_move_to_aligned_places_in_a_shard() {
    let folder = Folder::with(
        valid().with(field::GRAPH_INITIALIZER, external("model.onnx_data_1", [3, 100])),
    );
    folder.write("model.onnx_data_1", data());
    let manifest = folder.import(None).expect("a model");
    assert_eq!((manifest.purpose, manifest.parameters), (Purpose::Tensors, 600));
    let read = |name| fs::read(folder.0.path().join(name)).expect("a file");
    assert_eq!(read("weights-0.data"), [data(), vec![0; 16], data()].concat());
    assert!(String::from_utf8_lossy(&read(GRAPH_FILE)).contains("1216"));
}

#[test]
fn a_cut_file_is_refused_and_no_changed_byte_causes_a_panic() {
    let (folder, whole) = (Folder::with(valid()), model(valid()));
    for index in (0..80).chain(whole.len() - 80..whole.len()) {
        folder.write("model.onnx", &whole[..index]);
        folder.is_refused("is damaged");
        for bit in [2, 128] {
            let mut changed = whole.clone();
            changed[index] ^= bit;
            folder.write("model.onnx", changed);
            assert!(folder.import(None).err().is_none_or(|error| error.lines().count() == 1));
        }
    }
}

#[test]
fn shapes_that_lie_are_refused() {
    for shape in [[30, 11], [30, 9], [-30, -10], [1 << 40, 1 << 40]] {
        Folder::with(graph(inline(FLOAT, shape))).is_refused("does not have its shape");
    }
}

#[test]
fn unsupported_nodes_are_refused_in_subgraphs_too() {
    let last_index = with_int(new_node("ArgMax", &["y"], "z"), "select_last_index", 1);
    for (node, cause) in [
        (new_node("Det", &["y"], "z"), "operator Det,"),
        (new_node("Abs", &["y"], "z").with(field::NODE_DOMAIN, "own"), "operator own.Abs,"),
        (new_node("Abs", &["lost"], "z"), "no node computes \"lost\""),
        (last_index, "select_last_index = 1"),
    ] {
        let body = Message::default().with(field::GRAPH_NODE, node.clone());
        let branch = Message::named("then_branch").with(field::ATTRIBUTE_GRAPH, body);
        for node in [node, new_node("If", &["y"], "z").with(field::NODE_ATTRIBUTE, branch)] {
            Folder::with(valid().with(field::GRAPH_NODE, node)).is_refused(cause);
        }
    }
}

#[test]
fn external_data_must_be_whole_and_in_the_folder() {
    let folder = Folder::with(graph(external("short.data", [30, 11])));
    folder.write("short.data", data());
    folder.is_refused("ends too early");
    folder.write("../private.data", data());
    let private = folder.0.path().join("private.data");
    symlink(&private, folder.path("link.data")).expect("a link");
    let others = [".env", "owner.key", "below/model.data"];
    others.iter().for_each(|name| folder.write(name, data()));
    for location in
        others.into_iter().chain(["../private.data", "link.data", &private.to_string_lossy()])
    {
        folder.write("model.onnx", model(graph(external(location, [30, 10]))));
        folder.is_refused("outside its folder");
    }
    folder.write("model.onnx", model(valid()));
    symlink(&private, folder.path("README.md")).expect("a link");
    folder.is_refused("is a link");
}

#[test]
fn a_model_past_the_memory_of_the_program_is_refused_before_it_is_copied() {
    let large = || external("sparse.data", [1 << 14, 1 << 14]);
    let graph = (0..3).fold(valid(), |graph, _| graph.with(field::GRAPH_INITIALIZER, large()));
    let folder = Folder::with(graph);
    fs::File::create(folder.path("sparse.data"))
        .and_then(|file| file.set_len(1 << 30))
        .expect("a file");
    folder.is_refused("would take 3073 MiB");
    assert!(!folder.0.path().join("weights-0.data").exists());
}

#[test]
fn a_precision_selects_the_file_of_the_publisher() {
    let folder = Folder::with(valid());
    let import = |precision| folder.import(precision).map(|manifest| manifest.precision);
    assert!(import(Some(Precision::Int8)).is_err_and(|error| error.contains("no weights in INT8")));
    folder.write("onnx/model_quantized.onnx", model(graph(inline(INT8, [30, 40]))));
    assert_eq!(import(Some(Precision::Int8)), Ok(Precision::Int8));
    assert_eq!(import(None), Ok(Precision::Fp32));
    assert!(import(Some(Precision::Int4)).is_err_and(|error| error.contains("no weights in INT4")));
}

#[test]
fn embeddings_follow_the_files_of_sentence_transformers() {
    let expected = |max_tokens, pooling, normalize| {
        let text = TextInput { max_tokens, lowercase: false, padding_id: 0, prefix: String::new() };
        Pipeline::TextEmbedding { text, pooling, normalize }
    };
    let folder = Folder::embedder();
    folder.write("config.json", r#"{"model_type": "roberta", "max_position_embeddings": 130}"#);
    assert_eq!(folder.pipeline(), expected(128, Pooling::Mean, true));
    folder.write("modules.json", r#"[{"type": "models.Pooling"}]"#);
    folder.is_refused("1_Pooling/config.json");
    folder.write("1_Pooling/config.json", r#"{"pooling_mode_cls_token": true}"#);
    folder.write("sentence_bert_config.json", "\u{feff}{\"max_seq_length\": 64}\r\n");
    assert_eq!(folder.pipeline(), expected(64, Pooling::First, false));
    folder.write("modules.json", r#"[{"type": "models.Dense"}]"#);
    folder.is_refused("models.Dense");
}

#[test]
fn a_setting_is_a_guess_until_the_user_or_a_file_states_it() -> Result<(), String> {
    let folder = Folder::embedder();
    let import = |embedding| folder.import_with(&Settings { embedding, ..Settings::default() });
    let guessed = import(EmbeddingSettings::default())?;
    assert_eq!(guessed.caveats.guessed, ["pooling", "max-tokens", "normalize", "prefix"]);
    let given = EmbeddingSettings {
        pooling: Some(Pooling::First),
        max_tokens: Some(64),
        normalize: Some(false),
        prefix: Some("doc: ".into()),
    };
    let by_user = import(given.clone())?;
    assert_eq!((guessed.manifest.format, by_user.manifest.format), (1, 2));

    folder.write("modules.json", r#"[{"type": "models.Pooling"}]"#);
    folder.write("1_Pooling/config.json", r#"{"pooling_mode": ["cls"]}"#);
    folder.write("sentence_bert_config.json", r#"{"max_seq_length": 64}"#);
    let prompts = r#"{"prompts": {"a": "doc: ", "b": "ask: "}, "default_prompt_name": "a"}"#;
    folder.write("config_sentence_transformers.json", prompts);
    let by_files = import(EmbeddingSettings::default())?;
    assert_eq!(by_files.manifest, by_user.manifest);
    assert!(by_files.caveats.guessed.is_empty() && by_user.caveats.guessed.is_empty());
    assert!(by_files.caveats.notes[0].contains(r#""ask: " for b"#));
    let too_long = import(EmbeddingSettings { max_tokens: Some(2049), ..given });
    assert!(too_long.is_err_and(|error| error.contains("at most 2048")));
    Ok(())
}

#[test]
fn differences_from_the_library_are_named() -> Result<(), String> {
    for (file, content, note) in [
        ("sentence_bert_config.json", r#"{"max_seq_length": 8192}"#, "only the first 2048"),
        ("tokenizer_config.json", r#"{"truncation_side": "left"}"#, "the end of a long text"),
        ("1_Pooling/config.json", r#"{"include_prompt": false}"#, "tokens of a prefix"),
        ("config_sentence_transformers.json", r#"{"truncate_dim": 8}"#, "first 8 numbers"),
        ("sentence_bert_config.json", r#"{"tokenizer_args": {"a": 1}}"#, "tokenizer_args"),
        ("sentence_bert_config.json", r#"{"modality_config": {"message": {"a": 1}}}"#, "message"),
        ("README.md", "Begin with 'query: '.", r#"such as "query: ""#),
    ] {
        let folder = Folder::embedder();
        folder.write(file, content);
        let notes = folder.import_with(&Settings::default())?.caveats.notes;
        assert!(notes.len() == 1 && notes[0].contains(note), "{notes:?}");
    }
    Ok(())
}

#[test]
fn a_graph_names_its_data_files_and_only_a_download_may_use_any_name() {
    for (name, is_usual) in [("Constant_7_attr__value", true), ("positions", false)] {
        let value = Message::named("value").with(field::ATTRIBUTE_TENSOR, external(name, [30, 10]));
        let constant = new_node("Constant", &[], "c").with(field::NODE_ATTRIBUTE, value);
        let folder = Folder::with(valid().with(field::GRAPH_NODE, constant));
        folder.write(name, data());
        let named = super::data_files(&folder.path("model.onnx")).expect("a graph");
        assert_eq!(Vec::from_iter(named), [name]);
        assert_eq!(folder.import(None).is_ok(), is_usual);
        folder.import_with(&Settings { is_download: true, ..Settings::default() }).expect(name);
    }
}

#[test]
fn another_format_is_advised_only_if_it_would_run() {
    let folder = Folder::embedder();
    let settings = Settings { purpose: Some(Purpose::TextGeneration), ..Settings::default() };
    for (family, runs) in [("qwen3", true), ("smollm3", false)] {
        folder.write("config.json", format!(r#"{{"model_type": "{family}"}}"#));
        assert_eq!(folder.import_with(&settings).expect_err(family).contains("GGUF"), runs);
    }
}

#[test]
fn the_start_of_a_graph_is_refused_only_for_what_its_whole_nodes_show() {
    let folder = Folder::embedder();
    let preview = |operator: &str, input: &str, real_bytes: usize| {
        let graph = Message::default()
            .with(field::GRAPH_NODE, new_node(operator, &[input, "input_ids"], "y"))
            .with(field::GRAPH_INITIALIZER, inline(FLOAT, [30, 10]));
        // Real files begin with a version and their producer.
        let mut bytes =
            [Message::default().with(1, 8).with(2, "a").encode(), model(graph)].concat();
        bytes[real_bytes..].fill(0);
        folder.write("model.onnx", bytes);
        crate::check_preview(&folder.path("model.onnx"), &Settings::default())
            .map_err(|error| error.to_string())
    };
    for real_bytes in 0..100 {
        assert_eq!(preview("Gather", "w", real_bytes), Ok(()), "{real_bytes}");
    }
    for (operator, input, cause) in [
        ("Unheard", "w", "the operator Unheard"),
        ("Gather", "past_key_values.0.key", "language models cannot run"),
    ] {
        assert!(preview(operator, input, 200).expect_err(cause).contains(cause));
    }
}
