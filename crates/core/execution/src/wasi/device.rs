//! The files under `/dev`, whose content the engine provides.

/// A file that many programs and libraries expect to find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Device {
    /// Reads as empty, and discards writes.
    Null,
    /// The random bytes that `random_get` gives, too. It discards writes.
    Random,
    Stdin,
    Stdout,
    Stderr,
    /// A device file of the machine, by its position among those of the request.
    Host(usize),
}

/// The directory of the devices, below the root.
pub(crate) const DIRECTORY: &str = "dev";

/// All devices by name.
pub(crate) const DEVICES: [(&str, Device); 6] = [
    ("null", Device::Null),
    ("random", Device::Random),
    ("stderr", Device::Stderr),
    ("stdin", Device::Stdin),
    ("stdout", Device::Stdout),
    ("urandom", Device::Random),
];
