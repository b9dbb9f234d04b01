//! Reads Parquet files, and hands their columns to Python in batches.

use crate::{Result, file::Source, python::Object};
use arrow_array::{Array, BooleanArray, cast::AsArray, make_array, types::Int32Type};
use arrow_buffer::{BooleanBuffer, OffsetBuffer};
use arrow_schema::{DataType, Field, Fields, Schema};
use base64::{Engine, prelude::BASE64_STANDARD};
use hashbrown::HashMap;
use parquet::{
    arrow::{
        ARROW_SCHEMA_META_KEY, ProjectionMask,
        arrow_reader::{
            ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder, RowSelection,
        },
    },
    basic::{ConvertedType, Encoding, LogicalType, Type},
    column::{
        page::{Page, PageReader},
        reader::ColumnReaderImpl,
    },
    data_type::Int96Type,
    file::{
        metadata::{FileMetaData, ParquetMetaData, RowGroupMetaData},
        serialized_reader::SerializedPageReader,
    },
};
use std::{collections::BTreeMap, sync::Arc};

const BATCH_ROWS: usize = 1 << 16;
/// Bounds on the strings of a column that are remembered, so that equal ones share an object.
const SHARED_STRINGS_MAX: usize = 1 << 16;
const SHARED_STRING_BYTES_MAX: usize = 256;

/// The objects already made for the strings of one top-level column: `str`, and `bytes`.
type SharedStrings = [HashMap<Box<[u8]>, Object>; 2];

/// `parquet_open(read, size)` returns a handle, the fields by their Parquet types, the fields of the
/// Arrow schema that the writer has stored, the rows of each row group, the file's metadata, and the
/// extension type that the annotation of each leaf implies.
pub(crate) fn open(arguments: &Object) -> Result<Object> {
    let [read, size_bytes] = arguments.unpack()?;
    let source = Source::new(read, size_bytes.to_integer()?);
    // The crate and pyarrow use the stored schema differently, so Python applies it.
    let options = ArrowReaderOptions::new().with_skip_arrow_metadata(true);
    let plain = ArrowReaderMetadata::load(&source, options)?;
    let pairs = plain.metadata().file_metadata().key_value_metadata().into_iter().flatten();
    let pairs = pairs.filter_map(|pair| Some((pair.key.clone(), pair.value.clone()?)));
    let pairs = BTreeMap::from_iter(pairs);
    // Like pyarrow, take the metadata from the stored schema if there is one.
    let stored = match pairs.get(ARROW_SCHEMA_META_KEY) {
        Some(text) => {
            arrow_ipc::convert::try_schema_from_ipc_buffer(&BASE64_STANDARD.decode(text)?)?
        }
        None => Schema::empty().with_metadata(pairs),
    };
    let schema = with_dictionaries(plain.schema().fields(), stored.fields(), |_| true);
    let decoded = with_dictionaries(plain.schema().fields(), stored.fields(), |field| {
        has_only_codes(plain.metadata(), field)
    });
    let options = ArrowReaderOptions::new().with_schema(decoded.into());
    let groups = plain.metadata().row_groups().iter();
    let pairs = stored.metadata().iter();
    Object::list([
        Object::capsule(ArrowReaderMetadata::try_new(recounted(plain.metadata()).into(), options)?),
        Object::list(schema.fields().iter().map(|field| describe(field))),
        Object::list(stored.fields().iter().map(|field| describe(field))),
        Object::list(groups.map(|group| Object::integer(group.num_rows()))),
        Object::list(pairs.map(|(key, value)| Object::list([key, value].map(Object::text)))),
        Object::list(plain.parquet_schema().columns().iter().map(|leaf| {
            Object::text(match (leaf.logical_type_ref(), leaf.converted_type()) {
                (Some(LogicalType::Uuid), _) => "arrow.uuid",
                (_, ConvertedType::JSON) => "arrow.json",
                _ => "",
            })
        })),
    ])
}

/// `parquet_read(handle, read, size, row_group, columns, mask, consume)` calls `consume` with the
/// columns of each batch, in the order of the file. `mask` is `None` or has one bit for each row.
pub(crate) fn read(arguments: &Object) -> Result<Object> {
    let [handle, read, size_bytes, group, columns, mask, consume] = arguments.unpack()?;
    let metadata =
        handle.with_content(|metadata: &mut ArrowReaderMetadata| Ok(metadata.clone()))?;
    let group = group.to_integer()?;
    let rows = metadata.metadata().row_group(group).num_rows().try_into()?;
    let columns = columns.items()?.iter().map(Object::to_integer).collect::<Result<Vec<_>>>()?;
    let mut shared: Vec<_> = columns.iter().map(|_| SharedStrings::default()).collect();
    let projection = ProjectionMask::roots(metadata.parquet_schema(), columns);
    let source = Source::new(read, size_bytes.to_integer()?);
    check_int96(&source, metadata.metadata().row_group(group), &projection)?;
    let mut builder = ParquetRecordBatchReaderBuilder::new_with_metadata(source, metadata)
        .with_row_groups(vec![group])
        .with_projection(projection)
        .with_batch_size(BATCH_ROWS);
    if let Some(mask) = mask.optional()? {
        let bits = mask.with_bytes(|bytes| Ok(BooleanBuffer::new(bytes.into(), 0, rows)))?;
        builder =
            builder.with_row_selection(RowSelection::from_filters(&[BooleanArray::from(bits)]));
    }
    for batch in builder.build()? {
        let batch = batch?;
        let columns = batch.columns().iter().zip(&mut shared);
        consume.call(&[Object::list(columns.map(|(array, shared)| export(array, shared)))?])?;
    }
    Object::none()
}

