//! The shell commands that findings suggest.

use quipu_server::shell_quote;

use super::survey::Survey;

/// The address that commands use without `--server`.
const DEFAULT_SERVER: &str = "127.0.0.1:6379";

/// Returns the user who can repair what `user` has found. The user `doctor` of `deploy/users.acl` can change nothing.
fn repairing_user(user: &str) -> &str {
    if user == "doctor" { "admin" } else { user }
}

impl Survey {
    /// Returns the `quipu` command with these `arguments` for the server at `address`. It has a user and the TLS
    /// settings of the survey, but never a password.
    pub(super) fn command(&self, arguments: &str, address: &str) -> String {
        let access = self.access.as_ref();
        let server = if access.is_some_and(|access| access.server.uses_tls) {
            format!("rediss://{address}")
        } else {
            address.to_owned()
        };

        let mut flags = vec![("--server", (server != DEFAULT_SERVER).then_some(server))];
        if let Some(access) = access {
            let in_url = Some(&access.server.user).filter(|user| !user.is_empty());
            let user = in_url.or(access.user.as_ref());
            flags.push(("--user", user.map(|user| repairing_user(user).to_owned())));
            for (flag, file) in [
                ("--cacert", &access.cacert),
                ("--cert", &access.cert),
                ("--key", &access.key),
            ] {
                flags.push((flag, file.as_ref().map(|file| file.display().to_string())));
            }
        }

        let mut command = format!("quipu {arguments}");
        for (flag, value) in flags {
            if let Some(value) = value {
                command.extend([" ", flag, " ", &shell_quote(&value)]);
            }
        }
        command
    }
}
