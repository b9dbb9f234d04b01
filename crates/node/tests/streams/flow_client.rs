//! Feeds a flow and watches it through the API of a node.

use crate::{
    background_node::Machine,
    test_network::{api_client::ApiClient, until},
};
use api::{
    ApiError, FlowInfo, FlowNotice, FlowState, LineTrace, NoticeLevel, StageInfo, StreamInfo,
    request::list::{AppendLines, GetFlow, ReadStream, TraceLine},
};
use std::{fs, path::Path};

/// The flow named `test`, whose source `in` takes lines from clients.
pub(super) struct FlowClient(pub(super) ApiClient);

/// JSON lines with these values of the field `n`.
pub(super) fn numbers(values: impl IntoIterator<Item = u64>) -> String {
    values.into_iter().map(|n| format!("{{\"n\":{n}}}\n")).collect()
}

impl FlowClient {
    /// Starts the flow on the node in the background, or lets it go on with this file.
    pub(super) fn start(machine: &Machine, file: &str) -> Self {
        fs::write(machine.path("project/test.toml"), file).unwrap();
        machine.polity(&["stream", "run", "test.toml", "--detach"]).ok();
        Self::of(&machine.embedded())
    }

    pub(super) fn of(data: &Path) -> Self {
        Self(ApiClient::of(data))
    }

    pub(super) fn try_send(&self, text: &str, end: bool) -> Result<u64, ApiError> {
        let (flow, source, text) = ("test".into(), "in".into(), text.into());
        let request = AppendLines { flow, source, text, base64: None, sequence: None, end };
        Ok(self.0.call(request)?.lines)
    }

    pub(super) fn send(&self, text: &str) {
        self.try_send(text, false).unwrap();
    }

    /// Ends the source, and waits until the sinks have everything.
    pub(super) fn finish(&self) -> FlowInfo {
        self.try_send("", true).unwrap();
        self.until("the end of the flow", |flow| flow.state == FlowState::Finished)
    }

    pub(super) fn info(&self) -> FlowInfo {
        self.0.call(GetFlow { flow: "test".into() }).unwrap()
    }

    #[track_caller]
    pub(super) fn until(&self, what: &str, holds: impl Fn(&FlowInfo) -> bool) -> FlowInfo {
        until(what, || Some(self.info()).filter(&holds))
    }

    /// Waits until a stream has that many lines.
    #[track_caller]
    pub(super) fn until_lines(&self, name: &str, lines: u64) -> FlowInfo {
        self.until(&format!("{lines} lines of {name}"), |flow| stream(flow, name).lines == lines)
    }

    #[track_caller]
    pub(super) fn until_notice(&self, level: NoticeLevel, text: &str) -> FlowNotice {
        let is_it = |notice: &FlowNotice| notice.level == level && notice.message.contains(text);
        until(text, || self.info().notices.into_iter().find(is_it))
    }

    /// All lines of a stream that the cluster keeps.
    pub(super) fn read(&self, name: &str) -> String {
        let (flow, stream) = ("test".to_string(), name.to_string());
        let mut request = ReadStream { flow, stream, ..ReadStream::default() };
        let mut text = String::new();
        until("the last page", || {
            let page = self.0.call(request.clone()).unwrap();
            text.extend(page.batches.into_iter().map(|batch| batch.text));
            request.after = Some(page.after);
            (!page.more).then_some(())
        });
        text
    }

    pub(super) fn trace(&self, name: &str, line: u64) -> LineTrace {
        let (flow, stream) = ("test".into(), name.into());
        self.0.call(TraceLine { flow, stream, line: Some(line), text: None }).unwrap()
    }
}

pub(super) fn stream<'a>(flow: &'a FlowInfo, name: &str) -> &'a StreamInfo {
    flow.streams.iter().find(|stream| stream.name == name).unwrap()
}

pub(super) fn stage<'a>(flow: &'a FlowInfo, name: &str) -> &'a StageInfo {
    flow.stages.iter().find(|stage| stage.name == name).unwrap()
}

pub(super) fn written(machine: &Machine, name: &str) -> String {
    fs::read_to_string(machine.path("project").join(name)).unwrap_or_default()
}
