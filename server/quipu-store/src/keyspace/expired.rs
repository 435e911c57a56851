//! Values that an expiry hides while newer ones under the same key are visible.
//!
//! An expired key can get new values before all sites know that it has expired. The older values
//! are then *set aside*, so that reads and counts need not look at them. They stay until no site can
//! have extended their TTL. If a site has, both parts are joined again.
//!
//! The values are split at the last effective expiry after which a value was written. This depends only on
//! the known changes, not on a clock. [`expiries`](crate::types::expiries) has the exact rules.
//! In short, an expiry is *effective* unless another one has replaced or overruled it, as by extending the TTL in time.

use serde_bytes::Bytes;

use super::object::{Env, Object};
use crate::causal::{Author, Dot, Incarnation, NEVER};
use crate::types::removed_sum::{Place, RemovedSum};
use crate::types::string::expiry::open_increments;
use crate::types::{
    AnyPart, Fields, FreedIncrements, Increments, Members, Parts, Scalar, SortedSet, Target,
};

/// Hidden values of a key.
#[derive(Clone, Default)]
pub(crate) struct Expired {
    /// The expiry that hides them.
    pub(crate) until: u64,
    /// The values, without expiries.
    pub(crate) content: Object,
}

impl Object {
    /// Returns the expiry that hides the values that are set aside, or 0 if there are none.
    #[inline]
    pub(crate) fn hidden_until(&self) -> u64 {
        self.expired.as_ref().map_or(0, |expired| expired.until)
    }

    /// Returns the time after which marks, or the values set aside, may no longer be needed, or 0.
    pub(crate) fn cleanup_time(&self) -> u64 {
        if self.expired.is_some() {
            self.hidden_until()
        } else {
            self.expiries.first_mark()
        }
    }

    /// Prepares for the write `dot`. If it follows an expiry that has passed, the older values are set aside
    /// first.
    pub(crate) fn prepare_write(&mut self, dot: Dot, env: Env<'_>) {
        if self.expiries.next(0) > self.expiries.latest(env.history) {
            return;
        }

        let until = self
            .expiries
            .last(self.expiries.write_times(env.history).at(dot));
        if until > self.hidden_until() {
            let scalar = std::mem::take(&mut self.scalar);
            let parts = std::mem::take(&mut self.parts);
            let mut content = Self {
                scalar,
                parts,
                ..Self::default()
            };

            if let Some(mut older) = self.expired.take() {
                std::mem::swap(&mut content, &mut older.content);
                content.join(older.content, env.seed);
            }
            self.expired = Some(Box::new(Expired { until, content }));
        }
    }

    /// Recomputes which values are set aside, after the expiries have changed. Returns true if values may have moved.
    pub(crate) fn recompute_split(&mut self, env: Env<'_>) -> bool {
        if self.expired.is_none() && self.expiries.next(0) == NEVER {
            return false;
        }

        let mut until = self.expiries.last(self.expiries.latest(env.history));
        if until == self.hidden_until() && (until == 0 || self.has_value()) {
            return false;
        }

        // Find the last expiry that leaves a visible value.
        self.join_expired(env.seed);
        while until > 0 {
            let written = self.expiries.write_times(env.history);
            let content = self.split_off(&|dot| written.at(dot) < until, env.seed);
            if self.has_value() {
                self.expired = Some(Box::new(Expired { until, content }));
                break;
            }
            self.join(content, env.seed);
            until = self.expiries.last(until - 1);
        }
        true
    }

    /// Returns the entry of a counter to which an incarnation's next increment adds, or `None` if that starts a new
    /// entry, as after a mark.
    pub(crate) fn own_increments(
        &self,
        at: &Target<'_>,
        incarnation: Incarnation,
    ) -> Option<Increments> {
        let increments = match (at.field, self.part::<Fields>()) {
            (Some(field), Some(fields)) if !fields.has_expiries() => {
                fields.increments_of(field, incarnation)?
            }
            _ => open_increments(&*self.counter_at(at)?, incarnation)?.clone(),
        };
        let is_after_mark = increments.last.number() > self.expiries.mark_of(incarnation);
        is_after_mark.then_some(increments)
    }

