//! How soon a failed node is noticed: fast detection, the pauses that limit the token timeout, and the forecast of a
//! failover.

pub mod delays;
pub mod fast_detection;
pub mod forecast;
pub mod pauses;
