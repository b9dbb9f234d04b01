//! Finds the purpose of a model, and reads the steps around its graph from the publisher's files.

use super::{
    image,
    protobuf::{Message, field},
};
use crate::{Error, source::read_json};
use model_format::{Classes, Pipeline, Pooling, Port, Purpose, Scoring, TOKENIZER_FILE, TextInput};
use serde_json::Value;
use std::path::Path;

const TEXT_INPUTS: [&str; 4] = ["input_ids", "attention_mask", "token_type_ids", "position_ids"];
const DEFAULT_MAX_TOKENS: u64 = 512;
/// The attention of longer texts does not fit into the program's memory.
const MAX_TOKENS: u64 = 2048;

/// An ONNX model with its publisher's files.
pub(super) struct Published<'a> {
    pub(super) folder: &'a Path,
    pub(super) config: Value,
    pub(super) graph: &'a Message,
    pub(super) inputs: &'a [Port],
    pub(super) outputs: &'a [Port],
}

pub(super) fn reads_text(inputs: &[Port]) -> bool {
    inputs.iter().any(|port| port.name == "input_ids")
}

impl Published<'_> {
    pub(super) fn purpose(&self) -> Purpose {
        let has = |name| self.folder.join(name).exists();
        let has_logits = self.outputs.iter().any(|port| port.name.ends_with("logits"));
        let architecture = self.config["architectures"][0].as_str().unwrap_or_default();
        if reads_text(self.inputs) && has(TOKENIZER_FILE) {
            if self.inputs.iter().any(|port| port.name.starts_with("past")) {
                return Purpose::TextGeneration;
            }
            let is_classifier = architecture.ends_with("SequenceClassification");
            return match self.output(&["logits"], &[2]) {
                Some(port) if port.name == "logits" || is_classifier => Purpose::TextClassification,
                _ if has_logits => Purpose::Tensors,
                _ => Purpose::TextEmbedding,
            };
        }
        let has_steps = has(image::CONFIG_FILE) || self.config["pretrained_cfg"].is_object();
        match self.outputs {
            [port] if has_steps && port.shape.len() == 2 && !port.name.contains("embed") => {
                Purpose::ImageClassification
            }
            _ => Purpose::Tensors,
        }
    }

    /// The steps for this purpose, and the outputs that they read.
    pub(super) fn pipeline(&self, purpose: Purpose) -> Result<(Pipeline, Vec<Port>), Error> {
        let logits =
            || self.output(&["logits"], &[2]).ok_or_else(|| unfit("gives no class scores"));
        let (pipeline, output) = match purpose {
            Purpose::Tensors => return Ok((Pipeline::Tensors, self.outputs.into())),
            Purpose::TextGeneration => {
                let advice = "ONNX models cannot generate text; use the safetensors or GGUF form";
                return Err(Error::Unsupported(advice.into()));
            }
            Purpose::TextEmbedding => self.embedding()?,
            Purpose::TextClassification => {
                let (text, classes) = (self.text()?, self.classes(logits()?)?);
                (Pipeline::TextClassification { text, classes }, logits()?)
            }
            Purpose::ImageClassification => {
                let (image, classes) = (image::input(self)?, self.classes(logits()?)?);
                (Pipeline::ImageClassification { image, classes }, logits()?)
            }
        };
        Ok((pipeline, vec![output.clone()]))
    }

    pub(super) fn json(&self, name: &str) -> Result<Value, Error> {
        read_json(&self.folder.join(name))
    }

    /// The output with the first of these names, or else the first output, if its rank fits.
    fn output(&self, names: &[&str], ranks: &[usize]) -> Option<&Port> {
        let named =
            names.iter().find_map(|name| self.outputs.iter().find(|port| port.name == *name));
        let fits = |port: &&Port| port.shape.is_empty() || ranks.contains(&port.shape.len());
        named.or(self.outputs.first()).filter(fits)
    }

    fn text(&self) -> Result<TextInput, Error> {
        if let Some(port) = self.inputs.iter().find(|port| !TEXT_INPUTS.contains(&&*port.name)) {
            return Err(unfit(&format!("has the input {:?}, which a text cannot fill", port.name)));
        }
        let ids = self.inputs.iter().find(|port| port.name == "input_ids");
        let fixed = match ids.map(|port| &port.shape[..]) {
            Some([]) => None,
            Some([None | Some(1), length]) => length.map(u64::from),
            _ => return Err(unfit("has no input_ids for a single text")),
        };
        if self.json(TOKENIZER_FILE)?["model"]["vocab"].is_null() {
            return Err(unfit(&format!("has no {TOKENIZER_FILE} with a vocabulary in its folder")));
        }
        let sentence = self.json("sentence_bert_config.json")?;
        let tokenizer = self.json("tokenizer_config.json")?;
        // RoBERTa and its relatives count positions from 2.
        let family = self.config["model_type"].as_str().unwrap_or_default();
        let skips = family.contains("roberta") || matches!(family, "camembert" | "mpnet");
        let positions = self.config["max_position_embeddings"].as_u64();
        let positions = positions.map(|count| count.saturating_sub(2 * u64::from(skips)));
        let stated = sentence["max_seq_length"].as_u64().or(tokenizer["model_max_length"].as_u64());
        let max_tokens = [fixed, positions, stated].into_iter().flatten().min();
        Ok(TextInput {
            max_tokens: max_tokens.unwrap_or(DEFAULT_MAX_TOKENS).min(MAX_TOKENS) as u32,
            lowercase: sentence["do_lower_case"] == true,
            padding_id: self.config["pad_token_id"].as_u64().unwrap_or_default() as u32,
        })
    }

    /// Without the files of sentence-transformers, an embedding is the mean, with length 1.
    fn embedding(&self) -> Result<(Pipeline, &Port), Error> {
        let text = self.text()?;
        let names = ["sentence_embedding", "token_embeddings", "last_hidden_state"];
        let output = self.output(&names, &[2, 3]).ok_or_else(|| unfit("gives no embeddings"))?;
        let is_pooled = output.name == names[0] || output.shape.len() == 2;
        let modules = self.json("modules.json")?;
        let mut normalize = modules.is_null();
        for module in modules.as_array().into_iter().flatten() {
            match module["type"].as_str().and_then(|name| name.rsplit('.').next()) {
                Some("Normalize") => normalize = true,
                Some("Transformer" | "Pooling") => {}
                _ if is_pooled => {}
                _ => return Err(unfit(&format!("lacks its step {} in the graph", module["type"]))),
            }
        }
        let pooling = if is_pooled { Pooling::First } else { self.pooling(!modules.is_null())? };
        Ok((Pipeline::TextEmbedding { text, pooling, normalize }, output))
    }

    fn pooling(&self, is_required: bool) -> Result<Pooling, Error> {
        let config = self.json("1_Pooling/config.json")?;
        let flags = config.as_object().into_iter().flatten().filter(|(_, value)| **value == true);
        let modes = flags.filter_map(|(key, _)| key.strip_prefix("pooling_mode_"));
        match modes.chain(config["pooling_mode"].as_str()).collect::<Vec<_>>()[..] {
            [] if is_required => {
                Err(unfit("has modules.json, but no mode in 1_Pooling/config.json"))
            }
            [] | ["mean" | "mean_tokens"] => Ok(Pooling::Mean),
            ["cls" | "cls_token"] => Ok(Pooling::First),
            ["max" | "max_tokens"] => Ok(Pooling::Max),
            ["lasttoken"] => Ok(Pooling::Last),
            ref modes => Err(unfit(&format!("pools by {modes:?}, which is not supported"))),
        }
    }

    fn classes(&self, output: &Port) -> Result<Classes, Error> {
        let label = |class: usize| {
            let name = self.config["id2label"][class.to_string()].as_str();
            name.or(self.config["label_names"][class].as_str()).map(String::from)
        };
        let labels: Vec<_> = (0..).map_while(label).collect();
        let count = output.shape.last().copied().flatten().map_or(labels.len(), |n| n as usize);
        if !labels.is_empty() && labels.len() != count {
            let cause = format!("it names {} labels for {count} classes", labels.len());
            return Err(Error::damaged(&self.folder.join("config.json"), cause));
        }
        let is_scored = self.graph.messages(field::GRAPH_NODE).any(|node| {
            node.text(field::NODE_OUTPUT) == output.name
                && matches!(node.text(field::NODE_OPERATOR), "Softmax" | "Sigmoid")
        });
        let problem = &self.config["problem_type"];
        let scoring = if is_scored || problem == "regression" {
            Scoring::Unchanged
        } else if count == 1 || problem == "multi_label_classification" {
            Scoring::Sigmoid
        } else {
            Scoring::Softmax
        };
        Ok(Classes { labels, scoring })
    }
}

pub(super) fn unfit(cause: &str) -> Error {
    Error::Unsupported(format!(
        "the model {cause}; add it with `--purpose tensors` to run it on .npy files"
    ))
}
