//! Writes a value as DAG-CBOR in one pass.
//!
//! The output equals that of `serde_ipld_dagcbor`, byte for byte. That crate buffers every entry of
//! every map, which is slow for nested structs: a busy node spent a fifth of its time on it
//! (decision 20). This writer appends entries directly to the output. It sorts them afterwards if
//! the fields were not declared in canonical order.

use serde::ser::{
    Error as _, Serialize, SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant,
    SerializeTuple, SerializeTupleStruct, SerializeTupleVariant, Serializer,
};
use std::{
    cell::Cell,
    cmp::Ordering,
    fmt::{self, Display},
};

/// How the crate `cid` marks the bytes of a CID.
const LINK: &str = "$__private__serde__identifier__for__cid";

/// Major types of CBOR (RFC 8949, 3.1).
mod major {
    pub(super) const UNSIGNED: u8 = 0;
    pub(super) const NEGATIVE: u8 = 1;
    pub(super) const BYTES: u8 = 2;
    pub(super) const TEXT: u8 = 3;
    pub(super) const ARRAY: u8 = 4;
    pub(super) const MAP: u8 = 5;
    pub(super) const TAG: u8 = 6;
}

const FALSE: u8 = 0xf4;
const TRUE: u8 = 0xf5;
const NULL: u8 = 0xf6;
/// The tag of a link (DAG-CBOR, "Links").
const CID_TAG: u64 = 42;

/// Why a value has no canonical form.
#[derive(Debug)]
pub(super) struct EncodeError(String);

impl Display for EncodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for EncodeError {}

impl serde::ser::Error for EncodeError {
    fn custom<T: Display>(message: T) -> Self {
        Self(message.to_string())
    }
}

type EncodeResult = Result<(), EncodeError>;

/// A thread keeps the buffers of a value up to this size for the next one.
const KEPT_BYTES: usize = 16 << 10;

thread_local! {
    /// Most values are small, and growing new buffers would take as long as writing them.
    static IDLE_WRITER: Cell<Writer> = Cell::default();
}

/// The bytes of a value. `size_bytes` is their expected length.
pub(super) fn to_vec<T: Serialize>(value: &T, size_bytes: usize) -> Result<Vec<u8>, EncodeError> {
    let mut writer = Writer::begin(size_bytes);
    value.serialize(&mut writer)?;
    Ok(writer.finish())
}

/// An entry of a map that is being written.
#[derive(Clone, Copy)]
struct Entry {
    /// The first eight bytes of the encoded key, which decide most comparisons.
    prefix: u64,
    start: usize,
    /// Where its key ends and its value starts.
    key_end: usize,
    end: usize,
}

impl Entry {
    /// The head grows with the length of the text. So a comparison of the bytes gives the order of
    /// DAG-CBOR: by length, then by content.
    fn compare_keys(&self, other: &Self, out: &[u8]) -> Ordering {
        match self.prefix == other.prefix {
            true => out[self.start..self.key_end].cmp(&out[other.start..other.key_end]),
            false => self.prefix.cmp(&other.prefix),
        }
    }
}

#[derive(Default)]
struct Writer {
    out: Vec<u8>,
    /// Entries of all maps that are open, the innermost last.
    entries: Vec<Entry>,
    /// A buffer for sorting entries.
    scratch: Vec<u8>,
    /// Whether the bytes that come next are those of a CID.
    link: bool,
}

impl Writer {
    fn begin(size_bytes: usize) -> Self {
        let mut writer = IDLE_WRITER.try_with(Cell::take).unwrap_or_default();
        // `end_key` pads a key for a moment.
        writer.out.reserve(size_bytes + 8);
        writer
    }

    fn finish(mut self) -> Vec<u8> {
        if self.out.capacity() > KEPT_BYTES {
            return self.out;
        }
        let bytes = self.out.clone();
        self.out.clear();
        let _thread_is_ending = IDLE_WRITER.try_with(|idle| idle.set(self));
        bytes
    }

