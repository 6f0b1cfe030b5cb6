//! How Go behaves where users of Alertmanager see it, pure: no clock, no runtime, nothing of alerting.

pub mod duration;
pub mod float;
pub mod json;
pub mod quote;
pub mod regex;
pub mod unmarshal;
pub mod zone;
