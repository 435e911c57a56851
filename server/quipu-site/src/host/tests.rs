//! The rules of the host that need large values, a paused script or a small disk. The simulator checks the others.

use quipu_store::{
    AwaitedElection, CommandSpec, Database, EvictionOrder, Frame, Mode, Policy, Replies,
};

use super::settling::Settling;
use super::{
    Action, Dependency, Disk, DiskSpace, Durability, Evictor, Host, HostContext, Intake,
    MemoryStatus, Process, SpaceLevel,
};
use crate::protocol::{MonotonicTime, Now, WalOffset, WallTime};
use crate::testing::{call, store, write};
use crate::{EngineReply, Entry, Input, Message, Rejection, Settings, Site, Wal};

const IDLE: HostContext = HostContext {
    now: Now {
        wall: WallTime(1),
        monotonic: MonotonicTime(1),
    },
    is_script_paused: false,
    max_memory: 0,
};

/// A disk that writes at once, and syncs when the test says so. Positions count bytes.
#[derive(Default)]
struct TestDisk {
    end: WalOffset,
    written: WalOffset,
    synced: WalOffset,
    /// The default is [`Durability::Written`].
    durability: Option<Durability>,
    has_sync_request: bool,
    has_error: bool,
    space: Option<DiskSpace>,
}

impl Wal for TestDisk {
    fn begin(&self) -> WalOffset {
        WalOffset::ZERO
    }

    fn end(&self) -> WalOffset {
        self.end
    }

    fn written(&self) -> WalOffset {
        self.written
    }

    fn durable(&self) -> WalOffset {
        self.durability().offset_in(self)
    }

    fn synced(&self) -> WalOffset {
        self.synced
    }

    fn read(&mut self, _: WalOffset) -> Option<Entry<'_>> {
        None
    }

    fn append(&mut self, frame: Frame, _: MonotonicTime) {
        self.end = self.end + frame.bytes.len() as u64;
    }
}

impl Disk for TestDisk {
    fn durability(&self) -> Durability {
        self.durability.unwrap_or(Durability::Written)
    }

    fn write(&mut self, _: bool) {
        if !self.has_error {
            self.written = self.end;
        }
    }

    fn request_sync(&mut self) {
        self.has_sync_request = true;
    }

    fn sync_blocking(&mut self) {
        self.synced = self.written;
    }

    fn has_error(&self) -> bool {
        self.has_error
    }

    fn free_frames(&mut self, _: WalOffset) {}

    fn drop_before(&mut self, _: WalOffset) {}

    fn has_room(&self) -> bool {
        true
    }

    fn take_saved_snapshot(&mut self) -> Option<(WalOffset, Option<u64>)> {
        None
    }

    fn space(&self) -> Option<DiskSpace> {
        self.space
    }

    fn absences(&self) -> crate::Absences {
        crate::Absences::new()
    }

    fn record_absences(&mut self, _: &crate::Absences) -> std::io::Result<()> {
        Ok(())
    }

    fn mark_behind(&mut self, _: bool) -> std::io::Result<()> {
        Ok(())
    }
}

type TestHost = Host<TestDisk, &'static str>;

fn host() -> TestHost {
    let site = Site::open(store("paris", 1).into(), Settings::new("paris"), 7);
    let mut host = Host::new(site, TestDisk::default());
    host.commit(IDLE);
    actions(&mut host);
    host
}

/// Sets a key to a value of this many bytes, and returns the dependency of its reply.
fn set(host: &mut TestHost, size: usize) -> Dependency {
    let args: [&[u8]; 3] = [b"SET", b"key", &vec![b'v'; size]];
    host.site
        .execute(Database::STORED, &args, &mut Replies::default());

    let mut dependency = Dependency::default();
    host.record_write(&mut dependency);
    dependency
}

fn actions(host: &mut TestHost) -> Vec<Action<&'static str>> {
    std::iter::from_fn(|| host.next_action()).collect()
}

