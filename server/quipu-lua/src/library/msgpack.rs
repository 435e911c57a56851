//! `cmsgpack`: encodes and decodes the `MessagePack` format.

use smallvec::smallvec;

use super::json::largest_index;
use crate::job::{JobError, Values};
use crate::machine::Error;
use crate::native::{Call, Factory, MAX_RESULTS, Native};
use crate::table::Table;
use crate::value::Value;

/// Maximum nesting depth for encoding. Deeper tables become nil, as in Redis.
const MAX_ENCODE_DEPTH: usize = 16;

/// Maximum nesting depth for decoding.
const MAX_DECODE_DEPTH: usize = 200;

/// The steps for reading or writing a value, and those that a table adds.
const VALUE_STEPS: usize = 3;
const TABLE_STEPS: usize = 10;

const TRUNCATED: &str = "Missing bytes in input.";
const MALFORMED: &str = "Bad data format in input.";

pub(super) const FUNCTIONS: &[Native] = &[
    Native::new("pack", pack),
    Native::new("unpack", |call| unpack(call, 0, 0)),
    Native::new("unpack_limit", |call| {
        let limit = call.integer(1)?;
        let offset = call.integer_or(2, 0)?;
        unpack(call, limit, offset)
    }),
    Native::new("unpack_one", |call| {
        let offset = call.integer_or(1, 0)?;
        unpack(call, 1, offset)
    }),
];

fn pack(call: &mut Call<'_>) -> Result<(), Error> {
    if call.is_empty() {
        return Err(call.error("bad argument #0 to 'pack' (MessagePack pack needs input.)"));
    }

    let values: Values = (0..call.len())
        .map(|index| call.get(index).clone())
        .collect();
    let factory = call.factory();
    call.start_job(async move {
        let mut bytes = factory.0.buffer();
        for value in &values {
            write(&factory, value, &mut bytes, 0).await?;
        }
        Ok(smallvec![factory.text_from_buffer(bytes)?])
    })
}

/// Appends the encoding of a value. Values that have none, such as functions, become `nil`.
async fn write(
    factory: &Factory,
    value: &Value,
    out: &mut Vec<u8>,
    depth: usize,
) -> Result<(), JobError> {
    match value {
        Value::False => out.push(0xc2),
        Value::True => out.push(0xc3),
        Value::Number(number) => write_number(number.get(), out),
        Value::Text(text) => {
            let length = text.bytes().len();
            match length {
                0..32 => out.push(0xa0 | length as u8),
                32..256 => out.extend([0xd9, length as u8]),
                256..0x1_0000 => write_head(0xda, &(length as u16).to_be_bytes(), out),
                _ => write_head(0xdb, &(length as u32).to_be_bytes(), out),
            }
            factory.append(out, text.bytes())?;
        }
        Value::Table(table) if depth < MAX_ENCODE_DEPTH => {
            Box::pin(write_table(factory, table, out, depth)).await?;
        }
        _ => out.push(0xc0),
    }

    factory.work(VALUE_STEPS).await;
    factory.check_memory(out.len())
}

/// Appends a format byte, and the big-endian number or length that follows it.
fn write_head(kind: u8, number: &[u8], out: &mut Vec<u8>) {
    out.push(kind);
    out.extend_from_slice(number);
}

/// Appends a whole number that fits an `i64` in the shortest integer format, and any other number in the shortest
/// float format that is exact.
fn write_number(number: f64, out: &mut Vec<u8>) {
    let integer = number as i64;
    if integer as f64 != number || integer == i64::MAX {
        let short = number as f32;
        if f64::from(short) == number {
            return write_head(0xca, &short.to_be_bytes(), out);
        }
        return write_head(0xcb, &number.to_be_bytes(), out);
    }

    match integer {
        -32..128 => out.push(integer as u8),
        128..256 => out.extend([0xcc, integer as u8]),
        256..0x1_0000 => write_head(0xcd, &(integer as u16).to_be_bytes(), out),
        0x1_0000..0x1_0000_0000 => write_head(0xce, &(integer as u32).to_be_bytes(), out),
        0x1_0000_0000.. => write_head(0xcf, &integer.to_be_bytes(), out),
        -128.. => out.extend([0xd0, integer as u8]),
        -0x8000.. => write_head(0xd1, &(integer as i16).to_be_bytes(), out),
        -0x8000_0000.. => write_head(0xd2, &(integer as i32).to_be_bytes(), out),
        _ => write_head(0xd3, &integer.to_be_bytes(), out),
    }
}

/// Appends a table as an array if its keys are exactly 1 to n, and as a map otherwise.
async fn write_table(
    factory: &Factory,
    table: &Table,
    out: &mut Vec<u8>,
    depth: usize,
) -> Result<(), JobError> {
    factory.work(TABLE_STEPS).await;

    let length = largest_index(table).filter(|(max_index, count)| max_index == count);
    if let Some((length, _)) = length {
        match length {
            0..16 => out.push(0x90 | length as u8),
            16..0x1_0000 => write_head(0xdc, &(length as u16).to_be_bytes(), out),
            _ => write_head(0xdd, &(length as u32).to_be_bytes(), out),
        }
        for index in 1..=length {
            let element = table.get(&Value::from(index as f64));
            write(factory, &element, out, depth + 1).await?;
        }
        return Ok(());
    }

    match table.entries().count() {
        length @ 0..16 => out.push(0x80 | length as u8),
        length @ 16..0x1_0000 => write_head(0xde, &(length as u16).to_be_bytes(), out),
        length => write_head(0xdf, &(length as u32).to_be_bytes(), out),
    }
    for (key, value) in table.entries() {
        write(factory, &key, out, depth + 1).await?;
        write(factory, &value, out, depth + 1).await?;
    }
    Ok(())
}

