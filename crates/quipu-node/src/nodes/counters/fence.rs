//! Attempts to prevent stale reads. Most of them do not work.
//!
//! On Maelstrom's seq-kv, an operation that changes nothing may run on any state from the one that the caller last saw
//! to the newest. Only an operation that changes the store must run on the newest state. So a fence works there if and
//! only if it changes something each time. On sequentially consistent stores in general, no fence works: a write to a
//! key that no other node reads may be ordered in the past, and so may the read after it.

use std::fmt;
use std::str::FromStr;

use crate::nodes::failure::read_with_retries;
use crate::nodes::settings::UnknownName;
use crate::{Clock, Identity, Kv, KvError, Value};

/// A node's attempt to prevent stale reads. Rates are the share of Maelstrom's default tests in which `cas` with this
/// fence ends with a stale read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Fence {
    /// No fence. Stale in about 66 % of tests.
    #[default]
    None,
    /// First writes a value that was never used before to the node's own key. Never stale on Maelstrom's store.
    Fresh,
    /// Swaps the value read for itself, and reads again if the swap fails. The swap changes nothing, so it may run on
    /// an old state too. Stale in about 30 % of tests.
    Identity,
    /// First writes a constant to the node's own key. It changes nothing from the second time on. Stale in about 36 %.
    Constant,
    /// First writes a random number below 100 to the node's own key. Sometimes the key already holds that number. Stale
    /// in about 0.35 %.
    Random,
}

impl Fence {
    /// All fences.
    pub const ALL: [Self; 5] = [
        Self::None,
        Self::Fresh,
        Self::Identity,
        Self::Constant,
        Self::Random,
    ];

    /// The name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Fresh => "fresh",
            Self::Identity => "identity",
            Self::Constant => "constant",
            Self::Random => "random",
        }
    }

    /// Sends the write that this fence requires before a read, if any.
    pub(super) async fn write_before_read<K: Kv, C: Clock>(
        self,
        kv: &K,
        clock: &C,
        identity: &Identity,
        attempts: u32,
    ) -> Result<(), KvError> {
        let value = match self {
            Self::None | Self::Identity => return Ok(()),
            // The boot number and 64 random bits make the value practically unique.
            Self::Fresh => Value::text(format!(
                "{:x}-{:x}",
                identity.boot,
                clock.random_below(u64::MAX)
            )),
            Self::Constant => Value::Int(1),
            Self::Random => clock.random_below(100).into(),
        };

        write_with_retries(kv, &format!("fence-{}", identity.me), &value, attempts).await
    }

    /// Reads one key. With [`Fence::Identity`], also confirms the value by an identity swap, and reads again if that
    /// fails, in at most `attempts` rounds. `KvError::Refused` is not retried. Returns `None` if there is no such
    /// key.
    pub(super) async fn read<K: Kv>(
        self,
        kv: &K,
        key: &str,
        attempts: u32,
    ) -> Result<Option<Value>, KvError> {
        let mut last_error = KvError::Refused("no attempt was allowed".into());
        for _ in 0..attempts {
            let Some(value) = read_with_retries(kv, key, attempts).await? else {
                return Ok(None);
            };
            if self != Self::Identity {
                return Ok(Some(value));
            }

            // The identity swap: it checks that the key still holds the value, at least in some state.
            let swapped = kv
                .compare_and_swap(key, value.clone(), value.clone(), false)
                .await;
            match swapped {
                Ok(()) => return Ok(Some(value)),
                Err(error @ KvError::Refused(_)) => return Err(error),
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }
}

/// Writes a value that may safely be written twice. Retries while no answer comes, with at most `attempts` attempts.
async fn write_with_retries<K: Kv>(
    kv: &K,
    key: &str,
    value: &Value,
    attempts: u32,
) -> Result<(), KvError> {
    let mut last_error = KvError::Refused("no attempt was allowed".into());
    for _ in 0..attempts {
        match kv.write(key, value.clone()).await {
            Err(error @ KvError::Unknown(_)) => last_error = error,
            other => return other,
        }
    }
    Err(last_error)
}

impl fmt::Display for Fence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Fence {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        let found = Self::ALL.into_iter().find(|fence| fence.name() == name);
        found.ok_or_else(|| UnknownName::new("fence", name, Self::ALL.map(Self::name)))
    }
}
