//! Checks the nodes at the start of an ONNX file, before the weights behind them are downloaded.

use super::{
    config_folder, operators,
    protobuf::{Message, field},
};
use crate::{Error, llama, source};
use model_format::{Purpose, TOKENIZER_FILE};
use std::{collections::BTreeSet, path::Path};

/// The file states its version after the weights. This one allows the most.
const ANY_OPSET: i64 = i64::MAX;

pub(super) fn check(path: &Path, purpose: Option<Purpose>) -> Result<(), Error> {
    let folder = config_folder(path)?;
    let outer = Message::read_first_nodes(path)?;
    let nodes: Vec<_> = outer.iter().flat_map(with_inner_nodes).collect();
    let generates = match purpose {
        Some(purpose) => purpose == Purpose::TextGeneration,
        None => folder.join(TOKENIZER_FILE).exists() && reads_earlier_tokens(&nodes),
    };
    if generates {
        return Err(llama::onnx_refusal(&source::read_json(&folder.join("config.json"))?));
    }
    nodes.iter().try_for_each(|node| operators::check(node, ANY_OPSET))
}

fn with_inner_nodes(node: &Message) -> Vec<&Message> {
    node.messages(field::NODE_ATTRIBUTE)
        .flat_map(|attribute| attribute.messages(field::ATTRIBUTE_GRAPH))
        .flat_map(|graph| graph.messages(field::GRAPH_NODE))
        .flat_map(with_inner_nodes)
        .chain([node])
        .collect()
}

/// The list of inputs follows the weights too, so this looks for values that no node computes.
fn reads_earlier_tokens(nodes: &[&Message]) -> bool {
    let names = |side| nodes.iter().flat_map(|node| node.texts(side)).collect::<BTreeSet<_>>();
    let given = &names(field::NODE_INPUT) - &names(field::NODE_OUTPUT);
    given.contains("input_ids") && given.iter().any(|name| name.starts_with("past_key_values"))
}
