//! Forms of bytes and text that several topics share.

pub(crate) mod checksummed_file;
pub mod json_object;
pub(crate) mod long_lists;
pub mod merkle;
pub mod pairs;
pub(crate) mod printable;

/// For `#[serde(skip_serializing_if = "is_default")]`.
pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Implements `#[serde(try_from = "String", into = "String")]` with `FromStr` and `Display`.
macro_rules! as_text {
    ($($name:ident),*) => {$(
        impl TryFrom<String> for $name {
            type Error = <Self as std::str::FromStr>::Err;

            fn try_from(text: String) -> Result<Self, Self::Error> {
                text.parse()
            }
        }

        impl From<$name> for String {
            fn from(value: $name) -> Self {
                value.to_string()
            }
        }
    )*};
}

pub(crate) use as_text;
