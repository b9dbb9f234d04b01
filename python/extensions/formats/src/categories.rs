//! Encodes a categorical column with all of its categories, in their order.
//!
//! Readers take the categories from the dictionary page. The crate `parquet` would fill that page
//! with only the values that occur, in the order of their first row.

use crate::Result;
use arrow_array::{Array, cast::AsArray, types::Int32Type};
use bytes::Bytes;
use parquet::{
    basic::{Compression, Encoding},
    column::{
        page::{CompressedPage, Page, PageWriter},
        writer::ColumnCloseResult,
    },
    file::{
        metadata::ColumnChunkMetaData,
        writer::{SerializedPageWriter, TrackedWrite},
    },
    schema::types::ColumnDescPtr,
};

const PAGE_ROWS: usize = 20_000;

/// Returns the pages of one column chunk, and their description. Packed codes gain little from a
/// stronger codec, so every compression means Snappy.
pub(crate) fn encode(
    array: &dyn Array,
    column: &ColumnDescPtr,
    compression: Compression,
) -> Result<(Bytes, ColumnCloseResult)> {
    let array = array.as_dictionary::<Int32Type>();
    let is_compressed = compression != Compression::UNCOMPRESSED;
    let mut sink = TrackedWrite::new(Vec::new());
    let mut pages = SerializedPageWriter::new(&mut sink);
    let mut uncompressed_bytes = 0;
    let mut write_page = |content: Vec<u8>, page: &dyn Fn(Bytes) -> Page| {
        let size_bytes = content.len();
        let content =
            if is_compressed { snap::raw::Encoder::new().compress_vec(&content)? } else { content };
        let written = pages.write_page(CompressedPage::new(page(content.into()), size_bytes))?;
        uncompressed_bytes += written.uncompressed_size;
        Result::Ok(written.bytes_written)
    };

    let categories = array.values().to_data();
    let mut content = Vec::new();
    for bounds in categories.buffer::<i32>(0).windows(2) {
        content.extend((bounds[1] - bounds[0]).to_le_bytes());
        content.extend(&categories.buffers()[1][bounds[0] as usize..bounds[1] as usize]);
    }
    let count = u32::try_from(categories.len())?;
    let dictionary_bytes = write_page(content, &|buf| Page::DictionaryPage {
        buf,
        num_values: count,
        encoding: Encoding::PLAIN,
        is_sorted: false,
    })?;

    let width = (u32::BITS - count.saturating_sub(1).leading_zeros()).max(1);
    for start in (0..array.len()).step_by(PAGE_ROWS) {
        let codes = array.keys().slice(start, PAGE_ROWS.min(array.len() - start));
        let levels = packed_run(codes.iter().map(|code| code.is_some().into()).collect(), 1);
        let present = packed_run(codes.iter().flatten().map(i32::cast_unsigned).collect(), width);
        let levels_bytes = u32::try_from(levels.len())?.to_le_bytes();
        write_page([&levels_bytes[..], &levels, &[width as u8], &present].concat(), &|buf| {
            Page::DataPage {
                buf,
                num_values: codes.len() as u32,
                encoding: Encoding::RLE_DICTIONARY,
                def_level_encoding: Encoding::RLE,
                rep_level_encoding: Encoding::RLE,
                statistics: None,
            }
        })?;
    }

    let bytes = sink.into_inner()?;
    let metadata = ColumnChunkMetaData::builder(column.clone())
        .set_compression(if is_compressed { Compression::SNAPPY } else { compression })
        .set_encodings(vec![Encoding::PLAIN, Encoding::RLE, Encoding::RLE_DICTIONARY])
        .set_num_values(array.len().try_into()?)
        .set_total_compressed_size(bytes.len().try_into()?)
        .set_total_uncompressed_size(uncompressed_bytes.try_into()?)
        .set_dictionary_page_offset(Some(0))
        .set_data_page_offset(dictionary_bytes.try_into()?)
        .build()?;
    let chunk = ColumnCloseResult {
        bytes_written: bytes.len() as u64,
        rows_written: array.len() as u64,
        metadata,
        bloom_filter: None,
        column_index: None,
        offset_index: None,
    };
    Ok((bytes.into(), chunk))
}

/// One bit-packed run of Parquet's hybrid encoding, with `width` bits for each number.
fn packed_run(mut numbers: Vec<u32>, width: u32) -> Vec<u8> {
    let groups = numbers.len().div_ceil(8);
    numbers.resize(groups * 8, 0);
    let mut bytes = Vec::new();
    let mut header = groups << 1 | 1;
    while header >= 0x80 {
        bytes.push(header as u8 | 0x80);
        header >>= 7;
    }
    bytes.push(header as u8);
    let mut pending = 0u64;
    let mut pending_bits = 0;
    for number in numbers {
        pending |= u64::from(number) << pending_bits;
        pending_bits += width;
        while pending_bits >= 8 {
            bytes.push(pending as u8);
            pending >>= 8;
            pending_bits -= 8;
        }
    }
    bytes
}
