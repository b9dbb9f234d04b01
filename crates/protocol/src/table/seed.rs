//! The seeds of the tasks' random numbers.

use super::{Input, TaskSpec, TaskTable};
use identity::{Digest, Hasher, canonical};
use std::sync::OnceLock;

/// The bits that turn the CBOR of a number into the head of an array of that length.
const ARRAY: u8 = 0x80;

/// The common inputs as seeds hash them. It is derived, so it never makes two tables differ.
#[derive(Clone, Debug, Default)]
pub(super) struct EncodedInputs(OnceLock<Vec<u8>>);

impl PartialEq for EncodedInputs {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for EncodedInputs {}

impl TaskTable {
    /// The seed of a task's random numbers. It depends on the job's seed and on everything that the
    /// program is given. So the same case gives the same result at every index of every sweep.
    /// [`super::Common::places`] does not count, so a command has the same seeds in every engine.
    pub fn seed_of(&self, seed: &Digest, task: &TaskSpec) -> Digest {
        match task.inputs.strip_suffix(self.common.inputs.as_slice()) {
            Some(own) => self.seed_with(seed, task, own, true),
            None => self.seed_with(seed, task, &task.inputs, false),
        }
    }

    /// As [`Self::seed_of`], for a task from [`Self::row_of`].
    pub fn seed_of_row(&self, seed: &Digest, row: &TaskSpec) -> Digest {
        self.seed_with(seed, row, &row.inputs, true)
    }

    /// Hashes the canonical bytes of `(arguments, environment, [(name, CID)], stdin)`.
    fn seed_with(&self, seed: &Digest, task: &TaskSpec, own: &[Input], has_common: bool) -> Digest {
        let inputs = &self.common.inputs;
        let encoded = self.encoded_inputs.0.get_or_init(|| encode_items(inputs));
        let (count, common) = if has_common { (inputs.len(), &encoded[..]) } else { (0, &[][..]) };
        let mut head = canonical::encode(&((own.len() + count) as u64));
        head[0] |= ARRAY;
        let parts: [&[u8]; 7] = [
            &[ARRAY | 4],
            &canonical::encode(&self.args_of(task)),
            &canonical::encode(&self.env_of(task)),
            &head,
            &encode_items(own),
            common,
            &canonical::encode(&task.stdin),
        ];
        let mut hasher = Hasher::new("polity task seed");
        hasher.part(seed.as_bytes());
        hasher.begin_part(parts.iter().map(|part| part.len() as u64).sum());
        parts.iter().for_each(|part| hasher.extend_part(part));
        hasher.finish()
    }
}

fn encode_items(inputs: &[Input]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for input in inputs {
        bytes.extend(canonical::encode(&(&input.name, &input.cid)));
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};

    #[test]
    fn a_seed_hashes_the_canonical_bytes_of_any_number_of_inputs() {
        let cid = Cid::of(Codec::Raw, b"1");
        let input = |number: u32| Input { name: number.to_string(), cid, size_bytes: 1 };
        let params = vec![("x".into(), "1".into())];
        let row = TaskSpec { name: "a".into(), inputs: vec![input(0)], stdin: Some(cid), params };
        let mut table = TaskTable::of(vec!["{x}".into()], vec![row.clone()]);
        let seed = Digest([1; 32]);
        for count in [0, 22, 23, 255] {
            let inputs = (1..=count).map(input).collect();
            table = table.with_common(crate::Common { inputs, ..Default::default() });
            let task = table.task(0).unwrap().into_owned();
            for task in [&task, &row] {
                let files: Vec<_> = task.inputs.iter().map(|file| (&file.name, file.cid)).collect();
                let given = (table.args_of(task), table.env_of(task), files, task.stdin);
                let expected =
                    Digest::of("polity task seed", &[seed.as_bytes(), &canonical::encode(&given)]);
                assert_eq!(table.seed_of(&seed, task), expected);
            }
            assert_eq!(table.seed_of_row(&seed, &row), table.seed_of(&seed, &task));
        }
    }
}