    /// Writes a major type and its argument, in the shortest form.
    fn head(&mut self, major: u8, argument: u64) {
        let major = major << 5;
        let [.., b3, b2, b1, b0] = argument.to_be_bytes();
        match argument {
            0..=23 => self.out.push(major | b0),
            24..=0xff => self.out.extend([major | 24, b0]),
            0x100..=0xffff => self.out.extend([major | 25, b1, b0]),
            0x1_0000..=0xffff_ffff => self.out.extend([major | 26, b3, b2, b1, b0]),
            _ => {
                self.out.push(major | 27);
                self.out.extend(argument.to_be_bytes());
            }
        }
    }

    fn text(&mut self, text: &str) {
        self.head(major::TEXT, text.len() as u64);
        self.out.extend_from_slice(text.as_bytes());
    }

    fn signed(&mut self, number: i64) {
        match u64::try_from(number) {
            Ok(number) => self.head(major::UNSIGNED, number),
            Err(_) => self.head(major::NEGATIVE, !number as u64),
        }
    }

    /// Begins a variant with content, which is a map with one entry.
    fn variant(&mut self, name: &str) {
        self.head(major::MAP, 1);
        self.text(name);
    }

    fn list(&mut self, len: Option<usize>) -> ListWriter<'_> {
        let start = self.out.len();
        if let Some(len) = len {
            self.head(major::ARRAY, len as u64);
        }
        ListWriter { writer: self, start, declared: len, count: 0 }
    }

    fn map(&mut self, len: Option<usize>) -> MapWriter<'_> {
        let start = self.out.len();
        if let Some(len) = len {
            self.head(major::MAP, len as u64);
        }
        MapWriter { base: self.entries.len(), writer: self, start, declared: len, sorted: true }
    }

    /// Inserts a head before the bytes since `start`. If the head was already written, checks its
    /// count.
    fn close(
        &mut self,
        major: u8,
        start: usize,
        declared: Option<usize>,
        count: usize,
    ) -> EncodeResult {
        match declared {
            Some(declared) if declared == count => Ok(()),
            Some(declared) => {
                Err(EncodeError(format!("{count} entries where {declared} were declared")))
            }
            None => {
                let end = self.out.len();
                self.head(major, count as u64);
                let head = self.out.len() - end;
                self.out[start..].rotate_right(head);
                Ok(())
            }
        }
    }

    /// Sorts the entries of the innermost map.
    fn sort(&mut self, base: usize) {
        let (out, scratch) = (&mut self.out, &mut self.scratch);
        let entries = &mut self.entries[base..];
        let Some(start) = entries.first().map(|entry| entry.start) else { return };
        entries.sort_unstable_by(|one, other| one.compare_keys(other, out));
        scratch.clear();
        scratch.extend_from_slice(&out[start..]);
        out.truncate(start);
        for Entry { start: from, end, .. } in entries {
            out.extend_from_slice(&scratch[*from - start..*end - start]);
        }
    }
}

/// A list that is being written.
struct ListWriter<'a> {
    writer: &'a mut Writer,
    start: usize,
    declared: Option<usize>,
    count: usize,
}

impl ListWriter<'_> {
    fn element<T: Serialize + ?Sized>(&mut self, value: &T) -> EncodeResult {
        self.count += 1;
        value.serialize(&mut *self.writer)
    }

    fn close(self) -> EncodeResult {
        self.writer.close(major::ARRAY, self.start, self.declared, self.count)
    }
}

/// A map that is being written.
struct MapWriter<'a> {
    writer: &'a mut Writer,
    start: usize,
    declared: Option<usize>,
    /// Index of its first entry in [`Writer::entries`].
    base: usize,
    sorted: bool,
}

