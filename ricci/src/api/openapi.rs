//! The OpenAPI document, generated from the table of routes and the types of their bodies.

use management::wire::api::schemas::{BodyType, Schemas};
use management::wire::api::{Problem, path};
use model::conf::ConfLocation;
use serde_json::{Map, Value, json};

use super::routes::{Access, Spec, table};

/// The document.
pub(crate) fn document() -> Value {
    let mut paths: Map<String, Value> = Map::new();
    let mut schemas = Schemas::default();
    // `Finding` contains it inline, but its name is published.
    schemas.response(BodyType::of::<ConfLocation>());
    for spec in table().iter().map(|route| route.spec) {
        let entry = paths.entry(spec.path).or_insert_with(|| json!({}));
        if let Some(methods) = entry.as_object_mut() {
            methods.insert(spec.method.name().to_owned(), operation(&spec, &mut schemas));
        }
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "ricci",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "One node of a cluster. Requires TLS with a client certificate that was paired with the \
                node.",
        },
        "paths": paths,
        "components": {
            "schemas": schemas.finish(),
            "securitySchemes": {
                "pinned": { "type": "mutualTLS", "description": "A client certificate that was paired with POST \
                    /v1/pair." }
            },
        },
    })
}

fn operation(spec: &Spec, schemas: &mut Schemas) -> Value {
    let parameters: Vec<Value> = spec
        .path
        .split('/')
        .filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'))
        .map(|name| json!({ "name": name, "in": "path", "required": true, "schema": { "type": "string" } }))
        .collect();
    let (status, answer) = spec.gives;
    let mut success = json!({ "description": "Success." });
    if let Some(body) = answer {
        let media = if spec.path == path::STATUS_STREAM { "application/x-ndjson" } else { "application/json" };
        success["content"] = json!({ media: { "schema": schemas.response(body) } });
    }
    let mut operation = json!({
        "summary": spec.summary,
        "parameters": parameters,
        "responses": {
            status.to_string(): success,
            "default": {
                "description": "What failed, on what, and what to do.",
                "content": { "application/problem+json": { "schema": schemas.response(BodyType::of::<Problem>()) } },
            },
        },
        "x-deadline-seconds": spec.deadline_s,
    });
    if let Some(body) = spec.takes {
        operation["requestBody"] =
            json!({ "required": true, "content": { "application/json": { "schema": schemas.request(body) } } });
    }
    operation["security"] = match spec.access {
        Access::Anyone => json!([]),
        Access::Monitoring | Access::Paired => json!([{ "pinned": [] }]),
    };
    operation
}
