//! Files of settings, users and secrets have one meaning, however an editor has saved them.

use std::fs;

use quipu_testkit::{Site, temp_dir};

use crate::settings::startup_error;

/// A zip archive with one file, whose line is `requirepass sesame`.
const ZIP: &[u8] =
    b"PK\x03\x04\x14\0\0\0\0\0\0\0\x21\0q\xfb\xc8\x27\x13\0\0\0\x13\0\0\0\x06\0\0\0c.conf\
    requirepass\x20sesame\x0aPK\x01\x02\x14\x03\x14\0\0\0\0\0\0\0\x21\0q\
    \xfb\xc8\x27\x13\0\0\0\x13\0\0\0\x06\0\0\0\0\0\0\0\0\0\0\0\x80\x01\0\0\0\0c.confP\
    K\x05\x06\0\0\0\0\x01\0\x01\0\x34\0\0\0\x37\0\0\0\0\0";

/// Returns the files that editors save for a text: with CRLF, and in three encodings. Only comments may go beyond ASCII.
pub(crate) fn as_saved(text: &str) -> [Vec<u8>; 4] {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let latin_1 = text.chars().map(|it| u8::try_from(it).unwrap());
    [
        windows.clone().into(),
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        latin_1.collect(),
    ]
}

#[test]
#[ignore = "slow: starts many processes"]
fn settings_users_and_secrets_are_the_same_however_they_are_saved() {
    let files = [
        (
            "c.conf",
            "# Größe\nMaxClients: 77\nREQUIREPASS = \"sesame\" # für alle\n",
        ),
        ("users.acl", "# Jörg\nUser ann on >one ~* +@all\n"),
        ("secrets", "# März\nshared\n"),
    ];

    for form in 0..4 {
        let dir = temp_dir();
        for (name, text) in files {
            fs::write(dir.path().join(name), &as_saved(text)[form]).unwrap();
        }

        let options = "c.conf --aclfile users.acl --secret-file secrets";
        let site = Site::start_in(dir, "tokyo", options);
        let mut client = site.client();
        assert!(client.call("PING").starts_with("-NOAUTH"));
        client.expect(&[
            ("AUTH ann one", "+OK"),
            ("AUTH sesame", "+OK"),
            ("CONFIG GET maxclients", "*[\"maxclients\" \"77\"]"),
        ]);

        let options = format!("--secret shared --peer 127.0.0.1:{}", site.port);
        Site::start("paris", &options)
            .client()
            .until("EXISTS k", |reply| reply == ":0");
    }
}

#[test]
fn config_rewrite_keeps_the_comments_in_every_encoding() {
    let text = "# Größe\nmaxclients 5 # für alle\n";
    let rewritten = text.replace('5', "6");
    let [.., latin_1] = as_saved(&rewritten);
    let utf_8 = rewritten.as_bytes();

    for (saved, expected) in as_saved(text).iter().zip([utf_8, utf_8, utf_8, &latin_1]) {
        let dir = temp_dir();
        fs::write(dir.path().join("c.conf"), saved).unwrap();
        let site = Site::start_in(dir, "paris", "c.conf");
        site.client().expect(&[
            ("CONFIG SET maxclients 6", "+OK"),
            ("CONFIG REWRITE", "+OK"),
        ]);
        assert_eq!(fs::read(site.dir.path().join("c.conf")).unwrap(), expected);
    }
}

#[test]
fn a_file_that_could_be_misread_is_refused_with_its_line_and_without_its_password() {
    let unmarked = "requirepass sesame\n"
        .encode_utf16()
        .flat_map(u16::to_le_bytes);
    let unmarked: Vec<u8> = unmarked.collect();
    let cases: [(&[u8], &str); 9] = [
        (
            b"requirepass sesame\n~~~\nmaxclients 77\n",
            "line 2: expected a name",
        ),
        (
            b"requirepass sesame\n```\nmaxclients 77\n",
            "line 2: expected a name",
        ),
        (ZIP, "line 1 has a zero byte"),
        (&unmarked, "line 1 has a zero byte"),
        (
            b"# note\rrequirepass sesame\r",
            "line 1 ends with a carriage return",
        ),
        (
            b"# note\n\xef\xbb\xbfrequirepass sesame\n",
            "line 2 begins with a byte order mark",
        ),
        (
            b"requirepass sesame\xf6\n",
            "line 1: only comments can have another encoding",
        ),
        (
            b"requirepass =sesame\n",
            "line 1: the password can be read in two ways",
        ),
        (
            b"requirepass \"sesame\\x41\"\n",
            "line 1: the password can be read in two ways",
        ),
    ];

    let dir = temp_dir();
    for (content, cause) in cases {
        fs::write(dir.path().join("c.conf"), content).unwrap();
        let error = startup_error(&dir, "c.conf");
        assert!(
            error.contains(cause) && !error.contains("sesame"),
            "{cause}: {error}"
        );
    }
}
