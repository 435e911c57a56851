//! The manual of the messages of every workload and service.
//!
//! `messages.md` is the source, and `docs/reference/messages.md` contains a copy. The tests pass each example through the
//! code that handles real messages.

const MANUAL: &str = include_str!("messages.md");

/// Returns the Markdown of one section, without its heading. The name is that of a workload or a service, or `init`,
/// `errors` or `changes`.
///
/// Examples are in `text` fences. A line with a request starts with `> `, and one with a reply with `< `.
pub fn section(name: &str) -> Option<&'static str> {
    let (_, rest) = MANUAL.split_once(&format!("## {name}\n"))?;
    Some(
        rest.split_once("\n## ")
            .map_or(rest, |(section, _)| section)
            .trim(),
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use quipu_maelstrom::{
        Body, ERROR_CODES, ReplyShape, body_text, check_reply, decode_body, decode_init,
        decode_kv_request, decode_request, encode_request, parse_line,
    };
    use quipu_node::{Reply, Request, Rng, Service};
    use quipu_sim::{Endpoint, Intent, SeqKvModel, Services};

    use super::*;
    use crate::history::{Action, Named, Options, Workload};
    use crate::workload::{ClientView, Generator, rules};
    use crate::world::answer_body;

    /// The examples of a section that start with `mark`.
    fn examples(name: &str, mark: &'static str) -> impl Iterator<Item = &'static str> {
        let text = section(name).unwrap_or_else(|| panic!("there is no section `{name}`"));
        text.lines().filter_map(move |line| line.strip_prefix(mark))
    }

    /// The requests of a section, each with its reply.
    fn exchanges(name: &str) -> Vec<(Body, Body)> {
        let bodies = |mark| examples(name, mark).map(|text| decode_body(text).unwrap());
        assert_eq!(bodies("> ").count(), bodies("< ").count(), "{name}");
        bodies("> ").zip(bodies("< ")).collect()
    }

    /// A request of each type that the clients of a workload send, and the shape of its reply.
    fn requests_of(workload: Workload) -> BTreeMap<String, (Request, ReplyShape)> {
        let options = Options {
            workload,
            ..Options::default()
        };
        let mut generator = Generator::new(&options, Rng::new(1));
        let rules = rules(workload);
        // A client commits only after a poll has returned messages.
        let actions = (0..2000)
            .map(|_| rules.draw(&mut generator))
            .chain([Action::CommitOffsets]);
        let drawn = actions.filter_map(|action| rules.request(&action, &ClientView::default()));
        let setup = rules
            .setup(&options)
            .map(|request| (request, ReplyShape::Topology));
        drawn
            .chain(setup)
            .map(|(request, shape)| (request.kind().to_owned(), (request, shape)))
            .collect()
    }

    #[test]
    fn every_request_of_every_workload_has_a_valid_example() {
        for &(name, workload) in Workload::NAMES {
            let exchanges = exchanges(name);
            if workload.needs_servers() {
                continue;
            }
            let real = requests_of(workload);
            let mut missing = real.clone();
            for (body, reply) in exchanges {
                let incoming = decode_request(&body_text(body.clone()));
                let request = incoming.request.unwrap();
                assert_eq!(
                    encode_request(&request, incoming.msg_id.unwrap()),
                    body,
                    "{name}"
                );
                assert_eq!(reply["in_reply_to"], body["msg_id"], "{name}");

                let (sent, shape) = &real[request.kind()];
                let has_all_fields = encode_request(sent, 1)
                    .keys()
                    .all(|field| body.contains_key(field));
                if !matches!(check_reply(*shape, &reply).unwrap(), Reply::Error { .. })
                    && has_all_fields
                {
                    missing.remove(request.kind());
                }
            }
            assert!(
                missing.is_empty(),
                "{name} has no successful example of {missing:?}"
            );
        }
    }

    #[test]
    fn every_service_gives_the_answers_of_its_examples() {
        for service in Service::ALL {
            let exchanges = exchanges(service.name());
            assert!(!exchanges.is_empty(), "{service}");
            // The answers of `lww-kv` depend on the replicas that it draws.
            let answers_as_shown = |seed| {
                let mut services = Services::new(SeqKvModel::default(), Rng::new(seed));
                exchanges.iter().all(|(body, reply)| {
                    let request = decode_kv_request(service, body).unwrap();
                    let served =
                        services.handle(service, Endpoint::Node(0), &request, Intent::Unknown);
                    let refusal = served.refusal.as_deref();
                    answer_body(&served.answer.unwrap(), refusal, &body["msg_id"]) == *reply
                })
            };
            assert!((0..100).any(answers_as_shown), "{service}");
        }
    }

    #[test]
    fn init_and_the_error_codes_are_those_of_the_protocol() {
        let body = |mark| {
            parse_line(examples("init", mark).next().unwrap())
                .unwrap()
                .body
        };
        decode_init(&body_text(body("> "))).unwrap();
        check_reply(ReplyShape::Init, &body("< ")).unwrap();

        let error = decode_body(examples("errors", "< ").next().unwrap()).unwrap();
        assert!(matches!(
            check_reply(ReplyShape::Add, &error),
            Ok(Reply::Error { .. })
        ));
        let rows: Vec<_> = examples("errors", "| ").skip(1).collect();
        assert_eq!(rows.len(), ERROR_CODES.len());
        for (row, (kind, code, name)) in rows.into_iter().zip(ERROR_CODES) {
            let definite = if kind.is_definite() { "yes" } else { "no" };
            assert!(
                row.starts_with(&format!("{code} | `{name}` | {definite} |")),
                "{row}"
            );
        }
    }

    #[test]
    fn the_page_in_the_manual_has_every_section_and_links_to_it() {
        let page = std::fs::read_to_string("../../docs/reference/messages.md").unwrap();
        assert!(
            page.contains(MANUAL),
            "copy src/workload/messages.md into docs/reference/messages.md"
        );
        for name in MANUAL.lines().filter_map(|line| line.strip_prefix("## ")) {
            assert!(page.contains(&format!("(#{name})")), "{name}");
        }
    }
}
