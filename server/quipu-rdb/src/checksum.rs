//! The checksum of RDB files and dumps: CRC-64 with the Jones polynomial.

/// The checksum of bytes that arrive in pieces.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Checksum(pub(crate) u64);

impl Checksum {
    pub(crate) fn add(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks();
        for word in words {
            let word = (u64::from_le_bytes(*word) ^ self.0).to_le_bytes();
            // Slicing-by-8: the first byte is followed by seven others, so it uses the last table.
            self.0 = word
                .iter()
                .zip(TABLES.iter().rev())
                .fold(0, |sum, (byte, table)| sum ^ table[usize::from(*byte)]);
        }

        for byte in rest {
            self.0 = (self.0 >> 8) ^ TABLES[0][usize::from(self.0.to_le_bytes()[0] ^ byte)];
        }
    }
}

/// Returns the checksum of bytes.
pub(crate) fn checksum(bytes: &[u8]) -> u64 {
    let mut sum = Checksum::default();
    sum.add(bytes);
    sum.0
}

/// The lookup tables: `TABLES[n][byte]` is the checksum of `byte` followed by `n` zero bytes.
static TABLES: [[u64; 256]; 8] = {
    let mut table = [[0; 256]; 8];
    let mut byte = 0;
    while byte < 256 {
        let mut sum = byte as u64;
        let mut bit = 0;
        while bit < 64 {
            sum = (sum >> 1) ^ ((sum & 1) * 0x95ac_9329_ac4b_c9b5);
            bit += 1;
            if bit % 8 == 0 {
                table[bit / 8 - 1][byte] = sum;
            }
        }
        byte += 1;
    }
    table
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_have_the_checksum_of_the_whole() {
        assert_eq!(checksum(b"123456789"), 0xe9c6_d914_c4b8_d9ca);
        let text = b"This is a test of the emergency broadcast system.";
        for at in 0..text.len() {
            let mut sum = Checksum::default();
            sum.add(&text[..at]);
            sum.add(&text[at..]);
            assert_eq!(sum.0, checksum(text));
        }
    }
}
