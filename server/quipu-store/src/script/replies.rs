//! The conversion of a command's reply into a Lua value, and of a script's result into a reply.

use quipu_lua::{Factory, Table, Text, Value, to_integer};

use crate::protocol::Output;

/// Maximum nesting of a reply.
const MAX_DEPTH: usize = 500;

/// Maximum size of a reply. A table can contain another one, or a long text, many times.
const MAX_REPLY_BYTES: usize = 256 << 20;

/// The size that each value adds to a reply besides its text, and the extra sizes of a table and of a
/// double. Writing a reply cannot pause, so these sizes are proportional to the time that it takes.
const VALUE_COST: usize = 64;
const TABLE_COST: usize = 192;
const DOUBLE_COST: usize = 768;

/// Builds the value that a script sees of a command's reply.
pub(super) struct LuaReply {
    factory: Factory,
    /// True if the script has asked for the types of RESP3.
    is_resp3: bool,
    /// Incomplete tables.
    open: Vec<OpenTable>,
    /// The whole reply, once it is complete.
    done: Value,
    /// True if the whole reply is an error.
    pub(super) is_error: bool,
    /// True if the reply exceeds the memory limit of the script. The rest is discarded.
    is_full: bool,
}

struct OpenTable {
    table: Table,
    kind: TableKind,
    /// The number of all values, and of those that are missing.
    length: usize,
    missing: usize,
    /// The key of a map, once it is known.
    key: Option<Value>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TableKind {
    List,
    /// A table with the field `map`.
    Map,
    /// A table with the field `set`, whose keys are the members.
    Set,
}

impl LuaReply {
    pub(super) const fn new(factory: Factory, is_resp3: bool) -> Self {
        Self {
            factory,
            is_resp3,
            open: Vec::new(),
            done: Value::Nil,
            is_error: false,
            is_full: false,
        }
    }

    /// Returns the value, unless it needs too much memory.
    pub(super) fn take(self) -> Option<Value> {
        (!self.is_full).then_some(self.done)
    }

    /// Returns true if the script has room for this many more bytes. Otherwise the reply counts as too large from now
    /// on.
    fn reserve(&mut self, bytes: usize) -> bool {
        self.is_full |= !self.factory.has_room(bytes);
        !self.is_full
    }

    /// Adds a value to the innermost open table, and closes the tables that it completes.
    fn push(&mut self, mut value: Value) {
        if !self.reserve(0) {
            return;
        }

        while let Some(open) = self.open.last_mut() {
            match (open.kind, open.key.take()) {
                // Only RESP3 has `nil`, which leaves a hole.
                (TableKind::List, _) if self.is_resp3 => {
                    open.table
                        .set(&Value::from((open.length - open.missing + 1) as f64), value);
                }
                (TableKind::List, _) => open.table.push(value),
                (TableKind::Set, _) => open.table.set(&value, Value::True),
                (TableKind::Map, Some(key)) => open.table.set(&key, value),
                (TableKind::Map, None) => open.key = Some(value),
            }

            open.missing -= 1;
            if open.missing > 0 {
                return;
            }
            let Some(OpenTable { table, kind, .. }) = self.open.pop() else {
                return;
            };
            value = self.wrap(table, kind);
        }
        self.done = value;
    }

    /// Returns a complete table as a value. A map or a set is wrapped in a table with the field `map` or `set`.
    fn wrap(&self, table: Table, kind: TableKind) -> Value {
        let name: &[u8] = match kind {
            TableKind::List => return Value::Table(table),
            TableKind::Map => b"map",
            TableKind::Set => b"set",
        };
        field(&self.factory, name, Value::Table(table))
    }

