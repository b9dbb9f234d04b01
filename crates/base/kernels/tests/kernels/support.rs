//! Seeded inputs, and calls on every form of this machine.

use kernels::{Call, Form, Kernel, MEMORY, Processor, Refusal, Threads, f32_to_bf16, f32_to_f16};

pub(crate) const FILE: u64 = 7;
/// The address after the argument block.
pub(crate) const DATA: u64 = 192;

pub(crate) struct Random(pub(crate) u64);

impl Random {
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 32) % bound
    }

    pub(crate) fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize]
    }

    pub(crate) fn number(&mut self) -> f64 {
        self.below(1 << 32) as f64 / 2.1e9 - 1.0
    }

    /// Special values are few, because NaN would otherwise hide every mistake.
    pub(crate) fn numbers(&mut self, element: u64, count: u64) -> Vec<u8> {
        const SPECIAL: [f64; 8] = [f64::NAN, f64::INFINITY, 0.0, 1e-310, 1e-42, 1e-7, 3e38, 1e308];
        let tiny = [1e-39, 1e-309, 1e-5, 1e-39][element as usize];
        let scale = self.pick(&[1.0, 1.0, 1.0, 9.0, 120.0, if count < 2000 { tiny } else { 1.0 }]);
        let mut bytes = Vec::new();
        for _ in 0..count {
            let is_special = self.below(count + 9) == 0;
            let x = if is_special {
                self.pick(&SPECIAL).copysign(self.number())
            } else {
                self.number() * scale
            };
            match element {
                0 => bytes.extend((x as f32).to_le_bytes()),
                1 => bytes.extend(x.to_le_bytes()),
                2 => bytes.extend(f32_to_f16(x as f32).to_le_bytes()),
                _ => bytes.extend(f32_to_bf16(x as f32).to_le_bytes()),
            }
        }
        bytes
    }
}

/// The memory and the file of a program.
#[derive(Clone)]
pub(crate) struct Guest {
    pub(crate) memory: Vec<u8>,
    file: Vec<u8>,
}

impl Guest {
    pub(crate) fn new(size_bytes: usize) -> Self {
        Self { memory: vec![0; DATA as usize + size_bytes], file: Vec::new() }
    }

    /// Returns the offset, which is rarely aligned.
    pub(crate) fn add(&mut self, descriptor: u64, bytes: &[u8]) -> u64 {
        let place = if descriptor == MEMORY { &mut self.memory } else { &mut self.file };
        place.push(0xa5);
        place.extend(bytes);
        (place.len() - bytes.len()) as u64
    }

    pub(crate) fn add_floats(&mut self, values: &[f32]) -> u64 {
        self.add(MEMORY, &values.iter().flat_map(|x| x.to_le_bytes()).collect::<Vec<_>>())
    }

    pub(crate) fn call(&mut self, kernel: Kernel, block: &[u64]) -> Result<Call<'_>, Refusal> {
        for (word, bytes) in block.iter().zip(self.memory.as_chunks_mut().0) {
            *bytes = word.to_le_bytes();
        }
        Call::decode(kernel, &mut self.memory, 0, &|fd| (fd == FILE).then_some(&self.file[..]))
    }

    /// Checks that all forms leave the same memory, and keeps it.
    pub(crate) fn run(&mut self, kernel: Kernel, block: &[u64]) -> &Self {
        thread_local!(static PROCESSORS: Vec<(String, Processor)> = processors());
        let mut expected = None;
        PROCESSORS.with(|processors| {
            for (name, processor) in processors {
                let mut guest = self.clone();
                processor.run(guest.call(kernel, block).unwrap(), &|| false).unwrap();
                let expected = expected.get_or_insert_with(|| guest.memory.clone());
                assert!(guest.memory == *expected, "{name} differs in {kernel:?} {block:?}");
            }
        });
        self.memory = expected.unwrap();
        self
    }

    /// All values from `address` on.
    pub(crate) fn floats(&self, address: u64) -> Vec<f32> {
        self.memory[address as usize..]
            .as_chunks()
            .0
            .iter()
            .map(|x| f32::from_le_bytes(*x))
            .collect()
    }
}

/// The scalar form comes first.
pub(crate) fn processors() -> Vec<(String, Processor)> {
    let tuned =
        [Form::Avx512, Form::Avx2, Form::Neon].into_iter().flat_map(|form| [(form, 1), (form, 3)]);
    let named = |(form, count)| {
        let processor = Processor::new(form, Threads::Fixed(count))?;
        Some((format!("{form:?} on {count} threads"), processor))
    };
    [(Form::Scalar, 1)].into_iter().chain(tuned).filter_map(named).collect()
}

/// The block of a plain f32 product in memory. Each matrix is an address and three strides.
pub(crate) fn product(shape: [u64; 4], matrices: [[u64; 4]; 3]) -> Vec<u64> {
    let matrices = matrices.map(|[at, row, column, batch]| [MEMORY, at, 0, row, column, batch]);
    [&shape, &[1f64.to_bits(), 0][..], matrices.as_flattened()].concat()
}
