//! Splits a write to a document into smaller ones that preserve its counters.
//!
//! JavaScript reads a counter as a number. A write of `{ ...post, title }` over `post` must not replace the
//! counter by that number: a concurrent increment would then count from 0. So the new value is compared with the
//! old one, and the unchanged counters are not written.

use quipu_crdt::{Json, Step};

use crate::failure::Failure;

/// One change of a document.
pub(crate) enum Write<'a> {
    Set(&'a Json),
    Insert(&'a Json),
    Remove,
}

/// The changes that make up one write, in the order in which they apply.
///
/// Within each container, removals come last: one that another replica has removed exists only while something is in
/// it.
pub(crate) type Plan<'a> = Vec<(Vec<Step<'a>>, Write<'a>)>;

/// Plans the write of `new` at `path`, whose current value is `old`.
///
/// Fails if `new` has a different number in place of a nested counter, or if list items with counters cannot be
/// matched.
pub(crate) fn plan<'a>(
    path: &[Step<'a>],
    old: Option<&'a Json>,
    new: &'a Json,
) -> Result<Plan<'a>, Failure> {
    let mut planner = Planner {
        path: path.to_vec(),
        plan: Plan::new(),
    };
    match old {
        // Only containers and unchanged values are compared. Any other scalar replaces the old value, even a counter.
        Some(old) if matches!(new, Json::Object(_) | Json::List(_)) || is_unchanged(old, new) => {
            planner.write(old, new)?;
        }
        _ => planner.push(None, Write::Set(new)),
    }
    Ok(planner.plan)
}

struct Planner<'a> {
    /// The path of the values that are being compared.
    path: Vec<Step<'a>>,
    plan: Plan<'a>,
}

impl<'a> Planner<'a> {
    /// Plans the writes that turn `old` into `new`, at the current path. Of a conflict, only the visible value counts.
    fn write(&mut self, old: &'a Json, new: &'a Json) -> Result<(), Failure> {
        match (visible_value(old), new) {
            (old, new) if !contains_scalar(old, is_counter) || !contains_scalar(new, is_number) => {
                self.push(None, Write::Set(new));
            }
            (Json::Counter(_), _) if is_unchanged(visible_value(old), new) => {}
            (Json::Counter(_), new) if is_number(new) => {
                return Err(
                    self.error("is a counter with another value: use increment() or setCounter()")
                );
            }
            (Json::Object(old), Json::Object(new)) => {
                for (key, field) in new {
                    match old.get(key) {
                        Some(old) => self.write_child(Step::Key(key), old, field)?,
                        None => self.push(Some(Step::Key(key)), Write::Set(field)),
                    }
                }
                for key in old.keys().filter(|key| !new.contains_key(*key)) {
                    self.push(Some(Step::Key(key)), Write::Remove);
                }
            }
            (Json::List(old), Json::List(new)) => self.write_list(old, new)?,
            _ => self.push(None, Write::Set(new)),
        }
        Ok(())
    }

    fn write_child(&mut self, step: Step<'a>, old: &'a Json, new: &'a Json) -> Result<(), Failure> {
        if !is_unchanged(old, new) {
            self.path.push(step);
            self.write(old, new)?;
            self.path.pop();
        }
        Ok(())
    }

