//! Writes of a changed copy over the value that it was copied from.
//!
//! JavaScript reads a counter as a number. A write of `{ ...post, title }` over `post` must not replace the
//! counter by that number: a concurrent increment would then count from 0. So the write is split into smaller
//! ones that leave the counters alone.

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
/// Removals come last: a container that another replica has removed exists only while something is in it.
pub(crate) type Plan<'a> = Vec<(Vec<Step<'a>>, Write<'a>)>;

/// Plans the write of `new` at a place that holds `old`.
///
/// Fails if a number in `new` may stand for a counter that it does not match.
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
        // Any other scalar that is written to the counter's own place replaces it.
        Some(old) if matches!(new, Json::Object(_) | Json::List(_)) || same(old, new) => {
            planner.write(old, new)?;
        }
        _ => planner.push(None, Write::Set(new)),
    }
    Ok(planner.plan)
}

struct Planner<'a> {
    path: Vec<Step<'a>>,
    plan: Plan<'a>,
}

impl<'a> Planner<'a> {
    fn write(&mut self, old: &'a Json, new: &'a Json) -> Result<(), Failure> {
        match (shown(old), new) {
            (old, new) if !holds(old, is_counter) || !holds(new, is_number) => {
                self.push(None, Write::Set(new));
            }
            (Json::Counter(_), _) if same(shown(old), new) => {}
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
        if !same(old, new) {
            self.path.push(step);
            self.write(old, new)?;
            self.path.pop();
        }
        Ok(())
    }

    /// Items have no names, so a list must be the old one with items removed, added or edited in place.
    fn write_list(&mut self, old: &'a [Json], new: &'a [Json]) -> Result<(), Failure> {
        let equal = |(old, new): &(&Json, &Json)| same(old, new);
        let head = old.iter().zip(new).take_while(equal).count();
        let tail = old[head..]
            .iter()
            .rev()
            .zip(new[head..].iter().rev())
            .take_while(equal)
            .count();
        let (old, new) = (&old[head..old.len() - tail], &new[head..new.len() - tail]);
        let has_moved = |(index, item): (usize, &Json)| {
            !same(&old[index], item) && old.iter().any(|old| same(old, item))
        };

        let (removed, added) = if let Some(removed) = surplus(old, new, same) {
            (removed, Vec::new())
        } else if let Some(added) = surplus(new, old, |new, old| same(old, new)) {
            (Vec::new(), added)
        } else if old.len() == new.len() && !new.iter().enumerate().any(has_moved) {
            let mut pairs = (head..).zip(old.iter().zip(new));
            return pairs
                .try_for_each(|(index, (old, new))| self.write_child(Step::At(index), old, new));
        } else if old.iter().any(|item| holds(item, is_counter))
            && new.iter().any(|item| holds(item, is_number))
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

/// The indexes of the items that `long` has beyond `short`, if it has all of those in order.
fn surplus(long: &[Json], short: &[Json], equal: fn(&Json, &Json) -> bool) -> Option<Vec<usize>> {
    let mut rest = short.iter().peekable();
    let surplus =
        (0..long.len()).filter(|index| rest.next_if(|item| equal(&long[*index], item)).is_none());
    let surplus = surplus.collect();
    rest.peek().is_none().then_some(surplus)
}

/// True if `new` is an unchanged copy of `old`. A conflict of scalars is never copied, so a write resolves it.
fn same(old: &Json, new: &Json) -> bool {
    match (old, new) {
        (Json::Counter(count), Json::Int(number)) => *count == i128::from(*number),
        (Json::List(old), Json::List(new)) => {
            old.len() == new.len() && old.iter().zip(new).all(|(old, new)| same(old, new))
        }
        (Json::Object(old), Json::Object(new)) => {
            old.keys().eq(new.keys())
                && old
                    .values()
                    .zip(new.values())
                    .all(|(old, new)| same(old, new))
        }
        _ => old == new,
    }
}

/// The value that a reader sees of a conflict.
fn shown(value: &Json) -> &Json {
    match value {
        Json::Conflict(values) => values.first().unwrap_or(value),
        _ => value,
    }
}

fn holds(value: &Json, is_sought: fn(&Json) -> bool) -> bool {
    match shown(value) {
        Json::List(items) => items.iter().any(|item| holds(item, is_sought)),
        Json::Object(fields) => fields.values().any(|field| holds(field, is_sought)),
        scalar => is_sought(scalar),
    }
}

fn is_counter(value: &Json) -> bool {
    matches!(value, Json::Counter(_))
}

fn is_number(value: &Json) -> bool {
    matches!(value, Json::Counter(_) | Json::Int(_) | Json::Float(_))
}