    /// Iterates over this object, and then over the object with the values that are set aside, if there is one.
    pub(crate) fn with_expired(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(self.expired.iter().map(|expired| &expired.content))
    }

    /// Returns the string, and the one that is set aside.
    pub(crate) fn strings(&self) -> impl Iterator<Item = &Scalar> {
        self.with_expired().map(|object| &object.scalar)
    }

    pub(crate) fn strings_mut(&mut self) -> impl Iterator<Item = &mut Scalar> {
        let expired = self
            .expired
            .iter_mut()
            .map(|expired| &mut expired.content.scalar);
        std::iter::once(&mut self.scalar).chain(expired)
    }

    /// Returns the parts of all types, with those set aside.
    pub(crate) fn all_parts(&self) -> impl Iterator<Item = &AnyPart> + Clone {
        self.parts.iter().chain(
            self.expired
                .iter()
                .flat_map(|expired| expired.content.parts.iter()),
        )
    }

    /// Changes the parts of all types, with those set aside.
    pub(crate) fn change_all_parts(&mut self, mut change: impl FnMut(&mut AnyPart)) {
        self.parts.iter_mut().for_each(&mut change);
        if let Some(expired) = &mut self.expired {
            expired.content.parts.iter_mut().for_each(change);
        }
    }

    /// Changes the string, or a field of the hash. `change` also sees the values set aside.
    pub(crate) fn change_scalar(
        &mut self,
        at: &Target<'_>,
        env: Env<'_>,
        change: impl FnOnce(&mut Scalar),
    ) {
        let Some(mut expired) = self.expired.take() else {
            return self.with_scalar(at, env.seed, change);
        };
        let written = self.expiries.write_times(env.history);
        let until = expired.until;
        let mut old = Scalar::default();
        expired
            .content
            .with_scalar(at, env.seed, |scalar| old = std::mem::take(scalar));

        self.with_scalar(at, env.seed, |scalar| {
            scalar.join(std::mem::take(&mut old));
            change(scalar);
            old = scalar.split_off(&|dot| written.at(dot) < until);
        });

        expired
            .content
            .with_scalar(at, env.seed, |scalar| *scalar = old);
        self.expired = Some(expired);
    }

    /// Changes the string or a field, without the values set aside. A missing hash is created.
    fn with_scalar(&mut self, at: &Target<'_>, seed: u64, change: impl FnOnce(&mut Scalar)) {
        match at.field {
            None => change(&mut self.scalar),
            Some(field) => self
                .parts
                .get_mut::<Fields>(seed)
                .change(field, seed, change),
        }
    }

    /// Changes the parts of any type. Takes time linear in their size if something is set aside.
    pub(crate) fn change_parts(&mut self, env: Env<'_>, change: impl FnOnce(&mut Parts)) {
        let Some(mut expired) = self.expired.take() else {
            return change(&mut self.parts);
        };
        let written = self.expiries.write_times(env.history);
        let until = expired.until;

        self.parts
            .join(std::mem::take(&mut expired.content.parts), env.seed);
        change(&mut self.parts);
        expired.content.parts = self
            .parts
            .split_off(&|dot| written.at(dot) < until, env.seed);
        self.expired = Some(expired);
    }

    /// Adds members to the set. The addition is itself set aside if it was made before the expiry that splits the
    /// key.
    pub(crate) fn add_members(&mut self, members: &[&Bytes], author: &Author<'_>, env: Env<'_>) {
        let mut parts = &mut self.parts;
        if let Some(expired) = &mut self.expired {
            let mut others = &mut expired.content.parts;
            if self.expiries.write_times(env.history).at(author.dot) < expired.until {
                (parts, others) = (others, parts);
            }
            remove_members(others, members, author);
        }
        parts
            .get_mut::<Members>(env.seed)
            .add(author, members, env.seed);
    }

    pub(crate) fn remove_members(&mut self, members: &[&Bytes], author: &Author<'_>) {
        remove_members(&mut self.parts, members, author);
        if let Some(expired) = &mut self.expired {
            remove_members(&mut expired.content.parts, members, author);
        }
    }