/// Otherwise no site could free metadata with `--fsync no`.
#[test]
fn a_site_with_peers_syncs_every_few_seconds() {
    let syncs_within = |has_peer, millis: u64| {
        let mut host = host();
        if has_peer {
            let tokyo = Site::open(store("tokyo", 1).into(), Settings::new("tokyo"), 7);
            assert_eq!(host.site.link(&tokyo.hello(0, Vec::new())), Ok(true));
        }
        tick_with_free(&mut host, 100, 100);
        host.wal.has_sync_request = false;
        tick_with_free(&mut host, 100, 100 + millis);
        host.wal.has_sync_request
    };
    assert!(syncs_within(true, 2000));
    assert!(!syncs_within(true, 1500) && !syncs_within(false, 60_000));
}

#[test]
fn notifications_of_a_commit_precede_its_replies() {
    let mut host = host();
    let wrote = set(&mut host, 1);
    assert!(host.must_hold(wrote));
    host.hold("alice", wrote);

    host.commit(IDLE);
    let expected = [
        Action::Committed,
        Action::Progress,
        Action::Release("alice"),
    ];
    assert_eq!(actions(&mut host), expected);
    assert!(!host.must_hold(wrote));
}

#[test]
fn a_write_without_effect_does_not_release_an_earlier_one_that_the_disk_lacks() {
    let mut host = host();
    let mut dependency = set(&mut host, 1);
    host.wal.has_error = true;
    host.commit(IDLE);

    host.record_write(&mut dependency);
    host.hold("alice", dependency);
    host.commit(IDLE);
    assert!(!actions(&mut host).contains(&Action::Release("alice")));

    host.wal.has_error = false;
    host.commit(IDLE);
    assert!(actions(&mut host).contains(&Action::Release("alice")));
}

#[test]
fn the_position_of_a_write_lies_after_the_frames_that_were_sealed_before_it() {
    let mut host = host();
    let first = set(&mut host, 1000).wrote();
    host.site.set_trusted_time(WallTime(60_000));
    assert!(set(&mut host, 1).wrote() > first + 1000);
}

fn dependency_of_read(host: &TestHost, line: &str) -> Dependency {
    let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    let command = CommandSpec::find(&args).unwrap();
    let mut dependency = Dependency::default();
    host.record_read(&mut dependency, Database::STORED, command, &args[1..]);
    dependency
}

/// Returns true if the reply to a read would be held.
fn must_wait(host: &TestHost, line: &str) -> bool {
    host.must_hold(dependency_of_read(host, line))
}

#[test]
fn a_read_waits_only_for_the_syncs_of_its_own_keys() {
    let mut host = host();
    host.wal.durability = Some(Durability::Synced);
    host.site.store.set_mode(b"", Some(Mode::Strong));
    let sync = |host: &mut TestHost| {
        host.wal.sync_blocking();
        host.on_disk_progress(IDLE);
    };
    let commit = |host: &mut TestHost, line| {
        call(&mut host.site.store, Database::STORED, line);
        host.commit(IDLE);
    };
    let waits =
        |host: &TestHost| ["GET a", "GET b", "MGET a c", "GET c"].map(|it| must_wait(host, it));
    commit(&mut host, "SET c 1");
    sync(&mut host);

    for write in [
        "SET a 1",
        "INCR a",
        "INCR a",
        "APPEND a 0",
        "EXPIRE a 9",
        "DEL a",
    ] {
        commit(&mut host, write);
        assert_eq!(waits(&host), [true, false, true, false], "{write}");
        sync(&mut host);
    }

    // The sync of the first write does not cover the second.
    commit(&mut host, "SET a 1");
    host.wal.sync_blocking();
    commit(&mut host, "SET b 1");
    assert_eq!(waits(&host), [false, true, false, false]);

    // A write that has shared its sync with an earlier one does not wait for a later one.
    commit(&mut host, "SET c 2");
    commit(&mut host, "SET a 2");
    sync(&mut host);
    commit(&mut host, "SET b 2");
    assert_eq!(waits(&host), [false, true, false, false]);

    // A key stays dirty until its latest write is durable.
    host.wal.sync_blocking();
    commit(&mut host, "SET b 3");
    assert_eq!(waits(&host), [false, true, false, false]);

    commit(&mut host, "FLUSHALL");
    assert_eq!(waits(&host), [true; 4]);
}

/// Returns a host whose disk has failed after it has saved the strong key `old`, and before it has saved `key`.
fn host_with_unsaved_key() -> TestHost {
    let mut host = host();
    host.site.store.set_mode(b"", Some(Mode::Strong));
    call(&mut host.site.store, Database::STORED, "SET old 1");
    host.commit(IDLE);

    host.wal.has_error = true;
    let wrote = set(&mut host, 1);
    host.hold("writer", wrote);
    host.commit(IDLE);
    host
}

