//! Library calls that can be paused.
//!
//! A call whose work is not bounded by one pass over its arguments is written as a future, called a *job* here. It
//! counts its steps with [`Factory::work`], which suspends it when the machine must check its limits. The machine polls
//! it again in place of the next instruction. A job can also call a Lua function, with [`Factory::call`].

use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use smallvec::SmallVec;

use crate::machine::Error;
use crate::memory::Charge;
use crate::native::{Call, Factory};
use crate::table::BadKey;
use crate::text::Text;
use crate::value::Value;

/// The approximate size of a job, in bytes.
const JOB_BYTES: usize = 1024;

/// A library call in progress.
pub(crate) type Job = Pin<Box<dyn Future<Output = Outcome>>>;

/// The results of a job.
pub(crate) type Outcome = Result<Values, JobError>;

/// Several values, without an allocation if they are few.
pub(crate) type Values = SmallVec<[Value; 4]>;

/// The reason for which a job failed.
pub(crate) enum JobError {
    /// An error that the program can catch.
    Raised(String),
    /// A write to a table had the key `nil` or NaN. The program can catch this.
    BadKey(BadKey),
    /// The memory limit was reached. The program cannot catch this.
    Memory,
}

impl From<&str> for JobError {
    fn from(text: &str) -> Self {
        Self::Raised(text.to_owned())
    }
}

/// A future that suspends its job once if the flag is true, and is ready at once otherwise.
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
    /// Counts steps. Awaiting the result suspends the job if the machine is out of fuel.
    #[inline]
    pub(crate) fn work(&self, steps: usize) -> Pause {
        self.0.add_steps(steps);
        Pause(self.0.is_out_of_fuel())
    }

    /// Asks the machine to call a function, and returns its first result. The arguments are replaced by `nil`.
    ///
    /// `held_bytes` is the size of the job's own buffers, which counts as used during the call. A garbage collection
    /// can run meanwhile and does not see into the job, so every table that the job holds must also be an argument of
    /// the library call.
    pub(crate) async fn call(
        &self,
        function: &Value,
        arguments: &mut [Value],
        held_bytes: usize,
    ) -> Value {
        self.0.mailbox.borrow_mut().push(function.clone());
        self.0
            .mailbox
            .borrow_mut()
            .extend(arguments.iter_mut().map(Value::take));
        let _charge = Charge::without_work(JOB_BYTES + held_bytes, &self.0);
        Pause(true).await;
        self.0.mailbox.borrow_mut().pop().unwrap_or_default()
    }

    /// Fails if `bytes` more would exceed the memory limit.
    #[inline]
    pub(crate) fn check_memory(&self, bytes: usize) -> Result<(), JobError> {
        if self.has_room(bytes) {
            Ok(())
        } else {
            Err(JobError::Memory)
        }
    }

    /// Appends bytes to a buffer. Fails if the whole buffer would exceed the memory limit.
    #[inline]
    pub(crate) fn append(&self, buffer: &mut Vec<u8>, bytes: &[u8]) -> Result<(), JobError> {
        self.check_memory(buffer.len() + bytes.len())?;
        self.0.spend(bytes.len());
        buffer.extend_from_slice(bytes);
        Ok(())
    }

    /// Turns a buffer into a string. Fails if it exceeds the memory limit.
    pub(crate) fn text_from_buffer(&self, bytes: Vec<u8>) -> Result<Value, JobError> {
        self.check_memory(bytes.len())?;
        Ok(Value::Text(Text::from_vec(bytes, &self.0)))
    }
}

impl Call<'_> {
    /// Runs a job until it ends or first pauses. Its results become those of the call.
    pub(crate) fn start_job(
        &mut self,
        job: impl Future<Output = Outcome> + 'static,
    ) -> Result<(), Error> {
        self.start_boxed(Box::pin(job))
    }

    #[inline(never)]
    fn start_boxed(&mut self, mut job: Job) -> Result<(), Error> {
        if !self.poll(&mut job)? {
            self.paused = Some(job);
        }
        Ok(())
    }

    /// Runs a job until it ends or pauses. Returns true if it has ended; its results have then been pushed.
    pub(crate) fn poll(&mut self, job: &mut Job) -> Result<bool, Error> {
        match job.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Pending => return Ok(false),
            Poll::Ready(Ok(ref mut values)) => {
                values
                    .iter_mut()
                    .for_each(|value| self.push_result(value.take()));
            }
            Poll::Ready(Err(error)) => return Err(self.convert_job_error(error)),
        }
        Ok(true)
    }

    /// Converts a job's error into a Lua error.
    pub(crate) fn convert_job_error(&self, error: JobError) -> Error {
        match error {
            JobError::Raised(text) => self.error(&text),
            JobError::BadKey(key) => self.bare_error(key.write_error()),
            JobError::Memory => Error::out_of_memory(),
        }
    }
}
