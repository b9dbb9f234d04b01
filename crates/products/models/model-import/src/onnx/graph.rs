//! Checks a graph and its subgraphs, and rewrites the nodes that the program would misread.

use super::{
    operators,
    protobuf::{Message, Value, field},
    weights::{Weights, element_type},
};
use crate::Error;
use model_format::Port;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// Data types of onnx.proto.
const FLOAT: i64 = 1;
const BOOL: i64 = 9;

pub(super) struct Walk<'a> {
    path: &'a Path,
    opset: i64,
    reads_text: bool,
    /// The names of all values so far.
    defined: BTreeSet<String>,
    /// The shapes of the weights.
    pub(super) shapes: BTreeMap<String, Vec<i64>>,
    pub(super) weights: Weights,
}

impl<'a> Walk<'a> {
    pub(super) fn new(path: &'a Path, opset: i64, reads_text: bool) -> Self {
        let (defined, shapes, weights) = Default::default();
        Self { path, opset, reads_text, defined, shapes, weights }
    }

    pub(super) fn graph(&mut self, graph: &mut Message) -> Result<(), Error> {
        for tensor in graph.messages_mut(field::GRAPH_INITIALIZER) {
            self.tensor(tensor.text(field::TENSOR_NAME).into(), tensor)?;
        }
        self.defined.extend(names(graph, field::GRAPH_INPUT).map(Into::into));
        // Some converters do not sort the nodes.
        for node in graph.messages(field::GRAPH_NODE) {
            self.defined.extend(node.texts(field::NODE_OUTPUT).map(Into::into));
        }
        for value in graph.take(field::GRAPH_NODE) {
            let Value::Message(mut node) = value else {
                return Err(Error::damaged(self.path, "a node is invalid"));
            };
            self.node(&mut node)?;
            self.rewrite(node).into_iter().for_each(|node| graph.push(field::GRAPH_NODE, node));
        }
        self.require(names(graph, field::GRAPH_OUTPUT))
    }

    fn node(&mut self, node: &mut Message) -> Result<(), Error> {
        operators::check(node, self.opset)?;
        self.require(node.texts(field::NODE_INPUT).filter(|name| !name.is_empty()))?;
        self.weights.is_int4 |= node.text(field::NODE_OPERATOR) == "MatMulNBits";
        // The program computes these once, and keeps the floats.
        if node.text(field::NODE_OPERATOR) == "DequantizeLinear"
            && let Some(shape) =
                node.texts(field::NODE_INPUT).next().and_then(|name| self.shapes.get(name))
        {
            self.weights.loaded_bytes += 4 * shape.iter().map(|size| *size as u64).product::<u64>();
        }
        let output = node.text(field::NODE_OUTPUT).to_owned();
        for attribute in node.messages_mut(field::NODE_ATTRIBUTE) {
            for tensor in attribute.messages_mut(field::ATTRIBUTE_TENSOR) {
                self.tensor(output.clone(), tensor)?;
            }
            attribute.messages_mut(field::ATTRIBUTE_GRAPH).try_for_each(|body| self.graph(body))?;
        }
        Ok(())
    }

    fn tensor(&mut self, name: String, tensor: &mut Message) -> Result<(), Error> {
        self.shapes.insert(name.clone(), tensor.ints(field::TENSOR_SHAPE).collect());
        self.defined.insert(name);
        self.weights.add(self.path, tensor)
    }

