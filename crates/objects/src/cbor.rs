//! Finds the links in foreign DAG-CBOR without building the value.
//!
//! Source: RFC 8949, and the DAG-CBOR specification of IPLD: definite lengths, keys that are text,
//! no tag but 42, one value. The scan accepts numbers of any width and keys in any order, because
//! the CID covers the bytes as they are.

use crate::LinkCid;

/// The deepest nesting of values that is read.
pub(crate) const MAX_NESTING: usize = 256;

const UNSIGNED: u8 = 0;
const NEGATIVE: u8 = 1;
const BYTES: u8 = 2;
const TEXT: u8 = 3;
const LIST: u8 = 4;
const MAP: u8 = 5;
const TAG: u8 = 6;

/// Why the bytes are not DAG-CBOR.
pub(crate) type ScanError = &'static str;

/// Where a path leads inside a value.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// To a link, after this number of segments.
    Link(LinkCid, usize),
    /// To a value inside the block, which has no CID, after all segments.
    InsideValue,
    /// To nothing: the segment with this index does not exist.
    Missing(usize),
}

/// A position in a DAG-CBOR value, which moves forward.
#[derive(Clone)]
pub(crate) struct Cursor<'a>(&'a [u8]);

impl<'a> Cursor<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    /// Ends the scan, and checks that no bytes follow.
    pub(crate) fn finish(self) -> Result<(), ScanError> {
        if self.0.is_empty() { Ok(()) } else { Err("something follows its end") }
    }

    fn take(&mut self, length: u64) -> Result<&'a [u8], ScanError> {
        let length = usize::try_from(length).map_err(|_| "a length that is too large")?;
        let (taken, rest) = self.0.split_at_checked(length).ok_or("it ends too early")?;
        self.0 = rest;
        Ok(taken)
    }

    /// Major type, low bits and argument of the next head.
    fn head(&mut self) -> Result<(u8, u8, u64), ScanError> {
        let first = self.take(1)?[0];
        let (major, low) = (first >> 5, first & 31);
        let argument = match low {
            0..24 => low.into(),
            24..28 => {
                let wide = self.take(1 << (low - 24))?;
                wide.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
            }
            _ => return Err("an indefinite length"),
        };
        Ok((major, low, argument))
    }

    fn text(&mut self) -> Result<&'a str, ScanError> {
        match self.head()? {
            (TEXT, _, length) => Ok(as_text(self.take(length)?)?),
            _ => Err("a key that is not text"),
        }
    }

    /// Reads the CID after the head of tag 42.
    fn link(&mut self) -> Result<LinkCid, ScanError> {
        let (BYTES, _, length) = self.head()? else { return Err("a link that is not bytes") };
        let bytes = self.take(length)?;
        let bytes = bytes.strip_prefix(&[0]).ok_or("a link without its zero")?;
        match LinkCid::read(bytes) {
            Ok((cid, [])) => Ok(cid),
            Ok(_) => Err("a link with trailing bytes"),
            Err(_) => Err("a link that is not a CID"),
        }
    }

    /// Reads the head of a map, and returns its number of pairs.
    pub(crate) fn map(&mut self) -> Result<u64, ScanError> {
        match self.head()? {
            (MAP, _, pairs) => Ok(pairs),
            _ => Err("it is not a map"),
        }
    }

    /// A key of a map.
    pub(crate) fn key(&mut self) -> Result<&'a str, ScanError> {
        self.text()
    }

    /// A number that is not negative.
    pub(crate) fn number(&mut self) -> Result<u64, ScanError> {
        match self.head()? {
            (UNSIGNED, _, number) => Ok(number),
            _ => Err("it is not a number"),
        }
    }

    pub(crate) fn list_of_links(&mut self) -> Result<Vec<LinkCid>, ScanError> {
        let (LIST, _, items) = self.head()? else { return Err("it is not a list") };
        let mut links = Vec::new();
        for _ in 0..items {
            if self.head()? != (TAG, 24, 42) {
                return Err("it is not a link");
            }
            links.push(self.link()?);
        }
        Ok(links)
    }

    /// Skips a value without reading its links.
    pub(crate) fn skip(&mut self) -> Result<(), ScanError> {
        self.scan(|bytes| bytes.skip_link())
    }

    /// Skips a value, and passes every link in it to `found`, in order.
    pub(crate) fn links(&mut self, mut found: impl FnMut(LinkCid)) -> Result<(), ScanError> {
        self.scan(|bytes| bytes.link().map(&mut found))
    }

    fn skip_link(&mut self) -> Result<(), ScanError> {
        let (BYTES, _, length) = self.head()? else { return Err("a link that is not bytes") };
        self.take(length).map(drop)
    }

    /// Skips one value; `on_link` reads the bytes after each tag 42.
    fn scan(
        &mut self,
        mut on_link: impl FnMut(&mut Self) -> Result<(), ScanError>,
    ) -> Result<(), ScanError> {
        // For each open level the number of values that are still to come, and whether each has a
        // key.
        let mut open: Vec<(u64, bool)> = vec![(1, false)];
        while let Some((left, keyed)) = open.last_mut() {
            if *left == 0 {
                open.pop();
                continue;
            }
            *left -= 1;
            if *keyed {
                self.text()?;
            }
            match self.head()? {
                (UNSIGNED | NEGATIVE, ..) => {}
                (BYTES, _, length) => drop(self.take(length)?),
                (TEXT, _, length) => drop(as_text(self.take(length)?)?),
                (kind @ (LIST | MAP), _, items) if open.len() <= MAX_NESTING => {
                    open.push((items, kind == MAP));
                }
                (LIST | MAP, ..) => return Err("values are nested too deeply"),
                (TAG, _, 42) => on_link(self)?,
                (TAG, ..) => return Err("a tag other than that of links"),
                // False, true, null, and floating-point numbers.
                (_, 20..=22 | 25..=27, _) => {}
                _ => return Err("a simple value that is not used"),
            }
        }
        Ok(())
    }

    /// Follows a path of map keys and list positions from here.
    pub(crate) fn find<S: AsRef<str>>(mut self, path: &[S]) -> Result<Found, ScanError> {
        for (number, segment) in path.iter().enumerate() {
            let segment = segment.as_ref();
            let here = match self.head()? {
                (MAP, _, pairs) => self.enter_map(pairs, segment)?,
                (LIST, _, items) => self.enter_list(items, segment)?,
                (TAG, _, 42) => return Ok(Found::Link(self.link()?, number)),
                _ => false,
            };
            if !here {
                return Ok(Found::Missing(number));
            }
        }
        match self.head()? {
            (TAG, _, 42) => Ok(Found::Link(self.link()?, path.len())),
            _ => Ok(Found::InsideValue),
        }
    }

    fn enter_map(&mut self, pairs: u64, name: &str) -> Result<bool, ScanError> {
        for _ in 0..pairs {
            if self.text()? == name {
                return Ok(true);
            }
            self.skip()?;
        }
        Ok(false)
    }

    fn enter_list(&mut self, items: u64, name: &str) -> Result<bool, ScanError> {
        let Some(position) = name.parse::<u64>().ok().filter(|position| *position < items) else {
            return Ok(false);
        };
        for _ in 0..position {
            self.skip()?;
        }
        Ok(true)
    }
}

fn as_text(bytes: &[u8]) -> Result<&str, &'static str> {
    std::str::from_utf8(bytes).map_err(|_| "a text that is not UTF-8")
}

#[cfg(test)]
#[path = "tests/cbor.rs"]
mod tests;
