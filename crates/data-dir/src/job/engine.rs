//! Chooses the engine of an order: the oldest that gives the program all that it uses.

use super::interpreter;
use api::Status;
use identity::Digest;
use objects::Cid;
use offline::{
    Exit, Failure,
    content::{Content, open_file},
};
use protocol::KERNEL_MODULE;
use std::io::{self, Read as _};

/// Only a module's types come before its imports, so these are within its first bytes.
pub const HEAD_BYTES: usize = 1 << 20;
const IMPORT_SECTION: u8 = 2;

/// What a program needs of its engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EngineNeed {
    #[default]
    Plain,
    /// The program is faster with the kernels, and runs without them, too.
    PrefersKernels,
    Kernels,
    /// The program is an interpreter whose scripts should see only their author's files. It runs
    /// in the earlier engines, too.
    PrefersScriptEngine {
        prefers_kernels: bool,
    },
    /// Whatever the program had in an order with this engine.
    AsBefore(Digest),
}

impl EngineNeed {
    /// The need of a program that begins with `head`.
    pub fn of(program: Cid, head: &[u8]) -> Self {
        let name = KERNEL_MODULE.as_bytes();
        let prefers_kernels = interpreter::prefers_kernels(program);
        if interpreter::prefers_script_engine(program) {
            Self::PrefersScriptEngine { prefers_kernels }
        } else if prefers_kernels {
            Self::PrefersKernels
        } else if imports(head).is_some_and(|all| all.windows(name.len()).any(|text| text == name))
        {
            Self::Kernels
        } else {
            Self::Plain
        }
    }

    #[doc(hidden)]
    pub fn of_content(program: Cid, content: &Content) -> io::Result<Self> {
        let mut head = Vec::new();
        match content {
            Content::Bytes(bytes) => return Ok(Self::of(program, bytes)),
            Content::Stored(_) => return Err(io::ErrorKind::Unsupported.into()),
            Content::File(path) => {
                open_file(path)?.take(HEAD_BYTES as u64).read_to_end(&mut head)?
            }
        };
        Ok(Self::of(program, &head))
    }

    /// The fingerprint for an order at the node with this status.
    ///
    /// # Errors
    /// If that node is too old for the program.
    pub fn choose(self, home: &Status) -> Result<Digest, Failure> {
        if let Some(engine) = home.script_engine.filter(|_| self.gets_script_engine(home)) {
            return Ok(engine.fingerprint);
        }
        match (self, home.kernel_engine) {
            // If others lack the engine, the node refuses the order and names them.
            (Self::Kernels, Some(engine)) => Ok(engine.fingerprint),
            (Self::Kernels, None) => {
                Err(Failure::new(Exit::Refused, "your node is too old for models and kernels")
                    .next("stop it with 'polity down', and start it with this version"))
            }
            (
                Self::PrefersKernels | Self::PrefersScriptEngine { prefers_kernels: true },
                Some(engine),
            ) if engine.ready => Ok(engine.fingerprint),
            (Self::AsBefore(before), Some(engine)) if before == engine.fingerprint => Ok(before),
            _ => Ok(home.fingerprint),
        }
    }

    /// Whether [`Self::choose`] gives the engine for scripts.
    pub fn gets_script_engine(self, home: &Status) -> bool {
        home.script_engine.is_some_and(|engine| match self {
            Self::PrefersScriptEngine { .. } => engine.ready,
            Self::AsBefore(before) => before == engine.fingerprint,
            _ => false,
        })
    }
}

/// The import section of a WebAssembly module.
fn imports(module: &[u8]) -> Option<&[u8]> {
    let mut rest = module.strip_prefix(b"\0asm\x01\0\0\0")?;
    loop {
        let id = *rest.split_off_first()?;
        // Protobuf's varints are WebAssembly's unsigned LEB128.
        let size_bytes = prost::decode_length_delimiter(&mut rest).ok()?;
        let section = rest.split_off(..size_bytes)?;
        if id == IMPORT_SECTION {
            return Some(section);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;

    #[test]
    fn the_last_released_interpreter_keeps_its_engine() {
        let program = interpreter::EARLIER_PYTHONS[0].0.cid.parse().unwrap();
        let expected = EngineNeed::PrefersScriptEngine { prefers_kernels: true };
        assert_eq!(EngineNeed::of(program, &[]), expected);
    }

    #[test]
    fn only_an_import_of_the_kernels_needs_them() {
        let need = |section: u8, cut: usize| {
            let start = b"\0asm\x01\0\0\0\x01\x81\x00\x00";
            let module = [start, &[section, 16, 1, 14][..], b"polity_kernels"].concat();
            EngineNeed::of(Cid::of(Codec::Raw, &module), &module[..module.len() - cut])
        };
        assert_eq!(need(IMPORT_SECTION, 0), EngineNeed::Kernels);
        assert_eq!(need(11, 0), EngineNeed::Plain, "the name in the data is not an import");
        assert!((1..30).all(|cut| need(IMPORT_SECTION, cut) == EngineNeed::Plain));
    }
}
