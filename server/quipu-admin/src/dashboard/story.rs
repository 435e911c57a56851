//! The dashboard's event log. It compares consecutive states of the sites, and describes each change in a sentence.
//!
//! The demo's data are a counter of likes, a cart, a stock of lamps and a lock. A *group* is a set of sites that reach
//! each other. An array `groups` names the group of each site by its lowest site index.

use std::collections::{BTreeMap, VecDeque};

use serde_json::{Value as Json, json};

use super::state::{Content, Fence, NAMES, Phase, Site, State};

/// Number of sentences that the page shows.
const MAX_LINES: usize = 5;

/// The latest sentences, and the earlier state from which the next ones are derived.
#[derive(Default)]
pub(super) struct Story {
    /// The number of all sentences so far.
    count: u64,
    lines: VecDeque<Json>,
    /// The state at the last call of `observe`.
    previous: State,
    /// The latest home, and its term.
    home: Option<(usize, u64)>,
    /// The sites that the page has killed, until a sentence reports it.
    killed: [bool; 3],
    /// The sites that have stopped, until a sentence reports that they run again.
    restarting: [bool; 3],
    /// The content that all sites had when they last were equal.
    common: Content,
    /// Likes that the page has counted at each site since then.
    new_likes: [i64; 3],
    /// The content of the sites and their groups during the last partition.
    last_partition: Option<([Content; 3], [usize; 3])>,
}

impl Story {
    /// Returns the latest sentences, the newest one first.
    pub(super) fn json(&self) -> Json {
        self.lines.iter().cloned().collect()
    }

    /// Returns the values that all sites had when they last were equal.
    pub(super) fn common(&self) -> Json {
        json!({"likes": self.common.likes, "cart": self.common.cart, "left": self.common.total_stock})
    }

    /// Records that the page has counted a like at a site.
    pub(super) fn record_like(&mut self, site: usize) {
        self.new_likes[site] += 1;
    }

    /// Records that the page kills a site.
    pub(super) const fn record_kill(&mut self, site: usize) {
        self.killed[site] = true;
    }

    /// Adds a sentence about a rejected command. `error` is the error reply, or `None` if the lock was already held.
    pub(super) fn record_rejection(&mut self, site: usize, error: Option<&str>) {
        let name = NAMES[site];
        let content = &self.previous.sites[site].content;
        let code = error.map(|reply| reply.split_once(' ').map_or(reply, |(code, _)| code));
        let text = match code {
            None => {
                let holder = content
                    .lock
                    .as_ref()
                    .map_or("another client", |(holder, _)| holder);
                format!("{name} does not get the lock, because {holder} has it.")
            }
            Some("LOADING") => format!(
                "{name} can neither take nor release the lock: it reaches no home, and cannot elect one without a majority. This keeps two clients from holding it."
            ),
            Some("TIMEOUT") => {
                format!("No home has answered {name} in time. A home needs two of the three sites.")
            }
            Some("SOLDOUT") => "All lamps are sold, and none twice.".into(),
            Some("UNREACHABLE") => format!(
                "{name} has no lamp of its own left to sell. It cannot ask for more, and a site sells only its own share."
            ),
            Some(_) => format!("{name} refuses."),
        };
        self.push_line(&text, error);
    }

    /// Compares the state with the previous one, and adds sentences about stops, starts, partitions, merges and elections.
    pub(super) fn observe(&mut self, state: &State) {
        let groups = state.groups();
        let sentences = [
            describe_starts(state, &mut self.restarting),
            describe_stops(&self.previous, state, &mut self.killed),
            describe_cut(&self.previous, state),
            describe_overwritten_key(&self.previous, state),
        ];
        for text in sentences.into_iter().flatten() {
            self.push_line(&text, None);
        }

        let is_connected = groups == [0; 3];
        let [first, others @ ..] = &state.sites;
        let shared = |site: &Site| {
            (
                site.content.likes,
                site.content.cart.clone(),
                site.content.total_stock,
            )
        };
        if !is_connected && state.sites.iter().all(|site| site.phase != Phase::Starting) {
            self.last_partition = Some((
                state.sites.each_ref().map(|site| site.content.clone()),
                groups,
            ));
        } else if state.is_settled() && others.iter().all(|site| shared(site) == shared(first)) {
            if let Some((contents, groups)) = self.last_partition.take() {
                let text = self.describe_convergence(&first.content, &contents, groups);
                self.push_line(&text, None);
            }
            self.common = first.content.clone();
            self.new_likes = [0; 3];
        }

        // The story of an election needs the fencing token, which a new home reports a moment later.
        let is_ready = |home: &usize| {
            state.sites[*home].content.lock.is_none() || state.current_fence().is_some()
        };
        if let Some(home) = state.home().filter(is_ready) {
            let term = state.sites[home].content.term;
            if self
                .home
                .is_some_and(|(old, old_term)| old != home && old_term < term)
            {
                self.push_line(&self.describe_election(state, home, term), None);
            }
            if self.home.is_none_or(|(_, old_term)| old_term <= term) {
                self.home = Some((home, term));
            }
        }

        self.previous = state.clone();
    }

