//! Finds the purpose of a model, and reads the steps around its graph from the publisher's files.

use super::{
    embedding, image,
    protobuf::{Message, field},
};
use crate::{Caveats, EmbeddingSettings, Error, llama, source::read_json};
use model_format::{Classes, Pipeline, Port, Purpose, Scoring, TOKENIZER_FILE, TextInput};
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
    pub(super) fn pipeline(
        &self,
        purpose: Purpose,
        given: &EmbeddingSettings,
        caveats: &mut Caveats,
    ) -> Result<(Pipeline, Vec<Port>), Error> {
        let logits =
            || self.output(&["logits"], &[2]).ok_or_else(|| unfit("gives no class scores"));
        let (pipeline, output) = match purpose {
            Purpose::Tensors => return Ok((Pipeline::Tensors, self.outputs.into())),
            Purpose::TextGeneration => return Err(llama::onnx_refusal(&self.config)),
            Purpose::TextEmbedding => embedding::pipeline(self, given, caveats)?,
            Purpose::TextClassification => {
                let (text, classes) = (self.text(None, caveats)?, self.classes(logits()?)?);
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
    pub(super) fn output(&self, names: &[&str], ranks: &[usize]) -> Option<&Port> {
        let named =
            names.iter().find_map(|name| self.outputs.iter().find(|port| port.name == *name));
        let fits = |port: &&Port| port.shape.is_empty() || ranks.contains(&port.shape.len());
        named.or(self.outputs.first()).filter(fits)
    }

    pub(super) fn text(
        &self,
        given_tokens: Option<u32>,
        caveats: &mut Caveats,
    ) -> Result<TextInput, Error> {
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
        let own =
            [fixed, positions, stated].into_iter().flatten().min().unwrap_or(DEFAULT_MAX_TOKENS);
        let limit = [fixed, positions].into_iter().flatten().fold(MAX_TOKENS, u64::min);
        if given_tokens.is_some_and(|given| u64::from(given) > limit) {
            return Err(Error::Unsupported(format!(
                "this model can read at most {limit} tokens; lower --max-tokens"
            )));
        }
        if given_tokens.is_none() && own > limit {
            caveats.notes.push(format!(
                "The model is made for {own} tokens, but Polity reads only the first {limit}."
            ));
        }
        if tokenizer["truncation_side"] == "left" {
            let note = "The model's library reads the end of a long text, and Polity its start.";
            caveats.notes.push(note.into());
        }
        Ok(TextInput {
            max_tokens: given_tokens.unwrap_or(own.min(limit) as u32),
            prefix: String::new(),
            lowercase: sentence["do_lower_case"] == true,
            padding_id: self.config["pad_token_id"].as_u64().unwrap_or_default() as u32,
        })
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