    /// Opens a table for the next `missing` values. A map needs two for each entry. In RESP2, every table is a list.
    fn begin(&mut self, kind: TableKind, missing: usize) {
        let kind = if self.is_resp3 { kind } else { TableKind::List };
        let (elements, entries) = match kind {
            TableKind::List => (missing, 0),
            TableKind::Map => (0, missing / 2),
            TableKind::Set => (0, missing),
        };
        if !self.reserve(missing.saturating_mul(size_of::<Value>())) {
            return;
        }

        let table = self.factory.table(elements, entries);
        if missing == 0 {
            self.push(self.wrap(table, kind));
        } else {
            self.open.push(OpenTable {
                table,
                kind,
                length: missing,
                missing,
                key: None,
            });
        }
    }
}

fn field(factory: &Factory, name: &[u8], value: Value) -> Value {
    let table = factory.table(0, 1);
    table.set(&factory.text(name), value);
    Value::Table(table)
}

/// Returns a table with one field that is a text, which is how scripts see errors and statuses.
pub(super) fn text_field(factory: &Factory, name: &[u8], text: &[u8]) -> Value {
    field(factory, name, factory.text(text))
}

impl Output for LuaReply {
    fn is_full(&self) -> bool {
        self.is_full
    }

    fn status(&mut self, text: &str) {
        self.push(text_field(&self.factory, b"ok", text.as_bytes()));
    }

    fn error(&mut self, text: &str) {
        self.is_error = self.open.is_empty();
        self.push(text_field(&self.factory, b"err", text.as_bytes()));
    }

    fn integer(&mut self, value: i64) {
        self.push(Value::from(value as f64));
    }

    fn bulk(&mut self, value: &[u8]) {
        if self.reserve(value.len()) {
            self.push(self.factory.text(value));
        }
    }

    fn number(&mut self, text: &str) {
        let value = if self.is_resp3 {
            let number = Value::from(text.parse().unwrap_or(0.0));
            field(&self.factory, b"double", number)
        } else {
            self.factory.text(text.as_bytes())
        };
        self.push(value);
    }

    fn null(&mut self) {
        self.push(if self.is_resp3 {
            Value::Nil
        } else {
            Value::False
        });
    }

    fn null_array(&mut self) {
        self.null();
    }

    fn array(&mut self, length: usize) {
        self.begin(TableKind::List, length);
    }

    fn map(&mut self, pairs: usize) {
        self.begin(TableKind::Map, 2 * pairs);
    }

    fn set(&mut self, length: usize) {
        self.begin(TableKind::Set, length);
    }

    fn pairs(&mut self, pairs: usize) {
        self.begin(
            TableKind::List,
            if self.is_resp3 { pairs } else { 2 * pairs },
        );
    }

    fn pair(&mut self) {
        if self.is_resp3 {
            self.begin(TableKind::List, 2);
        }
    }

    fn streams(&mut self, streams: usize) {
        self.begin(
            TableKind::Map,
            if self.is_resp3 { 2 * streams } else { streams },
        );
    }

