//! The files that `quipu init` writes, keeps and refuses to write.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use quipu_testkit::{Run, TempDir, quipu_command, temp_dir, tool_command};
use serde_json::{Value, json};

use crate::saved_files::as_saved;
use crate::{printed, run_quipu};

/// An operator's working directory. The names of files are relative to `cluster` in it.
struct Desk(TempDir);

impl Desk {
    fn with(arguments: &str) -> Self {
        let desk = Self(temp_dir());
        desk.init(arguments);
        desk
    }

    fn init(&self, arguments: &str) -> Value {
        let (code, text) = run_quipu(&self.0, &format!("init {arguments} --json"));
        assert_eq!(code, Some(0), "{arguments}: {text}");
        serde_json::from_str(&text).unwrap()
    }

    /// Checks that a command is refused with this message, and changes nothing.
    fn refuses(&self, arguments: &str, message: &str) {
        let before = files(self.0.path());
        let (code, text) = run_quipu(&self.0, &format!("init {arguments}"));
        assert!(
            code == Some(254) && text.contains(message),
            "{arguments}: {text}"
        );
        assert_eq!(files(self.0.path()), before, "{arguments}");
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join("cluster").join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    fn edit(&self, name: &str, old: &str, new: &str) {
        let text = self.read(name);
        assert!(text.contains(old), "{text}");
        fs::write(self.path(name), text.replace(old, new)).unwrap();
    }

    fn expect_lines(&self, name: &str, lines: &[&str]) {
        let text = self.read(name);
        for line in lines {
            assert!(
                text.lines().any(|own| own.trim() == *line),
                "{name} lacks `{line}`:\n{text}"
            );
        }
    }

    /// Runs `init`, and returns the existing files that it has changed.
    fn changes(&self, arguments: &str) -> String {
        let before = files(&self.path(""));
        self.init(arguments);
        let after = files(&self.path(""));
        let changed = before
            .iter()
            .filter(|(path, bytes)| after.get(*path) != Some(bytes));
        let names =
            changed.map(|(path, _)| path.strip_prefix(self.path("")).unwrap().to_str().unwrap());
        names.collect::<Vec<_>>().join(" ")
    }

    fn openssl(&self, arguments: &str) -> bool {
        let mut command = tool_command("openssl");
        command
            .args(arguments.split(' '))
            .current_dir(self.path(""));
        command.run().status.success()
    }
}

fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
    {
        if path.is_dir() {
            found.append(&mut files(&path));
        } else {
            found.insert(path.clone(), fs::read(path).unwrap());
        }
    }
    found
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

#[test]
fn each_site_gets_its_addresses_and_private_files() {
    let desk = Desk::with("paris.example.com tokyo=192.0.2.5:6380 oslo=[2001:db8::1]");
    let peers = "peer paris.example.com:6379 192.0.2.5:6380 [2001:db8::1]:6379";
    let paris = [
        "site paris",
        "announce paris.example.com:6379",
        "data /var/lib/quipu",
        peers,
    ];
    desk.expect_lines("paris/quipu.conf", &paris);
    desk.expect_lines(
        "tokyo/quipu.conf",
        &["tls-port 6380", "metrics 0.0.0.0:9101", peers],
    );
    desk.expect_lines("oslo/quipu.conf", &["bind ::", "metrics [::]:9100", peers]);
    let targets =
        r#"- targets: ["paris.example.com:9100", "192.0.2.5:9101", "[2001:db8::1]:9100"]"#;
    desk.expect_lines("prometheus.yml", &[targets]);

    assert_eq!(
        [mode(&desk.path("")), mode(&desk.path("paris"))],
        [0o700; 2]
    );
    for path in files(&desk.path("")).keys() {
        let is_public = path
            .extension()
            .is_some_and(|kind| kind == "crt" || kind == "yml");
        assert!(is_public || mode(path) == 0o600, "{path:?}");
    }
    assert_ne!(desk.read("paris/site.key"), desk.read("tokyo/site.key"));
    assert_ne!(desk.read("app.password"), desk.read("admin.password"));
    assert_ne!(
        desk.read("paris/secrets"),
        Desk::with("paris").read("paris/secrets")
    );
}

#[test]
fn local_sites_get_consecutive_ports_and_run_from_their_directories() {
    let desk = Desk(temp_dir());
    let mut command = quipu_command("init --local paris tokyo --dir");
    let text = printed(&command.arg("my #1").current_dir(&desk.0).run());
    assert!(
        text.contains("quipu serve 'my #1/tokyo/quipu.conf' &")
            && text.contains("needs three sites"),
        "{text}"
    );

    fs::rename(desk.0.path().join("my #1"), desk.path("")).unwrap();
    assert!(
        desk.read("tokyo/quipu.conf")
            .contains("/my #1/tokyo/data\"\n")
    );
    let oslo = &desk.init("oslo")["sites"][2];
    assert_eq!(
        [&oslo["address"], &oslo["metrics"]],
        ["127.0.0.1:7003", "127.0.0.1:17003"]
    );
    desk.expect_lines("oslo/quipu.conf", &["bind 127.0.0.1"]);
}

#[test]
fn a_further_site_keeps_all_secrets_and_edits_and_inherits_them() {
    let desk = Desk::with("paris tokyo oslo");
    assert_eq!(desk.changes("paris tokyo oslo"), "");
    desk.edit(
        "oslo/quipu.conf",
        "maxmemory 2gb",
        "maxmemory = 8gb  # measured",
    );
    desk.edit(
        "oslo/quipu.conf",
        "tokyo:6379 oslo:6379",
        "\npeer tokyo:6379 # Japan\npeer oslo:6379 rome:1 # all",
    );
    desk.edit(
        "oslo/users.acl",
        "user default off\n",
        "user default off\nuser ada off\n",
    );
    desk.edit("oslo/secrets", "\n", "\nthe-next-secret\n");
    desk.edit(
        "prometheus.yml",
        "\"oslo:9100\"]",
        "'oslo:9100', 'mine:1']  # [ours]",
    );

    assert_eq!(
        desk.changes("lima"),
        "oslo/quipu.conf paris/quipu.conf prometheus.yml tokyo/quipu.conf"
    );
    let edits = [
        "maxmemory = 8gb  # measured",
        "# Japan",
        "peer paris:6379 tokyo:6379 oslo:6379 rome:1 lima:6379 # all",
    ];
    desk.expect_lines("oslo/quipu.conf", &edits);
    desk.expect_lines("lima/quipu.conf", &edits);
    desk.expect_lines("lima/quipu.conf", &["site lima", "announce lima:6379"]);
    for name in ["users.acl", "secrets", "ca.crt"] {
        assert_eq!(
            desk.read(&format!("lima/{name}")),
            desk.read(&format!("oslo/{name}"))
        );
    }
    let targets =
        r#"- targets: ["paris:9100", "tokyo:9100", "oslo:9100", "mine:1", "lima:9100"]  # [ours]"#;
    desk.expect_lines("prometheus.yml", &[targets]);

    let notes = desk.init("cairo")["notes"].to_string();
    assert!(
        notes.contains("differ in `maxmemory`") && notes.contains("differ in `secrets`"),
        "{notes}"
    );

    desk.init("--remove lima --remove cairo --set maxmemory=1gb --set maxmemory-policy=");
    desk.expect_lines(
        "paris/quipu.conf",
        &["peer paris:6379 tokyo:6379 oslo:6379", "maxmemory 1gb"],
    );
    desk.expect_lines("oslo/quipu.conf", &["maxmemory 1gb  # measured"]);
    assert!(
        !desk.read("oslo/quipu.conf").contains("policy")
            && !desk.read("prometheus.yml").contains("lima")
    );
    assert!(desk.path("lima.removed/site.key").exists());
    assert_eq!(desk.init("")["sites"].as_array().unwrap().len(), 3);
}

#[test]
fn a_renewal_changes_only_certificates_and_keeps_their_modes() {
    let desk = Desk::with("paris tokyo --days 1");
    let expiry = || {
        desk.init("")["sites"][0]["certificate_expires"]
            .as_str()
            .unwrap()
            .to_owned()
    };
    let before = expiry();
    fs::set_permissions(
        desk.path("paris/site.crt"),
        fs::Permissions::from_mode(0o640),
    )
    .unwrap();

    assert_eq!(desk.changes("--renew tokyo"), "tokyo/site.crt");
    assert_eq!(desk.changes("--renew"), "paris/site.crt tokyo/site.crt");
    assert_eq!(
        desk.changes("--renew-ca"),
        "ca.crt paris/ca.crt tokyo/ca.crt"
    );
    assert!(expiry() > before && mode(&desk.path("paris/site.crt")) == 0o640);

    fs::remove_file(desk.path("tokyo/site.key")).unwrap();
    assert_eq!(desk.changes(""), "tokyo/site.crt");
    assert!(
        desk.init("--renew --days 4000")["notes"]
            .to_string()
            .contains("--renew-ca")
    );
}

#[test]
fn an_interrupted_run_is_completed_with_the_same_secrets() {
    let desk = Desk::with("paris tokyo oslo");
    let before = files(&desk.path(""));
    for name in [
        "paris/quipu.conf",
        "tokyo/quipu.conf",
        "oslo/quipu.conf",
        "oslo/secrets",
    ] {
        fs::remove_file(desk.path(name)).unwrap();
    }
    assert_eq!(desk.init("paris tokyo oslo")["updated"], json!([]));
    assert_eq!(files(&desk.path("")), before);
}

#[test]
fn mistakes_in_a_first_command_write_nothing() {
    let desk = Desk(temp_dir());
    for (arguments, message) in [
        ("", "quipu init paris tokyo oslo"),
        ("--renew", "--dir"),
        ("paris,tokyo,oslo", "with spaces"),
        ("rediss://paris:6379", "not a URL"),
        ("paris Paris", "two servers"),
        ("db.paris.example db.tokyo.example", "NAME=HOST"),
        ("../paris=paris", "cannot name a directory"),
        ("ca.key=paris", "ca.key"),
        ("paris=0.0.0.0", "others can connect to"),
        ("paris=192.0.2.300", "neither a host name"),
        ("paris:70000", "not a port"),
        ("a=host b=host", "both listen on host:6379"),
        (
            "--local a b --metrics-port 7002",
            "both listen on 127.0.0.1:7002",
        ),
        ("a b:6380 --metrics-port 65535", "--metrics-port"),
        ("paris tokyo=127.0.0.1", "paris cannot reach tokyo"),
        ("paris --set maxmemroy=1gb", "no setting `maxmemroy`"),
        ("paris --set consistency=fast", "`consistency`"),
        ("paris --set data=here", "differs between sites"),
        ("paris tokyo --set cores=2", "--nats"),
    ] {
        desk.refuses(arguments, message);
    }
}

#[test]
fn mistakes_with_an_existing_cluster_change_nothing() {
    let desk = Desk::with("paris tokyo");
    desk.refuses("--renew pariss", "only paris, tokyo");
    desk.refuses("paris=192.0.2.1", "--remove paris");
    desk.refuses("--remove paris --remove tokyo", "last site");
    desk.refuses("lima --nats nats", "only to a new cluster");
    desk.refuses("lima --dir cluster/ca.crt", "in the way");
    let inside = quipu_command("init lima").current_dir(desk.path("")).run();
    assert!(printed(&inside).contains("--dir ."));

    let lock = fs::File::open(desk.path("")).unwrap();
    lock.lock().unwrap();
    desk.refuses("lima", "another `quipu init`");
    lock.unlock().unwrap();

    let other = Desk::with("tokyo");
    fs::copy(other.path("tokyo/site.crt"), desk.path("tokyo/site.crt")).unwrap();
    desk.refuses("--renew", "its own CA");
    fs::copy(other.path("ca.key"), desk.path("ca.key")).unwrap();
    desk.refuses("lima", "for the key in `ca.key`");
    fs::remove_file(desk.path("ca.key")).unwrap();
    desk.refuses("lima", "ca.key` is missing");

    // New secrets would not fit the sites that run elsewhere.
    fs::remove_dir_all(other.path("tokyo")).unwrap();
    other.refuses("lima", "copy a site's directory back");
}

#[test]
#[ignore = "needs openssl"]
fn certificates_pass_strict_verification_with_all_their_names() {
    let desk = Desk::with("paris=192.0.2.1 tokyo.example.com --alt-name quipu.example.com");
    desk.init("oslo --alt-name only.example.com");
    desk.init("--renew");
    desk.init("lima");

    for (site, name, is_valid) in [
        ("paris", "ip 192.0.2.1", true),
        ("paris", "hostname paris", true),
        ("tokyo", "hostname tokyo.example.com", true),
        ("oslo", "hostname only.example.com", true),
        ("lima", "hostname quipu.example.com", true),
        ("lima", "hostname only.example.com", false),
        ("lima", "hostname paris", false),
    ] {
        for purpose in ["sslserver", "sslclient"] {
            let line = format!(
                "verify -x509_strict -CAfile ca.crt -purpose {purpose} -verify_{name} {site}/site.crt"
            );
            assert_eq!(desk.openssl(&line), is_valid, "{line}");
        }
    }
}

#[test]
#[ignore = "needs openssl"]
fn an_operators_own_authority_signs_and_can_gain_a_key_usage() {
    for key in ["rsa:2048", "ec -pkeyopt ec_paramgen_curve:P-256"] {
        let desk = Desk(temp_dir());
        fs::create_dir(desk.path("")).unwrap();
        assert!(desk.openssl(&format!(
            "req -x509 -newkey {key} -nodes -days 999 -subj /CN=ca -keyout ca.key -out ca.crt"
        )));
        assert!(desk.init("paris")["notes"].to_string().contains("Python"));

        let verify = "verify -x509_strict -CAfile paris/ca.crt paris/site.crt";
        assert!(!desk.openssl(verify));
        desk.init("--renew-ca");
        assert!(desk.openssl(verify));
    }
}

#[test]
fn certificates_of_an_authority_without_its_key_are_kept() {
    let (desk, authority) = (Desk(temp_dir()), Desk::with("paris"));
    fs::create_dir_all(desk.path("paris")).unwrap();
    for name in ["ca.crt", "paris/site.crt", "paris/site.key"] {
        fs::copy(authority.path(name), desk.path(name)).unwrap();
    }
    desk.refuses("paris tokyo", "from your own CA");
    assert_eq!(desk.changes("paris"), "");
    assert_eq!(desk.read("paris/ca.crt"), authority.read("ca.crt"));
}

#[test]
fn passwords_and_settings_are_the_same_however_they_are_saved() {
    let desk = Desk::with("paris");
    let clean = format!("# Größe\n{}", desk.read("paris/quipu.conf"));
    let password = desk.read("app.password") + "\n";
    let users = desk.read("paris/users.acl");

    let edited = clean.replace("maxmemory 2gb", "maxmemory 1gb");
    let [.., latin_1] = as_saved(&edited);
    for (settings, password) in as_saved(&clean).iter().zip(as_saved(&password)) {
        fs::write(desk.path("paris/quipu.conf"), settings).unwrap();
        fs::write(desk.path("app.password"), password).unwrap();

        desk.init("--user app --set maxmemory=1gb");
        assert_eq!(desk.read("paris/users.acl"), users);
        match String::from_utf8(fs::read(desk.path("paris/quipu.conf")).unwrap()) {
            Ok(text) => assert_eq!(text.replace('\r', ""), edited),
            Err(error) => assert_eq!(error.as_bytes(), latin_1),
        }
    }
    assert_eq!(fs::read(desk.path("paris/quipu.conf")).unwrap(), latin_1);

    fs::write(desk.path("app.password"), b"Gr\xf6\xdfe").unwrap();
    desk.refuses("--user app", "save it as UTF-8");
    for content in ["# note\nsesame\n", "sesame \n"] {
        fs::write(desk.path("app.password"), content).unwrap();
        desk.refuses("--user app", "must have only the password");
    }
    fs::write(desk.path("paris/quipu.conf"), "port 0\n~~~\n").unwrap();
    desk.refuses("tokyo", "line 2: expected a name");
}

#[test]
fn each_flag_is_applied_to_existing_sites_or_refused() {
    let desk = Desk::with("paris tokyo oslo:6380 --nats nats");
    let steps = |arguments: &str| desk.init(arguments)["next"].to_string();

    assert!(steps("paris oslo --metrics-port 9200").contains("restart one site"));
    for (site, port) in [("paris", 9200), ("tokyo", 9100), ("oslo", 9201)] {
        let line = format!("metrics 0.0.0.0:{port}");
        desk.expect_lines(&format!("{site}/quipu.conf"), &[&line]);
        assert!(
            desk.read("prometheus.yml")
                .contains(&format!("{site}:{port}"))
        );
    }
    assert_eq!(desk.changes("paris oslo --metrics-port 9200"), "");

    assert_eq!(desk.changes("tokyo --days 20"), "tokyo/site.crt");
    assert_eq!(desk.changes("--days 365"), "tokyo/site.crt");
    desk.refuses("--local paris", "only to new sites");
    desk.refuses("paris --nats nats:4223", "nats:4223");
    assert_eq!(desk.changes("paris --nats nats"), "");

    desk.init("lima --set bind=192.0.2.1");
    desk.expect_lines("lima/quipu.conf", &["bind 192.0.2.1"]);
    desk.edit("lima/quipu.conf", "site.crt", "own.crt");
    desk.refuses("lima --alt-name other", "--alt-name has no effect");

    fs::write(desk.path("nats.password"), "new").unwrap();
    assert!(desk.init("")["notes"].to_string().contains("nats.password"));
}

#[test]
fn a_removed_peer_needs_a_restart_and_an_added_one_does_not() {
    let desk = Desk::with("paris tokyo");
    let steps = |arguments: &str| desk.init(arguments)["next"].to_string();
    assert!(steps("olso").contains("needs no restart"));

    let replacement = steps("oslo --remove olso");
    assert!(replacement.contains("restart one site") && !replacement.contains("no restart"));
}

#[test]
fn a_changed_password_is_added_until_the_earlier_one_is_retired() {
    const SHA256_OF_NEW: &str = "#11507a0e2f5e69d5dfa40a62a1bd7b6ee57e6bcd85c67c9b8431b36fff21c437";
    const BOTH: &str = "paris/users.acl tokyo/users.acl";
    let desk = Desk::with("paris tokyo");
    let hashes = || desk.read("tokyo/users.acl").matches('#').count();

    fs::write(desk.path("app.password"), "new\n").unwrap();
    assert_eq!(desk.changes(""), BOTH);
    assert!(desk.read("tokyo/users.acl").contains(SHA256_OF_NEW) && hashes() == 4);
    let notes = desk.init("")["notes"].to_string();
    assert!(notes.contains("--retire-password app"), "{notes}");
    assert_eq!(desk.changes("--retire-password app"), BOTH);
    assert!(desk.read("tokyo/users.acl").contains(SHA256_OF_NEW) && hashes() == 3);

    // A password that was revoked in the users' files comes back only on request.
    let password = fs::File::open(desk.path("app.password")).unwrap();
    password.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    desk.edit("tokyo/users.acl", SHA256_OF_NEW, ">other");
    assert_eq!(desk.changes(""), "");
    assert!(desk.init("")["notes"].to_string().contains("app.password"));
    assert_eq!(desk.changes("--user app"), "tokyo/users.acl");

    fs::remove_file(desk.path("admin.password")).unwrap();
    assert_eq!(desk.init("")["created"], json!([]));
    desk.refuses("--retire-password admin", "is missing");
}

#[test]
fn a_new_user_gets_its_rules_or_those_of_app() {
    let desk = Desk::with("paris tokyo --user shop");
    let line = |user: &str| {
        let text = desk.read("tokyo/users.acl");
        let line = text.lines().find(|it| it.split(' ').nth(1) == Some(user));
        line.unwrap()
            .splitn(5, ' ')
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let first = line("shop");
    assert!(first[4] == line("app")[4] && first[3] != line("app")[3]);

    desk.init("--user shop=+get");
    assert!(line("shop")[..4] == first[..4] && line("shop")[4] == "+get");
    assert_eq!(desk.changes("--user shop"), "");
    for (arguments, message) in [
        ("--user ../a", "only letters"),
        ("--user default", "neither default"),
        ("--user a=+nothing", "+nothing"),
        ("--user a=nopass", "only permissions"),
    ] {
        desk.refuses(arguments, message);
    }
}

#[test]
fn an_authority_is_retired_only_after_all_certificates_have_left_it() {
    let desk = Desk::with("paris tokyo --nats nats");
    let (old, old_key) = (desk.read("ca.crt"), desk.read("ca.key"));
    assert_eq!(desk.changes("--retire-ca"), "");
    assert_eq!(
        desk.changes("--replace-ca"),
        "ca.crt ca.key nats/ca.crt paris/ca.crt tokyo/ca.crt"
    );
    let mut all = files(&desk.path("")).into_values();
    assert!(all.any(|content| content == old_key.as_bytes()));

    desk.refuses("--retire-ca", "still from the old CA");
    desk.init("--renew paris tokyo");
    desk.refuses("--retire-ca", "nats.crt` is still");
    desk.init("--renew");
    desk.init("--retire-ca");
    assert!(!desk.read("ca.crt").contains(old.trim()));
    assert_eq!(desk.read("nats/ca.crt"), desk.read("ca.crt"));
}

/// Creates `STEM.crt` and `STEM.key` of a CA.
fn create_authority(desk: &Desk, stem: &str, options: &str) {
    fs::create_dir_all(desk.path("")).unwrap();
    assert!(desk.openssl(&format!(
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-384 -nodes -days 999 -keyout {stem}.key -out {stem}.crt \
         -addext keyUsage=critical,keyCertSign,cRLSign {options}"
    )));
}

#[test]
#[ignore = "needs openssl"]
fn an_authority_can_have_any_name() {
    for name in ["/DC=com/DC=acme/CN=ca", "/OU=a/OU=b", "/O=a+OU=b/CN=ca"] {
        let desk = Desk(temp_dir());
        create_authority(&desk, "ca", &format!("-subj {name}"));
        for arguments in ["paris", "--renew-ca", "--renew"] {
            desk.init(arguments);
            let verify = "verify -x509_strict -check_ss_sig -CAfile paris/ca.crt paris/site.crt";
            assert!(desk.openssl(verify), "{name}: {arguments}");
        }

        assert!(desk.openssl("x509 -in paris/site.crt -text -out text"));
        assert!(desk.read("text").contains("NIST CURVE: P-256"));
    }
}

#[test]
#[ignore = "needs openssl"]
fn certificates_of_an_intermediate_authority_verify_with_the_root_alone() {
    let desk = Desk::with("paris.acme.example");
    let own = desk.read("ca.crt");
    create_authority(&desk, "root", "-subj /CN=root");
    create_authority(
        &desk,
        "policy",
        "-subj /CN=policy -CA root.crt -CAkey root.key",
    );
    create_authority(
        &desk,
        "ca",
        "-subj /DC=example/DC=acme/CN=issuing -CA policy.crt -CAkey policy.key -addext \
         nameConstraints=critical,permitted;DNS:acme.example,permitted;IP:192.0.2.0/255.255.255.0",
    );

    // The cluster moves from its own CA to the company's, whose certificates can have any order.
    let company = ["policy.crt", "ca.crt"]
        .map(|name| desk.read(name))
        .concat();
    fs::write(desk.path("ca.crt"), company.clone() + &own).unwrap();
    assert_eq!(desk.changes(""), "paris/ca.crt");
    let notes = desk.init("--renew")["notes"].to_string();
    assert!(notes.contains("without its root"), "{notes}");
    desk.init("--retire-ca");
    assert_eq!(desk.read("ca.crt"), company);

    desk.init("tokyo=192.0.2.1");
    for (site, name) in [
        ("paris", "hostname paris.acme.example"),
        ("tokyo", "ip 192.0.2.1"),
    ] {
        assert!(desk.openssl(&format!(
            "verify -x509_strict -CAfile root.crt -verify_{name} -untrusted {site}/site.crt {site}/site.crt"
        )));
    }
    for host in ["oslo", "oslo.notacme.example", "oslo=192.0.3.1"] {
        desk.refuses(host, "name constraints");
    }
    desk.refuses("--renew-ca", "intermediate");
}

#[test]
fn only_the_flag_names_prefixes_that_merge() {
    let desk = Desk::with("paris tokyo");
    let text = desk.read("paris/quipu.conf");
    assert!(!text.contains("merge") && !text.contains("consistency"));

    for prefixes in ["likes: cart:", "views:"] {
        desk.init(&format!("--merge {prefixes}"));
        desk.expect_lines("tokyo/quipu.conf", &[&format!("merge {prefixes}")]);
    }
    assert!(!desk.read("tokyo/quipu.conf").contains("likes:"));
    desk.refuses("--merge likes:=local", "--merge");
}

#[test]
fn a_missing_password_file_is_named() {
    let desk = Desk::with("paris tokyo oslo");
    fs::remove_file(desk.path("doctor.password")).unwrap();

    let message = "`cluster/doctor.password` is missing";
    assert!(desk.init("--renew")["notes"].to_string().contains(message));
    desk.refuses("--retire-password doctor", message);
}

#[test]
fn prometheus_gets_the_login_that_the_sites_need() {
    let login = "basic_auth: { username: doctor, password_file: doctor.password }";
    Desk::with("paris").expect_lines("prometheus.yml", &["scheme: https", login]);

    let desk = Desk::with("paris --set metrics-login=no");
    assert!(!desk.read("prometheus.yml").contains("basic_auth"));
    let notes = desk.init("--set metrics-login=yes")["notes"].to_string();
    assert!(notes.contains("has no login for the metrics"), "{notes}");
}
