//! A shopping cart on three phones that exchange files. There is no server.
//!
//! ```text
//! cargo run --package quipu-crdt --all-features --example phones
//! ```
//!
//! The phones change the cart while they are offline. Then each of them reads the files of the others:
//!
//! ```text
//! offline
//!   anna: tea 2
//!   ben:  milk 1, tea 5
//!   cleo: milk 3, tea 2
//! after exchanging files
//!   anna: milk 2, tea 5
//!   ben:  milk 2, tea 5
//!   cleo: milk 2, tea 5
//! ```
//!
//! Anna removed the one milk that she had seen. The two that Cleo added at the same time stay.

#![expect(clippy::print_stdout, reason = "the carts are shown on the terminal")]

use std::error::Error;
use std::fs;
use std::path::Path;

use quipu_crdt::{Cart, Causal, Lattice, ReplicaId, fresh_replica_id, wire};

struct Phone<'a> {
    name: &'a str,
    id: ReplicaId,
    cart: Causal<Cart<String>>,
    /// The directory that all phones share: a memory card, or any service that copies files.
    directory: &'a Path,
}

impl<'a> Phone<'a> {
    fn new(name: &'a str, directory: &'a Path) -> Self {
        Self {
            name,
            id: fresh_replica_id!(name),
            cart: Causal::default(),
            directory,
        }
    }

    /// Writes the cart into this phone's own file.
    fn save(&self) -> Result<(), Box<dyn Error>> {
        Ok(fs::write(
            self.directory.join(self.name),
            wire::encode(&self.cart),
        )?)
    }

    /// Joins all files in the shared directory. Joining an old or already known file changes nothing.
    fn load(&mut self) -> Result<(), Box<dyn Error>> {
        for file in fs::read_dir(self.directory)? {
            self.cart.join(&wire::decode(&fs::read(file?.path())?)?);
        }
        Ok(())
    }

    fn show(&self) {
        let lines: Vec<String> = self
            .cart
            .lines()
            .map(|(item, count)| format!("{item} {count}"))
            .collect();
        println!("  {:<5} {}", format!("{}:", self.name), lines.join(", "));
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let [mut anna, mut ben, mut cleo] =
        ["anna", "ben", "cleo"].map(|name| Phone::new(name, directory.path()));

    anna.cart.add(anna.id, "tea".into(), 2)?;
    anna.cart.add(anna.id, "milk".into(), 1)?;
    anna.save()?;
    ben.load()?;
    cleo.load()?;

    println!("offline");
    anna.cart.remove(anna.id, "milk");
    ben.cart.add(ben.id, "tea".into(), 3)?;
    cleo.cart.add(cleo.id, "milk".into(), 2)?;
    for phone in [&anna, &ben, &cleo] {
        phone.show();
        phone.save()?;
    }

    println!("after exchanging files");
    for phone in [&mut anna, &mut ben, &mut cleo] {
        phone.load()?;
        phone.show();
    }
    Ok(())
}