impl MapWriter<'_> {
    fn key<T: Serialize + ?Sized>(&mut self, key: &T) -> EncodeResult {
        let start = self.writer.out.len();
        key.serialize(&mut *self.writer)?;
        if self.writer.out.get(start).is_none_or(|byte| byte >> 5 != major::TEXT) {
            return Err(EncodeError("a key that is not text".into()));
        }
        self.end_key(start);
        Ok(())
    }

    fn field_name(&mut self, name: &str) {
        let start = self.writer.out.len();
        self.writer.text(name);
        self.end_key(start);
    }

    fn end_key(&mut self, start: usize) {
        let Writer { out, entries, .. } = &mut *self.writer;
        let key_end = out.len();
        out.extend_from_slice(&[0; 8]);
        let prefix = u64::from_be_bytes(*out[start..].first_chunk().expect("it was padded"));
        out.truncate(key_end);
        let entry = Entry { prefix, start, key_end, end: key_end };
        if let Some(before) = entries[self.base..].last() {
            self.sorted &= before.compare_keys(&entry, out).is_lt();
        }
        entries.push(entry);
    }

    fn value<T: Serialize + ?Sized>(&mut self, value: &T) -> EncodeResult {
        value.serialize(&mut *self.writer)?;
        let end = self.writer.out.len();
        match self.writer.entries[self.base..].last_mut() {
            Some(entry) => entry.end = end,
            None => return Err(EncodeError("a value without a key".into())),
        }
        Ok(())
    }

    fn close(self) -> EncodeResult {
        let Self { writer, start, declared, base, sorted } = self;
        if !sorted {
            writer.sort(base);
        }
        let count = writer.entries.len() - base;
        writer.entries.truncate(base);
        writer.close(major::MAP, start, declared, count)
    }
}

impl SerializeSeq for ListWriter<'_> {
    type Ok = ();
    type Error = EncodeError;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> EncodeResult {
        self.element(value)
    }

    fn end(self) -> EncodeResult {
        self.close()
    }
}

impl SerializeTuple for ListWriter<'_> {
    type Ok = ();
    type Error = EncodeError;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> EncodeResult {
        self.element(value)
    }

    fn end(self) -> EncodeResult {
        self.close()
    }
}

impl SerializeTupleStruct for ListWriter<'_> {
    type Ok = ();
    type Error = EncodeError;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, value: &T) -> EncodeResult {
        self.element(value)
    }

    fn end(self) -> EncodeResult {
        self.close()
    }
}

impl SerializeTupleVariant for ListWriter<'_> {
    type Ok = ();
    type Error = EncodeError;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, value: &T) -> EncodeResult {
        self.element(value)
    }

    fn end(self) -> EncodeResult {
        self.close()
    }
}

impl SerializeMap for MapWriter<'_> {
    type Ok = ();
    type Error = EncodeError;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> EncodeResult {
        self.key(key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> EncodeResult {
        self.value(value)
    }

    fn end(self) -> EncodeResult {
        self.close()
    }
}

impl SerializeStruct for MapWriter<'_> {
    type Ok = ();
    type Error = EncodeError;

    fn serialize_field<T: Serialize + ?Sized>(
        &mut self,
        name: &'static str,
        value: &T,
    ) -> EncodeResult {
        self.field_name(name);
        self.value(value)
    }

    fn end(self) -> EncodeResult {
        self.close()
    }
}

impl SerializeStructVariant for MapWriter<'_> {
    type Ok = ();
    type Error = EncodeError;

    fn serialize_field<T: Serialize + ?Sized>(
        &mut self,
        name: &'static str,
        value: &T,
    ) -> EncodeResult {
        self.field_name(name);
        self.value(value)
    }

    fn end(self) -> EncodeResult {
        self.close()
    }
}

impl<'a> Serializer for &'a mut Writer {
    type Ok = ();
    type Error = EncodeError;
    type SerializeSeq = ListWriter<'a>;
    type SerializeTuple = ListWriter<'a>;
    type SerializeTupleStruct = ListWriter<'a>;
    type SerializeTupleVariant = ListWriter<'a>;
    type SerializeMap = MapWriter<'a>;
    type SerializeStruct = MapWriter<'a>;
    type SerializeStructVariant = MapWriter<'a>;

    fn is_human_readable(&self) -> bool {
        false
    }