/// `parquet_categories(handle, read, size, row_group, column)` returns the bytes of each string in
/// the dictionary page, for a dictionary that `read` delivers as plain strings.
pub(crate) fn categories(arguments: &Object) -> Result<Object> {
    let [handle, read, size_bytes, group, column] = arguments.unpack()?;
    let metadata =
        handle.with_content(|metadata: &mut ArrowReaderMetadata| Ok(metadata.clone()))?;
    let column = column.to_integer()?;
    let categories = Object::list([])?;
    if let DataType::Dictionary(..) = metadata.schema().field(column).data_type() {
        return Ok(categories);
    }
    let source = Source::new(read, size_bytes.to_integer()?);
    let group = metadata.metadata().row_group(group.to_integer()?);
    let leaf = first_leaf(metadata.metadata(), column).ok_or("a column has no values")?;
    if let Some(Page::DictionaryPage { buf, .. }) = pages(&source, group, leaf)?.get_next_page()? {
        let mut rest = &buf[..];
        while let Some((length, tail)) = rest.split_first_chunk() {
            let length = u32::from_le_bytes(*length).try_into()?;
            let category;
            (category, rest) = tail.split_at_checked(length).ok_or("a category is cut off")?;
            categories.append(&Object::bytes(category)?)?;
        }
    }
    Ok(categories)
}

/// Old writers store a row count of 0 in the footer, and the crate would trust it.
fn recounted(metadata: &ParquetMetaData) -> ParquetMetaData {
    let file = metadata.file_metadata();
    let rows = metadata.row_groups().iter().map(RowGroupMetaData::num_rows).sum();
    let file = FileMetaData::new(file.version(), rows, None, None, file.schema_descr_ptr(), None);
    ParquetMetaData::new(file, metadata.row_groups().to_vec())
}

/// Spark overflows the day of a very late timestamp, and readers disagree on the result.
fn check_int96(source: &Source, group: &RowGroupMetaData, chosen: &ProjectionMask) -> Result<()> {
    const PROBLEM: &str = "INT96 timestamps with a negative day are not supported; leave them out";
    for (leaf, chunk) in group.columns().iter().enumerate() {
        if chunk.column_type() != Type::INT96 || !chosen.leaf_included(leaf) {
            continue;
        }
        let pages = Box::new(pages(source, group, leaf)?);
        let mut reader = ColumnReaderImpl::<Int96Type>::new(chunk.column_descr_ptr(), pages);
        loop {
            let mut times = Vec::new();
            let [definitions, repetitions] = &mut [Vec::new(), Vec::new()];
            if reader.read_records(BATCH_ROWS, Some(definitions), Some(repetitions), &mut times)?.0
                == 0
            {
                break;
            }
            if times.iter().any(|time| time.data()[2].cast_signed() < 0) {
                return Err(PROBLEM.into());
            }
        }
    }
    Ok(())
}

fn pages(
    source: &Source,
    group: &RowGroupMetaData,
    leaf: usize,
) -> Result<SerializedPageReader<Source>> {
    let rows = group.num_rows().try_into()?;
    Ok(SerializedPageReader::new(source.clone().into(), group.column(leaf), rows, None)?)
}

fn first_leaf(metadata: &ParquetMetaData, field: usize) -> Option<usize> {
    let schema = metadata.file_metadata().schema_descr();
    (0..schema.num_columns()).find(|&leaf| schema.get_column_root_idx(leaf) == field)
}

/// Whether all pages use the dictionary. Otherwise the crate builds one, with "" for null.
fn has_only_codes(metadata: &ParquetMetaData, field: usize) -> bool {
    let leaf = first_leaf(metadata, field);
    let is_code =
        |encoding| matches!(encoding, Encoding::RLE_DICTIONARY | Encoding::PLAIN_DICTIONARY);
    let mut chunks = metadata.row_groups().iter().filter_map(|group| Some(group.column(leaf?)));
    chunks.all(|chunk| match chunk.page_encoding_stats_mask() {
        Some(pages) => pages.encodings().all(is_code),
        None => chunk.encodings().any(is_code),
    })
}

/// Strings that the writer had as a dictionary stay one, in the fields that `is_chosen` accepts.
fn with_dictionaries(plain: &Fields, stored: &Fields, is_chosen: impl Fn(usize) -> bool) -> Schema {
    let fields = plain.iter().enumerate().map(|(index, field)| {
        let values = field.data_type().clone();
        let stored = stored.get(index).filter(|_| stored.len() == plain.len());
        match (&values, stored.map(|field| field.data_type())) {
            (DataType::Utf8 | DataType::Binary, Some(DataType::Dictionary(..)))
                if is_chosen(index) =>
            {
                let dictionary = DataType::Dictionary(DataType::Int32.into(), values.into());
                Arc::new(Field::clone(field).with_data_type(dictionary))
            }
            _ => field.clone(),
        }
    });
    Schema::new(fields.collect::<Fields>())
}

