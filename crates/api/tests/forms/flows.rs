//! The HTTP forms of the requests about flows.

use super::cid;
use api::{
    FlowChange,
    request::{
        AnyRequest, Request,
        list::{
            AppendLines, ChangeFlow, CompareTrial, GetFlow, ListFlowOrders, ListFlows, ReadStream,
            RemoveFlow, StartFlow, TraceLine,
        },
    },
};
use protocol::{
    Time,
    flow::{FlowSpec, SourceAddress, SourceSpec},
};

pub(crate) fn forms() -> Vec<(AnyRequest, &'static str, &'static str)> {
    let (flow, stream) = (|| "f".to_string(), || "b.dead".to_string());
    let sources = [("a".into(), SourceSpec::of(SourceAddress::Api {}))].into();
    let spec = Box::new(FlowSpec { sources, ..FlowSpec::default() });
    let lines = AppendLines {
        flow: flow(),
        source: "a".into(),
        text: "x\n".into(),
        base64: None,
        sequence: Some(("me".into(), 7)),
        end: true,
    };
    let read = ReadStream {
        flow: flow(),
        stream: stream(),
        after: Some(1),
        since: Some(Time(2)),
        corrections: Some(3),
        agreed: true,
        depth: Some(4),
        wait_ms: Some(5),
    };
    let change = FlowChange::Rules { stage: "b".into(), rules: cid() };
    vec![
        (
            StartFlow { flow: flow(), spec }.into_any(),
            "POST /v1/flows",
            concat!(
                r#"{"flow":"f","spec":{"sources":{"a":{"from":{"api":{}},"format":"lines","#,
                r#""undo":null,"retention":{"keep_ms":86400000,"buffer_bytes":268435456}}},"#,
                r#""stages":{},"sinks":{},"period_ms":10000,"order_ms":null,"temporary":false}}"#
            ),
        ),
        (ListFlows {}.into_any(), "GET /v1/flows", ""),
        (GetFlow { flow: flow() }.into_any(), "GET /v1/flows/f", ""),
        (
            ChangeFlow { flow: flow(), change }.into_any(),
            "POST /v1/flows/f/changes",
            r#"{"change":{"rules":{"stage":"b","rules":"CID"}}}"#,
        ),
        (RemoveFlow { flow: flow() }.into_any(), "DELETE /v1/flows/f", ""),
        (
            lines.into_any(),
            "POST /v1/flows/f/sources/a",
            r#"{"text":"x\n","sequence":["me",7],"end":true}"#,
        ),
        (
            read.into_any(),
            "GET /v1/flows/f/streams/b.dead?after=1&since=2&corrections=3&agreed=true&depth=4&wait_ms=5",
            "",
        ),
        (
            TraceLine { flow: flow(), stream: stream(), line: None, text: Some("a b&".into()) }
                .into_any(),
            "GET /v1/flows/f/streams/b.dead/trace?text=a%20b%26",
            "",
        ),
        (
            CompareTrial { flow: flow(), stage: "b".into() }.into_any(),
            "GET /v1/flows/f/stages/b/comparison",
            "",
        ),
        (ListFlowOrders { flow: flow() }.into_any(), "GET /v1/flows/f/orders", ""),
    ]
}
