//! Resizes, crops and normalises an image.
//!
//! Models are trained on images that Pillow has resized. So this filters rows first, widens the
//! filter when it shrinks, and rounds to bytes after each direction.

use crate::{image::Image, invalid_model};
use model_format::{ImageInput, Resize};
use model_task::Result;
use rten_tensor::Tensor;

const FRACTION_BITS: u32 = 22;

/// A tensor of shape `[1, 3, height, width]`.
pub(crate) fn prepare(image: &Image, settings: &ImageInput) -> Result<Tensor> {
    if !settings.is_valid() {
        return Err(invalid_model("its settings for images are out of range"));
    }
    let size = image.size();
    let resized = match settings.resize {
        Resize::Exact(size) => size.map(|side| side as usize),
        Resize::ShortestSide(side) => size.map(|old| old * side as usize / size[0].min(size[1])),
    };
    let [across, down] = [0, 1].map(|axis| {
        let crop = settings.crop[axis] as usize;
        let margin = (resized[axis] - crop) as f64 / 2.0;
        let start = if settings.round_margin { margin.round_ties_even() } else { margin } as usize;
        let window = |index| Window::new(index, size[axis], resized[axis], settings.bicubic);
        (start..start + crop).map(window).collect::<Vec<_>>()
    });
    let (top, last) = (down[0].start, &down[down.len() - 1]);
    let mut narrowed = Vec::new();
    for row in (top..last.start + last.weights.len()).map(|y| image.row(y)) {
        narrowed.extend(across.iter().map(|window| window.apply(row[window.start..].iter())));
    }
    let (width, height) = (across.len(), down.len());
    let mut values = vec![0.0; 3 * height * width];
    for (y, window) in down.iter().enumerate() {
        for x in 0..width {
            let column = narrowed[(window.start - top) * width + x..].iter().step_by(width);
            for (colour, byte) in window.apply(column).into_iter().enumerate() {
                values[(colour * height + y) * width + x] =
                    (f32::from(byte) - settings.mean[colour]) / settings.deviation[colour];
            }
        }
    }
    Ok(Tensor::from_data(&[1, 3, height, width], values))
}

/// The old pixels that make a new one.
struct Window {
    start: usize,
    weights: Vec<i32>,
}

impl Window {
    fn new(index: usize, old_size: usize, new_size: usize, bicubic: bool) -> Self {
        let scale = old_size as f64 / new_size as f64;
        let (centre, unit) = ((index as f64 + 0.5) * scale, scale.max(1.0));
        let radius = if bicubic { 2.0 * unit } else { unit };
        let [start, end] = [centre - radius, centre + radius].map(|edge| edge.round() as usize);
        let filter = |pixel| match ((pixel as f64 + 0.5 - centre) / unit).abs() {
            distance if !bicubic => (1.0 - distance).max(0.0),
            // The Catmull-Rom spline.
            distance @ ..1.0 => 1.0 + distance * distance * (1.5 * distance - 2.5),
            distance => 0.5 * (1.0 - distance) * (2.0 - distance).powi(2),
        };
        let weights = (start..end.min(old_size)).map(filter);
        let factor = f64::from(1 << FRACTION_BITS) / weights.clone().sum::<f64>();
        Self { start, weights: weights.map(|weight| (weight * factor).round() as i32).collect() }
    }

    fn apply<'a>(&self, pixels: impl Iterator<Item = &'a [u8; 3]>) -> [u8; 3] {
        let mut sums = [1 << (FRACTION_BITS - 1); 3];
        for (weight, pixel) in self.weights.iter().zip(pixels) {
            sums.iter_mut().zip(pixel).for_each(|(sum, byte)| *sum += weight * i32::from(*byte));
        }
        sums.map(|sum: i32| (sum >> FRACTION_BITS).clamp(0, 255) as u8)
    }
}