    /// Removes the values for which `is_old` is true and that the author had seen, and the listed `increments` of
    /// other incarnations.
    pub(crate) fn free(
        &mut self,
        is_old: &dyn Fn(Dot) -> bool,
        author: &Author<'_>,
        increments: &[FreedIncrements<'_>],
        env: Env<'_>,
    ) {
        if let Some(expired) = &mut self.expired {
            expired.content.free(is_old, author, increments, env);
        }

        let mut old = self.split_off(is_old, env.seed);
        old.scalar.clear(author, &[]);
        for part in old.parts.iter_mut() {
            part.clear(author, &[]);
        }
        old.parts.tidy();
        self.join(old, env.seed);

        for (field, (incarnation, last), total) in increments {
            let at = Target {
                key: Bytes::new(&[]),
                field: *field,
            };
            if let Some(incarnation) = env.history.find(*incarnation)
                && self.counter_at(&at).is_some()
            {
                self.with_scalar(&at, env.seed, |scalar| {
                    scalar.remove_increments(incarnation, *last, total);
                });
            }
        }
    }

    /// Removes a prefix of an incarnation's sum, also from the values that are set aside.
    pub(crate) fn remove_sum(&mut self, of: Incarnation, sum: &RemovedSum<'_>, seed: u64) {
        if let Some(expired) = &mut self.expired {
            expired.content.remove_sum(of, sum, seed);
        }

        let remove = |scalar: &mut Scalar| scalar.remove_increments(of, sum.until, &sum.total);
        match sum.place {
            Place::String => remove(&mut self.scalar),
            Place::Field(field) => self
                .parts
                .get_mut::<Fields>(seed)
                .change(field, seed, remove),
            Place::Score(member) => self
                .parts
                .get_mut::<SortedSet>(seed)
                .change(member, seed, remove),
        }
        self.parts.tidy();
    }

    /// Drops empty parts.
    pub(crate) fn tidy(&mut self) {
        self.parts.tidy();
        if let Some(expired) = &mut self.expired {
            expired.content.parts.tidy();
        }
    }

    /// Moves the values whose change satisfies `is_old` into a new object, which has no expiries.
    fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, seed: u64) -> Self {
        let scalar = if self.scalar.has(is_old) {
            self.scalar.split_off(is_old)
        } else {
            Scalar::default()
        };
        Self {
            scalar,
            parts: self.parts.split_off(is_old, seed),
            ..Self::default()
        }
    }

    /// Brings back the values that are set aside. Returns false if there are none.
    pub(super) fn join_expired(&mut self, seed: u64) -> bool {
        let Some(expired) = self.expired.take() else {
            return false;
        };
        self.join(expired.content, seed);
        true
    }

    /// Adds values that were set aside. Some may be known already.
    pub(crate) fn join(&mut self, other: Self, seed: u64) {
        self.scalar.join(other.scalar);
        self.parts.join(other.parts, seed);
    }
}

