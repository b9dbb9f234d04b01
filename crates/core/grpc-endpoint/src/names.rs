//! The service `Names`.

use crate::{
    error::{malformed, status},
    fields::{known, parse_optional, timestamp},
    pb::{self, names_server::Names},
    session::{RpcResult, Session},
};
use api::{
    ApiError, EntryInfo, Metadata,
    request::list::{GetName, RemoveName, SearchNames, SetName},
};
use prost_types::{ListValue, Struct, value::Kind};
use protocol::catalog::EntryType;
use serde_json::{Number, Value};
use tonic::{Request, Response};

/// Each level of metadata is three nested messages, and clients refuse an answer with 100. One
/// entry of another owner must not make a whole page unreadable.
const MAX_DEPTH: usize = 24;
/// 2^53, up to which a double holds every integer.
const MAX_EXACT_INTEGER: f64 = 9_007_199_254_740_992.0;

#[tonic::async_trait]
impl Names for Session {
    async fn set_name(&self, request: Request<pb::SetNameRequest>) -> RpcResult<pb::NameEntry> {
        let request = set_name_of(request.into_inner()).map_err(status)?;
        Ok(Response::new(self.call(request).await?.into()))
    }

    async fn get_name(
        &self,
        request: Request<pb::GetNameRequest>,
    ) -> RpcResult<pb::GetNameResponse> {
        let pb::GetNameRequest { name, with_path } = request.into_inner();
        let found = self.call(GetName { name, with_path }).await?;
        Ok(Response::new(pb::GetNameResponse {
            entry: Some(found.entry.into()),
            path: found.path.join("/"),
            superseded: found.superseded.into_iter().map(Into::into).collect(),
            versions: found.versions,
        }))
    }

    async fn search_names(
        &self,
        request: Request<pb::SearchNamesRequest>,
    ) -> RpcResult<pb::SearchNamesResponse> {
        let pb::SearchNamesRequest { query, under, after, limit } = request.into_inner();
        let after = after.filter(|after| !after.is_empty());
        let page = self.call(SearchNames { query, under, after, limit }).await?;
        let entries = page.entries.into_iter().map(Into::into).collect();
        Ok(Response::new(pb::SearchNamesResponse { entries, next: page.next }))
    }

    async fn remove_name(
        &self,
        request: Request<pb::RemoveNameRequest>,
    ) -> RpcResult<pb::NameEntry> {
        let name = request.into_inner().name;
        Ok(Response::new(self.call(RemoveName { name }).await?.into()))
    }
}

fn set_name_of(request: pb::SetNameRequest) -> Result<SetName, ApiError> {
    let entry_type = match known::<pb::EntryType>("type", request.r#type)? {
        pb::EntryType::Unspecified | pb::EntryType::Free => EntryType::Free,
        pb::EntryType::Snapshot => EntryType::Snapshot,
        pb::EntryType::Image => EntryType::Image,
        pb::EntryType::Program => EntryType::Program,
        pb::EntryType::Model => EntryType::Model,
        pb::EntryType::Service => EntryType::Service,
        pb::EntryType::Dataset => EntryType::Dataset,
    };
    Ok(SetName {
        name: request.name,
        entry_type,
        cid: parse_optional("cid", request.cid)?,
        tags: request.tags.into_iter().collect(),
        metadata: json_object(request.metadata.unwrap_or_default())?,
        only_if_absent: request.only_if_absent,
        fetch: request.fetch,
    })
}

