//! `quipu demo --sites`: three servers and a page that controls them. The page's files are in `commands/demo`.

mod page;
mod sites;
mod state;
mod story;
mod temp_dir;

pub(crate) use page::show;
