//! Reads the output of `polity job explain`.

use super::test_network::{Node, api_client::ApiClient, until_in_job};
use protocol::JobId;
use serde_json::Value;

/// The explanations of a job and its tasks, and the proposed next commands.
pub(crate) struct Explanation {
    pub(crate) text: String,
    pub(crate) next: String,
}

fn read(value: &Value, explanation: &mut Explanation) {
    explanation.text.push_str(value["explanation"].as_str().unwrap());
    explanation.text.push('\n');
    explanation.next.push_str(value["next"].as_str().unwrap_or_default());
    explanation.next.push('\n');
}

/// Removes the data directory from the proposed commands: it differs in each run.
fn without_data(home: &Node, text: &str) -> String {
    text.replace(&format!("--data {} ", home.data.display()), "")
}

/// The current explanation of a job.
pub(crate) fn explain(home: &Node, job: JobId) -> Explanation {
    let job = job.to_string();
    let whole = home.polity(&["job", "explain", &job, "--json"]).ok().json();
    let mut explanation = Explanation { text: String::new(), next: String::new() };
    read(&whole, &mut explanation);
    whole["tasks"].as_array().unwrap().iter().for_each(|group| read(group, &mut explanation));
    explanation.next = without_data(home, &explanation.next);
    explanation
}

/// Waits until the explanation has these facts and proposes the command `next`.
#[track_caller]
pub(crate) fn until_explained(home: &Node, job: JobId, facts: &[&str], next: &str) -> String {
    let mut last = String::new();
    let found = until_in_job(&ApiClient::of(&home.data), job, &format!("{facts:?}"), || {
        let Explanation { text, next: advice } = explain(home, job);
        if text != last {
            // The test framework shows this output if the test fails.
            eprintln!("explanation: {text}next: {advice}");
            last.clone_from(&text);
        }
        let holds = facts.iter().all(|fact| text.contains(fact)) && advice.contains(next);
        holds.then_some(text)
    });
    let shown = without_data(home, &home.polity(&["job", "explain", &job.to_string()]).ok().out);
    assert!(shown.lines().all(|line| line.chars().count() <= 80), "{shown}");
    found
}
