//! The flags of scripts and functions.

use super::Source;
use crate::command::Command;
use crate::protocol::Failure;
use crate::store::Store;

/// The names of the flags, in the order of their bits.
pub(super) const FLAGS: [&str; 5] =
    ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];

/// The flags that a script or a function declares: a bit for each of the [`FLAGS`]. `None` for a script without `#!lua`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Flags(pub(super) Option<u8>);

impl Flags {
    /// Reads the line `#!lua flags=...`.
    pub(super) fn of_script(text: &[u8]) -> Result<Self, Failure> {
        let Some(line) = text.strip_prefix(b"#!") else { return Ok(Self(None)) };
        let end = line.iter().position(|byte| *byte == b'\n');
        let end = end.ok_or(Failure::new("ERR Invalid script shebang"))?;
        let line = String::from_utf8_lossy(&line[..end]);
        let mut args = line.split_whitespace();
        let engine = args.next().unwrap_or_default();
        if engine != "lua" {
            return Err(Failure::from(format!("ERR Unexpected engine in script shebang: #!{engine}")));
        }
        let mut bits = 0;
        for arg in args {
            let flags = arg.strip_prefix("flags=");
            let flags =
                flags.ok_or_else(|| Failure::from(format!("ERR Unknown lua shebang option: {arg}")))?;
            for flag in flags.split(',').filter(|flag| !flag.is_empty()) {
                let unknown = || Failure::from(format!("ERR Unexpected flag in script shebang: {flag}"));
                bits |= bit_of(flag.as_bytes()).ok_or_else(unknown)?;
            }
        }
        Ok(Self(Some(bits)))
    }

    fn has(self, name: &str) -> bool {
        self.0.zip(bit_of(name.as_bytes())).is_some_and(|(bits, bit)| bits & bit > 0)
    }

    pub(super) fn is_reader(self) -> bool {
        self.has("no-writes")
    }

    pub(super) fn allows_oom(self) -> bool {
        self.has("allow-oom")
    }

    /// Returns true if the script declares flags, and may write.
    pub(super) fn is_writer(self) -> bool {
        self.0.is_some() && !self.is_reader()
    }
}

/// Returns the bit of the flag with this name.
pub(super) fn bit_of(name: &[u8]) -> Option<u8> {
    FLAGS.iter().position(|flag| flag.as_bytes() == name).map(|at| 1 << at)
}

impl Store {
    /// Returns the flags of a script. One that is unknown or invalid has none: it fails when it begins.
    fn flags_of(&self, source: Source, script: &[u8]) -> Flags {
        match source {
            Source::Function => self.flags_of_function(script),
            Source::Text | Source::Hash => {
                Flags::of_script(self.script_text(script).unwrap_or(script)).unwrap_or_default()
            }
        }
    }

    /// Returns true if a script, or the one with this hash, says that it only reads.
    pub(crate) fn is_reader(&self, script: &[u8]) -> bool {
        self.flags_of(Source::Text, script).is_reader()
    }

    /// Returns true if the function with this name says that it only reads.
    pub(crate) fn is_reading_function(&self, name: &[u8]) -> bool {
        self.flags_of(Source::Function, name).is_reader()
    }

    /// Returns true if the script that a command runs has the flag `no-cluster`. `script` is the first argument.
    pub fn refuses_cluster(&self, command: &Command, script: &[u8]) -> bool {
        super::Kind::of(command).is_some_and(|kind| self.flags_of(kind.source, script).has("no-cluster"))
    }

    /// Returns true while a script with the flag `allow-oom` calls a command.
    pub const fn allows_oom(&self) -> bool {
        self.scripts.allows_oom
    }
}