/// Holds the reply to a read, and commits. The command line names the client.
fn hold_read(host: &mut TestHost, line: &'static str) {
    let dependency = dependency_of_read(host, line);
    host.hold(line, dependency);
    host.commit(IDLE);
}

#[test]
fn a_failed_disk_hides_only_the_strong_keys_that_it_lacks() {
    let mut host = host_with_unsaved_key();
    for (line, is_answered) in [
        ("GET old", true),
        ("SORT_RO old", true),
        ("GET key", false),
        ("MGET old key", false),
        ("KEYS *", false),
        ("SCAN 0", false),
        ("RANDOMKEY", false),
        ("DBSIZE", false),
    ] {
        hold_read(&mut host, line);
        let is_released = actions(&mut host).contains(&Action::Release(line));
        assert_eq!(is_released, is_answered, "{line}");
    }

    host.wal.has_error = false;
    host.commit(IDLE);
    assert!(actions(&mut host).contains(&Action::Release("GET key")));
}

#[test]
fn a_client_is_disconnected_when_it_has_waited_30_seconds_for_a_failed_disk() {
    let mut host = host_with_unsaved_key();
    let disconnected_at = |host: &mut TestHost, millis| {
        tick_with_free(host, 100, millis);
        let mut actions = actions(host);
        actions.retain(|action| matches!(action, Action::Disconnect(_)));
        actions
    };

    assert_eq!(disconnected_at(&mut host, 1000), []);
    hold_read(&mut host, "GET key");
    assert_eq!(disconnected_at(&mut host, 30_000), []);
    assert_eq!(
        disconnected_at(&mut host, 31_000),
        [Action::Disconnect("writer")]
    );
    assert_eq!(
        disconnected_at(&mut host, 60_000),
        [Action::Disconnect("GET key")]
    );
    assert!(!host.has_held_replies());
}

#[test]
fn a_client_is_disconnected_when_it_has_waited_30_seconds_for_the_shared_log() {
    let mut host = host();
    host.wal.durability = Some(Durability::SharedLog);
    let wrote = set(&mut host, 1);
    host.hold("writer", wrote);

    for (millis, is_disconnected) in [(1000, false), (30_000, false), (31_000, true)] {
        tick_with_free(&mut host, 100, millis);
        let has_action = actions(&mut host).contains(&Action::Disconnect("writer"));
        assert_eq!(has_action, is_disconnected, "{millis}");
    }
}

#[test]
fn a_message_waits_only_while_a_change_is_not_durable() {
    let mut host = host_with_unsaved_key();
    let dependency = host.dependency_of_messages().unwrap();
    host.hold("subscriber", dependency);
    host.commit(IDLE);
    assert!(!actions(&mut host).contains(&Action::Release("subscriber")));

    host.wal.has_error = false;
    host.commit(IDLE);
    assert!(actions(&mut host).contains(&Action::Release("subscriber")));
    assert!(host.dependency_of_messages().is_none());
}

#[test]
fn only_linearizable_reads_wait_for_the_writes_of_others() {
    let mut host = host();
    call(
        &mut host.site.store,
        Database::STORED,
        "QUIPU.CONSISTENCY lock: STRONG",
    );
    set(&mut host, 1);
    call(&mut host.site.store, Database::STORED, "SET lock:1 ada");

    let lines = ["GET key", "MGET a b", "GET lock:1", "MGET a lock:1"];
    assert_eq!(
        lines.map(|line| must_wait(&host, line)),
        [false, false, true, true]
    );

    let mut dependency = Dependency::default();
    dependency.record_script();
    assert!(host.must_hold(dependency));
    dependency.end_batch();
    assert!(!host.must_hold(dependency));
}

#[test]
fn only_replies_that_can_show_keys_wait_for_a_sync() {
    let mut host = host();
    host.wal.durability = Some(Durability::Synced);
    host.site.store.set_mode(b"", Some(Mode::Strong));
    let mut dependency = set(&mut host, 1);
    dependency.end_batch();
    assert!(!host.must_hold(dependency));

    dependency.record_access();
    assert!(host.must_hold(dependency));
    host.hold("alice", dependency);
    host.commit(IDLE);
    assert!(host.has_held_replies());

    host.wal.sync_blocking();
    host.on_disk_progress(IDLE);
    assert!(!host.has_held_replies());
}

