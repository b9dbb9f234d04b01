//! Writes Parquet files from the columns that `_polity/parquet/column.py` describes.

use crate::{Result, categories, file::Sink, python::Object};
use arrow_array::make_array;
use arrow_buffer::{BooleanBuffer, Buffer, NullBuffer};
use arrow_data::ArrayData;
use arrow_schema::{DataType, Field, Fields, Schema};
use parquet::{
    arrow::{ArrowWriter, arrow_writer::compute_leaves},
    basic::{BrotliLevel, Compression, GzipLevel, ZstdLevel},
    file::{
        metadata::KeyValue,
        properties::{EnabledStatistics, WriterProperties},
    },
};
use std::{collections::HashMap, ops::Range, sync::Arc};

/// `parquet_write(write, columns, rows, metadata, codec, level, row_group_rows)`.
pub(crate) fn write(arguments: &Object) -> Result<Object> {
    let [write, columns, rows, metadata, codec, level, group_rows] = arguments.unpack()?;
    let columns = columns.items()?;
    let fields = fields_of(&columns)?;
    let mut pairs = Vec::new();
    for pair in metadata.items()? {
        let [key, value] = pair.unpack()?;
        pairs.push((key.to_text()?.to_owned(), value.to_text()?.to_owned()));
    }
    let stored = pairs.iter().map(|(key, value)| KeyValue::new(key.clone(), value.clone()));
    let compression = compression(codec.to_text()?, level.optional()?)?;
    let properties = WriterProperties::builder()
        .set_compression(compression)
        .set_statistics_enabled(EnabledStatistics::Chunk)
        .set_key_value_metadata(Some(stored.collect()))
        .build();
    // pyarrow takes the metadata from the Arrow schema, and other readers from the footer.
    let schema = Schema::new_with_metadata(fields.clone(), HashMap::from_iter(pairs));
    let (mut file, factory) = ArrowWriter::try_new(Sink(write), schema.into(), Some(properties))?
        .into_serialized_writer()?;
    let leaves = file.schema_descr().columns().to_vec();

    let rows: usize = rows.to_integer()?;
    let group_rows = group_rows.to_integer::<usize>()?.max(1);
    for (number, start) in (0..rows).step_by(group_rows).enumerate() {
        let range = start..rows.min(start.saturating_add(group_rows));
        let mut writers = factory.create_column_writers(number)?.into_iter().zip(&leaves);
        let mut next_writer = || writers.next().ok_or("the schema has too few columns");
        let mut group = file.next_row_group()?;
        for (column, field) in columns.iter().zip(&fields) {
            let array = make_array(import(column, field.data_type(), range.clone())?);
            if let DataType::Dictionary(..) = field.data_type() {
                let (bytes, chunk) = categories::encode(&array, next_writer()?.1, compression)?;
                group.append_column(&bytes, chunk)?;
                continue;
            }
            for leaf in compute_leaves(field, &array)? {
                let (mut writer, _) = next_writer()?;
                writer.write(&leaf)?;
                writer.close()?.append_to_row_group(&mut group)?;
            }
        }
        group.close()?;
    }
    file.close()?;
    Object::none()
}

/// The default levels are those of pyarrow.
fn compression(codec: &str, level: Option<Object>) -> Result<Compression> {
    let level: Option<i32> = level.map(|level| level.to_integer()).transpose()?;
    Ok(match codec {
        "none" | "uncompressed" => Compression::UNCOMPRESSED,
        "snappy" => Compression::SNAPPY,
        "lz4" | "lz4_raw" => Compression::LZ4_RAW,
        "gzip" => Compression::GZIP(GzipLevel::try_new(level.unwrap_or(9).try_into()?)?),
        "brotli" => Compression::BROTLI(BrotliLevel::try_new(level.unwrap_or(8).try_into()?)?),
        "zstd" => Compression::ZSTD(ZstdLevel::try_new(level.unwrap_or(1))?),
        _ => Err(format!(
            "the compression '{codec}' is not supported; use snappy, zstd, gzip, brotli, lz4 or None"
        ))?,
    })
}

fn fields_of(columns: &[Object]) -> Result<Fields> {
    columns.iter().map(field_of).collect()
}

