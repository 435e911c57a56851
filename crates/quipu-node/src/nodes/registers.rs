//! `lin-kv` and `stale-kv`: registers by key. Each request of a client becomes one RPC to a store.
//!
//! In the linearizable store, the registers are linearizable too. In the sequentially consistent one, a read may show an
//! old value, and a write of a value that is already in an old state has no effect.
//!
//! A network that delivers an RPC twice breaks both, because the second copy of a write may undo a later one.

use super::per_request::{Call, PerRequest};
use super::settings::Settings;
use crate::{Node, Reply, Request, Service};

/// Creates a node that keeps registers in `service`.
pub fn registers(settings: &Settings, service: Service) -> impl Node + use<> {
    let settings = settings.clone();
    PerRequest::new(move |call: Call, request| {
        let kv = settings.client(service, &call);
        async move {
            match request {
                Request::Kv(request) => kv.ask(request).await.map_or_else(Reply::from, Reply::Kv),
                other => Reply::not_served(&other),
            }
        }
    })
}
