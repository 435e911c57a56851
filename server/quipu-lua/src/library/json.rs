//! `cjson`: its settings and its encoder. The decoder is in `json_reader.rs`.

use std::ops::RangeInclusive;

use smallvec::{SmallVec, smallvec};

use super::json_reader::Reader;
use crate::job::JobError;
use crate::machine::Error;
use crate::native::{Call, Factory, Native};
use crate::number::{floor, formatting_steps, write_number};
use crate::table::Table;
use crate::value::Value;

/// The steps for writing a value, and those that a table adds.
const VALUE_STEPS: usize = 2;
const TABLE_STEPS: usize = 10;

/// Bytes of a string that are escaped without a pause.
const CHUNK: usize = 1 << 16;

/// Maximum nesting depth, whatever the settings allow.
const MAX_DEPTH: i64 = 1000;

/// True if a nesting depth exceeds the limit of a setting, or [`MAX_DEPTH`].
pub(super) fn is_too_deep(depth: usize, limit: i64) -> bool {
    depth > limit.min(MAX_DEPTH) as usize
}

/// The settings of `cjson`, with its defaults.
#[derive(Clone, Copy)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a function of the library"
)]
pub(crate) struct Settings {
    /// True if a sparse array is encoded as an object. Otherwise it is an error.
    converts_sparse: bool,
    /// An array is sparse if its largest index exceeds both `ratio` times its number of elements and `safe`. A ratio of
    /// 0 disables the check.
    ratio: i64,
    safe: i64,
    pub(super) encode_depth: i64,
    pub(super) decode_depth: i64,
    /// The significant digits of encoded numbers.
    digits: i64,
    /// True if NaN and infinities are encoded. Otherwise they are an error.
    encodes_invalid_numbers: bool,
    /// True if NaN and infinities are encoded as `null`. This takes precedence.
    encodes_invalid_as_null: bool,
    /// True if the decoder accepts NaN, infinities and hexadecimal numbers.
    pub(super) decodes_invalid_numbers: bool,
    /// Has no effect here. In Redis it only affects performance.
    keeps_buffer: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            converts_sparse: false,
            ratio: 2,
            safe: 10,
            encode_depth: MAX_DEPTH,
            decode_depth: MAX_DEPTH,
            digits: 14,
            encodes_invalid_numbers: false,
            encodes_invalid_as_null: false,
            decodes_invalid_numbers: true,
            keeps_buffer: true,
        }
    }
}

impl Settings {
    /// Reads the settings of an instance from its table. An empty table means the defaults.
    fn read(table: &Table) -> Self {
        if table.is_empty() {
            return Self::default();
        }
        let number = |index| table.get_index(index).number().unwrap_or(0.0) as i64;
        let flag = |index| table.get_index(index).is_true();
        Self {
            ratio: number(1),
            safe: number(2),
            encode_depth: number(3),
            decode_depth: number(4),
            digits: number(5),
            converts_sparse: flag(6),
            encodes_invalid_numbers: flag(7),
            encodes_invalid_as_null: flag(8),
            decodes_invalid_numbers: flag(9),
            keeps_buffer: flag(10),
        }
    }

    /// Stores the settings in the table of an instance, in the order that [`read`](Self::read) expects.
    fn write(self, table: &Table) {
        let numbers = [
            self.ratio,
            self.safe,
            self.encode_depth,
            self.decode_depth,
            self.digits,
        ];
        let flags = [
            self.converts_sparse,
            self.encodes_invalid_numbers,
            self.encodes_invalid_as_null,
            self.decodes_invalid_numbers,
            self.keeps_buffer,
        ];

        let values = numbers
            .map(|number| Value::from(number as f64))
            .into_iter()
            .chain(flags.map(Value::from));
        for (index, value) in (1..).zip(values) {
            table.set(&Value::from_index(index), value);
        }
    }
}

/// The settings of all instances of `cjson`. An instance from `cjson.new` keeps its settings in a Lua table, so that
/// they are freed with it.
#[derive(Default)]
pub(crate) struct Instances {
    /// The settings of the global `cjson`.
    global: Settings,
    /// The settings of the instance whose function is called next, or `None` for the global one.
    pub(crate) chosen: Option<Table>,
}

