//! The schemas of an OpenAPI document, generated from the types of the bodies. The route tables of ricci and luci
//! name those types.

use std::borrow::Cow;

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

/// The type of a request body or a response body.
#[derive(Debug, Clone, Copy)]
pub struct BodyType {
    published: Option<&'static str>,
    type_name: fn() -> Cow<'static, str>,
    schema: fn(&mut SchemaGenerator) -> Schema,
}

impl BodyType {
    /// `T`, published under its own name.
    pub const fn of<T: JsonSchema>() -> Self {
        Self { published: None, type_name: T::schema_name, schema: T::json_schema }
    }

    /// `T`, published as `name`. Lists need a name, and a published name never changes.
    pub const fn named<T: JsonSchema>(name: &'static str) -> Self {
        Self::of::<T>().published_as(name)
    }

    pub const fn published_as(self, name: &'static str) -> Self {
        Self { published: Some(name), ..self }
    }

    /// The name in the document.
    pub fn name(&self) -> Cow<'static, str> {
        self.published.map_or_else(self.type_name, Cow::Borrowed)
    }
}

/// Collects `components.schemas` of a document.
#[derive(Debug)]
pub struct Schemas {
    /// Fields that are always present are required.
    responses: SchemaGenerator,
    /// Fields with a default are optional.
    requests: SchemaGenerator,
    response_bodies: Map<String, Value>,
    request_bodies: Map<String, Value>,
}

impl Default for Schemas {
    fn default() -> Self {
        let settings =
            SchemaSettings::draft2020_12().with(|settings| settings.definitions_path = "/components/schemas".into());
        Self {
            responses: settings.clone().for_serialize().into_generator(),
            requests: settings.for_deserialize().into_generator(),
            response_bodies: Map::new(),
            request_bodies: Map::new(),
        }
    }
}

impl Schemas {
    /// Adds the schema of a response and returns the reference to it.
    pub fn response(&mut self, body: BodyType) -> Value {
        self.response_bodies.insert(body.name().into(), (body.schema)(&mut self.responses).into());
        reference(body)
    }

    /// Adds the schema of a request and returns the reference to it.
    pub fn request(&mut self, body: BodyType) -> Value {
        self.request_bodies.insert(body.name().into(), (body.schema)(&mut self.requests).into());
        reference(body)
    }

    /// All schemas by name. A type that is used in both directions is described as a request.
    pub fn finish(mut self) -> Map<String, Value> {
        let mut schemas = self.responses.take_definitions(false);
        schemas.append(&mut self.requests.take_definitions(false));
        schemas.append(&mut self.response_bodies);
        schemas.append(&mut self.request_bodies);
        schemas
    }
}

fn reference(body: BodyType) -> Value {
    json!({ "$ref": format!("#/components/schemas/{}", body.name()) })
}
