//! `quipu demo --sites`: three servers and a page that controls them. The page's files are in `commands/demo`.

mod folder;
mod page;
mod sites;
mod state;
mod story;

pub(crate) use page::show;
