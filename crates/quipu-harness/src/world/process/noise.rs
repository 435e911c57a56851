//! Cleans the stderr that stories and summaries show. The files in `node-logs/` keep everything.

/// The words, in lowercase, with which libraries introduce a message that they log.
const LOG_WORDS: [&str; 19] = [
    "debug",
    "info",
    "trace",
    "received",
    "receiving",
    "receive",
    "recv",
    "got",
    "sent",
    "sending",
    "send",
    "in",
    "out",
    "from",
    "to",
    "message",
    "msg",
    "request",
    "reply",
];

/// Returns a line without its colour codes, or `None` if it only repeats a message.
pub(crate) fn cleaned(line: &str) -> Option<String> {
    // The stripper would drop a tab too, with which Go and Java indent a stack trace.
    let plain = if line.contains('\u{1b}') {
        anstream::adapter::strip_str(line).to_string()
    } else {
        line.to_owned()
    };
    (!only_repeats_message(&plain)).then_some(plain)
}

/// True for a message with nothing before it but a time, a level, a logger, addresses and a word such as `Sent`.
/// Maelstrom's libraries log every message in this way. `No handler for {...}` says more, and stays.
fn only_repeats_message(line: &str) -> bool {
    let Some((prefix, message)) = line.split_once('{') else {
        return false;
    };
    let is_message = message.trim_end().ends_with('}')
        && ["\"type\"", ":type", "'type'"]
            .iter()
            .any(|it| message.contains(it));

    let is_routine = |word: &str| {
        let bare = word.trim_matches(|it: char| !it.is_alphanumeric());
        bare.is_empty()
            || bare.contains(|it: char| it.is_ascii_digit())
            || bare.contains("::")
            || LOG_WORDS.iter().any(|it| bare.eq_ignore_ascii_case(it))
    };
    is_message && prefix.split_whitespace().all(is_routine)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_logs_of_libraries_are_dropped() {
        for line in [
            r#"2023/11/14 22:13:20 Received {c6 n0 {"type":"add","delta":1,"msg_id":1}}"#,
            r#"2023/11/14 22:13:20 Sent {"src":"n0","dest":"c6","body":{"type":"add_ok"}}"#,
            "[2023-11-14T22:13:20Z \u{1b}[34mINFO \u{1b}[0m maelstrom::runtime] Sent {\"body\":{\"type\":\"x\"}}",
            r#"Received {:src=>"c6", :body=>{:type=>"add"}}"#,
            r"n0 -> n1: {'type': 'read'}",
        ] {
            assert_eq!(cleaned(line), None, "{line}");
        }
    }

    #[test]
    fn a_line_that_says_more_stays_without_its_colours() {
        for line in [
            r#"2023/11/14 22:13:20 No handler for {"src":"n1","body":{"type":"broadcast_ok"}}"#,
            r#"failed to send {"type":"gossip"}"#,
            r#"Received {"type":"add"}, and the sum is 3"#,
            "sent {1, 2, 3}",
            "\tmain.go:29",
        ] {
            assert_eq!(cleaned(line).as_deref(), Some(line));
        }
        assert_eq!(
            cleaned("\u{1b}[1;31mWARN\u{1b}[0m slow").unwrap(),
            "WARN slow"
        );
    }
}
