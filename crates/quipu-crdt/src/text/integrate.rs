//! Integration of remote changes. A run is placed in the sequence (see [`super::order`]), or buffered until its origins
//! arrive.
//!
//! A run that is buffered is *pending*. The argument `log` collects the visible edits, for an editor.
//! A *gap* is a position between two characters.

use alloc::vec::Vec;

use super::change::{Id, IdRange, Run, Snippet};
use super::sequence::{Gap, Log, Sequence};
use super::span::{Local, Measure, Span};
use super::tree::Cursor;

impl Sequence {
    /// Joins a deletion. Placed characters are marked as deleted; the deletion of all others stays pending.
    pub(super) fn join_deleted(&mut self, range: IdRange, log: &mut Log) {
        let IdRange {
            replica,
            start,
            end,
        } = range;
        let number = self.replicas.number_or_new(replica);
        let known = self.replicas.get_mut(number);
        known.next = known.next.max(end);

        let mut seq = start;
        while seq < end {
            let Some(gap) = self.gap_before(Local {
                replica: number,
                seq,
            }) else {
                // These characters have not arrived yet. Their deletion waits for them.
                let placed = self.replicas.get(number).leaves.first_from(seq);
                let until = placed.map_or(end, |placed| placed.min(end));
                self.pending.insert_deleted(IdRange {
                    replica,
                    start: seq,
                    end: until,
                });
                seq = until;
                continue;
            };

            let span = *self.tree.span(gap.leaf, gap.index);
            let until = span.end().min(end);
            if !span.deleted {
                let start = self.start_of(gap.leaf, gap.index);
                let at = start.plus(self.measure(&span, gap.offset));
                let cursor = Cursor {
                    leaf: gap.leaf,
                    index: gap.index,
                    start,
                };
                let gone = self.delete_in_span(cursor, gap.offset, until - span.id.seq);
                log.record_delete(at, gone);
            }
            seq = until;
        }
    }

    /// Joins a run, parts of which may be known. The caller must first join the deletions that came with it.
    pub(super) fn join_run(&mut self, run: &Run, log: &mut Log) {
        let mut winners = Vec::new();
        self.join_new_parts(run, log, &mut winners);
        self.replace_conflicting(&winners, log);
    }

    /// Joins the unknown parts of a run. Parts that win an [id conflict](super::id_conflict) are only appended to
    /// `winners`, for [`Sequence::replace_conflicting`].
    pub(super) fn join_new_parts(&mut self, run: &Run, log: &mut Log, winners: &mut Vec<Run>) {
        let number = self.replicas.number_or_new(run.id.replica);
        // A run beyond all known numbers of its replica is entirely new, which is the usual case.
        if run.id.seq >= self.replicas.get(number).next {
            return self.join_unknown(run, log);
        }

        let mut unknown = Vec::new();
        self.for_each_new_part(run.part(), &mut |part, is_conflict| {
            if is_conflict {
                winners.push(part.to_run());
            } else {
                unknown.push(part.to_run());
            }
        });
        for part in &unknown {
            self.join_unknown(part, log);
        }
    }

    /// Joins a run none of whose characters is known. If an origin is missing, the run becomes pending. Otherwise it is
    /// placed, and so are the pending runs that waited for it.
    pub(super) fn join_unknown(&mut self, run: &Run, log: &mut Log) {
        match self.origins(run) {
            Ok(origins) if self.pending.is_empty() && run.chars <= MAX_CHARS => {
                return self.integrate_piece(run, origins, false, log);
            }
            Ok(_) => self.integrate_run(run, log),
            Err(missing) => {
                // A replica that has lost its own characters may learn of them here. It must not reuse their
                // numbers.
                for id in [run.left(), run.right(), Some(run.id.plus(run.chars - 1))]
                    .into_iter()
                    .flatten()
                {
                    let known = self.replicas.number_or_new(id.replica);
                    let known = self.replicas.get_mut(known);
                    known.next = known.next.max(id.seq.saturating_add(1));
                }
                return self.pending.insert_run(run.clone(), missing);
            }
        }

        // Each run that gets its position may release further runs.
        let mut ready = self.pending.release(run.id.replica, run.id.seq, run.end());
        while let Some(run) = ready.pop() {
            if let Err(missing) = self.origins(&run) {
                self.pending.insert_run(run, missing);
            } else {
                self.integrate_run(&run, log);
                ready.extend(self.pending.release(run.id.replica, run.id.seq, run.end()));
            }
        }
    }

