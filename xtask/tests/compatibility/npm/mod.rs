//! Lists the entry points, classes and types of the npm package, from its sources.
//!
//! wasm-bindgen makes the JavaScript classes from the items marked with its attribute. Reading these items needs no
//! compiler for WebAssembly.

mod macros;
mod signature;

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use serde_json::Value;
use syn::{Attribute, Expr, ImplItem, Item, Lit, Visibility};

use crate::compare::Api;
use macros::Macros;
use signature::{Aliases, Options};

/// Lists the API of the package in this directory.
pub(crate) fn api(directory: &Path) -> Result<Api> {
    let read = |name: &str| {
        fs::read_to_string(directory.join(name)).with_context(|| format!("npm/{name}"))
    };
    let mut api = entries(&read("package.json")?)?;

    let listed = fs::read_dir(directory.join("src")).context("npm/src")?;
    let mut sources = Vec::new();
    for name in listed
        .filter_map(Result::ok)
        .filter_map(|entry| entry.file_name().into_string().ok())
    {
        let module = name.strip_suffix(".rs").unwrap_or(&name).to_owned();
        sources.push((module, read(&format!("src/{name}"))?));
    }

    api.extend(classes(&sources, &api)?);
    Ok(api)
}

/// Lists the required Node.js version, the entry points in `package.json`, and whether each has type declarations.
fn entries(manifest: &str) -> Result<Api> {
    let manifest: Value = serde_json::from_str(manifest).context("npm/package.json")?;
    let mut api = Api::from([format!("Node.js: {}", manifest["engines"]["node"])]);
    for (entry, targets) in manifest["exports"].as_object().into_iter().flatten() {
        let name = entry.replacen('.', "quipu-crdt", 1);
        if has_types(targets) {
            api.insert(format!("import {name}, with types"));
        }
        api.insert(format!("import {name}"));
    }
    Ok(api)
}

/// Returns true if an entry of `exports` has a `types` condition, at any depth.
fn has_types(targets: &Value) -> bool {
    let mut targets = targets.as_object().into_iter().flatten();
    targets.any(|(condition, target)| condition == "types" || has_types(target))
}

/// Lists the classes, functions and types in `sources`, which are pairs of module name and text.
///
/// If a module is also an entry point in `entries`, its classes get a second line that names it.
fn classes(sources: &[(String, String)], entries: &Api) -> Result<Api> {
    let mut files = Vec::new();
    for (module, text) in sources {
        files.push((
            module,
            syn::parse_file(text)
                .with_context(|| format!("npm/src/{module}.rs"))?
                .items,
        ));
    }

    let all = || files.iter().flat_map(|(_, items)| items);
    let macros = Macros::from_items(all());
    let aliases = Aliases::from_items(all());

    let mut api = Api::new();
    for (module, items) in &files {
        for item in macros.expand(items) {
            if let Item::Struct(class) = &item
                && is_exported(&class.attrs)
                && entries.contains(&format!("import quipu-crdt/{module}"))
            {
                api.insert(format!("class {} in quipu-crdt/{module}", class.ident));
            }
            api.extend(item_lines(&item, &aliases));
        }
    }
    Ok(api)
}

/// Returns the API lines of an item, or none if it is not exported to JavaScript.
fn item_lines(item: &Item, aliases: &Aliases) -> Vec<String> {
    match item {
        Item::Struct(class) if is_exported(&class.attrs) => vec![format!("class {}", class.ident)],
        Item::Impl(methods) if is_exported(&methods.attrs) => {
            let class = signature::token_text(&methods.self_ty);
            let methods = methods.items.iter().filter_map(|item| match item {
                ImplItem::Fn(method) if matches!(method.vis, Visibility::Public(_)) => Some(method),
                _ => None,
            });
            let methods = methods
                .filter(|method| !Options::from_attributes(&method.attrs).has("skip_typescript"));
            methods
                .flat_map(|method| signature::method_lines(&class, method, aliases))
                .collect()
        }
        Item::Fn(function) if is_exported(&function.attrs) => {
            signature::function_lines("", &function.attrs, &function.sig, aliases)
        }
        Item::Const(section)
            if Options::from_attributes(&section.attrs).has("typescript_custom_section") =>
        {
            match &*section.expr {
                Expr::Lit(literal) => match &literal.lit {
                    Lit::Str(text) => declarations(&text.value()),
                    _ => Vec::new(),
                },
                _ => Vec::new(),
            }
        }
        _ => Vec::new(),
    }
}

