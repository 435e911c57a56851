//! A site that stops loses no element.

use super::pair::{PARIS, Pair, TOKYO};
use crate::testing::task;

#[test]
fn a_recall_ends_when_each_element_in_transit_has_reached_its_client() {
    let mut pair = Pair::new();
    let [served, recalled, gone] = [(); 3].map(|()| pair.block(TOKYO, "BLPOP jobs 0"));
    let last = pair.block(TOKYO, "BLPOP other 0");
    pair.exchange();
    let unsent = pair.block(TOKYO, "BLPOP jobs 0");
    pair.call(PARIS, "RPUSH jobs a");
    pair.call(PARIS, "RPUSH other b");
    pair.call(PARIS, "SADD set c");
    let pop = pair.ask(task("SPOP set"));
    pair.sites[TOKYO].abandon(last);
    pair.sites[TOKYO].recall_requests();
    pair.sites[TOKYO].abandon(gone);
    assert_eq!(pair.sites[TOKYO].undrained_requests().collect::<Vec<_>>(), [true; 5]);
    pair.exchange();
    assert_eq!((pair.sites[TOKYO].undrained_requests().count(), pair.sites[PARIS].waiting_clients()), (0, 0));
    let answers =
        [served, pop, recalled, unsent].map(|number| pair.answer(TOKYO, number).unwrap_or_default());
    assert_eq!((answers, pair.answers.len()), (["[jobs a]", "c", "", ""].map(String::from), 0));
    pair.exchange();
    assert_eq!(pair.call(PARIS, "LRANGE other 0 -1"), "[b]");
}

#[test]
fn a_home_that_is_about_to_stop_takes_nothing_for_others() {
    let mut pair = Pair::new();
    let waiting = pair.block(TOKYO, "BLPOP jobs 0");
    pair.exchange();
    pair.sites[PARIS].close_to_requests();
    pair.call(TOKYO, "RPUSH jobs a b");
    let pop = pair.ask(task("RPOP jobs"));
    pair.exchange();
    assert_eq!((pair.call(PARIS, "LLEN jobs"), pair.answers.len()), ("2".to_owned(), 0));
    pair.sites[PARIS].store.set_home(b"", "tokyo", false);
    pair.pass(500);
    assert_eq!([waiting, pop].map(|number| pair.answer(TOKYO, number).unwrap()), ["[jobs a]", "b"]);
}