    /// Plans the writes for a list. Items have no ids, so counters survive only if items were either removed, or added,
    /// or edited in place.
    fn write_list(&mut self, old: &'a [Json], new: &'a [Json]) -> Result<(), Failure> {
        // Skip the common prefix and suffix.
        let equal = |(old, new): &(&Json, &Json)| is_unchanged(old, new);
        let head = old.iter().zip(new).take_while(equal).count();
        let tail = old[head..]
            .iter()
            .rev()
            .zip(new[head..].iter().rev())
            .take_while(equal)
            .count();
        let (old, new) = (&old[head..old.len() - tail], &new[head..new.len() - tail]);
        let has_moved = |(index, item): (usize, &Json)| {
            !is_unchanged(&old[index], item) && old.iter().any(|old| is_unchanged(old, item))
        };

        let (removed, added) = if let Some(removed) = surplus(old, new, is_unchanged) {
            (removed, Vec::new())
        } else if let Some(added) = surplus(new, old, |new, old| is_unchanged(old, new)) {
            (Vec::new(), added)
        } else if old.len() == new.len() && !new.iter().enumerate().any(has_moved) {
            let mut pairs = (head..).zip(old.iter().zip(new));
            return pairs
                .try_for_each(|(index, (old, new))| self.write_child(Step::At(index), old, new));
        } else if old.iter().any(|item| contains_scalar(item, is_counter))
            && new.iter().any(|item| contains_scalar(item, is_number))
        {
            return Err(self.error(
                "has items with counters that cannot be matched: use insert() and delete()",
            ));
        } else {
            ((0..old.len()).collect(), (0..new.len()).collect())
        };

        for index in &added {
            self.push(Some(Step::At(head + index)), Write::Insert(&new[*index]));
        }
        for index in removed.into_iter().rev() {
            self.push(Some(Step::At(head + added.len() + index)), Write::Remove);
        }
        Ok(())
    }

    /// Adds a write at the current path, or at its child `step`.
    fn push(&mut self, step: Option<Step<'a>>, write: Write<'a>) {
        self.plan
            .push((self.path.iter().copied().chain(step).collect(), write));
    }

    fn error(&self, problem: &str) -> Failure {
        let steps = self.path.iter().map(|step| match step {
            Step::Key(key) => format!("\"{key}\""),
            Step::At(index) => index.to_string(),
        });
        let path = steps.collect::<Vec<_>>().join(", ");
        Failure::argument(
            "value",
            &format!("[{path}] {problem}, or delete() the old value to replace it"),
        )
    }
}

/// Returns the indexes to remove from `long` to get `short`, or `None` if `short` is not a subsequence of it.
fn surplus(long: &[Json], short: &[Json], equal: fn(&Json, &Json) -> bool) -> Option<Vec<usize>> {
    let mut rest = short.iter().peekable();
    let surplus =
        (0..long.len()).filter(|index| rest.next_if(|item| equal(&long[*index], item)).is_none());
    let surplus = surplus.collect();
    rest.peek().is_none().then_some(surplus)
}

/// Returns true if `new` is an unchanged copy of `old`. A conflict equals no plain value.
fn is_unchanged(old: &Json, new: &Json) -> bool {
    match (old, new) {
        (Json::Counter(count), Json::Int(number)) => *count == i128::from(*number),
        (Json::List(old), Json::List(new)) => {
            old.len() == new.len() && old.iter().zip(new).all(|(old, new)| is_unchanged(old, new))
        }
        (Json::Object(old), Json::Object(new)) => {
            old.keys().eq(new.keys())
                && old
                    .values()
                    .zip(new.values())
                    .all(|(old, new)| is_unchanged(old, new))
        }
        _ => old == new,
    }
}

/// Returns the value that a reader sees: the first one of a conflict, and otherwise the value itself.
fn visible_value(value: &Json) -> &Json {
    match value {
        Json::Conflict(values) => values.first().unwrap_or(value),
        _ => value,
    }
}

/// Returns true if the value, or any value nested in it, is a scalar that satisfies `is_sought`.
fn contains_scalar(value: &Json, is_sought: fn(&Json) -> bool) -> bool {
    match visible_value(value) {
        Json::List(items) => items.iter().any(|item| contains_scalar(item, is_sought)),
        Json::Object(fields) => fields
            .values()
            .any(|field| contains_scalar(field, is_sought)),
        scalar => is_sought(scalar),
    }
}

fn is_counter(value: &Json) -> bool {
    matches!(value, Json::Counter(_))
}

fn is_number(value: &Json) -> bool {
    matches!(value, Json::Counter(_) | Json::Int(_) | Json::Float(_))
}
