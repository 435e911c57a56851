//! `LCS`: the longest common subsequence of two strings.

use crate::protocol::{
    Args, ErrorReply, OptionParser, Output, Result, ToReply, saturating_usize, write_fields,
};
use crate::store::Store;
use crate::types::string::value::MAX_STRING_LEN;

/// The longest common subsequence, and its contiguous runs.
struct Subsequence {
    text: Vec<u8>,
    /// The offsets in both strings and the length of each match, the last match first.
    matches: Vec<([usize; 2], usize)>,
}

pub(crate) fn lcs(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let string = |key| {
        let string = store.string(key);
        string.map_err(|_| ErrorReply::new("ERR The specified keys must contain string values"))
    };
    let [one, other] = [string(args[0])?, string(args[1])?].map(Option::unwrap_or_default);

    let mut only_length = false;
    let mut with_matches = false;
    let mut with_lengths = false;
    let mut min_length = 0;
    let mut options = OptionParser(&args[2..]);
    while options.has_more() {
        match () {
            () if options.flag("len") => only_length = true,
            () if options.flag("idx") => with_matches = true,
            () if options.flag("withmatchlen") => with_lengths = true,
            () => {
                min_length =
                    saturating_usize(options.value("minmatchlen").ok_or(ErrorReply::SYNTAX)?)?;
            }
        }
    }

    if only_length && with_matches {
        return Err("ERR If you want both the length and indexes, please just use IDX.".into());
    }
    if (one.len() + 1).saturating_mul(other.len() + 1) > MAX_STRING_LEN / 4 {
        return Err(
            "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len".into(),
        );
    }

    let mut common = Subsequence::of(&one, &other);
    if with_matches {
        common.matches.retain(|(_, length)| *length >= min_length);
        common.write_matches(with_lengths, out);
    } else if only_length {
        common.text.len().write_to(out);
    } else {
        out.bulk(&common.text);
    }
    Ok(())
}

impl Subsequence {
    /// Computes the subsequence by dynamic programming over all pairs of offsets. Ties are broken as in Redis.
    fn of(one: &[u8], other: &[u8]) -> Self {
        let width = other.len();
        // One bit for each pair of offsets. It is set if backtracking from there skips a byte of `one`.
        let mut bits = vec![0_u64; (one.len() * width).div_ceil(64)];
        // One row of the table: the LCS length of the bytes of `one` so far and each prefix of `other`.
        let mut lengths = vec![0_u32; width + 1];
        for (i, byte) in one.iter().enumerate() {
            let mut diagonal = 0;
            for (j, other_byte) in other.iter().enumerate() {
                let above = lengths[j + 1];
                let left = lengths[j];
                lengths[j + 1] = if byte == other_byte {
                    diagonal + 1
                } else {
                    above.max(left)
                };
                bits[(i * width + j) / 64] |= u64::from(above > left) << ((i * width + j) % 64);
                diagonal = above;
            }
        }

        // Backtrack from the ends of both strings.
        let mut i = one.len();
        let mut j = width;
        let mut continues = false;
        let mut common = Self {
            text: Vec::new(),
            matches: Vec::new(),
        };
        while i > 0 && j > 0 {
            let at = (i - 1) * width + j - 1;
            let is_same = one[i - 1] == other[j - 1];
            if is_same {
                i -= 1;
                j -= 1;
                common.text.push(one[i]);
                let length = if continues {
                    common.matches.pop().map_or(0, |(_, length)| length)
                } else {
                    0
                };
                common.matches.push(([i, j], length + 1));
            } else if bits[at / 64] >> (at % 64) & 1 == 1 {
                i -= 1;
            } else {
                j -= 1;
            }
            continues = is_same;
        }
        common.text.reverse();
        common
    }

    /// Writes the reply of `LCS … IDX`.
    fn write_matches(&self, with_lengths: bool, out: &mut dyn Output) {
        out.map(2);
        out.bulk(b"matches");
        out.array(self.matches.len());
        for (offsets, length) in &self.matches {
            out.array(2 + usize::from(with_lengths));
            for offset in offsets {
                (offset, offset + length - 1).write_to(out);
            }
            if with_lengths {
                length.write_to(out);
            }
        }
        write_fields(out, &[("len", &self.text.len())]);
    }
}
