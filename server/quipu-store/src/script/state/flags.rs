//! The flags of scripts and functions.

use crate::protocol::ErrorReply;

/// The names of the flags, in the order of their bits.
pub(crate) const FLAGS: [&str; 5] = [
    "no-writes",
    "allow-oom",
    "allow-stale",
    "no-cluster",
    "allow-cross-slot-keys",
];

/// The flags of a script or function: a bit for each of [`FLAGS`]. `None` for a script without `#!lua`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ScriptFlags(pub(crate) Option<u8>);

impl ScriptFlags {
    /// Reads the line `#!lua flags=...`.
    pub(crate) fn of_script(text: &[u8]) -> Result<Self, ErrorReply> {
        let Some(line) = text.strip_prefix(b"#!") else {
            return Ok(Self(None));
        };
        let end = line.iter().position(|byte| *byte == b'\n');
        let end = end.ok_or(ErrorReply::new("ERR Invalid script shebang"))?;
        let line = String::from_utf8_lossy(&line[..end]);

        let mut tokens = line.split_whitespace();
        let engine = tokens.next().unwrap_or_default();
        if engine != "lua" {
            return Err(format!("ERR Unexpected engine in script shebang: #!{engine}").into());
        }

        let mut bits = 0;
        for token in tokens {
            let unknown = || format!("ERR Unknown lua shebang option: {token}");
            let flags = token.strip_prefix("flags=").ok_or_else(unknown)?;
            for flag in flags.split(',').filter(|flag| !flag.is_empty()) {
                let unknown = || format!("ERR Unexpected flag in script shebang: {flag}");
                bits |= bit_of(flag.as_bytes()).ok_or_else(unknown)?;
            }
        }
        Ok(Self(Some(bits)))
    }

    pub(crate) fn has(self, name: &str) -> bool {
        self.0
            .zip(bit_of(name.as_bytes()))
            .is_some_and(|(bits, bit)| bits & bit > 0)
    }

    /// Returns true if the script declares `no-writes`.
    pub(crate) fn is_reader(self) -> bool {
        self.has("no-writes")
    }

    pub(crate) fn allows_oom(self) -> bool {
        self.has("allow-oom")
    }

    /// Returns true if the script declares flags, and may write.
    pub(crate) fn is_writer(self) -> bool {
        self.0.is_some() && !self.is_reader()
    }
}

/// Returns the bit of the flag with a name.
pub(crate) fn bit_of(name: &[u8]) -> Option<u8> {
    FLAGS
        .iter()
        .position(|flag| flag.as_bytes() == name)
        .map(|at| 1 << at)
}
