//! Expands the `macro_rules!` macros with which the npm package defines methods that its classes share.
//!
//! Only macros with one rule and no repetitions are supported. Calls of other macros expand to nothing.

use std::collections::BTreeMap;

use proc_macro2::{Group, Ident, TokenStream, TokenTree};
use quote::ToTokens;
use syn::parse::{ParseStream, Parser};
use syn::{Expr, Item, Lit, Token, Type, braced, parenthesized};

/// The only rule of a macro.
struct Rule {
    /// The name and the fragment specifier of each metavariable, such as `class` and `ident`.
    arguments: Vec<(Ident, Ident)>,
    result: TokenStream,
}

/// The supported macros, by name.
pub(super) struct Macros(BTreeMap<String, Rule>);

impl Macros {
    pub(super) fn from_items<'a>(items: impl Iterator<Item = &'a Item>) -> Self {
        let rules = items.filter_map(|item| {
            let Item::Macro(item) = item else { return None };
            Some((
                item.ident.as_ref()?.to_string(),
                Rule::parse.parse2(item.mac.tokens.clone()).ok()?,
            ))
        });
        Self(rules.collect())
    }

    /// Returns the items, with each macro call replaced by its expansion.
    pub(super) fn expand(&self, items: &[Item]) -> Vec<Item> {
        let expand_item = |item: &Item| {
            let Item::Macro(call) = item else {
                return vec![item.clone()];
            };
            let rule = call
                .mac
                .path
                .get_ident()
                .and_then(|name| self.0.get(&name.to_string()));
            let file =
                rule.and_then(|rule| syn::parse2::<syn::File>(rule.apply(&call.mac.tokens)?).ok());
            file.map(|file| self.expand(&file.items))
                .unwrap_or_default()
        };
        items.iter().flat_map(expand_item).collect()
    }
}

impl Rule {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let matched;
        parenthesized!(matched in input);
        let mut arguments = Vec::new();
        while !matched.is_empty() {
            matched.parse::<Token![$]>()?;
            let name = matched.parse()?;
            matched.parse::<Token![:]>()?;
            arguments.push((name, matched.parse()?));
            matched.parse::<Option<Token![,]>>()?;
        }

        input.parse::<Token![=>]>()?;
        let result;
        braced!(result in input);
        input.parse::<Option<Token![;]>>()?;
        Ok(Self {
            arguments,
            result: result.parse()?,
        })
    }

    /// Returns the expansion for these arguments, or `None` if they do not match the rule.
    fn apply(&self, tokens: &TokenStream) -> Option<TokenStream> {
        let parse = |input: ParseStream<'_>| {
            let mut values = BTreeMap::new();
            for (name, kind) in &self.arguments {
                let value = match &*kind.to_string() {
                    "ty" => input.parse::<Type>()?.into_token_stream(),
                    "literal" => input.parse::<Lit>()?.into_token_stream(),
                    "ident" => input.parse::<Ident>()?.into_token_stream(),
                    _ => input.parse::<Expr>()?.into_token_stream(),
                };
                values.insert(name.to_string(), value);
                input.parse::<Option<Token![,]>>()?;
            }
            Ok(values)
        };
        let values = parse.parse2(tokens.clone()).ok()?;
        Some(substitute(self.result.clone(), &values))
    }
}

/// Replaces each `$name` in `tokens` by its value.
fn substitute(tokens: TokenStream, values: &BTreeMap<String, TokenStream>) -> TokenStream {
    let mut result = TokenStream::new();
    let mut tokens = tokens.into_iter().peekable();
    while let Some(token) = tokens.next() {
        match (&token, tokens.peek()) {
            (TokenTree::Punct(mark), Some(TokenTree::Ident(name))) if mark.as_char() == '$' => {
                result.extend(values.get(&name.to_string()).cloned());
                tokens.next();
            }
            (TokenTree::Group(group), _) => {
                let inner = substitute(group.stream(), values);
                result.extend([TokenTree::Group(Group::new(group.delimiter(), inner))]);
            }
            _ => result.extend([token]),
        }
    }
    result
}