#[test]
fn decisions_wait_for_a_sync_exactly_while_an_election_is_awaited() {
    let cases = [
        ("SET lock a NX", true),
        ("SET strong:key a", true),
        ("LPOP jobs", true),
        ("QUIPU.HOME ids: paris", true),
        ("INCR views", false),
        ("SET local:lock a NX", false),
    ];
    let reasons = [
        None,
        Some(AwaitedElection::First),
        Some(AwaitedElection::Suspended),
    ];

    for ((line, is_decision), reason) in cases
        .into_iter()
        .flat_map(|case| reasons.map(|it| (case, it)))
    {
        let mut host = host();
        let store = &mut host.site.store;
        store.set_mode(b"strong:", Some(Mode::Strong));
        store.set_mode(b"local:", Some(Mode::Local));
        store.set_awaited_election(b"", reason);
        call(store, Database::STORED, "RPUSH jobs a");
        host.commit(IDLE);
        host.wal.sync_blocking();

        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        host.site
            .execute(Database::STORED, &args, &mut Replies::default());
        let mut dependency = Dependency::default();
        host.record_write(&mut dependency);
        host.hold("alice", dependency);
        host.commit(IDLE);

        let must_wait = is_decision && reason.is_some();
        assert_eq!(host.has_held_replies(), must_wait, "{line} {reason:?}");
        assert_eq!(host.wal.has_sync_request, must_wait, "{line} {reason:?}");

        host.wal.sync_blocking();
        host.on_disk_progress(IDLE);
        assert!(!host.has_held_replies(), "{line} {reason:?}");
    }
}

#[test]
fn nothing_is_committed_while_a_script_is_paused() {
    let mut host = host();
    let end = host.wal.end();
    let wrote = set(&mut host, 1);
    host.hold("alice", wrote);

    let paused = HostContext {
        is_script_paused: true,
        ..IDLE
    };
    host.commit(paused);
    host.tick(false, paused);
    host.expire(paused);
    host.on_disk_progress(paused);
    assert_eq!((host.wal.end(), actions(&mut host)), (end, Vec::new()));
}

#[test]
fn writes_wait_for_the_commit_of_a_large_change() {
    let mut host = host();
    set(&mut host, 1 << 20);
    assert!(!host.is_backlogged());
    set(&mut host, 3 << 20);
    assert!(host.is_backlogged());

    host.commit(IDLE);
    assert!(!host.is_backlogged());
    assert!(actions(&mut host).contains(&Action::ResumeWrites));
}

#[test]
fn writes_wait_for_a_sync_if_too_much_is_unsynced() {
    let cx = HostContext {
        max_memory: 1,
        ..IDLE
    };
    let mut host = host();
    set(&mut host, 17 << 20);
    host.commit(cx);
    assert!(host.is_backlogged() && host.wal.has_sync_request);
    assert!(!actions(&mut host).contains(&Action::ResumeWrites));

    host.wal.sync_blocking();
    host.on_disk_progress(cx);
    assert_eq!(actions(&mut host), [Action::ResumeWrites]);
}

/// Runs a tick at a time, with this many megabytes free. The reserve has 10 MB for the snapshot, and a margin of 16 MB.
fn tick_with_free(host: &mut TestHost, megabytes: u64, millis: u64) -> SpaceLevel {
    host.wal.space = Some(DiskSpace {
        capacity: 256 << 20,
        free: megabytes << 20,
        snapshot: 10 << 20,
        last_segment: WalOffset::ZERO,
    });
    let now = Now {
        wall: WallTime(millis),
        monotonic: MonotonicTime(millis),
    };
    host.tick(false, HostContext { now, ..IDLE });
    host.space_status().level
}

