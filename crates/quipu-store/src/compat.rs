//! The former methods of `Store`, until the other crates no longer call them.
//!
//! Imports: `blocking`, `collections`, `command`, `database`, `digest`, `execute`, `frame`, `protocol`, `replay`, `revisions`, `script`, `store`, `types`.

#![allow(missing_docs, clippy::pedantic)]

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

use quipu_crdt::{NodeName, ReplicaId};

use crate::blocking::Wanted;
use crate::collections::LazyFree;
use crate::command::CommandSpec;
use crate::database::Database;
use crate::frame::Frame;
use crate::protocol::Output;
use crate::replay::{Call, Translation};
use crate::revisions::Revisions;
use crate::script::Script;
use crate::store::scripts::{Hash, ScriptLog};
use crate::store::{Forced, Policy, Stale, Store};
use crate::types::change::Home;
use crate::types::stock::Stock;

impl Store {
    pub fn allows(&self, args: &[&[u8]]) -> Option<bool> {
        CommandSpec::find(args).map(|_| true)
    }

    pub fn find_cells<'a>(&mut self, args: impl Iterator<Item = [&'a [u8]; 2]> + Clone) {
        self.keys.find_cells(args)
    }

    pub fn expect_cell(&mut self, index: usize) {
        self.keys.expect_cell(index)
    }

    pub const fn counting(&self) -> [u32; 2] {
        self.keys.counting()
    }

    pub const fn set_counting(&mut self, [factor, decay]: [u32; 2]) {
        self.keys.set_counting([factor, decay])
    }

    pub const fn set_no_touch(&mut self, is_on: bool) {
        self.keys.set_no_touch(is_on)
    }

    pub fn take_read(&mut self) -> Vec<(Vec<u8>, u8)> {
        self.keys.take_read()
    }

    pub fn note_read_elsewhere(&mut self, keys: &[(impl AsRef<[u8]>, u8)]) {
        self.keys.note_read_elsewhere(keys)
    }

    pub fn spare_memory(&self) -> usize {
        self.keys.spare_memory()
    }

    pub fn remembered(&self) -> usize {
        self.keys.remembered()
    }

    pub fn expiring(&self) -> usize {
        self.keys.expiring()
    }

    pub fn cells(&self) -> u32 {
        self.keys.end()
    }

    pub fn take_lazy_free(&mut self) -> LazyFree {
        self.keys.take_lazy_free()
    }

    pub fn has_ids(&self) -> bool {
        self.keys.has_ids()
    }

    pub fn expired(&self, since: u64, until: u64) -> Vec<Vec<u8>> {
        self.keys.expired(since, until)
    }

    pub fn take_sealed(&mut self) -> impl Iterator<Item = Frame> + '_ {
        self.outbox.take_sealed()
    }

    pub fn put_back(&mut self, frames: Vec<Frame>) {
        self.outbox.put_back(frames)
    }

    pub fn uncommitted_bytes(&self) -> usize {
        self.outbox.uncommitted_bytes()
    }

    pub fn unsent_memory(&self) -> usize {
        self.outbox.unsent_memory()
    }

    pub const fn allow_flush(&mut self, is_allowed: bool) {
        self.recent.allow_flush(is_allowed)
    }

    pub fn forget_recent(&mut self, is_known_by_all: impl Fn(ReplicaId, u64) -> bool, is_alone: bool) {
        self.recent.forget(is_known_by_all, is_alone)
    }

    pub fn limit_recent(&mut self, max: usize) {
        self.recent.limit(max)
    }

    pub const fn policy(&self) -> (Policy, usize) {
        self.eviction.policy()
    }

    pub fn watch(&mut self, key: &[u8]) -> u64 {
        self.watches.watch(key)
    }

    pub fn unwatch(&mut self, key: &[u8]) {
        self.watches.unwatch(key)
    }

    pub fn await_key(&mut self, key: &[u8]) {
        self.watches.await_key(key)
    }

    pub fn end_wait(&mut self, key: &[u8]) {
        self.watches.end_wait(key)
    }

    pub const fn has_ready(&self) -> bool {
        self.watches.has_ready()
    }

    pub const fn take_swapped(&mut self) -> bool {
        self.watches.take_swapped()
    }

    pub fn note_ready(&mut self, key: &[u8]) {
        self.watches.note_ready(key)
    }

    pub fn take_ready(&mut self) -> Vec<Vec<u8>> {
        self.watches.take_ready()
    }

    pub fn changes_of(&self, key: &[u8]) -> u64 {
        self.watches.changes_of(key)
    }

    pub const fn report_changes(&mut self, of_all: bool) {
        self.tracking.report_changes(of_all)
    }

    pub fn end_reports(&mut self) {
        self.tracking.end_reports()
    }

    pub fn note_reader(&mut self, key: &[u8], client: u64, max: usize, max_bytes: u64) {
        self.tracking.note_reader(key, client, max, max_bytes)
    }

    pub fn note_expired(&mut self, key: &[u8]) {
        self.tracking.note(key)
    }

    pub fn note_all_changed(&mut self) {
        self.tracking.note_all()
    }

    pub fn read_keys(&self) -> usize {
        self.tracking.read_keys()
    }

    pub fn take_stale(&mut self) -> Option<Stale> {
        self.tracking.take_stale()
    }

    pub const fn homes(&self) -> &BTreeMap<Vec<u8>, Home> {
        self.homes.all()
    }

    pub const fn has_other_homes(&self) -> bool {
        self.homes.has_others()
    }

    pub const fn is_home(&self) -> bool {
        self.homes.has_own()
    }

    pub const fn is_forced(&self) -> bool {
        self.homes.is_forced()
    }

    pub const fn take_forced(&mut self) -> Option<Forced> {
        self.homes.take_forced()
    }

    pub const fn has_prefixes(&self) -> bool {
        self.homes.has_prefixes()
    }

    pub fn home_of(&self, name: &[u8]) -> Option<(&[u8], &Home)> {
        self.homes.home_of(name)
    }

    pub fn epoch(&self) -> u64 {
        self.homes.epoch()
    }

    pub fn note_restored(&mut self) {
        self.homes.note_restored()
    }

    pub fn is_answered(&self, incarnation: ReplicaId, number: u64) -> bool {
        self.answers.is_answered(incarnation, number)
    }

    pub fn take_results(&mut self) -> Vec<(u64, Vec<u8>)> {
        self.answers.take_results()
    }

    pub const fn has_results(&self) -> bool {
        self.answers.has_results()
    }

    pub fn note_linked(&mut self, site: &str, is_linked: bool) {
        self.peers.note_linked(site, is_linked)
    }

    pub fn note_wrong_clocks(&mut self, sites: Vec<NodeName>) {
        self.peers.note_wrong_clocks(sites)
    }

    pub fn set_directories(&mut self, numbers: Vec<u64>) {
        self.directories.set_own(numbers)
    }

    pub fn directory(&self) -> u64 {
        self.directories.own()
    }

    pub fn note_directory(&mut self, site: &str, number: u64) {
        self.directories.note_other(site, number)
    }

    pub const fn take_traded(&mut self) -> bool {
        self.directories.take_traded()
    }

    pub fn script_text(&self, hash: &[u8]) -> Option<&[u8]> {
        self.scripts.text(hash)
    }

    pub fn cached_scripts(&self) -> (usize, usize) {
        self.scripts.cached()
    }

    pub const fn limit_scripts(&mut self, max_memory: Option<usize>) {
        self.scripts.limit(max_memory)
    }

    pub fn take_script_log(&mut self) -> ScriptLog {
        self.scripts.take_log()
    }

    pub const fn allows_oom(&self) -> bool {
        self.scripts.allows_oom()
    }

    pub fn begin_replay(&mut self) {
        self.replay.begin()
    }

    pub fn has_script(&self, hash: &[u8]) -> bool {
        self.scripts.text(hash).is_some()
    }

    pub fn functions(&self) -> (usize, usize) {
        self.libraries().counts()
    }

    pub fn function_code(&self, name: &[u8]) -> Option<&[u8]> {
        self.libraries().code_of(name)
    }

    pub fn begin_script(&mut self, command: &CommandSpec, arguments: &[&[u8]]) -> Result<Script, String> {
        Script::begin(self, command, arguments)
    }

    pub fn load_script(&mut self, text: &[u8]) -> Result<Hash, String> {
        Script::load(self, text)
    }

    pub fn forget_scripts(&mut self) {
        Script::forget_all(self)
    }

    pub fn refuses_cluster(&self, command: &CommandSpec, script: &[u8]) -> bool {
        Script::refuses_cluster(self, command, script)
    }

    pub fn function(&mut self, args: &[&[u8]], out: &mut dyn Output) {
        crate::run_function_command(self, args, out)
    }

    pub fn set_shared(&mut self, field: &[u8], value: Option<&[u8]>) {
        crate::set_shared(self, field, value)
    }

    pub fn apply_revisions(&mut self, latest: &Revisions) {
        crate::apply_revisions(self, latest)
    }

    pub fn digest(&mut self, name: &[u8]) -> [u8; 20] {
        crate::digest(self, name)
    }

    pub fn is_small(&mut self, name: &[u8]) -> bool {
        crate::is_small(self, name)
    }

    pub fn stock(&self, name: &[u8]) -> Stock {
        crate::stock_of(self, name)
    }

    pub fn own_stocks(&self, cells: Range<u32>) -> Vec<(Vec<u8>, i64)> {
        crate::own_stocks(self, cells)
    }

    pub fn give_stock(&mut self, name: &[u8], count: i64, site: &str) -> bool {
        crate::give_stock(self, name, count, site)
    }

    pub fn execute(&mut self, args: &[&[u8]], out: &mut dyn Output) {
        crate::execute(self, self.selected, args, out)
    }

    pub fn run(&mut self, command: &CommandSpec, arguments: &[&[u8]], out: &mut dyn Output) {
        crate::run(self, self.selected, command, arguments, out)
    }

    pub fn replay(&mut self, args: &[&[u8]]) -> Result<(), String> {
        crate::replay(self, self.selected, args)
    }

    pub fn translate<'a>(&mut self, args: &[&'a [u8]]) -> Translation<'a> {
        crate::translate(self, self.selected, args)
    }

    pub fn wanted(&self, command: &CommandSpec, arguments: &[&[u8]]) -> Vec<(Vec<u8>, Wanted)> {
        Wanted::of(self, self.selected, command, arguments)
    }

    pub fn with_places(&self, command: &CommandSpec, arguments: &[&[u8]]) -> Option<Vec<Vec<u8>>> {
        crate::with_places(self, self.selected, command, arguments)
    }

    pub fn select(&mut self, database: usize) -> Result<(), &'static str> {
        self.selected = self.database(database)?;
        Ok(())
    }

    pub fn select_all(&mut self) {
        self.selected = Database::STORED;
    }

    pub fn name_of<'a>(&self, key: &'a [u8]) -> Cow<'a, [u8]> {
        self.selected.name_of(key)
    }

    pub fn count_lookups(&mut self, command: &CommandSpec, arguments: &[&[u8]]) {
        command.count_lookups(self, self.selected, arguments)
    }

    pub fn replay_call(&mut self, call: &Call<'_>) -> Result<(), String> {
        call.run(self, self.selected)
    }

    pub fn offers(&self, name: &[u8], wanted: &Wanted) -> bool {
        wanted.is_offered(self, name)
    }

    pub fn lost(&self, name: &[u8], wanted: &Wanted) -> Option<&'static str> {
        wanted.lost(self, name)
    }

    pub fn affects(frame: &[u8], names: &[&[u8]]) -> bool {
        crate::affects(frame, names)
    }
}

impl CommandSpec {
    pub fn runs_at_home(&self, store: &Store, arguments: &[&[u8]]) -> bool {
        self.needs_home(store, store.selected, arguments)
    }
}
