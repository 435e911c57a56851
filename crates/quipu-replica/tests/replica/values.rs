//! Values whose type differs between two releases of a program.

use std::fmt::Debug;
use std::fs;

use quipu_crdt::{GCounter, MvRegisterState, NodeName, ReplicaId, lattice, wire};
use quipu_replica::{Error, Replica};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tempfile::tempdir;

use crate::{open, sync};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Item {
    Plain(Product),
    Tagged(Event),
    Flat {
        #[serde(flatten)]
        product: Product,
    },
    Renamed {
        #[serde(alias = "goods")]
        products: Vec<Product>,
        #[serde(default, skip_serializing)]
        removed: u32,
    },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Product {
    sku: String,
    #[serde(default)]
    added: u32,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
enum Event {
    Paid { id: u32 },
    Refunded { sku: String },
}

lattice! { struct Shop { items: MvRegisterState<Vec<Item>>, .. } }

// A release whose values can have any fields.
lattice! { struct Later { items: MvRegisterState<Value>, .. } }

lattice! { struct Earlier { visits: GCounter, .. } }

/// Returns the field for which [`Shop`] refuses these items, both from a peer and in its log.
fn refused_field(items: &Value) -> Option<String> {
    let root = tempdir().unwrap();
    let later = open::<Later>(&root, "later");
    later
        .update(|shop, me| shop.items.set(me, items.clone()))
        .unwrap();

    let shop = open::<Shop>(&root, "shop");
    let from_peer = later.sync_with("shop", |request| shop.answer(request));
    assert_eq!(
        from_peer.is_ok(),
        shop.read(|shop| shop != &Shop::default()).unwrap()
    );
    drop(later);

    let log = || fs::read(root.path().join("later/log")).unwrap();
    let before = log();
    match Replica::<Shop>::open(root.path().join("later"), "shop", "later") {
        Ok(_) => from_peer.map(|()| None).unwrap(),
        Err(Error::UnknownField(field)) => {
            assert!(from_peer.unwrap_err().to_string().contains(&field));
            assert_eq!(log(), before);
            Some(field)
        }
        Err(error) => panic!("{items}: {error}"),
    }
}

#[test]
fn an_unknown_field_is_refused_wherever_serde_would_drop_it() {
    let shirt = json!({ "sku": "shirt", "id": 7 });
    for items in [
        json!([{ "plain": shirt }]),
        json!([{ "flat": shirt }]),
        json!([{ "renamed": { "goods": [shirt] } }]),
        json!([
            { "tagged": { "type": "paid", "id": 1 } },
            { "tagged": { "type": "refunded", "sku": "shirt", "id": 1 } },
        ]),
    ] {
        assert_eq!(refused_field(&items).as_deref(), Some("id"), "{items}");
    }
}

#[test]
fn missing_renamed_declared_and_null_fields_are_read() {
    let items = json!([
        { "plain": { "sku": "shirt", "size": null } },
        { "tagged": { "id": 1, "type": "paid" } },
        { "renamed": { "goods": [{ "sku": "tea" }], "removed": 3 } },
    ]);
    assert_eq!(refused_field(&items), None);
}

#[test]
fn a_field_of_the_struct_that_is_unknown_keeps_its_values_whole() {
    let root = tempdir().unwrap();
    let items = json!([{ "plain": { "sku": "shirt", "size": "XL" } }]);
    let (later, earlier) = (
        open::<Later>(&root, "later"),
        open::<Earlier>(&root, "earlier"),
    );
    later.update(|shop, me| shop.items.set(me, items)).unwrap();
    later
        .sync_with("earlier", |request| earlier.answer(request))
        .unwrap();

    drop(earlier);
    let upgraded = open::<Later>(&root, "earlier");
    assert!(upgraded.read(Later::clone).unwrap() == later.read(Later::clone).unwrap());
    sync(&later, &upgraded);
}

#[test]
fn plain_decoding_refuses_an_unknown_field_too() {
    let items = json!([{ "plain": { "sku": "shirt", "size": "XL" } }]);
    assert!(refused_field(&items).is_some());

    let mut later = Later::default();
    later
        .items
        .set(ReplicaId::new(NodeName::new("paris"), 1), items)
        .unwrap();
    assert!(wire::decode::<Shop>(&wire::encode(&later)).is_err());
}
