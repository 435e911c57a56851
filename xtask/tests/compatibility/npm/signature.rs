//! Translates the Rust signatures of exported functions into API lines with TypeScript types.
//!
//! An *API line* states one fact, such as the type of an argument. `compare.rs` compares the lines of two releases.

use std::collections::BTreeMap;

use proc_macro2::TokenTree;
use quote::ToTokens;
use syn::{
    Attribute, FnArg, GenericArgument, ImplItemFn, Item, PathArguments, ReturnType, Signature, Type,
};

use crate::compare::requirement;

/// The options in the attributes `wasm_bindgen` of one item, such as `js_name = addAll`.
pub(super) struct Options(BTreeMap<String, String>);

impl Options {
    pub(super) fn from_attributes(attributes: &[Attribute]) -> Self {
        let mut options = BTreeMap::new();
        for attribute in attributes
            .iter()
            .filter(|attribute| attribute.path().is_ident("wasm_bindgen"))
        {
            // `parse_nested_meta` fails for a bare `#[wasm_bindgen]`, which has no options.
            let _ = attribute.parse_nested_meta(|option| {
                let value = match option.value() {
                    Ok(value) => value
                        .parse::<TokenTree>()?
                        .to_string()
                        .trim_matches('"')
                        .to_owned(),
                    Err(_) => String::new(),
                };
                options.insert(token_text(&option.path), value);
                Ok(())
            });
        }
        Self(options)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    fn get(&self, name: &str) -> Option<String> {
        self.0.get(name).cloned()
    }
}

/// The type aliases by name, such as `type Change = Result<Vec<u8>, JsError>`.
pub(super) struct Aliases(BTreeMap<String, Type>);

impl Aliases {
    pub(super) fn from_items<'a>(items: impl Iterator<Item = &'a Item>) -> Self {
        let aliases = items.filter_map(|item| match item {
            Item::Type(alias) => Some((alias.ident.to_string(), (*alias.ty).clone())),
            _ => None,
        });
        Self(aliases.collect())
    }

    /// Returns the TypeScript type for a Rust type, and whether it is optional.
    fn typescript(&self, kind: &Type) -> (String, bool) {
        let name = token_text(kind);
        if let Some(target) = self.0.get(&name) {
            return self.typescript(target);
        }
        match (name.split('<').next(), first_type_argument(kind)) {
            (Some("Result"), Some(inner)) => return self.typescript(inner),
            (Some("Option"), Some(inner)) => return (self.typescript(inner).0, true),
            _ => {}
        }

        let typescript = match &*name {
            "String" | "&str" => "string",
            "f64" | "f32" | "usize" | "u32" | "i32" | "u16" | "i16" | "u8" | "i8" => "number",
            "u64" | "i64" | "u128" | "i128" => "bigint",
            "bool" => "boolean",
            "Vec<u8>" | "&[u8]" => "Uint8Array",
            "Vec<String>" => "string[]",
            "Array" => "any[]",
            "JsValue" | "&JsValue" => "any",
            "()" => "void",
            other => other,
        };
        (typescript.to_owned(), false)
    }
}

/// Returns `T` for a type such as `Result<T, E>`.
fn first_type_argument(kind: &Type) -> Option<&Type> {
    let Type::Path(kind) = kind else { return None };
    let PathArguments::AngleBracketed(arguments) = &kind.path.segments.last()?.arguments else {
        return None;
    };
    arguments.args.iter().find_map(|argument| match argument {
        GenericArgument::Type(kind) => Some(kind),
        _ => None,
    })
}

/// Formats tokens without spaces, except after `&mut`.
pub(super) fn token_text(tokens: &impl ToTokens) -> String {
    tokens
        .to_token_stream()
        .to_string()
        .replace(' ', "")
        .replace("&mut", "&mut ")
}

pub(super) fn method_lines(class: &str, method: &ImplItemFn, aliases: &Aliases) -> Vec<String> {
    let is_static = method.sig.receiver().is_none();
    let class = format!("{}{class}.", if is_static { "static " } else { "" });
    function_lines(&class, &method.attrs, &method.sig, aliases)
}

/// Returns the API lines of a function: its argument types, its required arguments, and its return type. A getter
/// has only a line for its type, and a constructor has none for its return type.
///
/// `prefix` is empty for a free function, and `Class.` or `static Class.` for a method.
pub(super) fn function_lines(
    prefix: &str,
    attributes: &[Attribute],
    signature: &Signature,
    aliases: &Aliases,
) -> Vec<String> {
    let options = Options::from_attributes(attributes);
    let is_constructor = options.has("constructor");

    let result = match &signature.output {
        ReturnType::Default => "void".to_owned(),
        ReturnType::Type(_, kind) => match aliases.typescript(kind) {
            (kind, true) => format!("{kind} | undefined"),
            (kind, false) => kind,
        },
    };
    let result = options.get("unchecked_return_type").unwrap_or(result);

    let name = options
        .get("js_name")
        .unwrap_or_else(|| signature.ident.to_string());
    let name = if is_constructor {
        format!(
            "new {}",
            prefix.trim_start_matches("static ").trim_end_matches('.')
        )
    } else {
        format!("{prefix}{name}")
    };
    if options.has("getter") {
        return vec![format!("{name}, read: {result}")];
    }

    let mut lines = Vec::new();
    let mut required = Vec::new();
    let arguments = signature
        .inputs
        .iter()
        .filter_map(|argument| match argument {
            FnArg::Typed(argument) => Some(argument),
            FnArg::Receiver(_) => None,
        });
    for (position, argument) in (1..).zip(arguments) {
        let (kind, is_optional) = aliases.typescript(&argument.ty);
        let kind = Options::from_attributes(&argument.attrs)
            .get("unchecked_param_type")
            .unwrap_or(kind);
        lines.push(format!("{name}, argument {position}: {kind}"));
        if !is_optional {
            required.push(position.to_string());
        }
    }

    lines.push(requirement(
        &format!("pass {name}"),
        &required.iter().map(String::as_str).collect::<Vec<_>>(),
    ));
    if !is_constructor {
        lines.push(format!("{name} returns: {result}"));
    }
    lines
}