impl Instances {
    /// Returns the settings for the current call, and clears `chosen`.
    #[inline]
    fn take(&mut self) -> Settings {
        self.chosen
            .take()
            .map_or(self.global, |table| Settings::read(&table))
    }
}

pub(super) const FUNCTIONS: &[Native] = &[
    Native::new("decode", decode),
    Native::new("decode_invalid_numbers", |call| {
        configure(call, |call, settings| {
            set_flag(call, &mut settings.decodes_invalid_numbers)
        })
    }),
    Native::new("decode_max_depth", |call| {
        configure(call, |call, settings| {
            set_integer(call, 0, &mut settings.decode_depth, 1..=MAX_SETTING)
        })
    }),
    Native::new("encode", encode),
    Native::new("encode_invalid_numbers", |call| {
        configure(call, invalid_numbers)
    }),
    Native::new("encode_keep_buffer", |call| {
        configure(call, |call, settings| {
            set_flag(call, &mut settings.keeps_buffer)
        })
    }),
    Native::new("encode_max_depth", |call| {
        configure(call, |call, settings| {
            set_integer(call, 0, &mut settings.encode_depth, 1..=MAX_SETTING)
        })
    }),
    Native::new("encode_number_precision", |call| {
        configure(call, |call, settings| {
            set_integer(call, 0, &mut settings.digits, 1..=14)
        })
    }),
    Native::new("encode_sparse_array", |call| {
        configure(call, |call, settings| {
            set_flag(call, &mut settings.converts_sparse)?;
            set_integer(call, 1, &mut settings.ratio, 0..=MAX_SETTING)?;
            set_integer(call, 2, &mut settings.safe, 0..=MAX_SETTING)
        })
    }),
];

/// The largest integer of a setting.
const MAX_SETTING: i64 = i32::MAX as i64;

/// Makes the next `cjson` call use the settings in the table argument. Only the prelude calls this.
pub(super) fn choose_instance(call: &mut Call<'_>) -> Result<(), Error> {
    call.machine.settings.json.chosen = Some(call.table(0)?);
    Ok(())
}

