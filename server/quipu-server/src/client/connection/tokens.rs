//! The waits of `QUIPU.TOKEN` and `QUIPU.READ-AFTER`: for replication, and for the processes with the other ranges.

use std::collections::BTreeSet;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use quipu_store::{Output, Version};
use tokio::time::{sleep, timeout};

use super::Connection;
use crate::client::proxy;
use crate::client::token::{SessionToken, SessionTokenError, TokenWait};
use crate::client::wait_for::{WaitFor, knows};
use crate::clock::monotonic;
use crate::registry::Block;
use crate::server::ShardHandle;
use crate::slots::Range;
use crate::tasks::POLL_INTERVAL;

/// The longest single wait, in milliseconds. A request to another process cannot be cancelled, and a range can move.
const MAX_ATTEMPT: u64 = 500;

/// The time for which another process may answer after the end of its wait, in milliseconds.
const LATE_ANSWER: u64 = 2000;

/// The result of a single wait, and the client's last blocking state, which shows whether it was unblocked.
type WaitResult = io::Result<(Result<(), SessionTokenError>, Block)>;

impl Connection<'_> {
    /// Adds the tokens of the processes at these addresses to this one's, and writes the reply to `QUIPU.TOKEN`.
    pub(super) async fn reply_with_tokens(
        &mut self,
        mut token: SessionToken,
        addresses: Vec<String>,
    ) -> io::Result<()> {
        self.send_all().await?;

        for address in addresses {
            let reply = proxy::call(
                self.server,
                self.session.client(),
                &address,
                &["QUIPU.TOKEN"],
            )
            .await;
            let part = match reply {
                Some(Ok(text)) => SessionToken::parse(text.as_bytes()),
                Some(Err(error)) => Err(SessionTokenError::Refused(error)),
                None => Err(SessionTokenError::Unreachable(address)),
            };
            match part {
                Ok(part) => token.merge(&part),
                Err(error) => return self.end_token_reply(|out| out.error(&error.to_string())),
            }
        }
        self.end_token_reply(|out| out.bulk(token.to_string().as_bytes()))
    }

    /// Waits for a token, and writes the reply to `QUIPU.READ-AFTER`.
    pub(super) async fn reply_after_token(&mut self, wait: &TokenWait) -> io::Result<()> {
        match self.wait_for_token(wait).await? {
            Ok(()) => self.end_token_reply(|out| out.status("OK")),
            Err(error) => self.end_token_reply(|out| out.error(&error.to_string())),
        }
    }

    /// Waits for the tokens of the queued `QUIPU.READ-AFTER` calls, because nothing can wait inside a transaction.
    pub(super) async fn wait_before_exec(&mut self) -> io::Result<()> {
        loop {
            let Some(wait) = self.session.next_token_wait(&self.server.borrow()) else {
                self.set_time()?;
                return Ok(());
            };
            // The call checks its token again in the transaction, and reports a timeout there.
            let _ = self.wait_for_token(&wait).await?;
        }
    }

    fn end_token_reply(&mut self, write: impl FnOnce(&mut dyn Output)) -> io::Result<()> {
        let start = self.session.out().bytes.len();
        write(self.session.out());
        self.session
            .record_late_error(&mut self.server.borrow_mut(), start);
        self.session.end_late_reply();

        self.set_time()?;
        Ok(())
    }

    /// Waits for one range after the other. The outer error means that the client has disconnected.
    async fn wait_for_token(
        &mut self,
        wait: &TokenWait,
    ) -> io::Result<Result<(), SessionTokenError>> {
        self.send_all().await?;
        let deadline = match wait.millis {
            0 => u64::MAX,
            millis => monotonic().saturating_add(millis),
        };

        for &range in &wait.ranges {
            let version = wait.token.version_of(range).unwrap_or_default();
            loop {
                let millis = deadline.saturating_sub(monotonic()).clamp(1, MAX_ATTEMPT);
                let is_here = self.server.borrow().shards.holds(range.number);
                let (result, block) = if is_here {
                    self.wait_here(range, &version, millis).await?
                } else {
                    self.wait_at_holders(range, &version, millis).await?
                };

                match (result, block) {
                    (Ok(()), _) => break,
                    (Err(_), Block::Failed) => return Ok(Err(SessionTokenError::Unblocked)),
                    (Err(SessionTokenError::Behind), Block::Waiting) if monotonic() < deadline => {}
                    (Err(error), _) => return Ok(Err(error)),
                }
            }
        }
        Ok(Ok(()))
    }

    /// Waits until a shard of this process has a version.
    async fn wait_here(&mut self, range: Range, version: &Version, millis: u64) -> WaitResult {
        let shard = ShardHandle::new(self.server, range.number);
        let block = self
            .wait(&shard, &WaitFor::Version(version.clone()), millis)
            .await?;

        let is_known = shard.get().is_ok_and(|shard| knows(&shard, version));
        Ok((
            is_known.then_some(()).ok_or(SessionTokenError::Behind),
            block,
        ))
    }

    /// Waits until the servers at which the client reads a range have a version.
    async fn wait_at_holders(
        &mut self,
        range: Range,
        version: &Version,
        millis: u64,
    ) -> WaitResult {
        let (server, client) = (self.server, &Rc::clone(self.session.client()));
        // Two servers with outdated maps must not pass a request back and forth.
        let addresses = match &server.borrow().ranges {
            Some(ranges) if !client.is_of_proxy() => ranges.read_addresses(range.number),
            _ => BTreeSet::new(),
        };

        let request = async {
            let token = SessionToken::new(range, version.clone()).to_string();
            let call = ["QUIPU.READ-AFTER", &token, &millis.to_string()];
            let mut is_known = !addresses.is_empty();
            for address in &addresses {
                match proxy::call(server, client, address, &call).await {
                    Some(Ok(_)) => {}
                    Some(Err(error)) if !proxy::is_unavailable(error.as_bytes()) => {
                        return Err(SessionTokenError::Refused(error));
                    }
                    _ => is_known = false,
                }
            }

            if !is_known {
                sleep(POLL_INTERVAL).await;
                return Err(SessionTokenError::Behind);
            }
            Ok(())
        };

        client.set_block(Block::Waiting);
        let limit = Duration::from_millis(millis + LATE_ANSWER);
        let answer = self.wait_for(timeout(limit, request)).await?;
        let result = answer.unwrap_or(Err(SessionTokenError::Behind));
        Ok((result, client.set_block(Block::None)))
    }
}