fn remove_members(parts: &mut Parts, members: &[&Bytes], author: &Author<'_>) {
    if let Some(set) = parts.find_mut::<Members>() {
        set.remove(author, members);
    }
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;

    use crate::testing::{apply, frames_of, pass, receive_all, restored, say, say_all, store_at};
    use crate::{Reply, Store};

    const START: u64 = 1_000_000;

    #[test]
    fn a_value_written_just_after_an_expiry_survives_the_next_mark() {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(|name| store_at(name, 1, START));
        say_all(&mut tokyo, "SADD k x; PEXPIRE k 300");
        tokyo.set_time(START + 310);
        say_all(&mut tokyo, "SADD k a; PEXPIRE k 600");
        pass(&mut tokyo, &mut paris);
        paris.set_time(START + 800);
        say(&mut paris, "PERSIST k");
        tokyo.set_time(START + 1000);
        say(&mut tokyo, "SADD k b");

        let persist = frames_of(&mut paris);
        pass(&mut tokyo, &mut paris);
        apply(&mut tokyo, &persist);

        paris.set_time(START + 1000);
        for site in [&mut restored(&tokyo, "copy", 1), &mut paris, &mut tokyo] {
            site.set_time(START + 1000);
            assert_eq!(say(site, "SCARD k"), Reply::Integer(2));
        }
    }

    #[test]
    fn a_value_written_just_after_an_overridden_expiry_survives_the_removal_of_the_longer_one() {
        for longer in ["PEXPIRE k 5000", "PERSIST k"] {
            let [mut paris, mut tokyo] = ["paris", "tokyo"].map(|name| store_at(name, 1, START));
            say_all(&mut paris, "SADD k x; PEXPIRE k 9000");
            pass(&mut paris, &mut tokyo);
            say(&mut paris, "PEXPIRE k 1050");
            say(&mut tokyo, longer);
            pass(&mut tokyo, &mut paris);
            say(&mut tokyo, "DEL k");

            paris.set_time(START + 1100);
            say(&mut paris, "SADD k y");
            pass(&mut tokyo, &mut paris);

            assert_eq!(
                say(&mut paris, "SISMEMBER k y"),
                Reply::Integer(1),
                "{longer}"
            );
        }
    }

    #[test]
    fn a_ttl_concurrent_with_a_removal_and_a_new_value_runs_before_or_after_both() {
        for (arrive_together, ttl) in [(true, 5000), (false, -1)] {
            let [mut paris, mut tokyo] = ["paris", "tokyo"].map(|name| store_at(name, 1, START));
            say(&mut paris, "SADD k x");
            pass(&mut paris, &mut tokyo);

            say(&mut tokyo, "PEXPIRE k 5000");
            say(&mut paris, "DEL k");
            if !arrive_together {
                pass(&mut paris, &mut tokyo);
            }
            say(&mut paris, "SADD k z");
            pass(&mut paris, &mut tokyo);
            pass(&mut tokyo, &mut paris);

            for site in [&mut paris, &mut tokyo] {
                assert_eq!(say(site, "SCARD k"), Reply::Integer(1));
                assert_eq!(say(site, "PTTL k"), Reply::Integer(ttl));
            }
        }
    }

    #[test]
    #[ignore = "slow: many seeds"]
    fn sites_agree_on_which_values_short_ttls_hide() {
        // With the last seed, a removed mark moves a value behind a concurrent expiry.
        for seed in (0..100).chain([3788]) {
            let mut rng = Rng::with_seed(seed);
            let mut now = START;
            let scale = rng.u64(20..150);
            let mut sites = ["paris", "tokyo", "lima"].map(|name| store_at(name, 1, now));
            let mut frames = Vec::new();
            let mut trace = Vec::new();

            for step in 0..rng.usize(5..50) {
                let at = rng.usize(..sites.len());
                now += rng.u64(..scale);
                sites[at].set_time(now);
                if rng.bool() {
                    rng.shuffle(&mut frames);
                    receive_all(&mut sites[at], &frames[..frames.len() * 7 / 8]);
                }

                let command = match rng.u8(..10) {
                    0 => "DEL k".to_owned(),
                    1 => "PERSIST k".to_owned(),
                    2..5 => format!("PEXPIRE k {}", rng.u64(1..3 * scale)),
                    _ => format!("SADD k {step}"),
                };

                say(&mut sites[at], &command);
                trace.push((at, now, command));
                frames.extend(frames_of(&mut sites[at]));
            }

            let mut merged = restored(&sites[0], "copy", 1);
            for site in &sites[1..] {
                merged.merge(site.snapshot()).unwrap();
            }

            // A site removes its own TTL from a key that others have emptied, which is one more frame.
            for site in (0..3 * sites.len()).map(|turn| turn % 3) {
                receive_all(&mut sites[site], &frames);
                frames.extend(frames_of(&mut sites[site]));
            }

            let value = |site: &mut Store| {
                receive_all(site, &frames);
                site.set_time(now);
                (site.dump().remove(&b"k"[..]), say(site, "SCARD k"))
            };
            let values: Vec<_> = sites.iter_mut().chain([&mut merged]).map(value).collect();
            assert!(
                values.iter().all(|value| *value == values[0]),
                "seed {seed}: {values:?}\n{trace:?}"
            );
        }
    }
}
