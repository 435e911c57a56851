pub(crate) mod blocked;
pub(crate) mod escrow;
pub(crate) mod executor;
pub(crate) mod requests;
pub(crate) mod routing;
