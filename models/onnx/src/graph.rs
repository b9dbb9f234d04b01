//! Loads the graph with its shards, and runs it.

use crate::invalid_model;
use model_format::{GRAPH_FILE, Onnx, Port};
use model_task::{Result, model_path, read};
use rten::{Model, ModelOptions, NodeId, Value};
use rten_tensor::Tensor;

pub(crate) struct Graph {
    model: Model,
    inputs: Vec<NodeId>,
    outputs: Vec<NodeId>,
}

impl Graph {
    pub(crate) fn load(manifest: &Onnx) -> Result<Self> {
        let mut options = ModelOptions::with_all_ops();
        for name in &manifest.shards {
            options.external_data(name, read(&model_path(name)?)?);
        }
        let model = options.load(read(&model_path(GRAPH_FILE)?)?).map_err(invalid_model)?;
        let ids = |ports: &[Port]| -> Result<Vec<_>> {
            ports.iter().map(|port| model.node_id(&port.name).map_err(invalid_model)).collect()
        };
        Ok(Self { inputs: ids(&manifest.inputs)?, outputs: ids(&manifest.outputs)?, model })
    }

    /// Inputs and outputs are in the order of the manifest.
    pub(crate) fn run(&self, inputs: Vec<Value>) -> Result<Vec<Value>> {
        let inputs = self.inputs.iter().copied().zip(inputs.into_iter().map(Into::into));
        self.model.run(inputs.collect(), &self.outputs, None).map_err(|error| {
            format!("the model fails on this input ({error}); check its shape and values")
        })
    }

    /// Runs a graph that has one output.
    pub(crate) fn run_for_floats(&self, inputs: Vec<Value>) -> Result<Tensor> {
        match self.run(inputs)?.pop() {
            Some(Value::FloatTensor(tensor)) => Ok(tensor),
            _ => Err(invalid_model("its output is not a tensor of floats")),
        }
    }
}
