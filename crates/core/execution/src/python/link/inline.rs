//! Copies the functions in which scripts spend their time into each other.
//!
//! CPython is published without link-time optimisation, and the engine makes each call expensive: it
//! stores and loads the fuel, and checks stack, fuel and time.

use super::{Parts, Result, with_code};
use crate::Error;
use std::collections::BTreeMap;
use wasm_encoder::{
    BlockType, CodeSection, Function, Instruction, ValType,
    reencode::{Reencode, RoundtripReencoder},
};

/// A longer function stays where it is.
const MAX_INSTRUCTIONS: usize = 1_000;
/// The limit of all copies of one function in another.
const MAX_COPIED_INSTRUCTIONS: usize = 8_000;

struct Body<'a> {
    parameters: usize,
    result: BlockType,
    /// The parameters come first.
    locals: Vec<ValType>,
    code: Vec<Instruction<'a>>,
}

/// Inlines each of the named functions into the longer ones among them. All results stay.
pub(in crate::python) fn inline(
    module: &[u8],
    names: &[&str],
) -> std::result::Result<Vec<u8>, Error> {
    let parts = Parts::read(module).map_err(super::invalid)?;
    let mut chosen = Vec::new();
    for name in names {
        chosen.push(parts.defined(name).ok_or_else(|| super::missing(name))?);
    }
    rewrite(module, &parts, chosen).map_err(super::invalid)
}

fn rewrite(module: &[u8], parts: &Parts<'_>, mut chosen: Vec<u32>) -> Result<Vec<u8>> {
    let first = parts.imports.len() as u32;
    chosen.sort_by_key(|index| (parts.bodies[(index - first) as usize].range().len(), *index));
    let mut bodies = BTreeMap::new();
    for index in chosen {
        let body = Body::read(parts, index)?.with_copies_of(&bodies);
        bodies.insert(index, body);
    }
    let mut code = CodeSection::new();
    for (index, original) in (first..).zip(&parts.bodies) {
        match bodies.get(&index) {
            Some(body) => code.function(&body.encode()),
            None => code.raw(original.as_bytes()),
        };
    }
    with_code(module, &code)
}

impl<'a> Body<'a> {
    fn read(parts: &Parts<'a>, index: u32) -> Result<Self> {
        let signature = parts.type_of(index);
        let original = &parts.bodies[index as usize - parts.imports.len()];
        let mut locals = RoundtripReencoder.val_types(signature.params().to_vec())?;
        let parameters = locals.len();
        for group in original.get_locals_reader()? {
            let (count, kind) = group?;
            locals.extend(vec![RoundtripReencoder.val_type(kind)?; count as usize]);
        }
        // Functions in C have at most one result.
        let result = match signature.results().first() {
            Some(kind) => BlockType::Result(RoundtripReencoder.val_type(*kind)?),
            None => BlockType::Empty,
        };
        let mut code = Vec::new();
        for operator in original.get_operators_reader()? {
            push_folded(&mut code, RoundtripReencoder.instruction(operator?)?);
        }
        Ok(Self { parameters, result, locals, code })
    }

    fn with_copies_of(mut self, others: &BTreeMap<u32, Self>) -> Self {
        let mut calls = BTreeMap::<u32, usize>::new();
        for instruction in &self.code {
            if let Instruction::Call(callee) = instruction {
                *calls.entry(*callee).or_default() += 1;
            }
        }
        // Each callee, with the first of the locals that its copies share.
        let mut copied = BTreeMap::new();
        for (index, count) in calls {
            let Some(callee) = others.get(&index) else { continue };
            let length = callee.code.len();
            if length <= MAX_INSTRUCTIONS && count * length <= MAX_COPIED_INSTRUCTIONS {
                copied.insert(index, (callee, self.locals.len() as u32));
                self.locals.extend(&callee.locals);
            }
        }
        for instruction in std::mem::take(&mut self.code) {
            match instruction {
                Instruction::Call(index) if copied.contains_key(&index) => {
                    let (callee, first_local) = copied[&index];
                    callee.copy_into(&mut self.code, first_local);
                }
                other => self.code.push(other),
            }
        }
        self
    }

    /// Appends the code in place of a call. The locals are not cleared: clang's and rustc's code sets
    /// each one before it reads it, unless `wasm-opt` has changed that code.
    fn copy_into(&self, code: &mut Vec<Instruction<'a>>, first_local: u32) {
        let parameters = first_local..first_local + self.parameters as u32;
        code.extend(parameters.rev().map(Instruction::LocalSet));
        // The last `end` of the function closes this block.
        code.push(Instruction::Block(self.result));
        let mut depth = 0;
        for instruction in &self.code {
            code.push(match instruction {
                Instruction::LocalGet(local) => Instruction::LocalGet(first_local + local),
                Instruction::LocalSet(local) => Instruction::LocalSet(first_local + local),
                Instruction::LocalTee(local) => Instruction::LocalTee(first_local + local),
                Instruction::Return => Instruction::Br(depth),
                other => other.clone(),
            });
            match instruction {
                Instruction::Block(_)
                | Instruction::Loop(_)
                | Instruction::If(_)
                | Instruction::TryTable(..) => depth += 1,
                Instruction::End => depth = depth.saturating_sub(1),
                _ => {}
            }
        }
    }

    fn encode(&self) -> Function {
        let locals = self.locals[self.parameters..].iter().copied();
        let mut function = Function::new_with_locals_types(locals);
        for instruction in &self.code {
            function.instruction(instruction);
        }
        function
    }
}

/// Appends an instruction. A load takes the offset of a field that the code before it adds.
fn push_folded<'a>(code: &mut Vec<Instruction<'a>>, mut instruction: Instruction<'a>) {
    if let [.., Instruction::I32Const(field @ 0..8192), Instruction::I32Add] = code[..]
        && let Instruction::I32Load(place)
        | Instruction::I32Load8U(place)
        | Instruction::I32Load16U(place)
        | Instruction::F64Load(place) = &mut instruction
    {
        place.offset += field as u64;
        code.truncate(code.len() - 2);
    }
    code.push(instruction);
}
