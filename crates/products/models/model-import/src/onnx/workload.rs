//! Estimates the work of a graph from the shapes of its weights.
//!
//! It follows the size of every value, as a multiple of the size of the input. That fits
//! transformers and convolutional networks; it cannot foresee loops or computed shapes.

use super::{
    graph::ints,
    protobuf::{Message, field},
};
use model_format::Workload;
use std::collections::BTreeMap;

/// Fuel for a multiply-add in the node's kernels, and in the program itself.
const KERNEL_FUEL: f64 = 0.12;
const PROGRAM_FUEL: f64 = 4.0;
/// Fuel for each value that a node gives.
const VALUE_FUEL: f64 = 15.0;

pub(super) fn estimate(graph: &Message, shapes: &BTreeMap<String, Vec<i64>>) -> Workload {
    let shapes = shapes.iter().map(|(name, shape)| (name.as_str(), shape.as_slice())).collect();
    let mut estimate = Estimate { shapes, ..Estimate::default() };
    estimate.graph(graph);
    Workload {
        nodes: estimate.nodes,
        fuel_per_element: estimate.fuel.ceil() as u64,
        fuel_per_pair: estimate.pair_fuel.ceil() as u64,
        values_per_element: estimate.sizes.into_values().fold(1.0, f64::max).ceil() as u64,
        ..Workload::default()
    }
}

#[derive(Default)]
struct Estimate<'a> {
    shapes: BTreeMap<&'a str, &'a [i64]>,
    sizes: BTreeMap<&'a str, f64>,
    nodes: u64,
    fuel: f64,
    pair_fuel: f64,
}

impl<'a> Estimate<'a> {
    /// Returns the size of the largest output.
    fn graph(&mut self, graph: &'a Message) -> f64 {
        let names = |side| graph.messages(side).map(|port| port.text(field::NAME));
        let inputs = names(field::GRAPH_INPUT).filter(|name| !self.shapes.contains_key(name));
        self.sizes.extend(inputs.map(|name| (name, 1.0)));
        for node in graph.messages(field::GRAPH_NODE) {
            let mut size = self.node(node);
            for attribute in node.messages(field::NODE_ATTRIBUTE) {
                for body in attribute.messages(field::ATTRIBUTE_GRAPH) {
                    size = size.max(self.graph(body));
                }
            }
            self.nodes += 1;
            self.fuel += size * VALUE_FUEL;
            self.sizes.extend(node.texts(field::NODE_OUTPUT).map(|name| (name, size)));
            if node.text(field::NODE_OPERATOR) == "DynamicQuantizeLinear" {
                self.sizes.extend(node.texts(field::NODE_OUTPUT).skip(1).map(|name| (name, 0.0)));
            }
        }
        self.largest(names(field::GRAPH_OUTPUT))
    }

    fn largest(&self, names: impl Iterator<Item = &'a str>) -> f64 {
        names.filter_map(|name| self.sizes.get(name).copied()).fold(0.0, f64::max)
    }

    /// Adds the fuel of the node's products, and returns the size of its result.
    fn node(&mut self, node: &'a Message) -> f64 {
        let inputs = || node.texts(field::NODE_INPUT);
        let size = self.largest(inputs());
        let weights = |index| self.shapes.get(inputs().nth(index)?).copied();
        let attribute = |name| product(&ints(node, name).collect::<Vec<_>>());
        let operator = node.text(field::NODE_OPERATOR);
        let is_float = !matches!(operator, "MatMulInteger" | "MatMulNBits" | "ConvInteger");
        let price = if is_float { KERNEL_FUEL } else { PROGRAM_FUEL };
        let matrix = |rows: f64, columns: f64| (size * columns / rows, rows * price);
        let (result, fuel_each) = match (operator, weights(0), weights(1)) {
            ("Shape" | "Size", ..) => (0.0, 0.0),
            ("Cast" | "DequantizeLinear" | "Identity" | "QuantizeLinear", Some(shape), _) => {
                self.shapes.insert(node.text(field::NODE_OUTPUT), shape);
                (0.0, 0.0)
            }
            ("Gather", Some([_, row @ ..]), _) => (size.min(1.0) * product(row), 0.0),
            ("MatMulNBits", ..) => matrix(attribute("K"), attribute("N")),
            ("Gemm", _, Some(&[columns, rows])) if ints(node, "transB").eq([1]) => {
                matrix(product(&[rows]), product(&[columns]))
            }
            ("Gemm" | "MatMul" | "MatMulInteger", _, Some(&[.., rows, columns])) => {
                matrix(product(&[rows]), product(&[columns]))
            }
            ("Conv" | "ConvInteger", _, Some([filters, filter @ ..])) if !filter.is_empty() => {
                let (filters, groups) = (product(&[*filters]), attribute("group"));
                let positions = size / product(&filter[..1]) / groups / attribute("strides");
                // The filters of a group share the copying of their patches.
                (positions * filters, product(filter) * (price + VALUE_FUEL * groups / filters))
            }
            ("AveragePool" | "MaxPool", ..) => {
                (size / attribute("strides"), attribute("kernel_shape") * VALUE_FUEL * 2.0)
            }
            ("GRU" | "LSTM", _, Some(&[directions, gates, width])) => {
                let (gates, width) = (product(&[directions, gates]), product(&[width]));
                let hidden = attribute("hidden_size") * product(&[directions]);
                (size * hidden / width, gates * (1.0 + width / hidden) * PROGRAM_FUEL)
            }
            _ if operator.contains("MatMul")
                || operator.ends_with("Attention")
                || operator == "Einsum" =>
            {
                // Masks and softmax cost more than the product.
                self.pair_fuel += size * (price + 1.5);
                (size, 0.0)
            }
            _ => (size, 0.0),
        };
        self.fuel += result * fuel_each;
        result
    }
}

/// At least 1.
fn product(sizes: &[i64]) -> f64 {
    sizes.iter().map(|size| (*size).max(1) as f64).product()
}
