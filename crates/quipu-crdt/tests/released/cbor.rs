//! States that the first release, c777c60, wrote in CBOR. Its encoding in self-describing binary formats differs from
//! the current one.

use quipu_crdt::{Causal, Document, OrSet};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::samples::unhex;

/// An untagged enum makes serde buffer the input. The manual recommends this for reading such states.
#[derive(Deserialize)]
#[serde(untagged)]
enum Stored<S> {
    State(S),
}

fn read<S: DeserializeOwned>(cbor: &str) -> S {
    let Stored::State(state) = ciborium::from_reader(&unhex(cbor)[..]).expect("a state of c777c60");
    state
}

#[test]
fn buffered_cbor_of_the_first_release_is_read() {
    let set: Causal<OrSet<String>> = read(
        "a2647365656ea28261610381820000826162038182000065616c6976658282826161038182006265308282616203818200626531",
    );
    let same =
        r#"{"seen":{"a@3":[[1,1]],"b@3":[[1,1]]},"alive":[[["a@3",1],"e0"],[["b@3",1],"e1"]]}"#;
    assert_eq!(set, serde_json::from_str(same).unwrap());

    let document: Causal<Document> = read(
        "a2647365656ea28261610381820006826162038182000265616c697665a3616ba2626973818282616103818200666f626a656374\
         666669656c6473a2626530a1626973818282616103818204a164746578746176626531a1626973818282616203818200a1647465\
         78746176646c697374a2626973818282616103818201646c697374656974656d7382828184208082826162030300a16269738182\
         82616203818202a164746578746176828184008082826161030700a1626973818282616103818206a164746578746176616ea262\
         697381828261610381820267636f756e746572657374657073a282616103828303000283010004826162038183010004",
    );
    let same = r#"{"seen":{"a@3":[[1,7]],"b@3":[[1,3]]},"alive":{"k":{"is":[[["a@3",1],"object"]],"fields":{
        "e0":{"is":[[["a@3",5],{"text":"v"}]]},"e1":{"is":[[["b@3",1],{"text":"v"}]]}}},"list":{"is":[[["a@3",2],
        "list"]],"items":[[[[-1,[],["b@3",3],0]],{"is":[[["b@3",3],{"text":"v"}]]}],[[[0,[],["a@3",7],0]],
        {"is":[[["a@3",7],{"text":"v"}]]}]]},"n":{"is":[[["a@3",3],"counter"]],"steps":{"a@3":[[4,4,2],[6,6,4]],
        "b@3":[[2,2,4]]}}}}"#;
    assert_eq!(document, serde_json::from_str(same).unwrap());
}
