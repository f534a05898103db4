//! The OpenAPI document, generated from the route table and the types of the bodies, so that it always matches what is
//! served.

use management::wire::api::schemas::{BodyType, Schemas};
use model::conf::edit::Attributes;
use serde_json::{Map, Value, json};

use super::problem::ProblemBody;
use crate::http::auth::{AccessRule, Doc, QueryParameter, Route};

/// Converts a choice of strings to `enum`, and forbids undocumented fields in objects.
fn simplify(schema: &mut Value) {
    match schema {
        Value::Array(parts) => parts.iter_mut().for_each(simplify),
        Value::Object(parts) => {
            parts.values_mut().for_each(simplify);
            if let Some(words) = parts.get("oneOf").and_then(words) {
                parts.remove("oneOf");
                parts.insert("type".into(), "string".into());
                parts.insert("enum".into(), words);
            }
            if parts.contains_key("properties") {
                // Variants of a flattened field describe only a part of the object.
                let variants = parts.get_mut("oneOf").and_then(Value::as_array_mut);
                for variant in variants.into_iter().flatten().filter_map(Value::as_object_mut) {
                    variant.remove("additionalProperties");
                }
                let is_part =
                    ["additionalProperties", "$ref", "oneOf", "anyOf"].iter().any(|key| parts.contains_key(*key));
                if !is_part {
                    parts.insert("additionalProperties".into(), false.into());
                }
            }
        }
        _ => {}
    }
}

/// The values, if all variants are strings.
fn words(variants: &Value) -> Option<Value> {
    let mut words = Vec::new();
    for variant in variants.as_array()? {
        match (&variant["const"], &variant["enum"]) {
            (word @ Value::String(_), _) => words.push(word.clone()),
            (_, Value::Array(several)) => words.extend(several.iter().cloned()),
            _ => return None,
        }
    }
    Some(words.into())
}

/// The role that a token needs for a route.
fn needs(rule: AccessRule) -> String {
    match rule {
        AccessRule::Open => "Open to everybody.".into(),
        AccessRule::Entering | AccessRule::Account => {
            "Any account; the response contains only what the account may see.".into()
        }
        AccessRule::Owner => "Every account; with a token only if the token has no limits.".into(),
        AccessRule::Luci(role) => format!("Needs the role {} everywhere.", role.name()),
        AccessRule::Service(role) | AccessRule::SomeServices(role) => {
            format!("Needs the role {} on the cluster, or for a tag of the service.", role.name())
        }
        AccessRule::OwnTask => "Needs the role administrator on the cluster, or operator for an own task.".to_owned(),
        AccessRule::Cluster(role) | AccessRule::Task(role) => format!("Needs the role {} on the cluster.", role.name()),
    }
}

fn content(body: BodyType, schema: Value) -> Value {
    let kind = match &*body.name() {
        "Stream" => "text/event-stream",
        "Archive" => "application/gzip",
        _ => "application/json",
    };
    json!({ kind: { "schema": schema } })
}

fn operation(route: &Route, doc: &Doc, schemas: &mut Schemas) -> Value {
    let places = route.path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let in_path =
        places.map(|name| json!({ "name": name, "in": "path", "required": true, "schema": { "type": "string" } }));
    let in_query = doc.query.iter().map(
        |QueryParameter { name, kind, says, required }| {
            json!({ "name": name, "in": "query", "required": required, "description": says, "schema": { "type": kind } })
        },
    );
    let parameters: Vec<Value> = in_path.chain(in_query).collect();
    let mut answer = json!({ "description": doc.summary });
    if let Some(body) = doc.answer {
        answer["content"] = content(body, schemas.response(body));
    }
    let problem = json!({
        "description": "Request refused",
        "content": { "application/problem+json": { "schema": schemas.response(BodyType::named::<ProblemBody>("Problem")) } },
    });
    let mut operation = json!({
        "summary": doc.summary,
        "description": needs(route.rule),
        "parameters": parameters,
        "responses": { doc.status.to_string(): answer, "default": problem },
    });
    if let Some(body) = doc.body {
        operation["requestBody"] = json!({ "required": true, "content": content(body, schemas.request(body)) });
    }
    if route.rule == AccessRule::Open {
        operation["security"] = json!([]);
    }
    operation
}

/// The complete document.
pub(super) fn build(routes: &[Route]) -> Value {
    let mut paths: Map<String, Value> = Map::new();
    let mut schemas = Schemas::default();
    // Other schemas contain it inline, but its name is published.
    schemas.request(BodyType::named::<Attributes>("Attributes"));
    for route in routes {
        let Some(doc) = &route.doc else { continue };
        let path = paths.entry(route.path).or_insert_with(|| json!({}));
        path[route.method.as_str().to_lowercase()] = operation(route, doc, &mut schemas);
    }
    let mut schemas = schemas.finish();
    schemas.values_mut().for_each(simplify);
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "luci",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Everything that the console does for clusters, nodes, services, fencing and configurations. \
                            Send a token as `Authorization: Bearer …`; repeat changing requests safely with an \
                            `Idempotency-Key`. Times are milliseconds since the UNIX epoch.",
        },
        "security": [{ "token": [] }, { "session": [] }],
        "paths": paths,
        "components": {
            "securitySchemes": {
                "token": { "type": "http", "scheme": "bearer" },
                "session": { "type": "apiKey", "in": "cookie", "name": crate::http::session::SESSION_COOKIE },
            },
            "schemas": schemas,
        },
    })
}
