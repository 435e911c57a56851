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

/// Splits the line of an item into the item and its bounds.
pub(crate) fn split(line: &str) -> (String, BTreeSet<String>) {
    let (mut rest, clause) = line.split_once(" where ").unwrap_or((line, ""));
    let mut bounds: BTreeSet<String> = parts(clause, ',').flat_map(of_parameter).collect();

    let mut item = String::new();
    while let Some(open) = rest.find('<') {
        let (before, inside) = rest.split_at(open + 1);
        let length = parts(inside, '>').next().map_or(inside.len(), str::len);
        let parameters = parts(&inside[..length], ',').map(|parameter| {
            // `?Sized` stays in place: removing it makes an item stricter, unlike any other bound.
            let is_bounded = parameter.contains(": ")
                && !parameter.contains('?')
                && !parameter.starts_with("const ");
            if !is_bounded {
                return parameter;
            }
            bounds.extend(of_parameter(parameter));
            parameter.split(": ").next().unwrap_or(parameter)
        });

        item += before;
        item += &parameters.collect::<Vec<_>>().join(", ");
        rest = &inside[length..];
    }
    (item + rest, bounds)
}

/// The bounds in `S: Eq + Ord`, one by one.
fn of_parameter(parameter: &str) -> Vec<String> {
    let Some((name, bounds)) = parameter.split_once(": ") else {
        return Vec::new();
    };
    parts(bounds, '+')
        .map(|bound| format!("{name}: {bound}"))
        .collect()
}

/// The parts of a text between separators that are outside of all brackets.
fn parts(text: &str, separator: char) -> impl Iterator<Item = &str> {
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