    fn require<'n>(&self, mut names: impl Iterator<Item = &'n str>) -> Result<(), Error> {
        match names.find(|name| !self.defined.contains(*name)) {
            Some(name) => Err(Error::damaged(self.path, format!("no node computes {name:?}"))),
            None => Ok(()),
        }
    }

    /// Nodes for which rten computes what the standard defines for `node`.
    fn rewrite(&self, mut node: Message) -> Vec<Message> {
        let nth = |field, index| node.texts(field).nth(index).unwrap_or_default();
        let (input, output) = (nth(field::NODE_INPUT, 0), nth(field::NODE_OUTPUT, 0));
        let [a, b, c] = &[1, 2, 3].map(|step| format!("{output}/polity-step-{step}"));
        let axis = ints(&node, "axis").next().unwrap_or(1);
        // Attention has four dimensions.
        let is_last_axis = axis == -1 || (axis == 3 && self.reads_text);
        match node.text(field::NODE_OPERATOR) {
            "Dropout" => {
                let mut nodes = vec![new_node("Identity", &[input], output)];
                let mask = nth(field::NODE_OUTPUT, 1);
                if !mask.is_empty() {
                    nodes.push(new_node("Shape", &[input], a));
                    nodes.push(scalar(b, BOOL, &[1]));
                    nodes.push(new_node("Expand", &[b, a], mask));
                }
                return nodes;
            }
            // rten keeps booleans as integers, and would turn 0.5 into false and 2 into 2.
            "Cast" if ints(&node, "to").eq([BOOL]) => {
                return vec![
                    with_int(new_node("Cast", &[input], a), "to", FLOAT),
                    scalar(b, FLOAT, &[0; 4]),
                    new_node("Equal", &[a, b], c),
                    new_node("Not", &[c], output),
                ];
            }
            // Before opset 13, these span all dimensions from the axis on.
            operator @ ("Softmax" | "LogSoftmax") if self.opset < 13 && !is_last_axis => {
                return vec![
                    new_node("Shape", &[input], a),
                    with_int(new_node("Flatten", &[input], b), "axis", axis),
                    new_node(operator, &[b], c),
                    new_node("Reshape", &[c, a], output),
                ];
            }
            "QuantizeLinear" => set_default(&mut node, "axis", field::ATTRIBUTE_INT, &[1]),
            "AveragePool" | "MaxPool" => {
                let strides = vec![1; ints(&node, "kernel_shape").count()];
                set_default(&mut node, "strides", field::ATTRIBUTE_INTS, &strides);
            }
            "Conv" | "ConvInteger" | "ConvTranspose" => {
                // rten reads only the number of dimensions from it.
                let weights = self.shapes.get(nth(field::NODE_INPUT, 1));
                let kernel = weights.and_then(|shape| shape.get(2..)).unwrap_or(&[1, 1]);
                set_default(&mut node, "kernel_shape", field::ATTRIBUTE_INTS, kernel);
            }
            _ => {}
        }
        vec![node]
    }
}

/// The inputs or outputs of a graph. Old files list their weights among the inputs.
pub(super) fn ports(graph: &Message, side: u64) -> Result<Vec<Port>, Error> {
    let weights = graph.messages(field::GRAPH_INITIALIZER).filter(|_| side == field::GRAPH_INPUT);
    let weights: BTreeSet<_> = weights.map(|tensor| tensor.text(field::TENSOR_NAME)).collect();
    graph
        .messages(side)
        .filter(|port| !weights.contains(port.text(field::NAME)))
        .map(port)
        .collect()
}

fn port(port: &Message) -> Result<Port, Error> {
    let name = port.text(field::NAME);
    let tensor = port.message(field::PORT_TYPE).and_then(|kind| kind.message(field::TYPE_TENSOR));
    let element = element_type(tensor.and_then(|tensor| tensor.int(field::TYPE_ELEMENT)), name)?;
    let shape = tensor.and_then(|tensor| tensor.message(field::TYPE_SHAPE));
    let dimensions = shape.into_iter().flat_map(|shape| shape.messages(field::SHAPE_DIMENSION));
    let sizes = dimensions.map(|dimension| dimension.int(field::DIMENSION_SIZE)?.try_into().ok());
    Ok(Port { name: name.into(), element, shape: sizes.collect() })
}

fn names(graph: &Message, side: u64) -> impl Iterator<Item = &str> {
    graph.messages(side).map(|port| port.text(field::NAME))
}

/// The integers of a node's attribute.
pub(super) fn ints<'a>(node: &'a Message, name: &str) -> impl Iterator<Item = i64> + use<'a> {
    node.find(field::NODE_ATTRIBUTE, name).into_iter().flat_map(|attribute| {
        attribute.ints(field::ATTRIBUTE_INT).chain(attribute.ints(field::ATTRIBUTE_INTS))
    })
}

pub(super) fn new_node(operator: &str, inputs: &[&str], output: &str) -> Message {
    let mut node = Message::default().with(field::NODE_OPERATOR, operator);
    inputs.iter().for_each(|input| node.push(field::NODE_INPUT, *input));
    node.with(field::NODE_OUTPUT, output)
}

pub(super) fn with_int(mut node: Message, name: &str, value: i64) -> Message {
    set_default(&mut node, name, field::ATTRIBUTE_INT, &[value]);
    node
}

fn scalar(name: &str, element: i64, bytes: &[u8]) -> Message {
    let tensor = Message::default().with(field::TENSOR_TYPE, element);
    let tensor = tensor.with(field::TENSOR_RAW, Value::Bytes(bytes.into()));
    let mut node = new_node("Constant", &[], name);
    set_default(&mut node, "value", field::ATTRIBUTE_TENSOR, &[tensor]);
    node
}

fn set_default(node: &mut Message, name: &str, kind: u64, values: &[impl Clone + Into<Value>]) {
    if node.find(field::NODE_ATTRIBUTE, name).is_none() {
        // The number of an attribute's type is one less than that of its field.
        let mut attribute = Message::named(name).with(field::ATTRIBUTE_TYPE, kind as i64 - 1);
        values.iter().for_each(|value| attribute.push(kind, value.clone()));
        node.push(field::NODE_ATTRIBUTE, attribute);
    }
}
