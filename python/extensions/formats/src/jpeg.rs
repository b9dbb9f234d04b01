//! Decodes and encodes JPEG images.

use crate::{Result, python::Object};
use image::{
    ExtendedColorType,
    codecs::jpeg::{JpegEncoder, PixelDensity, PixelDensityUnit},
};
use zune_jpeg::{
    JpegDecoder,
    zune_core::{bytestream::ZCursor, colorspace::ColorSpace, options::DecoderOptions},
};

/// `jpeg_decode(bytes, strict)` returns the pixels, and their color space: `Luma`, `RGB`, or the
/// stored one of an image with four channels. Unless `strict`, a damaged image gives what it can.
pub(crate) fn decode(arguments: &Object) -> Result<Object> {
    let [bytes, strict] = arguments.unpack()?;
    let is_strict = strict.to_integer::<u8>()? != 0;
    bytes.with_bytes(|bytes| {
        // Pillow has checked the size. Headers may have padding, which the strict mode refuses.
        let options = DecoderOptions::default().set_strict_mode(false);
        let options = options.set_max_width(u16::MAX.into()).set_max_height(u16::MAX.into());
        let mut headers = JpegDecoder::new_with_options(ZCursor::new(bytes), options);
        headers.decode_headers()?;
        let space = match headers.input_colorspace() {
            Some(space @ (ColorSpace::Luma | ColorSpace::CMYK | ColorSpace::YCCK)) => space,
            _ => ColorSpace::RGB,
        };
        let options = options.jpeg_set_out_colorspace(space);
        let mut decoder = JpegDecoder::new_with_options(ZCursor::new(bytes), options);
        decoder.decode_headers()?;
        decoder.set_options(decoder.options().set_strict_mode(is_strict));
        Object::list([Object::bytes(&decoder.decode()?), Object::text(format!("{space:?}"))])
    })
}

/// `jpeg_encode(pixels, mode, width, height, quality, x_dpi, y_dpi)` returns a baseline JPEG file.
/// `mode` is `L` or `RGB`, and a resolution of 0 is unknown.
pub(crate) fn encode(arguments: &Object) -> Result<Object> {
    let [pixels, mode, width, height, quality, x_dpi, y_dpi] = arguments.unpack()?;
    let color =
        if mode.to_text()? == "L" { ExtendedColorType::L8 } else { ExtendedColorType::Rgb8 };
    let mut file = Vec::new();
    let mut encoder = JpegEncoder::new_with_quality(&mut file, quality.to_integer()?);
    if let density @ (1.., 1..) = (x_dpi.to_integer()?, y_dpi.to_integer()?) {
        encoder.set_pixel_density(PixelDensity { density, unit: PixelDensityUnit::Inches });
    }
    pixels.with_bytes(|pixels| {
        Ok(encoder.encode(pixels, width.to_integer()?, height.to_integer()?, color)?)
    })?;
    Object::bytes(&file)
}
