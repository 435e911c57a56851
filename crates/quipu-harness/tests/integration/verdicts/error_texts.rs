//! A node that runs code in another language, as in the browser, gets Maelstrom's text for a refused swap.

use std::fmt::Display;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex};

use quipu_harness::history::{Challenge, Options, Plan};
use quipu_harness::model_check::{Limits, Spec, search};
use quipu_harness::run::simulate;
use quipu_harness::world::MakeNode;
use quipu_harness::world::stepped::Simulated;
use quipu_node::{Cx, Event, KvError, Node};

use crate::verdicts::swap_counter::{Ack, Reads, swap_counter};

/// The text that has come with each refused swap.
type Texts = Arc<Mutex<Vec<String>>>;

struct Listener {
    counter: Box<dyn Node>,
    noted: Option<String>,
    texts: Texts,
}

impl Node for Listener {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        let noted = self.noted.take();
        let refusal = Err(KvError::PreconditionFailed);
        let is_refusal = matches!(&event, Event::Answer { result, .. } if *result == refusal);
        assert_eq!(noted.is_some(), is_refusal, "{event:?}");

        self.texts.lock().expect("no panic").extend(noted);
        self.counter.step(cx, event);
    }

    fn note_error_text(&mut self, text: &dyn Display) {
        self.noted = Some(text.to_string());
    }
}

/// Returns the texts that listeners get in `run`.
fn texts_in(run: impl FnOnce(MakeNode)) -> Vec<String> {
    let texts = Texts::default();
    let shared = Arc::clone(&texts);
    run(Arc::new(move || {
        Box::new(Listener {
            counter: swap_counter(Ack::WhenStored, Reads::Fenced)(),
            noted: None,
            texts: Arc::clone(&shared),
        })
    }));
    texts.lock().expect("no panic").clone()
}

#[test]
fn the_simulator_and_the_search_pass_the_text_on() {
    let options = Options {
        time_limit: 1,
        ..Challenge::Counter.runs(1)[0].clone()
    };
    let simulated = texts_in(|make| {
        simulate(&options, &Plan::Random, 1, &make, false).expect("a run");
    });
    let searched = texts_in(|make| {
        let spec = Spec::of_challenge(&options).expect("it has a search");
        let limits = Limits {
            operations: 1,
            spare_starts: 0,
            ..Limits::QUICK
        };
        let watch = |_| ControlFlow::Continue(());
        search(&Simulated::new(make), &spec, limits, &watch).expect("a search");
    });

    assert!(searched.contains(&"current value 2 is not 0".to_owned()));
    assert!(!simulated.is_empty());
    assert!(simulated.iter().all(|it| it.starts_with("current value ")));
}
