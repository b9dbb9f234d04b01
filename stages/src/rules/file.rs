//! Reads a file of rules: lines `name: STEP then STEP within TIME`, and definitions `name = EXPRESSION`.

use crate::{
    Reason,
    expression::{Expression, Parser, Token, tokenize},
    fields::Fields,
    time,
};
use std::collections::BTreeMap;

/// The tokens of a rule with the definitions that it uses.
const TOKENS: usize = 100_000;
const MOST_TIMES: u32 = 1_000_000;

pub(super) struct Rule {
    pub(super) name: String,
    /// Its tokens. A rule is unchanged if this is.
    pub(super) form: String,
    /// At least one.
    pub(super) steps: Vec<RuleStep>,
    pub(super) conditions: Vec<Condition>,
    pub(super) within_ms: i64,
}

pub(super) struct RuleStep {
    /// An index of [`Rule::conditions`].
    pub(super) condition: usize,
    pub(super) times: u32,
    /// Whether it takes further lines until the next step begins.
    pub(super) repeats: bool,
    /// The conditions that no line may meet after this step and before the next one.
    pub(super) forbidden: Vec<usize>,
}

pub(super) struct Condition {
    pub(super) expression: Expression,
    /// Whether its value depends on the partial match.
    pub(super) looks_back: bool,
}

impl Rule {
    /// Whether a match is complete only when its time is over.
    pub(super) fn ends_with_absence(&self) -> bool {
        self.steps.last().is_some_and(|step| !step.forbidden.is_empty())
    }
}

pub(super) fn parse(bytes: &[u8], fields: &mut Fields) -> Result<Vec<Rule>, Reason> {
    let at_line = |number: usize| move |reason| format!("line {number} of the rules: {reason}");
    // A line that begins with `then`, `within`, `and` or `or` continues the one before.
    let mut statements: Vec<(usize, Vec<Token>)> = Vec::new();
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    for (number, line) in (1..).zip(bytes.split(|byte| *byte == b'\n')) {
        let text = str::from_utf8(line).map_err(|_| "the text is not UTF-8".to_string());
        let tokens = text.and_then(tokenize).map_err(at_line(number))?;
        let Some(first) = tokens.first() else { continue };
        let continues = ["then", "within", "and", "or"].iter().any(|word| first.is(word));
        match statements.last_mut() {
            Some((_, before)) if continues => before.extend(tokens),
            _ => statements.push((number, tokens)),
        }
    }
    let mut file = RuleFile { fields, definitions: BTreeMap::new(), rules: Vec::new() };
    for (number, tokens) in statements {
        file.add(&tokens).map_err(at_line(number))?;
    }
    Ok(file.rules)
}

struct RuleFile<'a> {
    fields: &'a mut Fields,
    definitions: BTreeMap<String, Vec<Token>>,
    rules: Vec<Rule>,
}

impl RuleFile<'_> {
    fn add(&mut self, statement: &[Token]) -> Result<(), Reason> {
        let [Token::Word(name) | Token::Text(name), Token::Symbol(sign @ (":" | "=")), body @ ..] =
            statement
        else {
            return Err("write NAME: CONDITION then CONDITION within TIME, or NAME = CONDITION; \
                        a name has letters, digits and _"
                .into());
        };
        let tokens = self.expand(body)?;
        let mut parser = Parser::new(&tokens, self.fields);
        let is_new = if *sign == "=" {
            parser.expression()?;
            parser.expect_end("an operator")?;
            let enclosed = [&[Token::Symbol("(")], &tokens[..], &[Token::Symbol(")")]].concat();
            self.definitions.insert(name.clone(), enclosed).is_none()
        } else {
            let form = tokens.iter().map(|token| format!("{token} ")).collect();
            let is_new = self.rules.iter().all(|rule| rule.name != *name);
            self.rules.push(parse_rule(name.clone(), form, &mut parser)?);
            is_new
        };
        if is_new { Ok(()) } else { Err(format!("the name {name:?} is taken; choose another")) }
    }

    fn expand(&self, tokens: &[Token]) -> Result<Vec<Token>, Reason> {
        let mut expanded = Vec::new();
        for (index, token) in tokens.iter().enumerate() {
            let is_call = tokens.get(index + 1).is_some_and(|next| next.is("("));
            match token {
                Token::Word(word) if !is_call && self.definitions.contains_key(word) => {
                    expanded.extend_from_slice(&self.definitions[word]);
                }
                _ => expanded.push(token.clone()),
            }
            if expanded.len() > TOKENS {
                return Err(format!("it has more than {TOKENS} words and signs; split it"));
            }
        }
        Ok(expanded)
    }
}

fn parse_rule(name: String, form: String, parser: &mut Parser) -> Result<Rule, Reason> {
    let mut rule = Rule { name, form, steps: Vec::new(), conditions: Vec::new(), within_ms: 0 };
    loop {
        parse_step(&mut rule, parser)?;
        if !parser.accept("then") {
            break;
        }
    }
    if parser.accept("within") {
        rule.within_ms = parser.quantity(time::DURATION, time::parse_duration_ms)?;
        parser.expect_end("the end of the rule")?;
    } else {
        parser.expect_end("then or within")?;
        if rule.conditions.len() > 1 || rule.steps[0].times > 1 {
            return Err("a rule for several lines needs a time, such as: within 15m".into());
        }
    }
    if rule.steps.last().is_some_and(|step| step.repeats) && !rule.ends_with_absence() {
        return Err(
            "a match ends with the first line of its last step; remove that step's +".into()
        );
    }
    Ok(rule)
}

fn parse_step(rule: &mut Rule, parser: &mut Parser) -> Result<(), Reason> {
    let is_absence = parser.accept("not");
    parser.looks_back = false;
    let expression = parser.expression()?;
    let condition = rule.conditions.len();
    rule.conditions.push(Condition { expression, looks_back: parser.looks_back });
    if is_absence {
        let before = rule.steps.last_mut().ok_or(
            "a rule cannot begin with an absence; write (not CONDITION) for a line that fails it",
        )?;
        before.forbidden.push(condition);
        return Ok(());
    }
    let mut times = 1;
    if parser.accept("{") {
        let parse = |text: &str| text.parse().ok().filter(|times| (1..=MOST_TIMES).contains(times));
        times = parser.quantity(&format!("a count from 1 to {MOST_TIMES}"), parse)?;
        parser.expect("}")?;
    }
    let repeats = parser.accept("+");
    rule.steps.push(RuleStep { condition, times, repeats, forbidden: Vec::new() });
    Ok(())
}
