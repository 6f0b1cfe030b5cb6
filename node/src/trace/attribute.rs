//! The types that an attribute of a span can have.

use opentelemetry::{Array, Value};

/// Converted only if the span is recorded, so that a node without tracing allocates nothing.
pub(crate) trait Attribute {
    fn into_value(self) -> Value;
}

impl Attribute for &str {
    fn into_value(self) -> Value {
        self.to_owned().into()
    }
}

impl Attribute for bool {
    fn into_value(self) -> Value {
        self.into()
    }
}

impl Attribute for usize {
    fn into_value(self) -> Value {
        i64::try_from(self).unwrap_or(i64::MAX).into()
    }
}

impl Attribute for &[&str] {
    fn into_value(self) -> Value {
        Value::Array(Array::String(self.iter().map(|text| (*text).to_owned().into()).collect()))
    }
}
