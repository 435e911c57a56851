//! Rewrites flags that `redis-server` accepts and clap does not, before clap parses them.
//!
//! Redis turns its command line into lines of a configuration file, so Compose files and Helm charts have
//! arguments such as `"--appendonly yes"`, and values that begin with a hyphen, as in `--bind * -::*`.

use std::ffi::OsString;

use quipu_server::settings::directives::{canonical, translate};
use quipu_server::settings::is_credential;
use quipu_server::split_args;

/// Returns a command line with the flags of `serve` in clap's spelling. Other subcommands stay unchanged.
pub(crate) fn respell(arguments: Vec<OsString>) -> Vec<OsString> {
    if arguments
        .get(1)
        .is_none_or(|subcommand| subcommand != "serve")
    {
        return arguments;
    }

    let mut respelled = Vec::new();
    let mut rest = arguments.into_iter().peekable();
    while let Some(argument) = rest.next() {
        if argument == "--" {
            respelled.push(argument);
            break;
        }
        let Some((name, mut values)) = argument.to_str().and_then(split_flag) else {
            respelled.push(argument);
            continue;
        };

        let is_value = |next: &OsString| {
            next.to_str()
                .is_some_and(|next| !next.starts_with("--") && next != "-h")
        };
        while let Some(value) = rest.next_if(is_value) {
            values.extend(value.into_string());
        }
        respelled.extend(to_clap_args(&name, values).into_iter().map(OsString::from));
    }
    respelled.extend(rest);
    respelled
}

/// Splits an argument such as `--save 60 1` into a lowercase name and values. Returns `None` for `--name=value`, and
/// for an argument that does not begin with `--`.
fn split_flag(argument: &str) -> Option<(String, Vec<String>)> {
    let flag = argument.strip_prefix("--")?;
    let (name, rest) = flag.split_once(char::is_whitespace).unwrap_or((flag, ""));
    let as_text = |args: Vec<Vec<u8>>| {
        args.into_iter()
            .map(|arg| String::from_utf8(arg).ok())
            .collect()
    };
    let values = split_args(rest.as_bytes())
        .and_then(as_text)
        .unwrap_or_else(|| vec![rest.to_owned()]);
    (!name.contains('=')).then(|| (name.to_ascii_lowercase(), values))
}

/// Returns the arguments for one flag, and translates a value that Redis spells differently. Credentials, and the
/// joined values of `bind` and `user`, follow a `=`, after which clap accepts a leading hyphen.
fn to_clap_args(name: &str, mut values: Vec<String>) -> Vec<String> {
    let flag = match (canonical(name), &values[..]) {
        (_, []) => format!("--{name}"),
        ("bind" | "user", _) => format!("--{name}={}", std::mem::take(&mut values).join(" ")),
        (directive, _) if is_credential(directive) => {
            format!("--{name}={}", values.remove(0))
        }
        (directive, [first, ..]) => {
            values[0] = translate(directive, first).unwrap_or_else(|| first.clone());
            format!("--{name}")
        }
    };
    values.insert(0, flag);
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    fn respelled(line: &str) -> String {
        let arguments = respell(
            format!("quipu|{line}")
                .split('|')
                .map(OsString::from)
                .collect(),
        );
        arguments[1..].join("|".as_ref()).into_string().unwrap()
    }

    #[test]
    fn the_spellings_of_redis_become_those_of_clap() {
        for (line, wanted) in [
            (
                "serve|--appendonly yes|--save 60 1|--save \"\"",
                "serve|--appendonly|yes|--save|60|1|--save|",
            ),
            (
                "serve|--MaxMemory|1GB|--appendfsync|Always",
                "serve|--maxmemory|1GB|--appendfsync|always",
            ),
            (
                "serve|--bind|*|-::*|--user|ann|-@all",
                "serve|--bind=* -::*|--user=ann -@all",
            ),
            (
                "serve|--requirepass|-a b|a.conf",
                "serve|--requirepass=-a b|a.conf",
            ),
            (
                "serve|--requirepass 'a b'|--secret it's",
                "serve|--requirepass=a b|--secret=it's",
            ),
        ] {
            assert_eq!(respelled(line), wanted);
        }
    }

    #[test]
    fn other_command_lines_stay_unchanged() {
        for line in [
            "serve|--port|1|My File.conf",
            "serve|--data=A B|--witness|-h",
            "serve|--requirepass|--port|1",
            "serve|--site||--|--A b",
            "test|--Bin a",
        ] {
            assert_eq!(respelled(line), line);
        }
    }
}
