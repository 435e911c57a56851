//! JSON by way of `erased_serde`: the code that reads and writes it is compiled once, and not for each type.

use serde::de::DeserializeOwned;
use serde_json::{Deserializer, Value};

pub(crate) fn to_json(value: &dyn erased_serde::Serialize) -> String {
    serde_json::to_string(value).expect("serializes to JSON")
}

pub(crate) fn to_value(value: &dyn erased_serde::Serialize) -> Value {
    serde_json::to_value(value).expect("serializes to JSON")
}

pub(crate) fn from_json<T: DeserializeOwned>(text: &[u8]) -> Result<T, String> {
    let mut json = Deserializer::from_slice(text);
    let value = read(&mut <dyn erased_serde::Deserializer<'_>>::erase(&mut json))?;
    json.end().map_err(|error| error.to_string())?;
    Ok(value)
}

pub(crate) fn from_value<T: DeserializeOwned>(value: Value) -> Result<T, String> {
    read(&mut <dyn erased_serde::Deserializer<'_>>::erase(value))
}

fn read<T: DeserializeOwned>(
    deserializer: &mut dyn erased_serde::Deserializer<'_>,
) -> Result<T, String> {
    erased_serde::deserialize(deserializer).map_err(|error| error.to_string())
}
