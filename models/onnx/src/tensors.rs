//! Answers an item of plain tensors with a `.npy` file for each output.

use crate::{graph::Graph, npy, npz};
use model_format::{Answer, Onnx, Port};
use model_task::{Item, Result, write_output};
use rten::Value;

const MAX_NAME_BYTES: usize = 64;

pub(crate) fn answer(model: &Onnx, graph: &Graph, item: &Item) -> Result<Answer> {
    let outputs = graph.run(inputs(&model.inputs, &item.bytes)?)?;
    let mut tensors = Vec::new();
    for (port, value) in model.outputs.iter().zip(outputs) {
        // Exporters give names such as `/fc/Gemm:0`.
        let mut name = port.name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_");
        name.truncate(MAX_NAME_BYTES);
        while tensors.contains(&name) {
            name += &format!("_{}", tensors.len());
        }
        write_output(&format!("{}.{name}.npy", item.name), &npy::encode(&value, port.element)?)?;
        tensors.push(name);
    }
    Ok(Answer::Tensors { tensors })
}

fn inputs(ports: &[Port], bytes: &[u8]) -> Result<Vec<Value>> {
    let missing = || {
        let names: Vec<_> = ports.iter().map(|port| &port.name).collect();
        format!(
            "the model needs the arrays {names:?}; save them under these names with numpy.savez"
        )
    };
    if !bytes.starts_with(b"PK") {
        let [port] = ports else { return Err(missing()) };
        return Ok(vec![input(port, bytes)?]);
    }
    let entries = npz::entries(bytes)?;
    let is_single = ports.len() == 1 && entries.len() == 1;
    let entry = |port: &Port| entries.iter().find(|entry| is_single || entry.name == port.name);
    ports.iter().map(|port| input(port, &entry(port).ok_or_else(missing)?.unpack()?)).collect()
}

fn input(port: &Port, bytes: &[u8]) -> Result<Value> {
    let array = npy::Array::parse(bytes)?;
    let mut sizes = port.shape.iter().zip(&array.shape);
    let fits = port.shape.len() == array.shape.len()
        && sizes.all(|(wanted, size)| wanted.is_none_or(|wanted| wanted as usize == *size));
    if !fits && !port.shape.is_empty() {
        let sizes =
            port.shape.iter().map(|size| size.map_or("any".into(), |size| size.to_string()));
        let (name, wanted, found) = (&port.name, Vec::from_iter(sizes).join(", "), array.shape);
        return Err(format!(
            "the input {name} has the shape [{wanted}], not {found:?}; reshape the array"
        ));
    }
    array.to_value(port.element)
}
