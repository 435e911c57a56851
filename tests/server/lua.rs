//! Compares scripts and numbers with Redis 7.4, the version that the server reports.
//!
//! `lua/programs.py` generates the programs. C leaves some of their conversions to the processor, and the server has
//! the results of x86-64.

use quipu_testkit::{Run, Site, root, temp_dir, tool_command};

use crate::redis::{Redis, compare_files};

#[test]
#[ignore = "needs redis-server-7.4"]
fn doubles_are_formatted_as_in_redis() {
    let redis = Redis::launch("redis-server-7.4", temp_dir(), &[]);
    compare_files(
        &redis,
        &Site::start("paris", ""),
        [root().join("tests/server/lua/numbers.txt")],
    );
}

#[test]
#[ignore = "needs python3 and redis-server-7.4"]
fn random_programs_get_the_replies_of_redis() {
    let redis = Redis::launch("redis-server-7.4", temp_dir(), &[]);
    let site = Site::start("paris", "");

    let mut compare = tool_command("python3");
    compare
        .arg("-B")
        .arg(root().join("tests/server/lua/compare.py"));
    let output = compare
        .args([site.port, redis.port].map(|port| port.to_string()))
        .run();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
    );
}
