//! Reads a model's image preprocessing from the files of transformers or timm.

use super::pipeline::{Published, unfit};
use crate::Error;
use model_format::{ElementType, ImageInput, Port, Resize};
use serde_json::Value;

pub(super) const CONFIG_FILE: &str = "preprocessor_config.json";

pub(super) fn input(model: &Published) -> Result<ImageInput, Error> {
    let image = match (model.json(CONFIG_FILE)?, &model.config["pretrained_cfg"]) {
        (Value::Null, Value::Null) => {
            return Err(unfit(&format!("has neither {CONFIG_FILE} nor timm's config.json")));
        }
        (Value::Null, config) => from_timm(config),
        (config, _) => from_transformers(&config),
    };
    let image = image.filter(ImageInput::is_valid);
    let image = image.ok_or_else(|| unfit("prepares images in a way that is not supported"))?;
    let [width, height] = image.crop;
    let fits = |port: &Port| {
        let mut sizes = port.shape.iter().zip([1, 3, height, width]);
        matches!(port.element, ElementType::Float32 | ElementType::Float16)
            && port.shape.len() == 4
            && sizes.all(|(stated, size)| stated.is_none_or(|stated| stated == size))
    };
    match model.inputs {
        [port] if fits(port) => Ok(image),
        _ => Err(unfit(&format!("does not take one image of shape [1, 3, {height}, {width}]"))),
    }
}

fn from_timm(config: &Value) -> Option<ImageInput> {
    let crop = [side(&config["input_size"][2])?, side(&config["input_size"][1])?];
    let share = config["crop_pct"].as_f64().unwrap_or(0.875);
    let size = crop.map(|side| (f64::from(side) / share) as u32);
    let resize = match config["crop_mode"].as_str().unwrap_or("center") {
        "center" if size[0] == size[1] => Resize::ShortestSide(size[0]),
        "squash" => Resize::Exact(size),
        _ => return None,
    };
    let bicubic = match config["interpolation"].as_str().unwrap_or("bicubic") {
        "bicubic" => true,
        "bilinear" => false,
        _ => return None,
    };
    let (mean, deviation) = (colours(&config["mean"], 255.0)?, colours(&config["std"], 255.0)?);
    Some(ImageInput { resize, bicubic, crop, round_margin: true, mean, deviation })
}

fn from_transformers(config: &Value) -> Option<ImageInput> {
    if config["do_flip_channel_order"] == true || config["include_top"] == true {
        return None;
    }
    let rectangle = |size: &Value| match side(size) {
        Some(side) => Some([side; 2]),
        None => Some([side(&size["width"])?, side(&size["height"])?]),
    };
    let size = &config["size"];
    let shortest = side(&size["shortest_edge"]).or(side(size));
    let (resize, crop) = match (shortest, config["crop_pct"].as_f64()) {
        // ConvNeXt's processor, which ResNet uses too, crops only below this size.
        (Some(side @ 384..), Some(_)) => (Resize::Exact([side; 2]), [side; 2]),
        (Some(side), Some(share)) => {
            (Resize::ShortestSide((f64::from(side) / share) as u32), [side; 2])
        }
        _ if config["do_center_crop"] == true => {
            let resize = shortest.map(Resize::ShortestSide).or(rectangle(size).map(Resize::Exact));
            (resize?, rectangle(&config["crop_size"])?)
        }
        _ => (Resize::Exact(rectangle(size)?), rectangle(size)?),
    };
    // The numbers of Pillow's filters.
    let bicubic = match config["resample"].as_u64().unwrap_or(2) {
        2 => false,
        3 => true,
        _ => return None,
    };
    let unit = config["rescale_factor"].as_f64().map_or(255.0, f64::recip);
    let unit = if config["do_rescale"] == false { 1.0 } else { unit };
    let (mean, deviation) = if config["do_normalize"] == false {
        ([0.0; 3], [unit as f32; 3])
    } else {
        (colours(&config["image_mean"], unit)?, colours(&config["image_std"], unit)?)
    };
    Some(ImageInput { resize, bicubic, crop, round_margin: false, mean, deviation })
}

fn side(value: &Value) -> Option<u32> {
    value.as_u64()?.try_into().ok()
}

fn colours(values: &Value, unit: f64) -> Option<[f32; 3]> {
    let colour = |index: usize| Some((values[index].as_f64().or(values.as_f64())? * unit) as f32);
    Some([colour(0)?, colour(1)?, colour(2)?])
}
