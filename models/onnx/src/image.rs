//! Decodes PNG and JPEG files, and turns them upright.

use model_format::{MAX_COMPRESSION, MAX_IMAGE_PIXELS};
use model_task::Result;
use std::{fmt::Display, io::Cursor};
use zune_jpeg::{
    JpegDecoder,
    zune_core::{bytestream::ZCursor, options::DecoderOptions},
};

pub(crate) struct Image {
    pixels: Vec<u8>,
    /// Grey or RGB, with or without alpha. Alpha is ignored, as it is when models are trained.
    channels: usize,
    /// Width and height as stored.
    stored: [usize; 2],
    /// As in EXIF.
    orientation: u32,
}

pub(crate) fn decode(bytes: &[u8]) -> Result<Image> {
    match bytes {
        [0x89, b'P', b'N', b'G', ..] => decode_png(bytes),
        [0xff, 0xd8, ..] => decode_jpeg(bytes),
        _ => Err("the file is not a PNG or JPEG image; convert it to one".into()),
    }
}

impl Image {
    fn new(pixels: Vec<u8>, stored: [usize; 2], exif: Option<&[u8]>) -> Self {
        let orientation = exif.and_then(orientation).unwrap_or(1);
        Self { channels: pixels.len() / (stored[0] * stored[1]), pixels, stored, orientation }
    }

    /// Width and height when upright.
    pub(crate) fn size(&self) -> [usize; 2] {
        let [width, height] = self.stored;
        if matches!(self.orientation, 5..=8) { [height, width] } else { [width, height] }
    }

    /// A row of the upright image.
    pub(crate) fn row(&self, y: usize) -> Vec<[u8; 3]> {
        let [width, height] = self.stored;
        let down = width.cast_signed();
        let (first, step) = match self.orientation {
            2 => (y * width + width - 1, -1),
            3 => ((height - y) * width - 1, -1),
            4 => ((height - 1 - y) * width, 1),
            5 => (y, down),
            6 => ((height - 1) * width + y, -down),
            7 => (height * width - 1 - y, -down),
            8 => (width - 1 - y, down),
            _ => (y * width, 1),
        };
        let pixel = |x| {
            let pixel = &self.pixels[first.wrapping_add_signed(x * step) * self.channels..];
            if self.channels < 3 { [pixel[0]; 3] } else { [pixel[0], pixel[1], pixel[2]] }
        };
        (0..self.size()[0].cast_signed()).map(pixel).collect()
    }
}

fn decode_png(bytes: &[u8]) -> Result<Image> {
    let mut decoder = png::Decoder::new(Cursor::new(bytes));
    decoder.set_transformations(png::Transformations::normalize_to_color8());
    decoder.set_ignore_text_chunk(true);
    decoder.set_ignore_iccp_chunk(true);
    let header = decoder.read_header_info().map_err(damaged)?;
    check_size(header.width, header.height, bytes)?;
    let mut reader = decoder.read_info().map_err(damaged)?;
    let mut pixels = vec![0; reader.output_buffer_size().unwrap_or_default()];
    let frame = reader.next_frame(&mut pixels).map_err(damaged)?;
    pixels.truncate(frame.buffer_size());
    reader.finish().map_err(damaged)?;
    let size = check_size(frame.width, frame.height, bytes)?;
    Ok(Image::new(pixels, size, reader.info().exif_metadata.as_deref()))
}

fn decode_jpeg(bytes: &[u8]) -> Result<Image> {
    let options = DecoderOptions::default().set_strict_mode(false);
    let options = options.set_max_width(u16::MAX.into()).set_max_height(u16::MAX.into());
    let mut decoder = JpegDecoder::new_with_options(ZCursor::new(bytes), options);
    decoder.decode_headers().map_err(damaged)?;
    let info = decoder.info().unwrap_or_default();
    let size = check_size(info.width.into(), info.height.into(), bytes)?;
    // Otherwise the missing part of a cut file becomes grey. Headers may have padding.
    decoder.set_options(decoder.options().set_strict_mode(true));
    let pixels = decoder.decode().map_err(damaged)?;
    Ok(Image::new(pixels, size, decoder.exif().map(Vec::as_slice)))
}

fn check_size(width: u32, height: u32, file: &[u8]) -> Result<[usize; 2]> {
    let pixels = u64::from(width) * u64::from(height);
    if pixels > MAX_IMAGE_PIXELS || width.max(height) > u16::MAX.into() {
        return Err(format!("the image has {width} by {height} pixels, too many; scale it down"));
    }
    if pixels == 0 || pixels > 8 * MAX_COMPRESSION * file.len() as u64 {
        return Err(damaged(format!("it cannot have {width} by {height} pixels")));
    }
    Ok([width as usize, height as usize])
}

fn damaged(cause: impl Display) -> String {
    format!("the image is damaged ({}); save it again", cause.to_string().trim())
}

/// Finds the tag in the first directory. Viewers show an image with broken EXIF data as stored.
fn orientation(exif: &[u8]) -> Option<u32> {
    const TAG: u32 = 0x112;
    const ENTRY_BYTES: usize = 12;
    let number = |offset: usize, size_bytes: usize| {
        let bytes = exif.get(offset..)?.get(..size_bytes)?.iter();
        let append = |number, byte: &u8| number << 8 | u32::from(*byte);
        Some(if exif.starts_with(b"II") { bytes.rfold(0, append) } else { bytes.fold(0, append) })
    };
    let directory = number(4, 4)? as usize;
    let count = number(directory, 2)? as usize;
    let mut entries = (directory + 2..).step_by(ENTRY_BYTES).take(count);
    number(entries.find(|entry| number(*entry, 2) == Some(TAG))? + 8, 2)
}