fn is_exported(attributes: &[Attribute]) -> bool {
    attributes
        .iter()
        .any(|attribute| attribute.path().is_ident("wasm_bindgen"))
}

/// Lists the interfaces with their fields, and the other exported types, in TypeScript source.
fn declarations(text: &str) -> Vec<String> {
    let mut lines = Vec::new();
    let mut interface = None;
    for line in text
        .lines()
        .map(str::trim)
        .filter(|line| !line.starts_with(['/', '*']))
    {
        if let Some(name) = line.strip_prefix("export interface ") {
            interface = name.split([' ', '{']).next();
            lines.extend(interface.map(|name| format!("type {name}")));
        } else if let (Some(interface), Some((field, kind))) = (interface, line.split_once(':')) {
            lines.push(format!(
                "{interface}.{field}: {}",
                kind.trim().trim_end_matches(';')
            ));
        } else if line == "}" {
            interface = None;
        } else if let Some(declared) = line.strip_prefix("export ") {
            lines.push(declared.trim_end_matches(';').to_owned());
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::breaking_changes;

    const SOURCE: &str = r#"
        type Change = Result<Vec<u8>, JsError>;
        macro_rules! shared {
            ($class:ident, $kind:ty, $typescript:literal) => {
                #[wasm_bindgen]
                impl $class {
                    #[wasm_bindgen(getter, unchecked_return_type = $typescript)]
                    pub fn value(&self) -> JsValue { plain::<$kind>() }
                }
            };
        }
        #[wasm_bindgen(typescript_custom_section)]
        const TYPES: &str = "export interface Line {\n  /** Text: any. */\n  text: string;\n}\nexport type Path = string[];";
        #[wasm_bindgen]
        pub struct Cart(State);
        shared!(Cart, Map<String, u8>, "Line[]");
        #[wasm_bindgen]
        impl Cart {
            #[wasm_bindgen(constructor)]
            pub fn new(name: &str) -> Result<Self, JsError> { }
            #[wasm_bindgen(js_name = addAll)]
            pub fn add(&mut self, #[wasm_bindgen(unchecked_param_type = "Path")] path: Vec<JsValue>, count: Option<f64>) -> Change { }
            fn private(&self) { }
        }
    "#;

    fn api_of(source: &str) -> Api {
        classes(&[("cart".to_owned(), source.to_owned())], &Api::new()).unwrap()
    }

    #[test]
    fn classes_are_listed_as_typescript_shows_them() {
        let lines = [
            "Cart.addAll returns: Uint8Array",
            "Cart.addAll, argument 1: Path",
            "Cart.addAll, argument 2: number",
            "Cart.value, read: Line[]",
            "Line.text: string",
            "class Cart",
            "must pass Cart.addAll: 1",
            "must pass new Cart: 1",
            "new Cart, argument 1: string",
            "type Line",
            "type Path = string[]",
        ];
        assert_eq!(api_of(SOURCE).into_iter().collect::<Vec<_>>(), lines);
    }

    #[test]
    fn a_changed_method_is_named() {
        for (from, to, line) in [
            ("addAll", "addMany", "- Cart.addAll, argument 1: Path"),
            (
                "Option<f64>",
                "f64",
                "- must pass Cart.addAll: 1\n+ must pass Cart.addAll: 1 2",
            ),
            (
                "Option<f64>",
                "Option<String>",
                "- Cart.addAll, argument 2: number\n+ Cart.addAll, argument 2: string",
            ),
            (
                "Line[]",
                "Path",
                "- Cart.value, read: Line[]\n+ Cart.value, read: Path",
            ),
            ("text: string", "words: string", "- Line.text: string"),
        ] {
            let broken = breaking_changes(&api_of(SOURCE), &api_of(&SOURCE.replace(from, to)));
            assert!(
                broken.iter().any(|each| each.to_string() == line),
                "{line}: {broken:?}"
            );
        }
        let more = SOURCE.replace(
            "count: Option<f64>",
            "count: Option<f64>, note: Option<String>",
        );
        assert_eq!(breaking_changes(&api_of(SOURCE), &api_of(&more)), []);
    }
}
