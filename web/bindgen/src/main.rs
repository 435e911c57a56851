//! `quipu-bindgen MODULE.wasm DIRECTORY` writes the module with its JavaScript glue and types into a directory.
//!
//! `cargo xtask` builds and runs it, with `xtask/src/js/wasm.rs`. The glue is an ES module for the web, which Node can load
//! too.

use std::path::PathBuf;
use std::process::ExitCode;

use wasm_bindgen_cli_support::Bindgen;

fn main() -> ExitCode {
    let arguments: Vec<PathBuf> = std::env::args_os().skip(1).map(PathBuf::from).collect();
    let [module, directory] = arguments.as_slice() else {
        eprintln!("usage: quipu-bindgen MODULE.wasm DIRECTORY");
        return ExitCode::from(2);
    };
    let mut bindgen = Bindgen::new();
    // Its users pass the module. Bundlers would look for the file, even where the module is inside the page.
    bindgen
        .input_path(module)
        .omit_default_module_path(true)
        .typescript(true);
    // Names of functions are for debuggers, and a tenth of a module.
    bindgen
        .remove_producers_section(true)
        .remove_name_section(true);
    match bindgen
        .web(true)
        .and_then(|bindgen| bindgen.generate(directory))
    {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{}: {error:#}", module.display());
            ExitCode::FAILURE
        }
    }
}
