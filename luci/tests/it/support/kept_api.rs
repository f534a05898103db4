//! Compares an API with its description of an earlier release; for the tests of luci and of ricci.

use std::path::Path;

use serde_json::{Map, Value};

/// Lists routes, parameters, fields and values that the stored description has and `now` lacks, and new requirements on
/// requests.
pub(crate) fn missing_since(description: &Path, now: &Value) -> Vec<String> {
    let before = std::fs::read(description).expect("fixture");
    let before: Value = serde_json::from_slice(&before).expect("JSON");
    let mut compared = ApiComparison { before: &before, now, found: Vec::new(), under_way: Vec::new() };
    compared.missing("", &before["paths"], &now["paths"]);
    compared.missing("", &before["components"]["schemas"], &now["components"]["schemas"]);
    let mut found = compared.found;
    // Texts may be rewritten.
    found.retain(|place| !place.ends_with("/summary") && !place.ends_with("/description"));
    // A response may always gain fields.
    let requests = bodies(&now["paths"]);
    found.retain(|place| {
        let of_request = place.contains("/requestBody/") || requests.iter().any(|name| place.starts_with(name));
        !place.contains("/required: new") || of_request
    });
    found
}

/// The locations of the request schemas.
fn bodies(paths: &Value) -> Vec<String> {
    let operations =
        paths.as_object().into_iter().flatten().flat_map(|(_, path)| path.as_object().into_iter().flatten());
    let contents = operations.filter_map(|(_, operation)| operation["requestBody"]["content"].as_object());
    let references = contents.flat_map(|kinds| kinds.values()).filter_map(|kind| kind["schema"]["$ref"].as_str());
    references.filter_map(|reference| Some(format!("/{}/", reference.rsplit_once('/')?.1))).collect()
}

struct ApiComparison<'d> {
    before: &'d Value,
    now: &'d Value,
    found: Vec<String>,
    /// References that are being followed: a schema may contain itself.
    under_way: Vec<(Value, Value)>,
}

impl ApiComparison<'_> {
    fn missing(&mut self, at: &str, before: &Value, now: &Value) {
        // A named schema is compared once, at its definition.
        if before["$ref"].is_string() && before["$ref"] == now["$ref"] {
            return;
        }
        let followed = (before["$ref"].clone(), now["$ref"].clone());
        let is_reference = followed.0.is_string() || followed.1.is_string();
        if is_reference {
            if self.under_way.contains(&followed) {
                return;
            }
            self.under_way.push(followed);
        }
        self.compare(at, before, now);
        if is_reference {
            self.under_way.pop();
        }
    }

    fn compare(&mut self, at: &str, before: &Value, now: &Value) {
        match (&plain(before, self.before), &plain(now, self.now)) {
            (Value::Object(before), Value::Object(now)) => {
                for (name, value) in before {
                    let at = format!("{at}/{name}");
                    match now.get(name) {
                        Some(now) => self.missing(&at, value, now),
                        // Everything has a default now.
                        None if name == "required" => {}
                        None => self.found.push(at),
                    }
                }
            }
            (Value::Array(before), Value::Array(now)) if at.ends_with("/enum") => {
                let gone = before.iter().filter(|value| !value.is_null() && !now.contains(value));
                self.found.extend(gone.map(|value| format!("{at}: {value}")));
            }
            (Value::Array(before), Value::Array(now)) if at.ends_with("/required") => {
                let new = now.iter().filter(|value| !before.contains(value));
                self.found.extend(new.map(|value| format!("{at}: new: {value}")));
            }
            _ => {}
        }
    }
}

/// Resolves a schema's references and merges its variants, so that equivalent schemas compare equal.
fn plain(schema: &Value, document: &Value) -> Value {
    let Value::Object(parts) = schema else { return schema.clone() };
    if let Some(name) = parts.get("$ref").and_then(|reference| reference.as_str()?.rsplit('/').next()) {
        return plain(&document["components"]["schemas"][name], document);
    }
    let mut all = parts.clone();
    if let Some(word) = all.remove("const") {
        all.insert("enum".into(), vec![word].into());
    }
    for key in ["oneOf", "anyOf"] {
        let Some(Value::Array(variants)) = all.remove(key) else { continue };
        let mut variants = variants.iter().filter(|one| one["type"] != "null").map(|one| plain(one, document));
        let mut whole = variants.next().unwrap_or_default();
        variants.for_each(|variant| join(&mut whole, variant, document));
        if let Value::Object(whole) = whole {
            all.extend(whole);
        }
    }
    Value::Object(all)
}

/// Merges in another variant. A field is required only if every variant requires it.
fn join(whole: &mut Value, variant: Value, document: &Value) {
    let (Value::Object(whole), Value::Object(variant)) = (whole, variant) else { return };
    let needed =
        |schema: &Map<String, Value>| schema.get("required").and_then(Value::as_array).cloned().unwrap_or_default();
    let also = needed(&variant);
    let required: Vec<Value> = needed(whole).into_iter().filter(|name| also.contains(name)).collect();
    for (key, value) in variant {
        match (whole.get_mut(&key), value) {
            (Some(Value::Array(known)), Value::Array(more)) if key == "enum" => known.extend(more),
            (Some(Value::Object(known)), Value::Object(more)) if key == "properties" => {
                for (name, schema) in more {
                    match known.get_mut(&name) {
                        // A schema may contain itself.
                        Some(known) if *known == schema => {}
                        Some(known) => {
                            *known = plain(known, document);
                            join(known, plain(&schema, document), document);
                        }
                        None => _ = known.insert(name, schema),
                    }
                }
            }
            (Some(_), _) => {}
            (None, value) => _ = whole.insert(key, value),
        }
    }
    whole.insert("required".into(), required.into());
}