    /// Describes a new home, and what has become of the lock.
    fn describe_election(&self, state: &State, home: usize, term: u64) -> String {
        let elected = format!(
            "{} has been elected as the home, in term {term}.",
            NAMES[home]
        );
        let Some(Fence { holder, token, .. }) = state.current_fence() else {
            return elected;
        };
        if self
            .previous
            .fence
            .as_ref()
            .is_some_and(|old| old.token == *token)
        {
            format!("{elected} {holder} still holds the lock, with the same fencing token.")
        } else {
            format!("{elected} {holder} holds the lock.")
        }
    }

    /// Describes how the sites have converged on `now`. `contents` and `groups` are from the time of the partition.
    fn describe_convergence(
        &self,
        now: &Content,
        contents: &[Content; 3],
        groups: [usize; 3],
    ) -> String {
        let mut sentences = Vec::new();
        if let Some(text) = self.describe_likes(now.likes, contents, groups) {
            sentences.push(text);
        }
        if contents
            .iter()
            .any(|content| content.cart != contents[0].cart)
        {
            sentences.push(format!(
                "The carts have merged: {}.",
                describe_cart(&now.cart)
            ));
        }
        if contents
            .iter()
            .any(|content| content.total_stock != now.total_stock)
        {
            let left = counted(now.total_stock, "lamp");
            let verb = if now.total_stock == 1 { "is" } else { "are" };
            sentences.push(format!("No lamp was sold twice, and {left} {verb} left."));
        }

        if sentences.is_empty() {
            sentences
                .push("All sites reach each other again. There were no changes to merge.".into());
        }
        sentences.join(" ")
    }

    /// Describes which sites have counted how many likes during the partition. Returns `None` if there were none.
    fn describe_likes(
        &self,
        total: i64,
        contents: &[Content; 3],
        groups: [usize; 3],
    ) -> Option<String> {
        let before = self.common.likes;
        let gain = total - before;

        // Clients other than the page may have counted, too. Then only the sum of each group is known.
        let mut parts: Vec<(String, i64)> = if self.new_likes.iter().sum::<i64>() == gain {
            NAMES
                .iter()
                .map(ToString::to_string)
                .zip(self.new_likes)
                .collect()
        } else {
            let members = |group: usize| (0..3).filter(move |site| groups[*site] == group);
            let sum = |group: usize| {
                let names: Vec<&str> = members(group).map(|site| NAMES[site]).collect();
                let likes = members(group).map(|site| contents[site].likes).max()?;
                let together = if names.len() > 1 { " together" } else { "" };
                Some((names.join(" and ") + together, likes - before))
            };
            (0..3).filter_map(sum).collect()
        };
        parts.retain(|(_, likes)| *likes != 0);

        let attributed: i64 = parts.iter().map(|(_, likes)| likes).sum();
        let all = format!("all three now show {total}");
        let earlier = if before == 0 {
            String::new()
        } else {
            format!(", including the {before} from before")
        };

        Some(match &*parts {
            _ if attributed != gain => format!("The likes have converged: {all}."),
            [(name, likes)] => {
                format!(
                    "{name} counted {} during the partition: {all}{earlier}.",
                    counted(*likes, "like")
                )
            }
            [(_, likes), ..]
                if parts
                    .iter()
                    .all(|(name, other)| other == likes && NAMES.contains(&&**name)) =>
            {
                let names: Vec<&str> = parts.iter().map(|(name, _)| &**name).collect();
                format!(
                    "{} each counted {} during the partition: {all}{earlier}.",
                    join_with_and(&names),
                    counted(*likes, "like")
                )
            }
            [(name, likes), others @ ..] => {
                let mut each = vec![format!("{name} counted {}", counted(*likes, "like"))];
                each.extend(others.iter().map(|(name, likes)| format!("{name} {likes}")));
                let each: Vec<&str> = each.iter().map(String::as_str).collect();
                format!(
                    "{} during the partition: {all}{earlier}.",
                    join_with_and(&each)
                )
            }
            [] => return None,
        })
    }

