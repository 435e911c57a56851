//! The headings and examples of `quipu serve --help`. Headings appear in the order of their first flags.

pub(super) const NETWORK: &str = "Network";
pub(super) const REPLICATION: &str = "Replication";
pub(super) const FAILOVER: &str = "Automatic failover";
pub(super) const SHARDING: &str = "Sharding";
pub(super) const STORAGE: &str = "Storage";
pub(super) const LIMITS: &str = "Limits";
pub(super) const SECURITY: &str = "Security and TLS";
pub(super) const LOGGING: &str = "Logging";
pub(super) const SERVICE: &str = "Running as a service";
pub(super) const RESTORING: &str = "Starting from a backup or a copied data directory";

pub(super) const EXAMPLES: &str = "\
Examples:
  quipu serve
  quipu serve /etc/redis/redis.conf --dir /var/lib/quipu
  quipu serve --site paris --failover
  quipu serve --site tokyo --port 7002 --data ./tokyo --peer 127.0.0.1:6379
  quipu serve --site rome --port 7003 --data ./rome --peer 127.0.0.1:6379 --witness
  quipu serve --site oslo --shared-log nats://127.0.0.1:4222
  quipu serve --data ./backup --port 7009 --alone
  quipu serve --bind 0.0.0.0 --requirepass PASSWORD --secret SECRET --fsync always
  quipu serve --cores 4 --port 7000
  quipu serve --port 0 --tls-port 6379 --tls-cert-file cert.pem --tls-key-file key.pem

Flags that show an environment variable can also be set by that variable, or in the --config file.
Redis's directives are also flags, such as --dir, --appendonly yes and --save 60 1.
Ctrl-C and SIGTERM stop the server cleanly.";
