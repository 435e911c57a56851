//! Frames that build on something that is lost.

use super::{Receipt, Store};
use crate::frame::{FrameError, Parsed};

impl Store {
    /// Applies a frame although something that its author had seen is lost everywhere. The store counts that as known from
    /// now on.
    ///
    /// # Errors
    /// [`FrameError`] if the bytes are not a frame. The content is then unchanged.
    pub fn receive_after_loss(&mut self, frame: &[u8]) -> Result<Receipt, FrameError> {
        let Parsed { header, .. } = Parsed::parse(frame)?;
        for (id, number) in header.seen.iter().copied().chain([(header.incarnation, header.first - 1)]) {
            let incarnation = self.incarnations.index_of(id);
            self.incarnations.set_known(incarnation, self.incarnations.known(incarnation).max(number));
        }
        self.receive(frame)
    }
}
