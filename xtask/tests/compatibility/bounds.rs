//! Normalizes the bounds of generic items: `pub struct a::T<S> where S: Eq, S: Ord`.

use std::collections::BTreeSet;

/// Moves all bounds of an item into its `where` clause, and adds `more` bounds.
pub(crate) fn normalize(line: &str, more: &BTreeSet<String>) -> String {
    let (item, mut bounds) = split(line);
    bounds.extend(more.iter().cloned());
    let bounds: Vec<_> = bounds.into_iter().collect();
    if bounds.is_empty() {
        item
    } else {
        format!("{item} where {}", bounds.join(", "))
    }
}

/// Splits an item's line into the item without bounds, and the bounds from its generics and its `where` clause. A
/// parameter with `?Sized` in the generics keeps its bounds there.
pub(crate) fn split(line: &str) -> (String, BTreeSet<String>) {
    let (mut rest, clause) = line.split_once(" where ").unwrap_or((line, ""));
    let mut bounds: BTreeSet<String> = split_outside_brackets(clause, ',')
        .flat_map(parameter_bounds)
        .collect();

    let mut item = String::new();
    while let Some(open) = rest.find('<') {
        let (before, inside) = rest.split_at(open + 1);
        let length = split_outside_brackets(inside, '>')
            .next()
            .map_or(inside.len(), str::len);
        let parameters = split_outside_brackets(&inside[..length], ',').map(|parameter| {
            // `?Sized` stays in the item. Removing any other bound relaxes an item, but removing this one restricts it.
            let is_bounded = parameter.contains(": ")
                && !parameter.contains('?')
                && !parameter.starts_with("const ");
            if !is_bounded {
                return parameter;
            }
            bounds.extend(parameter_bounds(parameter));
            parameter.split(": ").next().unwrap_or(parameter)
        });

        item += before;
        item += &parameters.collect::<Vec<_>>().join(", ");
        rest = &inside[length..];
    }
    (item + rest, bounds)
}

/// Splits `S: Eq + Ord` into `S: Eq` and `S: Ord`.
fn parameter_bounds(parameter: &str) -> Vec<String> {
    let Some((name, bounds)) = parameter.split_once(": ") else {
        return Vec::new();
    };
    split_outside_brackets(bounds, '+')
        .map(|bound| format!("{name}: {bound}"))
        .collect()
}

/// Splits a text at each `separator` that is outside all brackets, and returns the trimmed, non-empty parts.
fn split_outside_brackets(text: &str, separator: char) -> impl Iterator<Item = &str> {
    let mut depth = 0_i32;
    let mut last = ' ';
    let split = text.split(move |ch| {
        let is_arrow = last == '-' && ch == '>';
        last = ch;

        if ch == separator && depth == 0 && !is_arrow {
            return true;
        }
        match ch {
            '<' | '(' | '[' => depth += 1,
            '>' | ')' | ']' if !is_arrow => depth -= 1,
            _ => {}
        }
        false
    });
    split.map(str::trim).filter(|part| !part.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_are_found_wherever_they_are_written() {
        let none = BTreeSet::new();
        for (line, shown) in [
            (
                "pub struct a::T<S: Eq + Ord, U>",
                "pub struct a::T<S, U> where S: Eq, S: Ord",
            ),
            (
                "impl<S: Eq> Fn<(S, S)> for a::T<S> where S: Ord",
                "impl<S> Fn<(S, S)> for a::T<S> where S: Eq, S: Ord",
            ),
            (
                "pub fn a::f<F: Fn(u8, u8) -> u8>(F) -> a::R<F>",
                "pub fn a::f<F>(F) -> a::R<F> where F: Fn(u8, u8) -> u8",
            ),
            (
                "pub fn a::f<const N: usize, T: ?Sized>(&T)",
                "pub fn a::f<const N: usize, T: ?Sized>(&T)",
            ),
            (
                "pub fn a::f(a::R<Item = a::S<u8>>)",
                "pub fn a::f(a::R<Item = a::S<u8>>)",
            ),
        ] {
            assert_eq!(normalize(line, &none), shown);
        }
        let more = BTreeSet::from(["S: Eq".to_owned()]);
        assert_eq!(
            normalize("pub fn a::T<S>::f(&self)", &more),
            "pub fn a::T<S>::f(&self) where S: Eq"
        );
    }
}
