//! Settings, and servers that refuse to start.

use quipu_testkit::{Process, Run, Site, TempDir, quipu_command, temp_dir};

/// Runs `quipu serve` with options that it must reject. Checks for the exit code 254, and returns its stderr.
pub(crate) fn startup_error(dir: &TempDir, options: &str) -> String {
    // Empty variables count as not set.
    let env = [
        "REQUIREPASS",
        "SECRET",
        "SITE",
        "PEER",
        "MAXCLIENTS",
        "CONFIG",
    ]
    .map(|name| (format!("QUIPU_{name}"), ""));

    let mut command = quipu_command(&format!("serve --port 0 {options}"));
    let server = Process::spawn("refused", command.envs(env).current_dir(dir));
    assert_eq!(server.until_exited(), Some(254), "{options}");
    server.log()
}

#[test]
fn unsafe_settings_and_unauthenticated_clients_are_refused() {
    let site = Site::start("paris", "--requirepass sesame --secret one");
    let mut client = site.client();
    assert!(client.call("GET k").starts_with("-NOAUTH"));
    assert!(client.call("AUTH wrong").starts_with("-WRONGPASS"));
    client.expect(&[("AUTH sesame", "+OK"), ("SET k v", "+OK")]);

    assert!(startup_error(&site.dir, "--data data").contains("another server uses"));
    for empty in ["", " --requirepass= --secret="] {
        let error = startup_error(&site.dir, &format!("--data other --bind 0.0.0.0{empty}"));
        assert!(error.contains("--requirepass"), "{error}");
    }

    let members = quipu_command(&format!("members --server 127.0.0.1:{}", site.port)).run();
    assert!(
        String::from_utf8(members.stderr)
            .unwrap()
            .contains("requires a password")
    );

    assert!(startup_error(&site.dir, "--data other --peer 127.0.0.1").contains("HOST:PORT"));

    // A site without the secret receives no content.
    let stranger = Site::start(
        "stranger",
        &format!("--secret two --peer 127.0.0.1:{}", site.port),
    );
    assert!(stranger.client().call("SET k v").starts_with("-LOADING"));
}

#[test]
fn a_file_of_settings_is_read_like_flags() {
    let dir = temp_dir();
    let path = dir.path().join("quipu.conf");
    for (line, expected) in [("maxclients = nine", "nine"), ("site 'north\tsea'", "tabs")] {
        std::fs::write(&path, format!("# a comment\n{line}\n")).unwrap();
        let error = startup_error(&dir, "--config quipu.conf");
        assert!(error.contains(expected), "{error}");
    }

    std::fs::write(
        &path,
        "\u{feff}fsync\talways  # safe\nmaxclients 2\nrequirepass \"\"\nport =\n",
    )
    .unwrap();

    let site = Site::start("paris", &format!("--config {}", path.display()));
    let mut one = site.client();
    let _two = site.client();
    one.expect(&[("CONFIG GET appendfsync", "*[\"appendfsync\" \"always\"]")]);
    assert_eq!(
        site.client().read_until_closed(),
        "-ERR max number of clients reached\\r\\n"
    );
}

#[test]
fn a_line_gives_exactly_one_password() {
    let dir = temp_dir();
    let path = dir.path().join("quipu.conf");
    std::fs::write(&path, "requirepass \"sesame\" # note\n").unwrap();
    let site = Site::start("paris", &format!("--config {}", path.display()));

    let mut client = site.client();
    for other in [r#"'"sesame" # note'"#, r#"'"sesame"'"#] {
        assert!(
            client
                .call(&format!("AUTH {other}"))
                .starts_with("-WRONGPASS")
        );
    }
    client.expect(&[("AUTH sesame", "+OK")]);
    assert_eq!(client.call("ACL LIST").matches('#').count(), 1);
}

#[test]
fn a_failed_config_set_keeps_the_password() {
    let site = Site::start("paris", "--requirepass sesame");
    let mut admin = site.client();
    admin.expect(&[("AUTH sesame", "+OK")]);

    let reply = admin.call("CONFIG SET requirepass other maxclients nine");
    assert!(reply.starts_with("-ERR CONFIG SET failed"), "{reply}");
    site.client().expect(&[("AUTH sesame", "+OK")]);
    assert!(site.client().call("AUTH other").starts_with("-WRONGPASS"));
}

#[test]
fn common_redis_admin_commands_are_answered() {
    let dir = temp_dir();
    let path = dir.path().join("quipu.conf");
    std::fs::write(&path, "tcp-backlog 128\n").unwrap();
    let site = Site::start("paris", &format!("--config {}", path.display()));
    let mut client = site.client();
    client.expect(&[
        ("CONFIG GET protected-mode", "*[\"protected-mode\" \"yes\"]"),
        ("CONFIG SET activedefrag yes auto-aof-rewrite-percentage 50", "+OK"),
        (
            "CONFIG SET protected-mode no",
            "-ERR CONFIG SET failed (possibly related to argument 'protected-mode') - other machines always need a password",
        ),
    ]);

    let info = client.call("INFO server");
    assert!(
        info.contains(&format!("config_file:{}", path.display())) && info.contains("run_id:"),
        "{info}"
    );
    assert!(
        client
            .call("MEMORY STATS")
            .contains("\"keys.bytes-per-key\" :0")
    );

    // The error of a blocked command is counted like any other.
    let mut waiting = site.client();
    let id = waiting.call("CLIENT ID").replace(':', "");
    waiting.send(b"BLPOP list 0\r\n");
    client.until(&format!("CLIENT UNBLOCK {id} ERROR"), |reply| reply == ":1");
    assert!(waiting.reply().starts_with("-UNBLOCKED"));

    assert!(
        client
            .call("INFO errorstats")
            .contains("errorstat_UNBLOCKED:count=1")
    );
    assert!(
        client
            .call("INFO commandstats")
            .contains("cmdstat_blpop:calls=1")
    );
}

#[test]
fn an_invalid_variable_is_named() {
    let dir = temp_dir();
    let mut command = quipu_command("serve --port 0");
    command.env("QUIPU_FSYNC", "often").current_dir(&dir);

    let server = Process::spawn("refused", &mut command);
    assert_eq!(server.until_exited(), Some(254));
    server.until_logged("QUIPU_FSYNC: invalid value 'often'");
}

#[test]
fn a_tilde_in_a_file_means_the_home_directory_unless_data_lies_under_that_name() {
    for has_literal in [false, true] {
        let dir = temp_dir();
        let [home, literal] = ["home", "~"].map(|name| dir.path().join(name).join("quipu"));
        if has_literal {
            std::fs::create_dir_all(&literal).unwrap();
        }
        std::fs::write(dir.path().join("quipu.conf"), "data ~/quipu\n").unwrap();

        let mut command = quipu_command("serve quipu.conf --port 0");
        command
            .current_dir(&dir)
            .env("HOME", dir.path().join("home"));
        let server = Process::spawn("quipu serve", &mut command);
        server.until_logged("listens on");
        assert_eq!(literal.join("site").exists(), has_literal);
        assert_eq!(home.join("site").exists(), !has_literal);
    }
}
