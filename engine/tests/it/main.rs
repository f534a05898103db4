//! The engine through its public interface.

mod kept_json;
mod law;
mod released;
mod story;
