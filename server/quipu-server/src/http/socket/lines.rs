//! The lines of a WebSocket. They form one stream of text, which WebSocket messages may cut anywhere.
//!
//! A request is `CHANNEL ID VERB ARGUMENTS`. `../protocol.md` describes the verbs.
//!
//! A *channel* belongs to one browser tab, and has its own token and watched keys. Several tabs can share a socket.

/// The part of an overlong line that is kept, in bytes. It has room for the channel and the id.
const KEPT_PREFIX: usize = 32;

/// The channel and the id of a request, which its reply repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Tag {
    pub(super) channel: u32,
    pub(super) id: u64,
}

/// The operation of a request, with its arguments.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verb<'a> {
    Auth {
        credential: &'a str,
    },
    Close,
    Watch {
        keys: &'a str,
    },
    Unwatch {
        keys: &'a str,
    },
    Post {
        path: &'a str,
        body: &'a str,
    },
    Compare {
        path: &'a str,
        version: &'a str,
        generation: &'a str,
    },
    Select {
        path: &'a str,
        generation: &'a str,
    },
    Delta {
        delta: &'a str,
    },
    Unknown,
}

/// Parses a line. Returns `None` if it has no tag, so that it cannot be answered.
pub(super) fn parse(line: &str) -> Option<(Tag, Verb<'_>)> {
    let (channel, rest) = first_word(line);
    let (id, rest) = first_word(rest);
    let tag = Tag {
        channel: channel.parse().ok()?,
        id: id.parse().ok()?,
    };

    let (verb, arguments) = first_word(rest);
    let (path, rest) = first_word(arguments);
    let verb = match verb {
        "auth" => Verb::Auth {
            credential: arguments,
        },
        "close" => Verb::Close,
        "watch" => Verb::Watch { keys: arguments },
        "unwatch" => Verb::Unwatch { keys: arguments },
        "post" => Verb::Post { path, body: rest },
        "compare" => {
            let (version, generation) = first_word(rest);
            Verb::Compare {
                path,
                version,
                generation,
            }
        }
        "select" => Verb::Select {
            path,
            generation: rest,
        },
        "delta" => Verb::Delta { delta: arguments },
        _ => Verb::Unknown,
    };
    Some((tag, verb))
}

fn first_word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}

/// A line without its line feed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum InputLine {
    Whole(String),
    /// The beginning of a line that exceeded the limit.
    TooLong(String),
}

/// The line that is being received.
#[derive(Default)]
pub(super) struct LineBuffer {
    text: String,
    is_too_long: bool,
}

impl LineBuffer {
    /// Appends text that has no line feed, except at its end. Returns the line if it is complete. Of a line with more
    /// than `limit` bytes, only the beginning is kept.
    pub(super) fn push(&mut self, piece: &str, limit: usize) -> Option<InputLine> {
        let ended = piece.strip_suffix('\n');
        if !self.is_too_long {
            self.text.push_str(ended.unwrap_or(piece));
        }
        if self.text.len() > limit {
            self.text = self.text[..self.text.floor_char_boundary(KEPT_PREFIX)].to_owned();
            self.is_too_long = true;
        }

        ended?;
        let Self { text, is_too_long } = std::mem::take(self);
        Some(if is_too_long {
            InputLine::TooLong(text)
        } else {
            InputLine::Whole(text)
        })
    }

    /// Returns the bytes that the unfinished line takes.
    pub(super) const fn size(&self) -> usize {
        self.text.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_a_tag_a_verb_and_arguments() {
        let tag = Tag { channel: 2, id: 7 };
        let post = Verb::Post {
            path: "/v1/states/a",
            body: r#"{"delta": ""}"#,
        };
        assert_eq!(
            parse(r#"2 7 post /v1/states/a {"delta": ""}"#),
            Some((tag, post))
        );

        let compare = Verb::Compare {
            path: "/v1/states/a",
            version: "",
            generation: "01",
        };
        assert_eq!(parse("2 7 compare /v1/states/a  01"), Some((tag, compare)));

        assert_eq!(parse("2 7"), Some((tag, Verb::Unknown)));
        assert_eq!(parse("2 auth"), None);
    }

    #[test]
    fn random_text_gives_the_same_lines_wherever_it_is_cut() {
        const LIMIT: usize = 40;
        const WORDS: [&str; 9] = [
            "1",
            " ",
            " ",
            "\n",
            "é",
            "👍",
            "post",
            "compare",
            "99999999999999999999",
        ];

        for seed in 0..2000 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let text: String = (0..60)
                .map(|_| WORDS[rng.usize(..WORDS.len())])
                .chain(["\n"])
                .collect();

            let mut buffer = LineBuffer::default();
            let mut lines = Vec::new();
            let mut rest = text.as_str();
            while !rest.is_empty() {
                let (message, later) = rest.split_at(rest.floor_char_boundary(rng.usize(..50)));
                lines.extend(
                    message
                        .split_inclusive('\n')
                        .filter_map(|piece| buffer.push(piece, LIMIT)),
                );
                assert!(buffer.size() <= LIMIT, "seed {seed}");
                rest = later;
            }

            assert_eq!(lines.len(), text.lines().count(), "seed {seed}");
            for (line, sent) in lines.iter().zip(text.lines()) {
                match line {
                    InputLine::Whole(line) => assert_eq!(parse(line), parse(sent), "seed {seed}"),
                    InputLine::TooLong(head) => {
                        assert!(sent.len() > LIMIT && sent.starts_with(head), "seed {seed}");
                    }
                }
            }
        }
    }
}