    fn serialize_bool(self, value: bool) -> EncodeResult {
        self.out.push(if value { TRUE } else { FALSE });
        Ok(())
    }

    fn serialize_i8(self, value: i8) -> EncodeResult {
        self.serialize_i64(value.into())
    }

    fn serialize_i16(self, value: i16) -> EncodeResult {
        self.serialize_i64(value.into())
    }

    fn serialize_i32(self, value: i32) -> EncodeResult {
        self.serialize_i64(value.into())
    }

    fn serialize_i64(self, value: i64) -> EncodeResult {
        self.signed(value);
        Ok(())
    }

    fn serialize_u8(self, value: u8) -> EncodeResult {
        self.serialize_u64(value.into())
    }

    fn serialize_u16(self, value: u16) -> EncodeResult {
        self.serialize_u64(value.into())
    }

    fn serialize_u32(self, value: u32) -> EncodeResult {
        self.serialize_u64(value.into())
    }

    fn serialize_u64(self, value: u64) -> EncodeResult {
        self.head(major::UNSIGNED, value);
        Ok(())
    }

    fn serialize_f32(self, value: f32) -> EncodeResult {
        self.serialize_f64(value.into())
    }

    /// No value that is signed or agreed on contains a float.
    fn serialize_f64(self, _: f64) -> EncodeResult {
        Err(EncodeError("a floating-point number".into()))
    }

    fn serialize_char(self, value: char) -> EncodeResult {
        self.serialize_str(value.encode_utf8(&mut [0; 4]))
    }

    fn serialize_str(self, value: &str) -> EncodeResult {
        self.text(value);
        Ok(())
    }

    fn serialize_bytes(self, value: &[u8]) -> EncodeResult {
        if std::mem::take(&mut self.link) {
            // A link is a CID with a zero before it, for historical reasons.
            self.head(major::TAG, CID_TAG);
            self.head(major::BYTES, value.len() as u64 + 1);
            self.out.push(0);
        } else {
            self.head(major::BYTES, value.len() as u64);
        }
        self.out.extend_from_slice(value);
        Ok(())
    }

    fn serialize_none(self) -> EncodeResult {
        self.serialize_unit()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> EncodeResult {
        value.serialize(self)
    }

    fn serialize_unit(self) -> EncodeResult {
        self.out.push(NULL);
        Ok(())
    }

    fn serialize_unit_struct(self, _: &'static str) -> EncodeResult {
        self.serialize_unit()
    }

    fn serialize_unit_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
    ) -> EncodeResult {
        self.serialize_str(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        value: &T,
    ) -> EncodeResult {
        if name != LINK {
            return value.serialize(self);
        }
        self.link = true;
        value.serialize(&mut *self)?;
        if self.link { Err(EncodeError::custom("a link that is not bytes")) } else { Ok(()) }
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> EncodeResult {
        self.variant(variant);
        value.serialize(self)
    }

    fn serialize_seq(self, len: Option<usize>) -> Result<ListWriter<'a>, EncodeError> {
        Ok(self.list(len))
    }

    fn serialize_tuple(self, len: usize) -> Result<ListWriter<'a>, EncodeError> {
        Ok(self.list(Some(len)))
    }

    fn serialize_tuple_struct(
        self,
        _: &'static str,
        len: usize,
    ) -> Result<ListWriter<'a>, EncodeError> {
        Ok(self.list(Some(len)))
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        len: usize,
    ) -> Result<ListWriter<'a>, EncodeError> {
        self.variant(variant);
        Ok(self.list(Some(len)))
    }

    fn serialize_map(self, len: Option<usize>) -> Result<MapWriter<'a>, EncodeError> {
        Ok(self.map(len))
    }

    fn serialize_struct(self, _: &'static str, len: usize) -> Result<MapWriter<'a>, EncodeError> {
        Ok(self.map(Some(len)))
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        len: usize,
    ) -> Result<MapWriter<'a>, EncodeError> {
        self.variant(variant);
        Ok(self.map(Some(len)))
    }
}
