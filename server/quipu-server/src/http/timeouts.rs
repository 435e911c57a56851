//! Limits on request bodies, and timeouts for clients that stop sending a body or reading a response.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::StatusCode;
use hyper::body::Body as _;
use tokio::io::AsyncWrite;
use tokio::time::{Instant, Sleep, sleep, timeout_at};

use super::problem::Problem;
use crate::net::stream::WriteEnd;
use crate::registry::{Buffer, Buffers};

/// The maximum size of a request's body, in bytes.
pub(super) const MAX_BODY: usize = 64 << 20;

/// The maximum number of JSON values in a body. A value of two bytes takes about a hundred once it is parsed.
const MAX_VALUES: usize = 2_000_000;

/// The parts of a response up to this size are sent in one write.
const MAX_JOINED: usize = 64 << 10;

/// The number of received bytes that extend a body's deadline by one second. A slow upload thus completes, but a client
/// cannot keep a request open by sending a few bytes at a time.
const BYTES_PER_SECOND: usize = 1 << 10;

/// Reads a whole body, and counts it as the client's input. `max_body` is the limit for a request with an access token,
/// in bytes. [`MAX_BODY`] applies in any case.
pub(super) async fn read_body(
    mut body: Body,
    max_body: Option<usize>,
    timeout: Duration,
    buffers: &Buffers,
) -> Result<Bytes, Problem> {
    let started_at = Instant::now();
    let mut bytes = Vec::new();
    loop {
        let earned = Duration::from_secs((bytes.len() / BYTES_PER_SECOND) as u64);
        let deadline = (started_at + earned).min(Instant::now()) + timeout;
        let Ok(frame) =
            timeout_at(deadline, poll_fn(|cx| Pin::new(&mut body).poll_frame(cx))).await
        else {
            let hint = "send the whole body at once, or raise the setting http-timeout";
            return Err(Problem::new(
                StatusCode::REQUEST_TIMEOUT,
                "the body did not arrive in time",
                hint,
            ));
        };

        let Some(frame) = frame else { break };
        let frame = frame.map_err(|error| {
            let detail = format!("the body is truncated or malformed: {error}");
            Problem::new(
                StatusCode::BAD_REQUEST,
                detail,
                "send as many bytes as Content-Length says",
            )
        })?;

        let data = frame.data_ref().map_or(&[][..], |data| data);
        check_size(bytes.len() + data.len(), max_body)?;
        bytes.extend_from_slice(data);
        buffers.set(Buffer::Input, bytes.len());
    }

    check_body(&bytes, max_body)?;
    Ok(bytes.into())
}

/// Rejects a body that is too large, or would be once it is parsed.
pub(super) fn check_body(body: &[u8], max_body: Option<usize>) -> Result<(), Problem> {
    check_size(body.len(), max_body)?;
    if count_values(body) > MAX_VALUES {
        return Err(too_large(format!(
            "the body has more than {MAX_VALUES} values"
        )));
    }
    Ok(())
}

fn check_size(size: usize, max_body: Option<usize>) -> Result<(), Problem> {
    if let Some(max) = max_body
        && size > max
    {
        return Err(Problem::of_reply(&format!(
            "TOOLARGE with a token, a body may have {max} bytes"
        )));
    }
    if size > MAX_BODY {
        return Err(too_large(format!(
            "the body has more than {MAX_BODY} bytes"
        )));
    }
    Ok(())
}

fn too_large(detail: String) -> Problem {
    Problem::new(
        StatusCode::PAYLOAD_TOO_LARGE,
        detail,
        "send less in one request",
    )
}

/// Estimates the number of values in a JSON text without parsing it.
fn count_values(json: &[u8]) -> usize {
    let mut count = 0;
    let mut is_in_string = false;
    let mut bytes = json.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => _ = bytes.next(),
            b',' | b'[' | b'{' if !is_in_string => count += 1,
            _ => {}
        }
    }
    count
}

/// The sending half of a connection. It fails if the client stops reading, and subtracts the sent bytes from the
/// client's response buffer.
pub(super) struct TimedWriter<'a> {
    socket: WriteEnd,
    buffers: &'a Buffers,
    timeout: Duration,
    stalled: Option<Pin<Box<Sleep>>>,
}

impl<'a> TimedWriter<'a> {
    pub(super) const fn new(socket: WriteEnd, timeout: Duration, buffers: &'a Buffers) -> Self {
        Self {
            socket,
            buffers,
            timeout,
            stalled: None,
        }
    }

    /// Passes on the result of a write, or fails once writes have been pending for the whole timeout.
    fn apply_timeout<T>(
        &mut self,
        cx: &mut Context<'_>,
        poll: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if poll.is_ready() {
            self.stalled = None;
            return poll;
        }
        let stalled = self
            .stalled
            .get_or_insert_with(|| Box::pin(sleep(self.timeout)));
        stalled
            .as_mut()
            .poll(cx)
            .map(|()| Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncWrite for TimedWriter<'_> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let poll = Pin::new(&mut self.socket).poll_write(cx, bytes);
        if let Poll::Ready(Ok(sent)) = poll {
            let unsent = self.buffers.get(Buffer::Response).saturating_sub(sent);
            self.buffers.set(Buffer::Response, unsent);
        }
        self.apply_timeout(cx, poll)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut parts = parts
            .iter()
            .map(|part| &**part)
            .filter(|part| !part.is_empty());
        if parts.clone().map(<[u8]>::len).sum::<usize>() <= MAX_JOINED {
            self.poll_write(cx, &parts.collect::<Vec<_>>().concat())
        } else {
            self.poll_write(cx, parts.next().unwrap_or_default())
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // A flush without pending bytes succeeds at once, and says nothing about the client.
        match Pin::new(&mut self.socket).poll_flush(cx) {
            Poll::Pending => self.apply_timeout(cx, Poll::Pending),
            done @ Poll::Ready(_) => done,
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let poll = Pin::new(&mut self.socket).poll_shutdown(cx);
        self.apply_timeout(cx, poll)
    }
}