/// The name, the type, the children, and the name and parameters of an extension type.
fn describe(field: &Field) -> Result<Object> {
    let (kind, children) = match field.data_type() {
        DataType::List(item) | DataType::LargeList(item) => ("List".into(), vec![item.clone()]),
        DataType::FixedSizeList(item, _) => ("List(fixed)".into(), vec![item.clone()]),
        DataType::Map(entry, _) => ("Map".into(), vec![entry.clone()]),
        DataType::Struct(fields) => ("Struct".into(), fields.to_vec()),
        DataType::Dictionary(_, values) => {
            let is_ordered = field.dict_is_ordered() == Some(true);
            let values = Field::new("", DataType::clone(values), true);
            (
                if is_ordered { "Dictionary(ordered)" } else { "Dictionary" }.into(),
                vec![values.into()],
            )
        }
        other => (other.to_string(), Vec::new()),
    };
    Object::list([
        Object::text(field.name()),
        Object::text(kind),
        Object::list(children.iter().map(|child| describe(child))),
        Object::text(field.extension_type_name().unwrap_or_default()),
        Object::text(field.extension_type_metadata().unwrap_or_default()),
    ])
}

/// The length, the bits of the valid rows or `None`, the values, and the children. The values of a
/// list are its offsets, and those of a dictionary its codes. A field that `open` has called a
/// dictionary can also arrive as plain strings.
fn export(array: &dyn Array, shared: &mut SharedStrings) -> Result<Object> {
    // A slice of a list keeps all items of the original.
    let list = |offsets: &OffsetBuffer<i32>, items: &dyn Array| {
        let (start, end) = (offsets[0] as usize, offsets[offsets.len() - 1] as usize);
        (Object::bytes(offsets.inner().inner()), vec![items.slice(start, end - start)])
    };
    let (values, children) = match array.data_type() {
        DataType::Null => (Object::none(), vec![]),
        DataType::Boolean => (Object::bytes(&array.as_boolean().values().sliced()), vec![]),
        DataType::Utf8 => {
            let strings = array.as_string::<i32>().iter().map(|text| text.map(str::as_bytes));
            (export_strings(strings, &mut shared[0], |text| Object::text(text)), vec![])
        }
        DataType::Binary => {
            (export_strings(array.as_binary::<i32>().iter(), &mut shared[1], Object::bytes), vec![])
        }
        DataType::FixedSizeBinary(_) => {
            let strings = array.as_fixed_size_binary().iter();
            (export_strings(strings, &mut shared[1], Object::bytes), vec![])
        }
        DataType::List(_) => list(array.as_list().offsets(), array.as_list::<i32>().values()),
        DataType::Map(..) => list(array.as_map().offsets(), array.as_map().entries()),
        DataType::Struct(fields) => {
            let mut members = array.as_struct().columns().to_vec();
            // The crate can make a required member null where the struct is null.
            for (member, _) in
                members.iter_mut().zip(fields).filter(|(_, field)| !field.is_nullable())
            {
                if member.data_type().is_primitive() {
                    *member = make_array(member.to_data().into_builder().nulls(None).build()?);
                }
            }
            (Object::none(), members)
        }
        DataType::Dictionary(..) => {
            let dictionary = array.as_dictionary::<Int32Type>();
            (Object::bytes(dictionary.keys().values().inner()), vec![dictionary.values().clone()])
        }
        other => {
            let width = other.primitive_width().ok_or(format!("{other} is not supported"))?;
            let data = array.to_data();
            let bytes = &data.buffers()[0][data.offset() * width..][..data.len() * width];
            (Object::bytes(bytes), vec![])
        }
    };
    let values = values?;
    let valid = match array.logical_nulls().filter(|nulls| nulls.null_count() > 0) {
        Some(nulls) => Object::bytes(&nulls.inner().sliced())?,
        None => Object::none()?,
    };
    let children = Object::list(children.iter().map(|child| export(child, shared)))?;
    Object::list([Object::integer(array.len().try_into()?)?, valid, values, children].map(Ok))
}

fn export_strings<'a>(
    strings: impl Iterator<Item = Option<&'a [u8]>>,
    shared: &mut HashMap<Box<[u8]>, Object>,
    make: fn(&[u8]) -> Result<Object>,
) -> Result<Object> {
    let list = Object::list([])?;
    let none = Object::none()?;
    for string in strings {
        let Some(string) = string else {
            list.append(&none)?;
            continue;
        };
        if let Some(known) = shared.get(string) {
            list.append(known)?;
            continue;
        }
        let object = make(string)?;
        list.append(&object)?;
        if shared.len() < SHARED_STRINGS_MAX && string.len() <= SHARED_STRING_BYTES_MAX {
            shared.insert(string.into(), object);
        }
    }
    Ok(list)
}
