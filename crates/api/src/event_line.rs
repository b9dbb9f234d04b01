//! Encodes event streams as lines of text: one JSON object for each event. The last line may be
//! `{"error": …}` instead.

use crate::{ApiError, Code};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Line<E> {
    Failed { error: ApiError },
    Happened(E),
}

/// Encodes one item as a line, including the line feed.
pub fn encode<E: Serialize>(item: &Result<E, ApiError>) -> Vec<u8> {
    let line = match item {
        Ok(event) => Line::Happened(event),
        Err(error) => Line::Failed { error: error.clone() },
    };
    let mut bytes =
        serde_json::to_vec(&line).expect("events and errors can always be written as JSON");
    bytes.push(b'\n');
    bytes
}

/// Decodes one line.
///
/// # Errors
/// The error that the line contains, or [`Code::Malformed`] if the line is unknown.
pub fn decode<E: DeserializeOwned>(line: &[u8]) -> Result<E, ApiError> {
    match serde_json::from_slice(line) {
        Ok(Line::Happened(event)) => Ok(event),
        Ok(Line::Failed { error }) => Err(error),
        Err(_) => Err(ApiError::new(Code::Malformed, "the node sent an event that cannot be read")
            .next(
                "does it run a different version? compare: polity --version, polity node describe",
            )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::{Digest, PublicKey};
    use objects::{Cid, Codec};
    use protocol::{
        Attempt, End, Height, JobEvent, JobId, NotAgreed, Outcome, Output, TaskIndex, Trap,
        Verification, draw::SkipReason,
    };

    fn events() -> Vec<JobEvent> {
        let cid = Cid::of(Codec::Raw, b"x");
        let (job, task, node) = (JobId(cid), TaskIndex(3), PublicKey([7; 32]));
        let outcome = Outcome {
            job,
            task,
            end: End::Exit(0),
            fuel: u64::MAX,
            fingerprint: Digest([1; 32]),
            outputs: vec![Output { path: "a/b".into(), cid, size_bytes: 1 }],
            stdout: cid,
            stderr: cid,
            logs: None,
        };
        let drawn = Some(Height(9));
        let verification = Verification { k: 2, n: 3 };
        let end = End::Trap(Trap::Unreachable);
        vec![
            JobEvent::Admitted { job, tasks: 1, drawn, verification },
            JobEvent::Admitted { job, tasks: 1, drawn: None, verification },
            JobEvent::Held { after: vec![job] },
            JobEvent::Drawn { drawn: Height(10) },
            JobEvent::Started { task, attempt: Attempt(1), node },
            JobEvent::Skipped { task, node, reason: SkipReason::Offline },
            JobEvent::Outcome { task, node, end },
            JobEvent::Disputed { task },
            JobEvent::Ruled { task, outcome: Some(outcome.digest()), refuted: vec![node] },
            JobEvent::Ruled { task, outcome: None, refuted: Vec::new() },
            JobEvent::Agreed { outcome, executors: vec![node] },
            JobEvent::Unsettled { task, why: NotAgreed::Dissent },
            JobEvent::Unsettled { task, why: NotAgreed::After(job) },
            JobEvent::UnsettledRange { from: task, count: 9, why: NotAgreed::Cancelled },
            JobEvent::Paused,
            JobEvent::Resumed,
            JobEvent::Final { tasks: vec![task], height: Height(10) },
            JobEvent::Finished { settled: 1, unsettled: 0, receipt: cid },
        ]
    }

    #[test]
    fn every_event_and_error_survives_encoding() {
        for event in events() {
            let line = encode(&Ok(event.clone()));
            assert_eq!(decode(&line), Ok(event), "{}", String::from_utf8_lossy(&line));
        }
        let error = ApiError::new(Code::Expired, "too late").next("send it again");
        assert_eq!(decode::<JobEvent>(&encode::<JobEvent>(&Err(error.clone()))), Err(error));
    }

    #[test]
    fn unknown_lines_are_malformed() {
        for line in ["", "{}", "[]", "{\"event\":\"later\"}", "{\"error\":1}"] {
            let wrong = decode::<JobEvent>(line.as_bytes()).unwrap_err();
            assert_eq!(wrong.code, Code::Malformed, "{line}");
        }
    }

    #[test]
    fn the_encoding_of_events_never_changes() {
        let lines: Vec<u8> = events().into_iter().flat_map(|event| encode(&Ok(event))).collect();
        assert_eq!(
            Digest::plain(&lines).to_string(),
            "nllfiq4lohlvxhb27fms34nspudcwvfbrxzcwnsd4ieiugnpm3ha",
            "{}",
            String::from_utf8_lossy(&lines)
        );
        let added = [JobEvent::Added { first: TaskIndex(17), tasks: 2 }, JobEvent::Closed];
        let lines: Vec<u8> = added.into_iter().flat_map(|event| encode(&Ok(event))).collect();
        let expected = "{\"event\":\"added\",\"first\":17,\"tasks\":2}\n{\"event\":\"closed\"}\n";
        assert_eq!(lines, expected.as_bytes());
        let error = ApiError::new(Code::Expired, "too late");
        let line = "{\"error\":{\"code\":\"expired\",\"message\":\"too late\"}}\n";
        assert_eq!(encode::<JobEvent>(&Err(error)), line.as_bytes());
    }
}