fn field_of(column: &Object) -> Result<Field> {
    let children = fields_of(&column.attribute(c"children")?.items()?)?;
    let text = |name| Result::Ok(column.attribute(name)?.to_text()?.to_owned());
    let kind = text(c"kind")?;
    let data_type = match (kind.as_str(), children.first()) {
        ("Struct", _) => DataType::Struct(children),
        ("List", Some(item)) => DataType::List(Arc::clone(item)),
        ("Dictionary" | "Dictionary(ordered)", Some(values)) => {
            DataType::Dictionary(DataType::Int32.into(), values.data_type().clone().into())
        }
        _ => kind.parse()?,
    };
    let mut metadata = HashMap::new();
    let extension = text(c"extension")?;
    if !extension.is_empty() {
        metadata.insert("ARROW:extension:name".to_owned(), extension);
        metadata.insert("ARROW:extension:metadata".to_owned(), text(c"parameters")?);
    }
    let field = Field::new(text(c"name")?, data_type, true).with_metadata(metadata);
    Ok(field.with_dict_is_ordered(kind == "Dictionary(ordered)"))
}

/// Copies some rows of a column.
fn import(column: &Object, data_type: &DataType, rows: Range<usize>) -> Result<ArrayData> {
    let values = column.attribute(c"values")?;
    let children = column.attribute(c"children")?;
    let bits = |flags: &Object| {
        flags.with_bytes(|bytes| {
            let bytes = &bytes[rows.clone()];
            Ok(BooleanBuffer::collect_bool(bytes.len(), |row| bytes[row] != 0))
        })
    };
    let fixed = |width: usize| {
        values.with_bytes(|bytes| Ok(Buffer::from(&bytes[rows.start * width..rows.end * width])))
    };
    let valid = column.attribute(c"valid")?.optional()?.as_ref().map(bits).transpose()?;
    let nulls = valid.map(NullBuffer::new);
    let builder = ArrayData::builder(data_type.clone()).len(rows.len());
    let builder = match data_type {
        DataType::Null => return Ok(builder.build()?),
        DataType::Boolean => builder.add_buffer(bits(&values)?.into_inner()),
        DataType::Utf8 | DataType::Binary => {
            let mut offsets = vec![0];
            let mut content = Vec::new();
            for row in rows.clone() {
                if nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row - rows.start)) {
                    let item = values.item(row)?;
                    match data_type {
                        DataType::Utf8 => content.extend(item.to_text()?.as_bytes()),
                        _ => content.extend(item.with_bytes(|bytes| Ok(bytes.to_vec()))?),
                    }
                }
                offsets.push(i32::try_from(content.len())?);
            }
            builder.add_buffer(Buffer::from_vec(offsets)).add_buffer(Buffer::from_vec(content))
        }
        DataType::List(item) => {
            let ends = fixed(size_of::<i32>())?;
            let ends = ends.typed_data::<i32>();
            let first: i32 = match rows.start {
                0 => 0,
                start => values.item(start - 1)?.to_integer()?,
            };
            let items = first.try_into()?..(*ends.last().unwrap_or(&first)).try_into()?;
            let offsets = [first].iter().chain(ends).map(|end| end - first).collect();
            let items = import(&children.item(0)?, item.data_type(), items)?;
            builder.add_buffer(offsets).add_child_data(items)
        }
        DataType::Struct(fields) => {
            let members = fields.iter().zip(children.items()?);
            let members =
                members.map(|(field, child)| import(&child, field.data_type(), rows.clone()));
            builder.child_data(members.collect::<Result<_>>()?)
        }
        DataType::Dictionary(_, value_type) => {
            let categories = children.item(0)?;
            let count = categories.attribute(c"length")?.to_integer()?;
            let categories = import(&categories, value_type, 0..count)?;
            builder.add_buffer(fixed(size_of::<i32>())?).add_child_data(categories)
        }
        other => {
            let width = other.primitive_width().ok_or(format!("{other} is not supported"))?;
            builder.add_buffer(fixed(width)?)
        }
    };
    Ok(builder.nulls(nulls).build()?)
}
