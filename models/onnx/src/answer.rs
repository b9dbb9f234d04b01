//! Turns the output of a graph into an embedding or into labels.

use crate::invalid_model;
use model_format::{Classes, Label, MAX_LABELS, Pooling, Scoring};
use model_task::Result;
use rten_tensor::{Tensor, prelude::*};

pub(crate) fn embedding(
    output: &Tensor,
    tokens: usize,
    pooling: Pooling,
    normalize: bool,
) -> Result<Vec<f32>> {
    let (count, width) = match *output.shape() {
        [1, width @ (1..)] => (1, width),
        [1, count, width @ (1..)] if count >= tokens => (tokens, width),
        _ => return Err(wrong_shape(output)),
    };
    let values = output.to_slice();
    let rows = values[..count * width].chunks(width);
    let fold = |start: f32, step: &dyn Fn(&mut [f32], &[f32])| {
        let mut vector = vec![start; width];
        rows.for_each(|row| step(&mut vector, row));
        vector
    };
    let mut vector = match pooling {
        Pooling::First => values[..width].into(),
        Pooling::Last => values[(count - 1) * width..][..width].into(),
        Pooling::Max => fold(f32::NEG_INFINITY, &|vector, row| {
            vector.iter_mut().zip(row).for_each(|(max, value)| *max = max.max(*value));
        }),
        Pooling::Mean => fold(0.0, &|vector, row| {
            vector.iter_mut().zip(row).for_each(|(mean, value)| *mean += value / count as f32);
        }),
    };
    if normalize {
        let squares: f64 = vector.iter().map(|value| f64::from(*value).powi(2)).sum();
        let length = squares.sqrt().max(1e-12) as f32;
        vector.iter_mut().for_each(|value| *value /= length);
    }
    finite(vector)
}

/// Of equal scores, the lower class comes first.
pub(crate) fn labels(output: Tensor, classes: &Classes) -> Result<Vec<Label>> {
    let count = match *output.shape() {
        [1, count @ (1..)] if [0, count].contains(&classes.labels.len()) => count,
        _ => return Err(wrong_shape(&output)),
    };
    let mut scores = output.into_data();
    match classes.scoring {
        Scoring::Softmax => model_host::softmax(&mut scores, count).map_err(invalid_model)?,
        Scoring::Sigmoid => scores.iter_mut().for_each(|x| *x = 1.0 / (1.0 + (-*x).exp())),
        Scoring::Unchanged => {}
    }
    let mut ranked: Vec<_> = finite(scores)?.into_iter().enumerate().collect();
    ranked.sort_by(|a, b| b.1.total_cmp(&a.1));
    let name = |class: usize| classes.labels.get(class).cloned().unwrap_or(class.to_string());
    let best = ranked.into_iter().take(MAX_LABELS);
    Ok(best.map(|(class, score)| Label { label: name(class), score }).collect())
}

/// JSON has no other numbers.
fn finite(values: Vec<f32>) -> Result<Vec<f32>> {
    if values.iter().all(|value| value.is_finite()) {
        return Ok(values);
    }
    Err("the model gives NaN or infinity for this input; check its weights".into())
}

fn wrong_shape(output: &Tensor) -> String {
    invalid_model(format!("its output has the shape {:?}", output.shape()))
}