    /// The origins of a run and the gap right after the left one, or the first origin that has no position yet.
    #[inline]
    fn origins(&self, run: &Run) -> Result<Origins, Id> {
        let mut left = Local::EDGE;
        let mut right = Local::EDGE;
        let mut gap = Gap {
            leaf: 0,
            index: 0,
            offset: 0,
        };
        if let Some(id) = run.left() {
            left = Local {
                replica: self.replicas.find(id.replica).ok_or(id)?,
                seq: id.seq,
            };
            gap = self.gap_before(left).ok_or(id)?;
            gap.offset += 1;
        }

        if let Some(id) = run.right() {
            right = Local {
                replica: self.replicas.find(id.replica).ok_or(id)?,
                seq: id.seq,
            };
            if self.char_after(gap) != right && self.replicas.leaf_of(right).is_none() {
                return Err(id);
            }
        }

        Ok(Origins { left, right, gap })
    }

    /// Places a run whose origins are placed. Splits it into pieces that are either all deleted or all visible, and
    /// consumes their pending deletions.
    fn integrate_run(&mut self, run: &Run, log: &mut Log) {
        let mut from = 0;
        while from < run.chars {
            let max_end = run.end().min((run.id.seq + from).saturating_add(MAX_CHARS));
            let (deleted, until) = if self.pending.is_empty() {
                (false, max_end)
            } else {
                self.pending.deleted_until(run.id.plus(from), max_end)
            };

            let to = until - run.id.seq;
            let piece = run.slice(from, to);
            if let Ok(origins) = self.origins(&piece) {
                self.integrate_piece(&piece, origins, deleted, log);
            }
            if deleted {
                let replica = run.id.replica;
                let start = run.id.seq + from;
                self.pending.remove_deleted(IdRange {
                    replica,
                    start,
                    end: until,
                });
            }
            from = to;
        }
    }

    /// Inserts one piece between its origins, and logs the insertion if it is visible.
    fn integrate_piece(&mut self, run: &Run, origins: Origins, deleted: bool, log: &mut Log) {
        let Origins {
            left,
            right,
            mut gap,
        } = origins;
        let id = Local {
            replica: self.replicas.number_or_new(run.id.replica),
            seq: run.id.seq,
        };

        // Other text is between the origins, so the order of concurrent insertions decides.
        if self.char_after(gap) != right {
            gap = self.place_concurrent(left, right, run.id, gap);
        }

        let start = self.start_of(gap.leaf, gap.index);
        let text = run.text.as_ref().map(Snippet::as_str);
        let mut size = text.map(Measure::of).unwrap_or_default();
        size.chars = run.chars as usize;
        let mut span = self.store_text(id, left, right, text.unwrap_or_default(), size);
        span.deleted = deleted || text.is_none();
        if text.is_none() {
            span.text = Span::DROPPED;
        }

        let offset = gap.offset;
        if !span.deleted && log.unit.is_some() && self.tree.leaf(gap.leaf).spans.len() > gap.index {
            let here = *self.tree.span(gap.leaf, gap.index);
            let within = if here.deleted {
                Measure::default()
            } else {
                self.measure(&here, offset)
            };
            log.record_insert(start.plus(within), text.unwrap_or_default());
        } else if !span.deleted {
            log.record_insert(start, text.unwrap_or_default());
        }

        self.insert_span_at(gap, start, span);
    }
}

/// The origins of a run, and the gap right after the left one.
#[derive(Clone, Copy)]
struct Origins {
    left: Local,
    right: Local,
    gap: Gap,
}

/// The maximum length of a piece, so that each piece fits into a span.
const MAX_CHARS: u32 = 1 << 26;
const _: () = assert!(MAX_CHARS as usize * 4 <= Span::MAX_BYTES);
