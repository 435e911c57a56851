//! The files that all sites share: the secret, the users with their passwords, and the CA's certificate.

use ring::digest::{SHA256, digest};
use ring::rand::{SystemRandom, generate};

use super::directory::Directory;
use super::site::Site;
use super::{InitError, prometheus};

const USERS: &str = include_str!("templates/users.acl");

/// The text in [`USERS`] that precedes a user's name, in place of the hash of its password.
const PLACEHOLDER: &str = "SHA256_OF_";

/// Gives each site the shared files that it lacks. Only a new cluster gets a new secret and new passwords.
pub(super) fn provide(files: &mut Directory, sites: &[Site]) -> Result<(), InitError> {
    // A cluster whose sites were all moved away still has its file for Prometheus.
    let is_new_cluster =
        sites.iter().all(|site| site.is_new) && files.read(prometheus::CONFIG)?.is_none();

    for name in ["secrets", "users.acl", "ca.crt"] {
        let mut copies = Vec::new();
        let mut lacking = Vec::new();
        for site in sites.iter().filter(|site| site.uses(name)) {
            match files.read(&site.file(name))? {
                Some(text) => copies.push((site, text)),
                None => lacking.push(site),
            }
        }
        if lacking.is_empty() {
            continue;
        }

        let text = match (copies.first(), name) {
            (Some((model, text)), _) => {
                if copies.iter().any(|(_, other)| other != text) {
                    let model = &model.member.name;
                    files.note(format!(
                        "the sites differ in `{name}`: the new copies are from {model}"
                    ));
                }
                Some(text.clone())
            }
            (None, "ca.crt") => files.read(name)?,
            (None, "secrets") if is_new_cluster => Some(random_hex()? + "\n"),
            (None, _) if is_new_cluster => Some(users(files)?),
            (None, _) => None,
        };
        match text {
            Some(text) => {
                for site in lacking {
                    files.create(&site.file(name), || Ok(text.clone()))?;
                }
            }
            None if lacking.iter().any(|site| site.is_new) => {
                return Err(InitError::LostFile(files.path(""), name));
            }
            None => {}
        }
    }
    Ok(())
}

/// Returns the ACL file, and creates the passwords that the operator has not chosen.
fn users(files: &mut Directory) -> Result<String, InitError> {
    let mut text = USERS.to_owned();
    let rests = USERS.split(PLACEHOLDER).skip(1);
    for user in rests.filter_map(|rest| rest.split_whitespace().next()) {
        let name = format!("{user}.password");
        let password = files.create(&name, random_hex)?;
        let hash = password_hash(files, &name, &password)?;
        text = text.replace(&format!("{PLACEHOLDER}{user}"), &hash);
    }
    Ok(text)
}

/// Returns the hash of the password in the `text` of the file `name`.
pub(super) fn password_hash(
    files: &Directory,
    name: &str,
    text: &str,
) -> Result<String, InitError> {
    let password = password(files, name, text)?;
    Ok(hex::encode(digest(&SHA256, password.as_bytes())))
}

/// Returns the password in the `text` of the file `name`.
pub(super) fn password<'a>(
    files: &Directory,
    name: &str,
    text: &'a str,
) -> Result<&'a str, InitError> {
    // An editor adds a line break, which `$(cat FILE)` drops.
    let password = text.trim_end_matches(['\r', '\n']);
    if password.is_empty() {
        return Err(InitError::NoPassword(files.path(name)));
    }
    if password.contains('\n') || password.trim() != password {
        return Err(InitError::NotOnlyPassword(files.path(name)));
    }
    if password.contains(char::REPLACEMENT_CHARACTER) {
        return Err(InitError::PasswordEncoding(files.path(name)));
    }
    Ok(password)
}

pub(super) fn random_bytes<const N: usize>() -> Result<[u8; N], InitError> {
    let random = generate(&SystemRandom::new()).map_err(|_| InitError::Random)?;
    Ok(random.expose())
}

/// Returns 256 random bits.
pub(super) fn random_hex() -> Result<String, InitError> {
    Ok(hex::encode(random_bytes::<32>()?))
}
