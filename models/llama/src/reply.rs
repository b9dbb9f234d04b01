//! Divides generated text into reasoning and answer, and ends it at a stop text.

pub(crate) const THINK_START: &str = "<think>";
pub(crate) const THINK_END: &str = "</think>";

/// `reasoning` and `text` only grow, so a client can show them at once.
pub(crate) struct Reply<'a> {
    pub(crate) phase: Phase,
    pub(crate) reasoning: String,
    pub(crate) text: String,
    /// Text that may turn out to be the start of a tag or of a stop text.
    held: String,
    stops: Vec<&'a str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// A reasoning model may begin either its reasoning or its answer.
    Undecided,
    Reasoning,
    Answering,
    Stopped,
}

impl<'a> Reply<'a> {
    pub(crate) fn new(phase: Phase, stops: &'a [String]) -> Self {
        let stops = stops.iter().map(String::as_str).filter(|stop| !stop.is_empty()).collect();
        Self { phase, reasoning: String::new(), text: String::new(), held: String::new(), stops }
    }

    pub(crate) fn push(&mut self, piece: &str) {
        self.held.push_str(piece);
        while let Some(phase) = self.advance() {
            self.phase = phase;
        }
    }

    /// Releases the held text, because no more will follow.
    pub(crate) fn finish(&mut self) {
        match self.phase {
            Phase::Reasoning => self.reasoning.push_str(&self.held),
            Phase::Undecided | Phase::Answering => self.text.push_str(&self.held),
            Phase::Stopped => {}
        }
    }

    /// Takes the held text that belongs to this phase. Returns the next phase if this one ends.
    fn advance(&mut self) -> Option<Phase> {
        match self.phase {
            Phase::Undecided => {
                self.held = self.held.trim_start().into();
                if let Some(rest) = self.held.strip_prefix(THINK_START) {
                    self.held = rest.into();
                    return Some(Phase::Reasoning);
                }
                (!THINK_START.starts_with(&self.held)).then_some(Phase::Answering)
            }
            Phase::Reasoning => {
                if self.reasoning.is_empty() {
                    self.held = self.held.trim_start().into();
                }
                move_until(&[THINK_END], &mut self.held, &mut self.reasoning)
                    .then_some(Phase::Undecided)
            }
            Phase::Answering => {
                move_until(&self.stops, &mut self.held, &mut self.text).then_some(Phase::Stopped)
            }
            Phase::Stopped => None,
        }
    }
}

/// Moves the text that is certain to come before any marker. Returns whether it reached a marker,
/// which it drops.
fn move_until(markers: &[&str], from: &mut String, to: &mut String) -> bool {
    let found = markers.iter().filter_map(|marker| Some((from.find(marker)?, marker.len()))).min();
    let (end, marker_bytes) = found.unwrap_or_else(|| {
        let may_begin = |at: &usize| markers.iter().any(|marker| marker.starts_with(&from[*at..]));
        (from.char_indices().map(|(at, _)| at).find(may_begin).unwrap_or(from.len()), 0)
    });
    to.push_str(&from[..end]);
    from.drain(..end + marker_bytes);
    found.is_some()
}

#[cfg(test)]
mod tests {
    use super::{Phase, Reply};

    #[test]
    fn the_reply_does_not_depend_on_where_tokens_end() {
        let stops = ["é!".to_string(), String::new()];
        for (phase, generated, reasoning, text) in [
            (Phase::Undecided, "\n<think>\na é! <b</think>\n\néé!c", "a é! <b", "é"),
            (Phase::Undecided, "<think>\n\n</think>\n\na é", "", "a é"),
            (Phase::Undecided, "<thin> <think>", "", "<thin> <think>"),
            (Phase::Undecided, "<th", "", "<th"),
            (Phase::Reasoning, "a</think>b</think>", "a", "b</think>"),
            (Phase::Reasoning, "a</th", "a</th", ""),
            (Phase::Answering, " <think>a</think>", "", " <think>a</think>"),
        ] {
            let letters: Vec<_> = generated.chars().collect();
            for length in 1..=letters.len() {
                let mut reply = Reply::new(phase, &stops);
                letters.chunks(length).for_each(|piece| reply.push(&String::from_iter(piece)));
                reply.finish();
                assert_eq!((&*reply.reasoning, &*reply.text), (reasoning, text), "{generated}");
            }
        }
    }
}