    fn push_line(&mut self, text: &str, detail: Option<&str>) {
        self.count += 1;
        self.lines
            .push_front(json!({"id": self.count, "text": text, "detail": detail}));
        self.lines.truncate(MAX_LINES);
    }
}

/// Describes which sites run again, and updates `restarting`.
fn describe_starts(state: &State, restarting: &mut [bool; 3]) -> Option<String> {
    let mut started = Vec::new();
    for ((name, site), is_restarting) in NAMES.iter().zip(&state.sites).zip(restarting) {
        *is_restarting |= site.phase == Phase::Stopped;
        if site.phase == Phase::Running && std::mem::take(is_restarting) {
            started.push(*name);
        }
    }

    match *started {
        [] => None,
        [name] => Some(format!("{name} runs again, with the data from its disk.")),
        _ => Some(format!(
            "{} run again, with the data from their disks.",
            join_with_and(&started)
        )),
    }
}

/// Describes a key that the page cannot show any more.
fn describe_overwritten_key(old: &State, new: &State) -> Option<String> {
    let mut keys = new.sites.iter().flat_map(|site| &site.content.overwritten);
    let key = keys.find(|key| {
        old.sites
            .iter()
            .all(|site| !site.content.overwritten.contains(*key))
    })?;
    Some(format!(
        "Another client has given the key {key} a value of another type. Send DEL {key} to use it here again."
    ))
}

/// Describes which sites have stopped, and which keep running. Clears their entries in `killed`.
fn describe_stops(old: &State, new: &State, killed: &mut [bool; 3]) -> Option<String> {
    let names = |is_wanted: &dyn Fn(usize) -> bool| -> Vec<&str> {
        (0..3)
            .filter(|site| is_wanted(*site))
            .map(|site| NAMES[site])
            .collect()
    };
    let is_stopped = |state: &State, site: usize| state.sites[site].phase == Phase::Stopped;
    let has_stopped = |site| !is_stopped(old, site) && is_stopped(new, site);

    let stopped = names(&has_stopped);

    if stopped.is_empty() {
        return None;
    }

    let kills = (0..3)
        .filter(|site| has_stopped(*site) && std::mem::take(&mut killed[*site]))
        .count();
    let how = if kills == stopped.len() {
        "been killed"
    } else {
        "stopped"
    };
    let (have, data) = if stopped.len() == 1 {
        ("has", "Its data is")
    } else {
        ("have", "Their data is")
    };
    let others = match *names(&|site| !is_stopped(new, site)) {
        [] => "no site runs now".to_owned(),
        [other] => format!("{other} keeps running"),
        _ => "the others keep running".to_owned(),
    };
    Some(format!(
        "{} {have} {how}. {data} on disk, and {others}.",
        join_with_and(&stopped)
    ))
}

/// Describes the effect of a newly cut link.
fn describe_cut(old: &State, new: &State) -> Option<String> {
    let (one, other) = *new.cuts.difference(&old.cuts).next()?;
    let pair = [NAMES[one], NAMES[other]];
    if new.sites.iter().any(|site| site.phase != Phase::Running) {
        return Some(format!("{} have no link now.", join_with_and(&pair)));
    }

    let groups = new.groups();
    let members = |group: usize| groups.iter().filter(|other| **other == group).count();
    let alone: Vec<usize> = (0..3).filter(|site| members(groups[*site]) == 1).collect();
    Some(match *alone {
        [] => format!(
            "{} have no link, so their changes travel through {}.",
            join_with_and(&pair),
            NAMES[3 - one - other]
        ),
        [site] => format!(
            "{} is cut off. All three still count likes and fill the cart.",
            NAMES[site]
        ),
        _ => "No site reaches another. All of them still count likes and fill the cart.".into(),
    })
}

