//! A server that returns to a shared log which was trimmed meanwhile.

use quipu_testkit::{Proxy, Site, TIMEOUT, try_wait_for};

use crate::nats::Nats;
use crate::shared_log::until_all;

const PAGES: usize = 200;
const PAGE_SIZE: usize = 50_000;

fn write_pages(site: &Site) {
    let value = "x".repeat(PAGE_SIZE);
    let mut client = site.client();
    for page in 0..PAGES {
        client.send(
            format!("*3\r\n$3\r\nSET\r\n$3\r\n{page:03}\r\n${PAGE_SIZE}\r\n{value}\r\n").as_bytes(),
        );
        assert_eq!(client.reply(), "+OK");
    }
}

#[test]
#[ignore = "needs nats-server"]
fn a_server_with_memory_for_one_copy_resumes_its_download_and_evicts_nothing() {
    let nats = Nats::start();
    let proxy = Proxy::start();
    proxy.set_target(nats.port);
    let options = |port| {
        let limits = "--maxmemory 19mb --maxmemory-policy allkeys-lru";
        format!("{} {limits}", Nats::option_at(port))
    };

    let paris = Site::start("paris", &options(nats.port));
    until_all(&[&paris], "DBSIZE", ":0");
    write_pages(&paris);
    nats.limit("shop-0", 32 << 20);
    let mut tokyo = Site::start("tokyo", &options(proxy.port));
    until_all(&[&tokyo], "DBSIZE", &format!(":{PAGES}"));
    tokyo.stop();
    (0..4).for_each(|_| write_pages(&paris));
    paris.client().expect(&[("SET 000 last", "+OK")]);

    // No connection carries the whole snapshot.
    proxy.shape(0, Some(8_000_000));
    let mut last_cut = proxy.traffic();
    tokyo.restart();
    try_wait_for("the snapshot", 4 * TIMEOUT, || {
        if proxy.traffic() > last_cut + 6_000_000 {
            proxy.cut();
            proxy.heal();
            last_cut = proxy.traffic();
        }
        (tokyo.client().call("STRLEN 000") == ":4").then_some(())
    })
    .unwrap();

    for site in [&paris, &tokyo] {
        assert_eq!(site.info("evicted_keys"), 0, "{} has evicted", site.name);
    }
    for site in [&paris, &tokyo] {
        let size = site.client().call("DBSIZE");
        assert_eq!(size, format!(":{PAGES}"), "at {}", site.name);
    }
}