/// Decodes all values if `limit` and `offset` are both 0. Otherwise, decodes up to `limit` values from the byte `offset`
/// on, and the first result is the offset of the remaining input, or -1 if none remains.
///
/// Fails if there are more than [`MAX_RESULTS`] values to return.
fn unpack(call: &mut Call<'_>, limit: i64, offset: i64) -> Result<(), Error> {
    let text = call.text(0)?;
    let length = text.bytes().len();
    if limit < 0 || offset < 0 {
        return Err(call.error(&format!(
            "Invalid request to unpack with offset of {offset} and limit of {length}."
        )));
    }
    if offset as usize > length {
        return Err(call.error(&format!(
            "Start offset {offset} greater than input length {length}."
        )));
    }

    let decodes_all = limit == 0 && offset == 0;
    let factory = call.factory();
    call.start_job(async move {
        let mut reader = Reader { rest: &text.bytes()[offset as usize..], factory };
        let mut values = Values::new();
        while !reader.rest.is_empty() && (decodes_all || (values.len() as i64) < limit) {
            if values.len() >= MAX_RESULTS {
                return Err("stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)".into());
            }
            values.push(reader.value(0).await?);
        }

        if !decodes_all {
            let end = length - reader.rest.len();
            values.insert(0, Value::from(if end == length { -1.0 } else { end as f64 }));
        }
        Ok(values)
    })
}

struct Reader<'a> {
    rest: &'a [u8],
    factory: Factory,
}

impl Reader<'_> {
    fn take(&mut self, count: usize) -> Result<&[u8], JobError> {
        let (bytes, rest) = self.rest.split_at_checked(count).ok_or(TRUNCATED)?;
        self.rest = rest;
        Ok(bytes)
    }

    /// Reads a big-endian integer of `size` bytes.
    fn unsigned(&mut self, size: usize) -> Result<u64, JobError> {
        Ok(self
            .take(size)?
            .iter()
            .fold(0, |sum, byte| sum << 8 | u64::from(*byte)))
    }

    fn signed(&mut self, size: usize) -> Result<f64, JobError> {
        let shift = 64 - 8 * size as u32;
        Ok((((self.unsigned(size)? << shift) as i64) >> shift) as f64)
    }

    async fn value(&mut self, depth: usize) -> Result<Value, JobError> {
        if depth > MAX_DECODE_DEPTH {
            return Err(MALFORMED.into());
        }
        self.factory.check_memory(0)?;
        self.factory.work(VALUE_STEPS).await;

        let kind = self.take(1)?[0];
        Ok(match kind {
            0..0x80 => Value::from(f64::from(kind)),
            0xe0.. => Value::from(f64::from(kind as i8)),
            0x80..0x90 => Box::pin(self.map(u64::from(kind & 15), depth)).await?,
            0x90..0xa0 => Box::pin(self.array(u64::from(kind & 15), depth)).await?,
            0xa0..0xc0 => self.text(u64::from(kind & 31))?,
            0xc0 => Value::Nil,
            0xc2 => Value::False,
            0xc3 => Value::True,
            0xca => Value::from(f64::from(f32::from_bits(self.unsigned(4)? as u32))),
            0xcb => Value::from(f64::from_bits(self.unsigned(8)?)),
            0xcc..=0xcf => Value::from(self.unsigned(1 << (kind - 0xcc))? as f64),
            0xd0..=0xd3 => Value::from(self.signed(1 << (kind - 0xd0))?),
            0xc4..=0xc6 => {
                let length = self.unsigned(1 << (kind - 0xc4))?;
                self.text(length)?
            }
            0xd9..=0xdb => {
                let length = self.unsigned(1 << (kind - 0xd9))?;
                self.text(length)?
            }
            0xdc | 0xdd => {
                let length = self.unsigned(if kind == 0xdc { 2 } else { 4 })?;
                Box::pin(self.array(length, depth)).await?
            }
            0xde | 0xdf => {
                let length = self.unsigned(if kind == 0xde { 2 } else { 4 })?;
                Box::pin(self.map(length, depth)).await?
            }
            _ => return Err(MALFORMED.into()),
        })
    }

    fn text(&mut self, length: u64) -> Result<Value, JobError> {
        let factory = self.factory.clone();
        Ok(factory.text(self.take(usize::try_from(length).unwrap_or(usize::MAX))?))
    }

    async fn array(&mut self, length: u64, depth: usize) -> Result<Value, JobError> {
        let table = self.factory.table(0, 0);
        for index in 1..=length {
            table.set(&Value::from(index as f64), self.value(depth + 1).await?);
        }
        Ok(Value::Table(table))
    }

    async fn map(&mut self, length: u64, depth: usize) -> Result<Value, JobError> {
        let table = self.factory.table(0, 0);
        for _ in 0..length {
            let key = self.value(depth + 1).await?;
            let value = self.value(depth + 1).await?;
            table.try_set(&key, value).map_err(JobError::BadKey)?;
        }
        Ok(Value::Table(table))
    }
}
