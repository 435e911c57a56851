//! An iterator over a value that has two encodings in memory.

/// The iterator of the compact encoding, or that of the large one.
///
/// It compiles to much less code than a chain of two flattened options.
pub(crate) enum Either<S, L> {
    Small(S),
    Large(L),
}

impl<S: Iterator, L: Iterator<Item = S::Item>> Iterator for Either<S, L> {
    type Item = S::Item;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        match self {
            Self::Small(small) => small.next(),
            Self::Large(large) => large.next(),
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        match self {
            Self::Small(small) => small.size_hint(),
            Self::Large(large) => large.size_hint(),
        }
    }
}

impl<S: DoubleEndedIterator, L: DoubleEndedIterator<Item = S::Item>> DoubleEndedIterator
    for Either<S, L>
{
    #[inline]
    fn next_back(&mut self) -> Option<Self::Item> {
        match self {
            Self::Small(small) => small.next_back(),
            Self::Large(large) => large.next_back(),
        }
    }
}
