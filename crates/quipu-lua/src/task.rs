//! Library calls that can be paused.
//!
//! A call whose work is not bounded by one pass over its arguments is a future. It counts its steps with [`Factory::work`],
//! which suspends it when the machine must check its limits. The machine polls it again in place of the next instruction.
//! A task can also wait for a function of the program, with [`Factory::call`].

use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use smallvec::SmallVec;

use crate::machine::Error;
use crate::memory::Charge;
use crate::native::{Call, Factory};
use crate::text::Text;
use crate::value::Value;

/// The approximate size of a task.
const TASK_BYTES: usize = 1024;

/// A library call that has begun.
pub(crate) type Task = Pin<Box<dyn Future<Output = Outcome>>>;

/// The results of a task.
pub(crate) type Outcome = Result<Values, TaskError>;

/// Several values, without an allocation if they are few.
pub(crate) type Values = SmallVec<[Value; 4]>;

/// The reason for which a task failed.
pub(crate) enum TaskError {
    /// An error that the program can catch.
    Raised(String),
    Memory,
}

impl From<&str> for TaskError {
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
        if std::mem::take(&mut self.0) {
            Poll::Pending
        } else {
            Poll::Ready(())
        }
    }
}

impl Factory {
    /// Counts steps, and pauses the task if it has made many.
    #[inline]
    pub(crate) fn work(&self, steps: usize) -> Pause {
        self.0.count(steps);
        Pause(self.0.is_out_of_fuel())
    }

    /// Calls a function, and returns its first result. Meanwhile the `held` bytes of the task count as used.
    ///
    /// A collection can run during the call. The tables that the task holds must be arguments of its own
    /// call.
    pub(crate) async fn call(
        &self,
        function: &Value,
        arguments: &mut [Value],
        held: usize,
    ) -> Value {
        self.0.mailbox.borrow_mut().push(function.clone());
        self.0
            .mailbox
            .borrow_mut()
            .extend(arguments.iter_mut().map(Value::take));
        let _held = Charge::without_work(TASK_BYTES + held, &self.0);
        Pause(true).await;
        self.0.mailbox.borrow_mut().pop().unwrap_or_default()
    }

    /// Fails if this many more bytes are not allowed.
    #[inline]
    pub(crate) fn reserve(&self, bytes: usize) -> Result<(), TaskError> {
        if self.has_room(bytes) {
            Ok(())
        } else {
            Err(TaskError::Memory)
        }
    }

    /// Adds bytes to a buffer, unless it would need too much memory.
    #[inline]
    pub(crate) fn append(&self, buffer: &mut Vec<u8>, bytes: &[u8]) -> Result<(), TaskError> {
        self.reserve(buffer.len() + bytes.len())?;
        self.0.spend(bytes.len());
        buffer.extend_from_slice(bytes);
        Ok(())
    }

    /// Turns a buffer into a string, unless it needs too much memory.
    pub(crate) fn finish(&self, bytes: Vec<u8>) -> Result<Value, TaskError> {
        self.reserve(bytes.len())?;
        Ok(Value::Text(Text::from_vec(bytes, &self.0)))
    }
}

impl Call<'_> {
    /// Runs a task, whose results are those of the call.
    pub(crate) fn start(
        &mut self,
        task: impl Future<Output = Outcome> + 'static,
    ) -> Result<(), Error> {
        self.start_boxed(Box::pin(task))
    }

    #[inline(never)]
    fn start_boxed(&mut self, mut task: Task) -> Result<(), Error> {
        if !self.poll(&mut task)? {
            self.paused = Some(task);
        }
        Ok(())
    }

    /// Runs a task until it ends or pauses. Returns true if it has ended, and has given its results.
    pub(crate) fn poll(&mut self, task: &mut Task) -> Result<bool, Error> {
        match task.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Pending => return Ok(false),
            Poll::Ready(Ok(ref mut values)) => {
                values
                    .iter_mut()
                    .for_each(|value| self.push_result(value.take()));
            }
            Poll::Ready(Err(error)) => return Err(self.failure(error)),
        }
        Ok(true)
    }

    /// Converts a task's error into a Lua error.
    pub(crate) fn failure(&self, error: TaskError) -> Error {
        match error {
            TaskError::Raised(text) => self.error(&text),
            TaskError::Memory => Error::out_of_memory(),
        }
    }
}
