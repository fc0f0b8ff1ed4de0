//! An invertible Bloom lookup table, which finds the difference between two occupant lists without transferring their
//! common entries.
//!
//! Each occupant is represented by a 64-bit fingerprint. If the difference is too large to decode, that is detected,
//! and the caller sends the full list.

use std::collections::BTreeSet;

use data_encoding::BASE64;
use sha2::{Digest, Sha256};

/// The number of partitions of the table. Each fingerprint maps to one cell in each.
const QUARTERS: usize = 4;
/// The bounds on the number of cells in each of the table's four partitions.
const MIN_CELLS_PER_QUARTER: usize = 4;
const MAX_CELLS_PER_QUARTER: usize = 256;
/// The table grows by one cell in each of its four partitions for every 64 occupants. A table with `n` cells in total
/// reliably decodes `n / 4` differences, and usually decodes `n / 2`.
const ENTRIES_PER_CELL: usize = 64;

/// Hashes `fields` into a fingerprint: 48 bits of their SHA-256, and a 16-bit checksum that distinguishes a single
/// fingerprint from the XOR of several.
pub fn fingerprint<'a>(fields: impl IntoIterator<Item = &'a str>) -> u64 {
    let mut hash = Sha256::new();
    for field in fields {
        hash.update(field);
        hash.update([0]);
    }
    with_checksum(first_64_bits(hash) & !0xffff)
}

fn with_checksum(value: u64) -> u64 {
    value | first_64_bits(Sha256::new_with_prefix(&value.to_be_bytes()[..6])) >> 48
}

fn first_64_bits(hash: Sha256) -> u64 {
    hash.finalize()[..8].iter().fold(0, |all, byte| all << 8 | u64::from(*byte))
}

/// An invertible Bloom lookup table that summarises a set of occupant fingerprints. Each cell is the XOR of the
/// fingerprints that map to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sketch(Vec<u64>);

impl Sketch {
    pub fn from_fingerprints<'a>(values: impl ExactSizeIterator<Item = &'a u64>) -> Self {
        let mut sketch =
            Self(vec![
                0;
                QUARTERS * (values.len() / ENTRIES_PER_CELL).clamp(MIN_CELLS_PER_QUARTER, MAX_CELLS_PER_QUARTER)
            ]);
        for value in values {
            sketch.toggle(*value);
        }
        sketch
    }

    /// Parses the Base64 wire format. Returns `None` if `text` is not a valid sketch.
    pub fn from_base64(text: &str) -> Option<Self> {
        let bytes = BASE64.decode(text.as_bytes()).ok()?;
        let whole = bytes.len() % (8 * QUARTERS) == 0;
        let cells = bytes.chunks(8).map(|cell| cell.iter().fold(0, |all, byte| all << 8 | u64::from(*byte)));
        let size = QUARTERS * MIN_CELLS_PER_QUARTER..=QUARTERS * MAX_CELLS_PER_QUARTER;
        (whole && size.contains(&(bytes.len() / 8))).then(|| Self(cells.collect()))
    }

    pub fn to_base64(&self) -> String {
        let bytes: Vec<u8> = self.0.iter().flat_map(|cell| cell.to_be_bytes()).collect();
        BASE64.encode(&bytes)
    }

    /// The XOR of all fingerprints in the set.
    pub fn checksum(&self) -> u64 {
        self.0[..self.0.len() / QUARTERS].iter().fold(0, |sum, cell| sum ^ cell)
    }

    fn cells_of(&self, value: u64) -> [usize; QUARTERS] {
        let size = self.0.len() / QUARTERS;
        std::array::from_fn(|n| n * size + (value >> (48 - 16 * n) & 0xffff) as usize % size)
    }

    fn toggle(&mut self, value: u64) {
        for at in self.cells_of(value) {
            self.0[at] ^= value;
        }
    }

    /// Returns the symmetric difference between the sketched set and `local`, or `None` if it is too large to decode.
    pub fn symmetric_difference(mut self, local: &[u64]) -> Option<BTreeSet<u64>> {
        for value in local {
            self.toggle(*value);
        }
        let mut found = BTreeSet::new();
        loop {
            let before = found.len();
            for at in 0..self.0.len() {
                let cell = self.0[at];
                if cell != 0 && self.cells_of(cell).contains(&at) && with_checksum(cell & !0xffff) == cell {
                    if !found.insert(cell) || found.len() > self.0.len() {
                        return None;
                    }
                    self.toggle(cell);
                }
            }
            if found.len() == before {
                return self.0.iter().all(|cell| *cell == 0).then_some(found);
            }
        }
    }
}

/// The `<people/>` element, in which a room summarises which of the recipient's occupants it already knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OccupantSketch {
    pub sketch: Sketch,
    /// Whether the hash of each occupant in the sketch covers the role and the affiliation. It does if the sending room
    /// adopts the roles and affiliations that its peers report.
    pub includes_privileges: bool,
}

/// The `<changed/>` element: the entries of an [`OccupantSketch`] that are out of date.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OccupantDiff {
    /// The checksum of the sketch that this diff refers to.
    pub checksum: u64,
    /// The fingerprints of the occupants who have left or changed.
    pub fingerprints: BTreeSet<u64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fingerprints(range: std::ops::Range<u32>) -> Vec<u64> {
        range.map(|n| fingerprint([n.to_string().as_str(), "participant"])).collect()
    }

    #[test]
    fn difference_is_decoded_exactly_or_reported_as_too_large() {
        for (size, changes) in [(3, 3), (50, 4), (1000, 20), (5000, 100)] {
            let mut found = 0;
            for n in 0..100 {
                let (remote, local) =
                    (fingerprints(n..n + size), fingerprints(n + changes / 2..n + size + changes / 2));
                let sent = Sketch::from_base64(&Sketch::from_fingerprints(remote.iter()).to_base64()).unwrap();
                let expected: BTreeSet<_> = fingerprints(n..n + changes / 2)
                    .into_iter()
                    .chain(fingerprints(n + size..n + size + changes / 2))
                    .collect();
                let difference = sent.symmetric_difference(&local);
                assert!(difference.is_none() || difference.as_ref() == Some(&expected));
                found += usize::from(difference.is_some());
            }
            assert!(found > 95, "{found} of 100 with {changes} of {size}");
        }
        assert_eq!(
            Sketch::from_fingerprints(fingerprints(0..1000).iter()).symmetric_difference(&fingerprints(2000..3000)),
            None
        );
        assert_eq!(Sketch::from_fingerprints([].iter()).symmetric_difference(&[]), Some(BTreeSet::new()));
    }

    #[test]
    fn checksum_is_the_xor_of_all_fingerprints() {
        let all = fingerprints(0..700);
        assert_eq!(Sketch::from_fingerprints(all.iter()).checksum(), all.iter().fold(0, |sum, value| sum ^ value));
    }

    #[test]
    fn fingerprint_matches_the_example_in_the_protocol_doc() {
        let fields = ["hamlet@denmark.lit/castle", "Hamlet", "<show>away</>", "none", "participant"];
        assert_eq!(format!("{:016x}", fingerprint(fields)), "633ecb92fb20f117");
    }

    #[test]
    fn malformed_sketch_is_rejected() {
        for text in ["", "AAAA", "?", &BASE64.encode(&[7; 120]), &BASE64.encode(&[7; 32 * 257])] {
            assert_eq!(Sketch::from_base64(text), None);
        }
        assert_eq!(Sketch::from_base64(&BASE64.encode(&[7; 128])).and_then(|all| all.symmetric_difference(&[])), None);
    }
}