fn counted(count: i64, noun: &str) -> String {
    if count == 1 {
        format!("1 {noun}")
    } else {
        format!("{count} {noun}s")
    }
}

/// Joins texts as `a, b and c`.
fn join_with_and(parts: &[&str]) -> String {
    match parts {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => parts.concat(),
    }
}

fn describe_cart(lines: &BTreeMap<String, i64>) -> String {
    let line = |(name, count): (&String, &i64)| match (&**name, count) {
        ("apples", 1) => "1 apple".to_owned(),
        _ => format!("{count} {name}"),
    };
    let lines: Vec<String> = lines.iter().map(line).collect();
    if lines.is_empty() {
        "empty".into()
    } else {
        lines.join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three sites with these likes, Tokyo cut off or not.
    fn state(likes: [i64; 3], is_cut: bool) -> State {
        let mut state = State::default();
        for (site, likes) in state.sites.iter_mut().zip(likes) {
            site.phase = Phase::Running;
            site.content.likes = likes;
            site.content.up_to_date = NAMES.map(str::to_owned).into();
        }
        if is_cut {
            state.cuts = [(0, 1), (1, 2)].into();
        }
        state
    }

    /// Returns the last sentence after a partition of Tokyo has healed. All sites had `before` likes at its start, and
    /// `apart` at its end. `clicks` are the likes that came from the page.
    fn last_sentence(before: i64, apart: [i64; 3], clicks: [i64; 3]) -> String {
        let mut story = Story::default();
        story.observe(&state([before; 3], false));
        story.observe(&state([before; 3], true));
        assert_eq!(
            story.json()[0]["text"],
            "Tokyo is cut off. All three still count likes and fill the cart."
        );
        for (site, clicks) in clicks.into_iter().enumerate() {
            (0..clicks).for_each(|_| story.record_like(site));
        }
        story.observe(&state(apart, true));
        // The sites need a moment to connect and to exchange what they have.
        let mut linked = state(apart, false);
        linked.sites[1].content.up_to_date.clear();
        story.observe(&linked);
        let total = apart[0] + apart[1] - before;
        linked.sites[0].content.likes = total;
        story.observe(&linked);
        story.observe(&state([total; 3], false));
        story.json()[0]["text"].as_str().unwrap().to_owned()
    }

    #[test]
    fn convergence_is_reported_with_the_count_of_each_site() {
        let cases = [
            (
                last_sentence(0, [3, 3, 3], [3, 3, 0]),
                "Paris and Tokyo each counted 3 likes during the partition: all three now show 6.",
            ),
            (
                last_sentence(2, [3, 4, 3], [0, 2, 1]),
                "Tokyo counted 2 likes and Oslo 1 during the partition: all three now show 5, including the 2 from before.",
            ),
            (
                last_sentence(0, [0, 1, 0], [0, 1, 0]),
                "Tokyo counted 1 like during the partition: all three now show 1.",
            ),
            // Redis clients have counted.
            (
                last_sentence(0, [2, 1, 2], [0, 0, 0]),
                "Paris and Oslo together counted 2 likes and Tokyo 1 during the partition: all three now show 3.",
            ),
            (
                last_sentence(0, [2, 2, 2], [0, 0, 0]),
                "Paris and Oslo together counted 2 likes and Tokyo 2 during the partition: all three now show 4.",
            ),
            (
                last_sentence(4, [4, 4, 4], [0, 0, 0]),
                "All sites reach each other again. There were no changes to merge.",
            ),
        ];
        for (text, expected) in cases {
            assert_eq!(text, expected);
        }
    }

    #[test]
    fn a_refused_lock_is_explained_in_plain_words() {
        let mut story = Story::default();
        story.observe(&state([0; 3], true));
        story.record_rejection(1, Some("LOADING no home can be reached"));
        let line = &story.json()[0];
        assert!(
            line["text"]
                .as_str()
                .unwrap()
                .contains("it reaches no home")
        );
        assert!(line["detail"].as_str().unwrap().starts_with("LOADING"));
    }

    #[test]
    fn sites_that_stop_are_named_also_when_they_take_a_moment() {
        let mut story = Story::default();
        let mut state = state([0; 3], false);
        story.observe(&state);
        let mut last_sentence = |stopping: &[usize]| {
            // A site that is stopping does not answer, and its process still runs.
            for phase in [Phase::Starting, Phase::Stopped] {
                for site in stopping {
                    state.sites[*site].phase = phase;
                }
                story.observe(&state);
            }
            story.json()[0]["text"].as_str().unwrap().to_owned()
        };
        assert_eq!(
            last_sentence(&[0]),
            "Paris has stopped. Its data is on disk, and the others keep running."
        );
        assert_eq!(
            last_sentence(&[1, 2]),
            "Tokyo and Oslo have stopped. Their data is on disk, and no site runs now."
        );
    }

    #[test]
    fn a_restart_is_reported_also_in_a_partition() {
        let mut story = Story::default();
        let mut state = state([0; 3], true);
        for phase in [
            Phase::Running,
            Phase::Stopped,
            Phase::Starting,
            Phase::Running,
        ] {
            state.sites[1].phase = phase;
            story.observe(&state);
        }
        assert_eq!(
            story.json()[0]["text"],
            "Tokyo runs again, with the data from its disk."
        );
    }

    #[test]
    fn a_key_of_another_type_is_reported_once() {
        let mut story = Story::default();
        let mut state = state([0; 3], false);
        for site in 0..3 {
            state.sites[site].content.overwritten.insert("cart");
            story.observe(&state);
        }
        assert_eq!(story.count, 1);
        assert!(
            story.json()[0]["text"]
                .as_str()
                .unwrap()
                .contains("DEL cart")
        );
    }

    #[test]
    fn a_failover_is_reported_with_the_holder_and_its_token() {
        let last_sentence = |new_token: &str| {
            let mut story = Story::default();
            let mut state = state([0; 3], false);
            let elect = |state: &mut State, home: &str, term, token: &str| {
                for Site { content, .. } in &mut state.sites {
                    (content.home, content.term, content.lock) =
                        (home.into(), term, Some(("Oslo".into(), 30)));
                }
                state.fence = Some(Fence {
                    holder: "Oslo".into(),
                    token: token.into(),
                    term,
                });
            };
            elect(&mut state, "Paris", 1, "7");
            story.observe(&state);
            story.record_kill(0);
            state.sites[0].phase = Phase::Stopped;
            story.observe(&state);
            assert!(
                story.json()[0]["text"]
                    .as_str()
                    .unwrap()
                    .starts_with("Paris has been killed.")
            );
            let old_fence = state.fence.clone();
            elect(&mut state, "Tokyo", 2, new_token);
            story.observe(&State {
                fence: old_fence,
                ..state.clone()
            });
            story.observe(&state);
            story.json()[0]["text"].as_str().unwrap().to_owned()
        };
        let elected = "Tokyo has been elected as the home, in term 2. Oslo";
        assert_eq!(
            last_sentence("7"),
            format!("{elected} still holds the lock, with the same fencing token.")
        );
        assert_eq!(last_sentence("8"), format!("{elected} holds the lock."));
    }

    #[test]
    fn one_lamp_is_singular() {
        let sentence = |total_stock| {
            let now = Content {
                total_stock,
                ..Content::default()
            };
            let apart = [(); 3].map(|()| Content::default());
            Story::default().describe_convergence(&now, &apart, [0, 1, 0])
        };
        assert_eq!(sentence(1), "No lamp was sold twice, and 1 lamp is left.");
        assert_eq!(sentence(2), "No lamp was sold twice, and 2 lamps are left.");
    }

    #[test]
    fn one_apple_is_singular() {
        let lines = |apples| {
            describe_cart(&[("apples".to_owned(), apples), ("bread".to_owned(), 1)].into())
        };
        assert_eq!(
            (lines(1), lines(2)),
            ("1 apple, 1 bread".into(), "2 apples, 1 bread".into())
        );
    }
}
