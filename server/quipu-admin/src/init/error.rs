//! The failures of `quipu init`.

use std::io;
use std::path::PathBuf;

/// The reason why the files of a cluster were not written.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the variants")]
pub enum InitError {
    #[error("separate the sites with spaces, as in `quipu init paris tokyo oslo`")]
    Comma,
    #[error("expected HOST or HOST:PORT, not a URL")]
    Url,
    #[error(
        "`{0}` cannot name a directory and a site: write NAME=HOST, where NAME has only letters, digits, `.`, `_` and `-`"
    )]
    Name(String),
    #[error("`{0}` is neither a host name nor an IP address that others can connect to")]
    Host(String),
    #[error("`{0}` is not a port from 1 to 65535")]
    Port(String),
    #[error("the end of `{0}` is not a port from 1 to 65535")]
    Address(String),
    #[error("expected NAME=VALUE on one line, such as maxmemory=8gb")]
    Assignment,
    #[error("there is no setting `{0}`; see `quipu serve --help`")]
    UnknownSetting(String),
    #[error("`{0}` differs between sites, so edit it in the quipu.conf of each")]
    SettingOfOneSite(&'static str),
    #[error("`{0}`: {1}")]
    Value(&'static str, String),
    #[error(
        "expected NAME or NAME=RULES, where NAME has only letters, digits, `.`, `_` and `-`, and is neither default nor nats"
    )]
    UserName,
    #[error(
        "expected only permissions after `=`, such as `~bill:* +@read`: the password is in NAME.password"
    )]
    LoginInRules,
    #[error("{0}")]
    Rules(String),

    #[error(
        "`{}` has no sites: create them, as in `quipu init paris tokyo oslo`, or name their directory with --dir",
        .0.display()
    )]
    NoCluster(PathBuf),
    #[error(
        "the current directory has the files of a cluster: pass `--dir .` to change it, or another --dir for a new one"
    )]
    InsideCluster,
    #[error("there is no site `{name}`, only {known}")]
    UnknownSite { name: String, known: String },
    #[error("two servers would have the name `{0}`: give each its own, as in NAME=HOST:PORT")]
    DuplicateName(String),
    #[error(
        "{name} has the address {address}: to move it, run `quipu init --remove {name}`, and add it again"
    )]
    OtherAddress { name: String, address: String },
    #[error(
        "{0} and {1} would both listen on {2}: choose other ports with NAME=HOST:PORT or --metrics-port"
    )]
    PortTaken(String, String, String),
    #[error("the ports of {0} would not lie between 1 and 65535: choose another --metrics-port")]
    PortRange(String),
    #[error(
        "{0} cannot reach {1} at a loopback address: give all sites addresses of their network, or use --local for all"
    )]
    Unreachable(String, String),
    #[error("the last site cannot be removed")]
    LastSite,
    #[error(
        "sharded sites use a shared log instead of `peer`: create them with --nats, or set `shared-log` and an empty `peer`"
    )]
    ShardsWithPeers,
    #[error("--nats applies only to a new cluster: for an existing one, use --set shared-log=URL")]
    NatsForExistingCluster,
    #[error(
        "no site has {0} in its shared log: to move a NATS server, edit its nats.conf, and use --set shared-log=URL"
    )]
    OtherNatsAddress(String),
    #[error(
        "--local applies only to new sites, and {0} runs on its own machine: leave out --local, or choose another --dir"
    )]
    NotLocal(String),
    #[error("{0} has no effect, because none of these sites uses its `site.crt`")]
    NoCertificates(&'static str),

    #[error(
        "no site uses a `users.acl` in its directory, so change the users where they are defined"
    )]
    NoUsersFile,
    #[error(
        "`{0}.password` is not in use, because a `users.acl` has no such user: add it with `quipu init --user {0}`"
    )]
    UnknownUser(String),
    #[error("there is no user app whose permissions {0} could get: write --user '{0}=RULES'")]
    NoRules(String),
    #[error(
        "`{}` is missing: put it back, or give the user a new password with `quipu init --user {}`",
        .0.display(), .1
    )]
    MissingPassword(PathBuf, String),
    #[error("`{}` has no password: write one into it, or delete it", .0.display())]
    NoPassword(PathBuf),
    #[error("`{}` must have only the password: remove its other lines, and the spaces around it", .0.display())]
    NotOnlyPassword(PathBuf),
    #[error("`{}` has an unknown encoding: save it as UTF-8", .0.display())]
    PasswordEncoding(PathBuf),
    #[error(
        "`{}` is not in use, because a newer `users.acl` has other passwords: add it with `quipu init --user {}`, or delete it",
        .0.display(), .1
    )]
    StalePassword(PathBuf, String),

    #[error(
        "no site in `{}` has the file `{}`, and a new one would not fit the cluster: copy a site's directory back there",
        .0.display(), .1
    )]
    LostFile(PathBuf, &'static str),
    #[error(
        "`{}` is missing, so `{}` cannot be signed: put it back, get that certificate and its key from your own CA, or begin a new CA with `quipu init --replace-ca`",
        .0.display(), .1.display()
    )]
    NoAuthority(PathBuf, PathBuf),
    #[error("`{}` is not from the CA in `ca.crt`: renew it at its own CA, or delete it to get a new one", .0.display())]
    ForeignCertificate(PathBuf),
    #[error("`{}` is an intermediate CA: get its new certificate from its issuer", .0.display())]
    ForeignAuthority(PathBuf),
    #[error(
        "`{}` is still from the old CA: run `quipu init --renew`, and copy the new certificates first",
        .0.display()
    )]
    AuthorityInUse(PathBuf),
    #[error(
        "the name constraints of the CA forbid `{0}`: use a name or an address that they permit"
    )]
    ForbiddenName(String),
    #[error("`{}` has expired: add --renew-ca", .0.display())]
    ExpiredAuthority(PathBuf),
    #[error("`{}` is not a CA's certificate for the key in `ca.key`", .0.display())]
    WrongAuthority(PathBuf),
    #[error("`{}` has no certificate in PEM format", .0.display())]
    Certificate(PathBuf),
    #[error(
        "`{0}` has no unencrypted PKCS #8 key of a supported kind: convert it with `openssl pkey -in {0}`"
    )]
    Key(String),
    #[error("cannot create a certificate: {0}")]
    Signing(#[from] rcgen::Error),
    #[error("the operating system provides no random numbers")]
    Random,

    #[error("another `quipu init` is using `{}`", .0.display())]
    Busy(PathBuf),
    #[error("`{}` is in the way: move or delete it", .0.display())]
    InTheWay(PathBuf),
    #[error("the path `{}` cannot be written into a settings file: choose another --dir", .0.display())]
    Path(PathBuf),
    #[error("`{}`: {}", .0.display(), .1)]
    File(PathBuf, #[source] io::Error),
}
