//! Finds numbers in stored values. A node may store a count in any form, so the search for causes tries the usual ones.

use std::sync::Arc;

use quipu_node::Value;

/// A way to derive a number from a value. Two values are compared by using the same extractor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Extractor {
    /// The value is the number, or its decimal text; a missing key is 0.
    Itself,
    /// One field of a map.
    Field(Arc<str>),
    /// The sum over the fields of a map, all of which are integers.
    Sum,
}

/// Reads an integer or its decimal text. A missing key (`None`) counts as 0; other values return `None`.
pub(super) fn number(value: Option<&Value>) -> Option<i128> {
    match value {
        None => Some(0),
        Some(Value::Int(int)) => Some(*int),
        Some(Value::Text(text)) => text.parse().ok(),
        Some(_) => None,
    }
}

impl Extractor {
    /// The extractor that derives `wanted` from `value`, if there is one.
    pub(super) fn find(wanted: i128, value: Option<&Value>) -> Option<Self> {
        if let Some(Value::Map(fields)) = value {
            let field = fields
                .iter()
                .find(|(_, value)| value.as_int() == Some(wanted));
            let found = field.map(|(key, _)| Self::Field(Arc::clone(key)));
            return found
                .or_else(|| (Self::Sum.extract(value) == Some(wanted)).then_some(Self::Sum));
        }
        (number(value) == Some(wanted)).then_some(Self::Itself)
    }

    /// The number that this extractor derives from a value.
    pub(super) fn extract(&self, value: Option<&Value>) -> Option<i128> {
        match (self, value) {
            (Self::Itself, _) => number(value),
            // A missing key counts as 0.
            (_, None) => Some(0),
            (Self::Field(key), Some(value)) => value.get(key)?.as_int(),
            (Self::Sum, Some(Value::Map(fields))) => fields.values().map(Value::as_int).sum(),
            (Self::Sum, Some(_)) => None,
        }
    }
}

/// True if the name of a key suggests a lock.
pub(super) fn is_lock_name(key: &Value) -> bool {
    let name = key.to_string().to_lowercase();
    let mut words = name.split(|c: char| !c.is_alphabetic());
    words.any(|word| {
        ["lock", "mutex", "lease"]
            .iter()
            .any(|lock| word.starts_with(lock))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sum_is_found_as_itself_as_a_field_or_over_all_fields() {
        let map = Value::map([("n0", Value::from(3_i64)), ("n1", Value::from(4_i64))]);
        assert_eq!(Extractor::find(0, None), Some(Extractor::Itself));
        assert_eq!(
            Extractor::find(7, Some(&"7".into())),
            Some(Extractor::Itself)
        );
        assert_eq!(
            Extractor::find(4, Some(&map)),
            Some(Extractor::Field("n1".into()))
        );
        assert_eq!(Extractor::find(7, Some(&map)), Some(Extractor::Sum));
        assert_eq!(Extractor::find(8, Some(&map)), None);
    }
}
