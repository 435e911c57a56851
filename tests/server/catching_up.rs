//! A server that returns to a shared log which was trimmed meanwhile.

use quipu_testkit::{Proxy, Site, wait_for};

use crate::nats::Nats;
use crate::shared_log::until_all;

const PAGES: usize = 1000;
const PAGE_SIZE: usize = 10_000;

fn write_pages(site: &Site) {
    let value = "x".repeat(PAGE_SIZE);
    let mut client = site.client();
    for page in 0..PAGES {
        client.until(&format!("SET page{page} {value} EX 100000"), |reply| {
            reply == "+OK"
        });
    }
}

#[test]
#[ignore = "needs nats-server"]
fn a_server_with_memory_for_one_copy_resumes_its_download_and_evicts_nothing() {
    let nats = Nats::start();
    let proxy = Proxy::start();
    proxy.set_target(nats.port);
    let options = |port| {
        let limits = "--maxmemory 19mb --maxmemory-policy volatile-lru";
        format!("{} {limits}", Nats::option_at(port))
    };

    let paris = Site::start("paris", &options(nats.port));
    write_pages(&paris);
    nats.limit("shop-0", 32 << 20);
    let mut tokyo = Site::start("tokyo", &options(proxy.port));
    until_all(&[&tokyo], "DBSIZE", &format!(":{PAGES}"));
    tokyo.stop();
    (0..4).for_each(|_| write_pages(&paris));
    paris.client().expect(&[("SET page0 last", "+OK")]);

    // No connection carries the whole snapshot.
    proxy.shape(0, Some(8_000_000));
    let mut last_cut = proxy.traffic();
    tokyo.restart();
    wait_for("the snapshot", || {
        if proxy.traffic() > last_cut + 6_000_000 {
            proxy.cut();
            proxy.heal();
            last_cut = proxy.traffic();
        }
        (tokyo.client().call("STRLEN page0") == ":4").then_some(())
    });

    for site in [&paris, &tokyo] {
        assert_eq!(site.client().call("DBSIZE"), format!(":{PAGES}"));
        assert_eq!(site.info("evicted_keys"), 0);
    }
}