/// Applies `change` to the settings of the called instance. They stay unchanged if it fails.
fn configure(
    call: &mut Call<'_>,
    change: fn(&mut Call<'_>, &mut Settings) -> Result<(), Error>,
) -> Result<(), Error> {
    let chosen = call.machine.settings.json.chosen.clone();
    let mut settings = call.machine.settings.json.take();
    change(call, &mut settings)?;
    match chosen {
        Some(table) => settings.write(&table),
        None => call.machine.settings.json.global = settings,
    }
    Ok(())
}

/// Sets an integer setting from the argument at `index` unless that is `nil`, and pushes the setting as a result.
fn set_integer(
    call: &mut Call<'_>,
    index: usize,
    value: &mut i64,
    range: RangeInclusive<i64>,
) -> Result<(), Error> {
    *value = call.integer_or(index, *value)?;
    if !range.contains(value) {
        let (min, max) = range.into_inner();
        return Err(call.bad_argument(0, &format!("expected integer between {min} and {max}")));
    }
    call.push_result(*value as f64);
    Ok(())
}

/// Sets a boolean setting from the first argument unless that is `nil`, and pushes the setting as a result.
fn set_flag(call: &mut Call<'_>, value: &mut bool) -> Result<(), Error> {
    *value = match call.get(0) {
        Value::Nil => *value,
        Value::False => false,
        Value::True => true,
        _ => match &*call.bytes(0)? {
            b"on" => true,
            b"off" => false,
            other => {
                return Err(call.bad_argument(
                    0,
                    &format!("invalid option '{}'", String::from_utf8_lossy(other)),
                ));
            }
        },
    };
    call.push_result(*value);
    Ok(())
}

/// Implements `cjson.encode_invalid_numbers`, which takes a boolean or `"null"`.
fn invalid_numbers(call: &mut Call<'_>, settings: &mut Settings) -> Result<(), Error> {
    if !call.get(0).is_nil() {
        settings.encodes_invalid_as_null =
            call.get(0).to_bytes().is_some_and(|text| &*text == b"null");
    }
    if settings.encodes_invalid_as_null {
        return call.push_text(b"null".to_vec());
    }
    set_flag(call, &mut settings.encodes_invalid_numbers)
}

fn decode(call: &mut Call<'_>) -> Result<(), Error> {
    let settings = call.machine.settings.json.take();
    let factory = call.factory();
    if call.len() != 1 {
        return Err(call.bad_argument(0, "expected 1 argument"));
    }
    let text = call.text(0)?;
    if matches!(text.bytes(), [0, ..] | [_, 0, ..]) {
        return Err(call.error("JSON parser does not support UTF-16 or UTF-32"));
    }

    call.start_job(async move {
        Ok(smallvec![
            Reader::new(text.bytes(), &settings, factory)
                .document()
                .await?
        ])
    })
}

fn encode(call: &mut Call<'_>) -> Result<(), Error> {
    let settings = call.machine.settings.json.take();
    let factory = call.factory();
    if call.len() != 1 {
        return Err(call.bad_argument(0, "expected 1 argument"));
    }

    let value = call.get(0).clone();
    call.start_job(async move {
        let mut writer = Writer {
            settings,
            bytes: factory.0.buffer(),
            factory,
        };
        writer.document(value).await?;
        Ok(smallvec![writer.factory.text_from_buffer(writer.bytes)?])
    })
}

/// A table that the encoder has begun to write, with the position of its next element.
enum OpenTable {
    Array {
        table: Table,
        indices: RangeInclusive<i64>,
    },
    Object {
        table: Table,
        slot: usize,
    },
}

/// The JSON encoder. It does not recurse, so nested tables take no native stack.
struct Writer {
    settings: Settings,
    factory: Factory,
    bytes: Vec<u8>,
}

fn unsupported(value: &Value, reason: &str) -> JobError {
    JobError::Raised(format!("Cannot serialise {}: {reason}", value.type_name()))
}

impl Writer {
    /// Writes a value with everything that it contains.
    async fn document(&mut self, root: Value) -> Result<(), JobError> {
        let mut open = SmallVec::<[OpenTable; 4]>::new();
        let mut next = Some(root);
        loop {
            match next {
                Some(Value::Table(table)) => {
                    open.push(self.open_table(table, open.len() + 1)?);
                    self.factory.work(TABLE_STEPS).await;
                }
                Some(scalar) => {
                    self.scalar(&scalar).await?;
                    self.factory.work(VALUE_STEPS).await;
                }
                None => {
                    let is_array = matches!(open.pop(), Some(OpenTable::Array { .. }));
                    self.bytes.push(if is_array { b']' } else { b'}' });
                    self.factory.work(VALUE_STEPS).await;
                }
            }
            self.factory.check_memory(self.bytes.len())?;

            let Some(innermost) = open.last_mut() else {
                return Ok(());
            };
            next = self.begin_element(innermost).await?;
        }
    }

    async fn scalar(&mut self, value: &Value) -> Result<(), JobError> {
        match value {
            Value::Nil | Value::Null => self.bytes.extend(b"null"),
            Value::False => self.bytes.extend(b"false"),
            Value::True => self.bytes.extend(b"true"),
            Value::Number(number) => self.number(number.get())?,
            Value::Text(text) => self.quoted(text.bytes()).await?,
            other => return Err(unsupported(other, "type not supported")),
        }
        Ok(())
    }

    fn number(&mut self, number: f64) -> Result<(), JobError> {
        let settings = &self.settings;
        if !number.is_finite() && settings.encodes_invalid_as_null {
            self.bytes.extend(b"null");
        } else if !number.is_finite() && !settings.encodes_invalid_numbers {
            return Err(unsupported(&Value::from(number), "must not be NaN or Inf"));
        } else if number.is_nan() {
            self.bytes.extend(b"nan");
        } else {
            self.factory
                .0
                .add_steps(formatting_steps(&Value::from(number)));
            write_number(number, settings.digits as usize, &mut self.bytes);
        }
        Ok(())
    }

    async fn quoted(&mut self, text: &[u8]) -> Result<(), JobError> {
        self.bytes.push(b'"');
        for chunk in text.chunks(CHUNK) {
            self.escape(chunk);
            self.factory.check_memory(self.bytes.len())?;
            self.factory.work(chunk.len() / 4).await;
        }
        self.bytes.push(b'"');
        Ok(())
    }

    fn escape(&mut self, text: &[u8]) {
        let digit = |value: u8| b"0123456789abcdef"[usize::from(value)];
        for byte in text {
            match byte {
                b'"' | b'\\' | b'/' => self.bytes.extend([b'\\', *byte]),
                8 => self.bytes.extend(b"\\b"),
                b'\t' => self.bytes.extend(b"\\t"),
                b'\n' => self.bytes.extend(b"\\n"),
                12 => self.bytes.extend(b"\\f"),
                b'\r' => self.bytes.extend(b"\\r"),
                0..=31 | 127 => {
                    self.bytes.extend([
                        b'\\',
                        b'u',
                        b'0',
                        b'0',
                        digit(byte >> 4),
                        digit(byte & 15),
                    ]);
                }
                _ => self.bytes.push(*byte),
            }
        }
    }

    /// Writes the opening bracket of a table. The outermost one has the depth 1.
    fn open_table(&mut self, table: Table, depth: usize) -> Result<OpenTable, JobError> {
        if is_too_deep(depth, self.settings.encode_depth) {
            return Err(JobError::Raised(format!(
                "Cannot serialise, excessive nesting ({depth})"
            )));
        }

        let indices = 1..=self.length(&table)?;
        if indices.is_empty() {
            self.bytes.push(b'{');
            Ok(OpenTable::Object { table, slot: 0 })
        } else {
            self.bytes.push(b'[');
            Ok(OpenTable::Array { table, indices })
        }
    }

    /// Writes the comma and the key before a table's next element, and returns the element.
    async fn begin_element(&mut self, open: &mut OpenTable) -> Result<Option<Value>, JobError> {
        match open {
            OpenTable::Array { table, indices } => {
                let Some(index) = indices.next() else {
                    return Ok(None);
                };
                if index > 1 {
                    self.bytes.push(b',');
                }
                Ok(Some(table.get(&Value::from(index as f64))))
            }
            OpenTable::Object { table, slot } => {
                let is_first = *slot == 0;
                let Some((key, value)) = table.next_entry(slot) else {
                    return Ok(None);
                };
                if !is_first {
                    self.bytes.push(b',');
                }
                self.key(&key).await?;
                Ok(Some(value))
            }
        }
    }

    /// Writes the key of an object's member, and its colon.
    async fn key(&mut self, key: &Value) -> Result<(), JobError> {
        match key {
            Value::Text(text) => self.quoted(text.bytes()).await?,
            Value::Number(number) => {
                self.bytes.push(b'"');
                self.number(number.get())?;
                self.bytes.push(b'"');
            }
            other => return Err(unsupported(other, "table key must be a number or string")),
        }
        self.bytes.push(b':');
        Ok(())
    }

    /// Returns the length of the array that a table becomes, or 0 if it becomes an object.
    fn length(&self, table: &Table) -> Result<i64, JobError> {
        // An index beyond 32 bits, such as a time in milliseconds, makes the table an object, as in Redis.
        let Some((max_index, count)) = largest_index(table) else {
            return Ok(0);
        };
        if max_index > MAX_SETTING {
            return Ok(0);
        }

        let Settings {
            converts_sparse,
            ratio,
            safe,
            ..
        } = self.settings;
        if ratio > 0 && max_index > count.saturating_mul(ratio) && max_index > safe {
            if converts_sparse {
                return Ok(0);
            }
            return Err("Cannot serialise table: excessively sparse array".into());
        }
        Ok(max_index)
    }
}

/// Returns the largest key of a table and the number of its keys, or `None` unless all are positive integers.
pub(super) fn largest_index(table: &Table) -> Option<(i64, i64)> {
    if table.has_fields() {
        return None;
    }
    table
        .entries()
        .try_fold((0, 0), |(max, count), (key, _)| match key.number() {
            Some(number) if number >= 1.0 && floor(number) == number => {
                Some((i64::max(max, number as i64), count + 1))
            }
            _ => None,
        })
}
