pub(crate) mod peer;
pub(crate) mod progress;