#[test]
fn writes_wait_for_a_snapshot_before_a_full_disk_refuses_them() {
    let mut host = host();
    assert_eq!(tick_with_free(&mut host, 100, 100), SpaceLevel::Ok);
    assert_eq!(tick_with_free(&mut host, 27, 200), SpaceLevel::Low);
    assert!(!host.is_backlogged() && !host.site.is_snapshot_in_progress());

    assert_eq!(tick_with_free(&mut host, 25, 300), SpaceLevel::Low);
    assert!(host.is_backlogged() && host.site.is_snapshot_in_progress());

    assert_eq!(tick_with_free(&mut host, 25, 2300), SpaceLevel::Full);
    let rejections = [true, false].map(|grows| host.site.rejection(grows));
    assert_eq!(rejections, [Some(Rejection::DiskFull), None]);
    assert!(!host.is_backlogged() && !host.refuses_writes());

    assert_eq!(tick_with_free(&mut host, 27, 2400), SpaceLevel::Full);
    assert_eq!(tick_with_free(&mut host, 31, 2500), SpaceLevel::Low);
    assert_eq!(host.site.rejection(true), None);
}

#[test]
fn frames_take_neither_the_room_of_a_running_snapshot_nor_the_last_space() {
    let mut host = host();
    let frame = Message::Frame(serde_bytes::Bytes::new(b"")).encode();
    let intake = |host: &mut TestHost, megabytes| {
        tick_with_free(host, megabytes, 100);
        assert_eq!(host.intake(&Message::Stuck.encode()), Intake::Deliver);
        host.intake(&frame)
    };
    assert_eq!(intake(&mut host, 30), Intake::Deliver);
    assert_eq!(intake(&mut host, 15), Intake::Discard);

    // If no snapshot fits, only the deletions of other sites can help.
    host.space.on_snapshot_ended(true);
    assert_eq!(intake(&mut host, 15), Intake::Deliver);
    assert_eq!(intake(&mut host, 7), Intake::Discard);
}

#[test]
fn a_voter_refuses_entries_before_the_next_tick_if_its_wal_takes_the_last_space() {
    let mut host = host();
    let me = host.site.name();
    tick_with_free(&mut host, 5, 100);
    assert!(!host.site.election.is_stalled(me, me));

    set(&mut host, 2 << 20);
    host.wal.space.as_mut().unwrap().free = 3 << 20;
    host.commit(IDLE);
    assert!(host.site.election.is_stalled(me, me));
}

#[test]
fn frames_stop_before_the_tick_that_begins_the_snapshot() {
    let mut host = host();
    tick_with_free(&mut host, 100, 100);

    set(&mut host, 5 << 20);
    host.wal.space.as_mut().unwrap().free = 20 << 20;
    host.commit(IDLE);
    assert!(!host.site.is_snapshot_in_progress() && !host.accepts_frames());

    // Once there is space again, a frame behind a discarded one is discarded too.
    tick_with_free(&mut host, 100, 200);
    let mut tokyo = store("tokyo", 1);
    let frames = ["INCR a", "INCR b"].map(|line| write(&mut tokyo, line).remove(0));
    let intakes = frames.map(|frame| host.intake(&Message::encode_frame(&frame.bytes)));
    assert_eq!(intakes, [Intake::Deliver, Intake::Discard]);
}

#[test]
fn early_frames_wait_only_while_the_disk_can_take_them_all_at_once() {
    let mut host = host();
    tick_with_free(&mut host, 100, 100);

    let mut tokyo = store("tokyo", 1);
    let line = format!("SET k {}", "v".repeat(1 << 20));
    write(&mut tokyo, "SET lost v");
    for _ in 0..20 {
        let frame = write(&mut tokyo, &line).remove(0);
        let message = Message::encode_frame(&frame.bytes);
        if host.intake(&message) == Intake::Deliver {
            host.step(Input::Received("tokyo".into(), &message), IDLE);
        }
    }
    assert_eq!(host.site.replica.buffer().len(), 9);
}

#[test]
fn the_reserve_counts_the_writes_during_a_snapshot_twice() {
    let mut host = host();
    host.site.request_snapshot();
    tick_with_free(&mut host, 100, 100);

    set(&mut host, 1 << 20);
    host.commit(IDLE);
    assert_eq!(host.space_status().reserve >> 20, 28);
}

#[test]
fn only_a_single_entry_may_use_the_room_for_the_snapshot() {
    let mut host = host();
    tick_with_free(&mut host, 26, 100);
    let has_room = |(unapplied, size): (u64, u64)| {
        host.space.has_room_for_entries(unapplied << 20, size << 20)
    };
    assert_eq!(
        [(1, 1), (4, 1), (0, 10), (0, 14)].map(has_room),
        [true, false, true, false]
    );
}

