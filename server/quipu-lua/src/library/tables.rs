//! The library `table`. `sort`, `foreach` and `foreachi` call back into the program, and are in the prelude.

use smallvec::smallvec;

use super::sort::Sorter;
use crate::job::JobError;
use crate::machine::Error;
use crate::native::{Call, Native};
use crate::number::formatting_steps;
use crate::table::Table;
use crate::value::Value;

/// The steps for reading an element and writing another one.
const COPY_STEPS: usize = 4;

pub(super) const FUNCTIONS: &[Native] = &[
    Native::new("concat", concat),
    Native::new("getn", getn),
    Native::new("insert", insert),
    Native::new("maxn", maxn),
    Native::new("remove", remove),
    Native::new("setn", setn),
];

fn concat(call: &mut Call<'_>) -> Result<(), Error> {
    let table = call.table(0)?;
    let separator = if call.get(1).is_nil() {
        None
    } else {
        Some(call.text(1)?)
    };
    let first = call.integer_or(2, 1)?;
    let last = call.integer_or(3, table.len() as i64)?;

    let factory = call.factory();
    call.start_job(async move {
        let mut text = factory.0.buffer();
        for index in first..=last {
            let value = table.get(&Value::from(index as f64));
            let Some(part) = value.to_bytes() else {
                let kind = value.type_name();
                return Err(JobError::Raised(format!(
                    "invalid value ({kind}) at index {index} in table for 'concat'"
                )));
            };
            let separator = match &separator {
                Some(separator) if index < last => separator.bytes(),
                _ => &[],
            };

            factory.append(&mut text, &part)?;
            factory.append(&mut text, separator)?;
            factory.work(1 + formatting_steps(&value)).await;
        }
        Ok(smallvec![factory.text_from_buffer(text)?])
    })
}

fn getn(call: &mut Call<'_>) -> Result<(), Error> {
    let length = call.table(0)?.len();
    call.push_result(length as f64);
    Ok(())
}

fn setn(call: &mut Call<'_>) -> Result<(), Error> {
    Err(call.error("'setn' is obsolete"))
}

fn insert(call: &mut Call<'_>) -> Result<(), Error> {
    let table = call.table(0)?;
    if table.is_readonly() {
        return Err(call.bare_error("Attempt to modify a readonly table"));
    }

    let last = table.len() as i64;
    let (at, value) = match call.len() {
        2 => (last + 1, call.get(1)),
        3 => (call.integer(1)?, call.get(2)),
        _ => return Err(call.error("wrong number of arguments to 'insert'")),
    };

    if at > last || !table.insert_at(at as usize, last as usize, value) {
        for index in (at..=last).rev() {
            copy_element(call, &table, index, index + 1)?;
        }
        table.set(&Value::from(at as f64), value.clone());
    }
    Ok(())
}

/// Copies one element, on the slow path of `insert` and `remove`. Fails once the call has taken too long, because a few
/// well-chosen keys can give a table a huge length.
fn copy_element(call: &Call<'_>, table: &Table, from: i64, to: i64) -> Result<(), Error> {
    table.set(
        &Value::from(to as f64),
        table.get(&Value::from(from as f64)),
    );
    call.machine.shared.meter.add_steps(COPY_STEPS);
    call.check_time()
}

fn remove(call: &mut Call<'_>) -> Result<(), Error> {
    let table = call.table(0)?;
    if table.is_readonly() {
        return Err(call.bare_error("Attempt to modify a readonly table"));
    }

    let end = table.len() as i64;
    let at = call.integer_or(1, end)?;
    if !(1..=end).contains(&at) {
        return Ok(());
    }

    if let Some(value) = table.remove_at(at as usize, end as usize) {
        call.push_result(value);
        return Ok(());
    }

    let value = table.get_index(at as usize);
    for index in at..end {
        copy_element(call, &table, index + 1, index)?;
    }
    table.set(&Value::from(end as f64), Value::Nil);
    call.push_result(value);
    Ok(())
}

fn maxn(call: &mut Call<'_>) -> Result<(), Error> {
    let table = call.table(0)?;
    let max = table.entries().fold(0.0_f64, |max, (key, _)| {
        key.number().map_or(max, |number| max.max(number))
    });
    call.push_result(max);
    Ok(())
}

/// The native part of `table.sort`: checks the arguments, and pushes the number of elements that the prelude must sort.
///
/// A list of only numbers or only strings, without a comparison function, needs no call into the program. It is sorted
/// here, and the result is 0, unless it has a NaN or -0, or extends beyond the table's array part.
pub(super) fn length_to_sort(call: &mut Call<'_>) -> Result<(), Error> {
    let table = call.table(0)?;
    if table.is_readonly() && table.len() > 1 {
        return Err(call.bare_error("Attempt to modify a readonly table"));
    }
    if !matches!(
        call.get(1),
        Value::Nil | Value::Function(_) | Value::Native(_)
    ) {
        let kind = call.get(1).type_name();
        return Err(call.bad_argument(1, &format!("function expected, got {kind}")));
    }

    let length = table.len();
    let factory = call.factory();
    let is_plain = |list: &mut [Value]| {
        let Some(list) = list.get(..length) else {
            return false;
        };
        factory.0.add_steps(length);
        list.iter()
            .all(|value| value.number().is_some_and(is_ordered))
            || list.iter().all(|value| matches!(value, Value::Text(_)))
    };
    if !call.get(1).is_nil() || !table.with_list(is_plain) {
        call.push_result(length as f64);
        return Ok(());
    }

    call.start_job(async move {
        let mut sorter = Sorter::new(length);
        while !table.with_list(|list| sorter.run(list, &factory.0)) {
            factory.work(0).await;
        }
        Ok(smallvec![Value::from(0.0)])
    })
}

/// Returns false for NaN and -0, whose position in a sorted list depends on the algorithm.
fn is_ordered(number: f64) -> bool {
    !number.is_nan() && (number != 0.0 || number.is_sign_positive())
}