impl From<EntryInfo> for pb::NameEntry {
    fn from(entry: EntryInfo) -> Self {
        let entry_type = match entry.entry_type {
            EntryType::Free => pb::EntryType::Free,
            EntryType::Snapshot => pb::EntryType::Snapshot,
            EntryType::Image => pb::EntryType::Image,
            EntryType::Program => pb::EntryType::Program,
            EntryType::Model => pb::EntryType::Model,
            EntryType::Service => pb::EntryType::Service,
            EntryType::Dataset => pb::EntryType::Dataset,
        };
        Self {
            reference: entry.reference,
            owner: entry.owner.to_string(),
            name: entry.name,
            version: entry.version,
            deleted: entry.deleted,
            r#type: entry_type.into(),
            cid: entry.cid.map(|cid| cid.to_string()),
            tags: entry.tags.into_iter().collect(),
            metadata: Some(proto_struct(entry.metadata, 1)),
            number: entry.number.0,
            time: Some(timestamp(entry.time)),
            writer: entry.writer.to_string(),
            holder: entry.holder.map(|holder| holder.to_string()),
        }
    }
}

fn json_object(object: Struct) -> Result<Metadata, ApiError> {
    object.fields.into_iter().map(|(name, value)| Ok((name, json_value(value)?))).collect()
}

/// prost bounds the depth of a request, and with it this recursion.
fn json_value(value: prost_types::Value) -> Result<Value, ApiError> {
    Ok(match value.kind {
        None | Some(Kind::NullValue(_)) => Value::Null,
        Some(Kind::BoolValue(value)) => Value::Bool(value),
        Some(Kind::StringValue(text)) => Value::String(text),
        // Other clients expect a size of 7, not of 7.0.
        Some(Kind::NumberValue(number))
            if number.fract() == 0.0 && number.abs() <= MAX_EXACT_INTEGER =>
        {
            Value::from(number as i64)
        }
        Some(Kind::NumberValue(number)) => Number::from_f64(number)
            .map(Value::Number)
            .ok_or_else(|| malformed("metadata", "its numbers must be finite"))?,
        Some(Kind::ListValue(list)) => {
            Value::Array(list.values.into_iter().map(json_value).collect::<Result<_, _>>()?)
        }
        Some(Kind::StructValue(object)) => Value::Object(json_object(object)?),
    })
}

fn proto_struct(object: Metadata, depth: usize) -> Struct {
    let fields = object.into_iter().map(|(name, value)| (name, proto_value(value, depth)));
    Struct { fields: fields.collect() }
}

fn proto_value(value: Value, depth: usize) -> prost_types::Value {
    let kind = match value {
        Value::Null => Kind::NullValue(0),
        Value::Bool(value) => Kind::BoolValue(value),
        Value::String(text) => Kind::StringValue(text),
        Value::Number(number) => {
            number.as_f64().map_or_else(|| Kind::StringValue(number.to_string()), Kind::NumberValue)
        }
        nested if depth > MAX_DEPTH => Kind::StringValue(nested.to_string()),
        Value::Array(items) => {
            let values = items.into_iter().map(|item| proto_value(item, depth + 1)).collect();
            Kind::ListValue(ListValue { values })
        }
        Value::Object(object) => Kind::StructValue(proto_struct(object, depth + 1)),
    };
    prost_types::Value { kind: Some(kind) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message;

    fn object(text: &str) -> Metadata {
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn metadata_comes_back_as_it_was_and_integers_stay_integers() {
        let text = r#"{"a":[1,-2,0.5,1e300,null,true],"b":{"c":"d"},"size":9007199254740992}"#;
        assert_eq!(json_object(proto_struct(object(text), 1)), Ok(object(text)));
        let infinite = prost_types::Value { kind: Some(Kind::NumberValue(f64::INFINITY)) };
        assert!(json_value(infinite).unwrap_err().message.contains("finite"));
    }

    #[test]
    fn deep_metadata_leaves_its_entry_readable() {
        let text = format!("{}1{}", r#"{"a":"#.repeat(100), "}".repeat(100));
        let encoded = proto_struct(object(&text), 1).encode_to_vec();
        let read = Value::Object(json_object(Struct::decode(&encoded[..]).unwrap()).unwrap());
        let rest = read.pointer(&"/a".repeat(MAX_DEPTH + 1)).unwrap().as_str().unwrap();
        assert_eq!(rest.matches('{').count(), 100 - MAX_DEPTH - 1);
    }
}