#[test]
fn a_backlog_is_read_no_faster_than_the_disk_syncs() {
    let mut host = host();
    let cx = HostContext {
        max_memory: 1,
        ..IDLE
    };
    host.settling = Some(Settling::default());
    set(&mut host, 5 << 20);
    host.commit(cx);

    host.step(Input::SharedLog(EngineReply::Read(&[])), cx);
    host.commit(cx);
    assert!(host.delays_shared_log() && host.wal.has_sync_request);
    host.wal.sync_blocking();
    assert!(!host.delays_shared_log());
}

/// Two ranges, of which the first has ten keys. Each key takes one byte.
struct TestProcess {
    hosts: Vec<TestHost>,
    limit: u64,
}

impl TestProcess {
    fn new(limit: u64, policy: Policy) -> Self {
        let mut hosts: Vec<_> = (0..2).map(|_| host()).collect();
        hosts[0].site.store.set_policy(policy, 5);
        for key in 0..10 {
            write(&mut hosts[0].site.store, &format!("SET {key} v"));
        }
        Self { hosts, limit }
    }

    /// Returns the status of the first range, and its number of keys.
    fn enforce(&mut self) -> (MemoryStatus, usize) {
        let status = Evictor::default().enforce(self, 0);
        (status, self.hosts[0].site.store.len())
    }
}

impl Process for TestProcess {
    type Disk = TestDisk;
    type Client = &'static str;

    fn hosts(&mut self) -> impl Iterator<Item = (u16, &mut TestHost)> {
        (0..).zip(&mut self.hosts)
    }

    fn limit(&self) -> u64 {
        self.limit
    }

    fn excess(&self) -> u64 {
        (self.hosts[0].site.store.len() as u64).saturating_sub(self.limit)
    }

    fn now(&self) -> MonotonicTime {
        IDLE.now.monotonic
    }

    fn is_freeing(&self) -> bool {
        false
    }

    fn must_yield(&mut self) -> bool {
        false
    }

    fn on_evicted(&mut self, _: u16, _: &[u8]) {}
}

#[test]
fn no_range_evicts_while_another_one_catches_up() {
    for (limit, status) in [(8, MemoryStatus::Available), (4, MemoryStatus::Full)] {
        let mut process = TestProcess::new(limit as u64, Policy::All(EvictionOrder::Random));
        process.hosts[1].settling = Some(Settling::default());
        assert_eq!(process.enforce(), (status, 10));

        process.hosts[1].update_settling(IDLE);
        assert_eq!(process.enforce(), (MemoryStatus::Available, limit));
    }
}

#[test]
fn catching_up_ends_with_the_sync_of_its_frames_or_after_a_long_time() {
    let tick_at = |host: &mut TestHost, millis| {
        let mut cx = IDLE;
        cx.now.monotonic = MonotonicTime(millis);
        cx.max_memory = 1 << 30;
        host.tick(false, cx);
        host.is_catching_up()
    };

    for does_sync in [true, false] {
        let mut host = host();
        set(&mut host, 1000);
        host.settling = Some(Settling::default());
        assert!(tick_at(&mut host, 100) && host.wal.has_sync_request);
        assert!(tick_at(&mut host, 20_000));

        if does_sync {
            host.wal.sync_blocking();
        }
        assert_eq!(tick_at(&mut host, 20_100), !does_sync);
        assert!(!tick_at(&mut host, 30_100));
    }
}

#[test]
fn catching_up_neither_begins_nor_ends_the_refusals_of_noeviction() {
    let mut process = TestProcess::new(8, Policy::None);
    let statuses = [true, false, true].map(|is_catching_up| {
        process.hosts[1].settling = is_catching_up.then(Settling::default);
        process.enforce().0
    });
    assert_eq!(
        statuses,
        [
            MemoryStatus::Available,
            MemoryStatus::Full,
            MemoryStatus::Full
        ]
    );
}

#[test]
fn the_count_of_evicted_keys_outlives_the_store() {
    let mut process = TestProcess::new(8, Policy::All(EvictionOrder::Random));
    process.enforce();
    let mut next = store("paris", 2);
    next.take_over_from(&mut process.hosts[0].site.store);
    assert_eq!(next.lookups().evicted, 2);
}
