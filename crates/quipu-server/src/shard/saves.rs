//! `dump.rdb`: the content as a file that Redis 7.0 loads.

use std::fs::{self, File};
use std::io::{self, BufWriter};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::mpsc::{Receiver, TrySendError, sync_channel};
use std::time::Duration;

use quipu_rdb::Writer;
use tokio::sync::Notify;
use tokio::task::{spawn_blocking, yield_now};
use tokio::time::sleep;

use crate::clock;
use crate::net::resp;
use crate::server::Server;
use crate::shard::Handle;

/// The name of the file in the data directory.
pub(crate) const NAME: &str = "dump.rdb";

/// Size of the chunks in which the content is written; clients are served between them.
const CHUNK: usize = 128 << 10;

/// Maximum number of chunks that wait for the disk.
const WAITING: usize = 8;

/// Bytes after which the file is synced. One long sync at its end would hold up those of the log.
const SYNC_AFTER: usize = 4 << 20;

/// Time after which the server looks again whether it can go on.
const PAUSE: Duration = Duration::from_millis(2);

/// The saves since the start. They have numbers, beginning with 1.
pub(crate) struct Saves {
    wanted: u64,
    begun: u64,
    ended: u64,
    /// The time of the last successful one, in seconds since 1970, or that of the start.
    pub(crate) last: u64,
    /// The error of the latest one.
    pub(crate) problem: Option<String>,
    /// The file for a client that has called `SYNC`.
    pub(crate) opened: Option<File>,
    wake: Rc<Notify>,
}

impl Default for Saves {
    fn default() -> Self {
        let last = clock::wall() / 1000;
        Self { wanted: 0, begun: 0, ended: 0, last, problem: None, opened: None, wake: Rc::default() }
    }
}

impl Saves {
    pub(crate) const fn is_running(&self) -> bool {
        self.wanted > self.ended
    }

    pub(crate) const fn has_ended(&self, number: u64) -> bool {
        self.ended >= number
    }
}

/// Saves the content whenever somebody requests it.
pub(crate) async fn save_all(server: Rc<Handle>) {
    let (wake, directory) = {
        let server = server.borrow();
        (Rc::clone(&server.saves.wake), server.directory.clone())
    };
    loop {
        while server.borrow().saves.is_running() {
            // The changes of a script belong together.
            while server.borrow().has_script() {
                sleep(PAUSE).await;
            }
            server.borrow_mut().begin_save();
            let result = save(&server, directory.clone()).await;
            let mut server = server.borrow_mut();
            server.saves.ended = server.saves.begun;
            if result.is_ok() {
                server.saves.last = clock::wall() / 1000;
            }
            server.saves.problem = result.err().map(|error| error.to_string());
            // Clients wait for the end.
            server.news.send_modify(|times| *times += 1);
        }
        wake.notified().await;
    }
}

async fn save(server: &Handle, directory: PathBuf) -> io::Result<()> {
    let (sender, chunks) = sync_channel(WAITING);
    let file = spawn_blocking(move || write(&directory, &chunks));
    loop {
        let chunk = server.borrow_mut().site.store.save_chunk(CHUNK);
        let Some(mut chunk) = chunk else {
            return Err(io::Error::other("the data was replaced by a snapshot from another site"));
        };
        let is_last = chunk.1;
        while let Err(error) = sender.try_send(chunk) {
            match error {
                TrySendError::Full(same) => chunk = same,
                TrySendError::Disconnected(_) => {
                    server.borrow_mut().site.store.end_save();
                    return file.await?;
                }
            }
            sleep(PAUSE).await;
        }
        if is_last {
            return file.await?;
        }
        yield_now().await;
    }
}

/// Writes a file from its chunks. The old one stays until the new one is complete.
fn write(directory: &Path, chunks: &Receiver<(Vec<u8>, bool)>) -> io::Result<()> {
    let unfinished = directory.join(format!("{NAME}-unfinished"));
    let written = write_to(&unfinished, chunks).and_then(|()| fs::rename(&unfinished, directory.join(NAME)));
    if written.is_err() {
        // It would keep a full disk full. The first error is the one to report.
        let _ = fs::remove_file(&unfinished);
    }
    written.and_then(|()| File::open(directory)?.sync_all())
}

fn write_to(path: &Path, chunks: &Receiver<(Vec<u8>, bool)>) -> io::Result<()> {
    let file = File::create(path)?;
    let (mut writer, mut unsynced) = (Writer::new(BufWriter::new(&file))?, 0);
    loop {
        // The server can end before the file does.
        let (chunk, is_last) = chunks.recv().map_err(|_| io::ErrorKind::Interrupted)?;
        writer.add(&chunk)?;
        if is_last {
            return writer.finish()?.into_inner()?.sync_all();
        }
        unsynced += chunk.len();
        if unsynced >= SYNC_AFTER {
            file.sync_data()?;
            unsynced = 0;
        }
    }
}

impl Server {
    /// Requests a save, and returns its number. It begins at once, unless another one is running.
    pub(crate) fn request_save(&mut self) -> u64 {
        self.saves.wanted = self.saves.begun + 1;
        if self.saves.begun == self.saves.ended {
            self.begin_save();
        }
        self.saves.wake.notify_one();
        self.saves.wanted
    }

    /// Begins the next save, unless it has begun.
    fn begin_save(&mut self) {
        if self.saves.begun == self.saves.ended {
            self.saves.begun += 1;
            self.site.store.begin_save();
        }
    }

    /// Opens the saved file for a client, and writes its size, after which it follows.
    pub(crate) fn open_saved(&mut self, out: &mut resp::Writer) {
        use quipu_store::Output;
        let open = || {
            let file = File::open(self.directory.join(NAME))?;
            let size = file.metadata()?.len();
            io::Result::Ok((file, size))
        };
        match (&self.saves.problem, open()) {
            (None, Ok((file, size))) => {
                out.bytes.extend(format!("${size}\r\n").into_bytes());
                self.saves.opened = Some(file);
            }
            (problem, opened) => {
                let problem = problem.clone().or_else(|| opened.err().map(|error| error.to_string()));
                out.error(&format!("ERR cannot save: {}", problem.unwrap_or_default()));
            }
        }
    }
}
