//! The messages with which a site announces a departure or a reclaim of lost stock, and learns the state of its peers.

use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

/// An action of a site that must not overlap with some actions of the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Intent {
    #[default]
    None,
    /// The site stops, and may start again.
    Stop,
    /// The site leaves for good.
    Leave,
    /// The site takes over the lost units of stocks.
    Reclaim,
}

impl Intent {
    pub(crate) const fn is_departure(self) -> bool {
        matches!(self, Self::Stop | Self::Leave)
    }
}

/// The sender's intent. It holds until a later round replaces it, or the link ends.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Inquiry {
    pub(crate) round: u64,
    pub(crate) intent: Intent,
}

/// The state of a site after it has recorded an [`Inquiry`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InquiryAnswer {
    /// The round that is answered.
    pub(crate) round: u64,
    /// The sender's own intent.
    pub(crate) own: Inquiry,
    /// The sender's encoded frontier, or `None` while it is loading.
    pub(crate) version: Option<ByteBuf>,
    /// True if the sender has the receiver as a voter, or could make it one.
    pub(crate) counts_on_vote: bool,
    /// The directory ids from whose shares of stocks the sender sells.
    pub(crate) directories: Vec<u64>,
}
