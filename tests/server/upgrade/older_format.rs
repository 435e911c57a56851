//! The previous release can still write an older format, because a member has been absent since an earlier upgrade.

use quipu_server::OLDEST_WRITTEN;
use quipu_testkit::program;

use super::previous;
use crate::check_concurrently;
use crate::formats::stopped::Stopped;

/// The sites also hold writes of that format that they have not exchanged.
#[test]
#[ignore = "slow: starts many processes"]
fn sites_that_keep_an_older_format_for_an_absent_member_are_replaced_one_at_a_time() {
    check_concurrently(4..=10, |format| {
        let (previous, new) = (previous(), program());
        let mut cluster = Stopped::start("partitioned", format, [&new, &previous]);
        cluster.check();

        // The new release has switched, and the previous one follows it. So it can still be rolled back to.
        cluster
            .sites
            .iter()
            .for_each(|site| assert!(site.info("format") >= OLDEST_WRITTEN.into()));
        for (index, release) in [(0, &previous), (1, &new), (0, &new)] {
            cluster.restart(index, release);
            cluster.check();
        }
    });
}
