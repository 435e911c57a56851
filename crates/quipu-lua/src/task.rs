//! Library calls that can be paused.
//!
//! A call whose work is not bounded by one pass over its arguments is a future. It counts its steps with [`Maker::work`],
//! which suspends it when the machine must look at the time. The machine polls it again in place of the next instruction.

use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use crate::machine::Error;
use crate::native::{Call, Maker};
use crate::value::{Text, Value};

/// A library call that has begun.
pub(crate) type Task = Pin<Box<dyn Future<Output = Outcome>>>;

/// The results of a task.
pub(crate) type Outcome = Result<Vec<Value>, Problem>;

/// The reason for which a task failed.
pub(crate) enum Problem {
    /// An error that the program can catch.
    Raised(String),
    Memory,
}

impl From<&str> for Problem {
    fn from(text: &str) -> Self {
        Self::Raised(text.to_owned())
    }
}

/// A future that suspends its task once, or not at all.
#[must_use]
pub(crate) struct Pause(bool);

impl Future for Pause {
    type Output = ();

    #[inline]
    fn poll(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<()> {
        if std::mem::take(&mut self.0) { Poll::Pending } else { Poll::Ready(()) }
    }
}

impl Maker {
    /// Counts steps, and pauses the task if it has made many.
    #[inline]
    pub(crate) fn work(&self, steps: usize) -> Pause {
        self.0.count(steps);
        Pause(self.0.is_tired())
    }

    /// Fails if this many more bytes are not allowed.
    pub(crate) fn reserve(&self, bytes: usize) -> Result<(), Problem> {
        if self.has_room(bytes) { Ok(()) } else { Err(Problem::Memory) }
    }

    /// Adds bytes to a buffer, unless it would need too much memory.
    pub(crate) fn append(&self, buffer: &mut Vec<u8>, bytes: &[u8]) -> Result<(), Problem> {
        self.reserve(buffer.len() + bytes.len())?;
        self.0.spend(bytes.len());
        buffer.extend_from_slice(bytes);
        Ok(())
    }

    /// Turns a buffer into a text, unless it needs too much memory.
    pub(crate) fn finish(&self, bytes: Vec<u8>) -> Result<Value, Problem> {
        self.reserve(bytes.len())?;
        Ok(Value::Text(Text::from_vec(bytes, &self.0)))
    }
}

impl Call<'_> {
    /// Runs a task, whose results are those of the call.
    pub(crate) fn start(&mut self, task: impl Future<Output = Outcome> + 'static) -> Result<(), Error> {
        self.poll(Box::pin(task))
    }

    /// Runs a task until it ends or pauses.
    pub(crate) fn poll(&mut self, mut task: Task) -> Result<(), Error> {
        match task.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Pending => self.paused = Some(task),
            Poll::Ready(Ok(values)) => values.into_iter().for_each(|value| self.give(value)),
            Poll::Ready(Err(Problem::Raised(text))) => return Err(self.error(&text)),
            Poll::Ready(Err(Problem::Memory)) => return Err(Error::out_of_memory()),
        }
        Ok(())
    }
}
