//! Self-describing serde formats, behind one trait.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// One of the formats.
pub(crate) trait Format {
    const NAME: &'static str;

    fn write<T: Serialize>(value: &T) -> Result<Vec<u8>, String>;

    fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String>;
}

pub(crate) struct Json;

impl Format for Json {
    const NAME: &'static str = "JSON";

    fn write<T: Serialize>(value: &T) -> Result<Vec<u8>, String> {
        serde_json::to_vec(value).map_err(|error| error.to_string())
    }

    fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
        serde_json::from_slice(bytes).map_err(|error| error.to_string())
    }
}

/// Reports that it is not human-readable.
pub(crate) struct Cbor;

impl Format for Cbor {
    const NAME: &'static str = "CBOR";

    fn write<T: Serialize>(value: &T) -> Result<Vec<u8>, String> {
        let mut bytes = Vec::new();
        ciborium::into_writer(value, &mut bytes).map_err(|error| error.to_string())?;
        Ok(bytes)
    }

    fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
        ciborium::from_reader(bytes).map_err(|error| error.to_string())
    }
}

/// Reports that it is not human-readable, and writes structs as lists.
pub(crate) struct MessagePack;

impl Format for MessagePack {
    const NAME: &'static str = "MessagePack";

    fn write<T: Serialize>(value: &T) -> Result<Vec<u8>, String> {
        rmp_serde::to_vec(value).map_err(|error| error.to_string())
    }

    fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
        rmp_serde::from_slice(bytes).map_err(|error| error.to_string())
    }
}

/// Reports that it is human-readable, which is an option of this format, but still writes structs as lists.
pub(crate) struct ReadableMessagePack;

impl Format for ReadableMessagePack {
    const NAME: &'static str = "human-readable MessagePack";

    fn write<T: Serialize>(value: &T) -> Result<Vec<u8>, String> {
        let mut bytes = Vec::new();
        let mut serializer = rmp_serde::Serializer::new(&mut bytes).with_human_readable();
        value
            .serialize(&mut serializer)
            .map_err(|error| error.to_string())?;
        Ok(bytes)
    }

    fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
        let mut deserializer = rmp_serde::Deserializer::from_read_ref(bytes).with_human_readable();
        T::deserialize(&mut deserializer).map_err(|error| error.to_string())
    }
}