    fn stream(&mut self) {
        if !self.is_resp3 {
            self.begin(TableKind::List, 2);
        }
    }
}

/// The types in which the result of a script is written.
#[derive(Clone, Copy)]
pub(super) struct Types {
    /// True if the script has asked for the types of RESP3.
    pub(super) is_resp3: bool,
}

/// The reply that a table stands for.
enum TableReply {
    Error(Text),
    Status(Text),
    Double(f64),
    BigNumber(Text),
    Verbatim { format: Text, text: Text },
    Map(Table),
    Set(Table),
    List,
}

impl TableReply {
    fn of(table: &Table) -> Self {
        if !table.has_fields() {
            return Self::List;
        }

        let text = |table: &Table, name: &[u8]| match table.get_text(name) {
            Value::Text(text) => Some(text),
            _ => None,
        };
        let inner = |name: &[u8]| table.get_text(name).table().cloned();
        let double = || match table.get_text(b"double") {
            Value::Number(number) => Some(Self::Double(number.get())),
            _ => None,
        };
        let verbatim = |fields| {
            Some(Self::Verbatim {
                format: text(&fields, b"format")?,
                text: text(&fields, b"string")?,
            })
        };

        (text(table, b"err").map(Self::Error))
            .or_else(|| text(table, b"ok").map(Self::Status))
            .or_else(double)
            .or_else(|| text(table, b"big_number").map(Self::BigNumber))
            .or_else(|| inner(b"verbatim_string").and_then(verbatim))
            .or_else(|| inner(b"map").map(Self::Map))
            .or_else(|| inner(b"set").map(Self::Set))
            .unwrap_or(Self::List)
    }
}

/// Writes the result of a script as a reply, or an error if it exceeds `MAX_REPLY_BYTES`.
pub(super) fn reply(value: Option<&Value>, types: Types, out: &mut dyn Output) {
    let value = value.unwrap_or(&Value::Nil);
    if room_after(value, MAX_REPLY_BYTES, 0).is_some() {
        types.write(value, out, 0);
    } else {
        out.error("ERR the reply of the script is too long");
    }
}

/// Subtracts the reply size of `value` from `room`. Returns `None` if the value does not fit.
fn room_after(value: &Value, room: usize, depth: usize) -> Option<usize> {
    let room = room.checked_sub(VALUE_COST)?;
    let table = match value {
        Value::Text(text) => return room.checked_sub(text.bytes().len()),
        Value::Table(table) if depth < MAX_DEPTH => table,
        _ => return Some(room),
    };

    let room = room.checked_sub(TABLE_COST)?;
    let after = |room, value: Value| room_after(&value, room, depth + 1);
    match TableReply::of(table) {
        // A byte that is not UTF-8 becomes three.
        TableReply::Error(text) | TableReply::Status(text) | TableReply::BigNumber(text) => {
            room.checked_sub(3 * text.bytes().len())
        }
        TableReply::Verbatim { text, .. } => room.checked_sub(text.bytes().len()),
        TableReply::Double(_) => room.checked_sub(DOUBLE_COST),
        TableReply::Map(map) => map
            .entries()
            .try_fold(room.checked_sub(8 * map.slots())?, |room, (key, value)| {
                after(after(room, key)?, value)
            }),
        TableReply::Set(set) => set
            .entries()
            .try_fold(room.checked_sub(8 * set.slots())?, |room, (member, _)| {
                after(room, member)
            }),
        TableReply::List => elements(table).try_fold(room, after),
    }
}

/// Returns the elements before the first `nil`.
fn elements(table: &Table) -> impl Iterator<Item = Value> {
    (1..usize::MAX)
        .map(|index| table.get_index(index))
        .take_while(|value| !value.is_nil())
}

/// Returns a text with spaces in place of its line breaks.
fn line(text: &Text) -> String {
    String::from_utf8_lossy(text.bytes()).replace(['\r', '\n'], " ")
}

impl Types {
    fn write(self, value: &Value, out: &mut dyn Output, depth: usize) {
        match value {
            Value::Text(text) => out.bulk(text.bytes()),
            Value::Number(number) => out.integer(to_integer(number.get())),
            Value::False | Value::True if self.is_resp3 => {
                out.boolean(value.is_true());
            }
            Value::True => out.integer(1),
            Value::Table(_) if depth >= MAX_DEPTH => out.error("ERR reached lua stack limit"),
            Value::Table(table) => self.write_table(table, out, depth + 1),
            _ => out.null(),
        }
    }

    fn write_table(self, table: &Table, out: &mut dyn Output, depth: usize) {
        match TableReply::of(table) {
            TableReply::Error(text) => out.error(&String::from_utf8_lossy(text.bytes())),
            TableReply::Status(text) => out.status(&line(&text)),
            TableReply::Double(number) => out.double(number),
            TableReply::BigNumber(digits) => out.big_number(&line(&digits)),
            TableReply::Verbatim { format, text } => {
                let format = [0, 1, 2].map(|at| format.bytes().get(at).copied().unwrap_or(b' '));
                out.verbatim(format, text.bytes());
            }
            TableReply::Map(map) => {
                out.map(map.entries().count());
                for (key, value) in map.entries() {
                    self.write(&key, out, depth);
                    self.write(&value, out, depth);
                }
            }
            TableReply::Set(set) => {
                out.set(set.entries().count());
                for (member, _) in set.entries() {
                    self.write(&member, out, depth);
                }
            }
            TableReply::List => {
                out.array(elements(table).count());
                for value in elements(table) {
                    self.write(&value, out, depth);
                }
            }
        }
    }
}
