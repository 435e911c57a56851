//! The imports, types and `impl` blocks of one source file, without its test code.

use proc_macro2::{Delimiter, TokenStream, TokenTree};

/// A path in a `use` declaration or in other code, as it is written.
pub(super) struct Import {
    /// The module that contains the path.
    pub(super) module: Vec<String>,
    pub(super) path: Vec<String>,
    /// The name under which the item is imported.
    pub(super) name: String,
    pub(super) line: usize,
}

/// The imports and definitions of one file. Each name has its line number.
#[derive(Default)]
pub(super) struct Source {
    /// All `use` declarations, and other paths that begin with `crate`, `super` or `self`.
    pub(super) imports: Vec<Import>,
    pub(super) types: Vec<(String, usize)>,
    /// The types of inherent `impl` blocks.
    pub(super) impls: Vec<(String, usize)>,
    /// The modules that are declared with `#[cfg(test)]`.
    pub(super) test_modules: Vec<Vec<String>>,
}

impl Source {
    /// Reads the file of a module.
    pub(super) fn parse(text: &str, module: &[String]) -> Self {
        let mut source = Self::default();
        source.scan(text.parse().unwrap(), module, true);
        source
    }

    /// Records the imports, types and `impl` blocks in `stream`.
    ///
    /// `is_module` is true for the body of a module, and false inside other brackets, where `type` does not count as a
    /// definition.
    fn scan(&mut self, stream: TokenStream, module: &[String], is_module: bool) {
        let tokens: Vec<TokenTree> = stream.into_iter().collect();
        let mut rest = &tokens[..];
        while let [token, after @ ..] = rest {
            let line = token.span().start().line;
            let before = tokens[..tokens.len() - rest.len()].last();
            rest = match (text(token).as_str(), after) {
                ("#", [TokenTree::Group(attribute), item @ ..])
                    if attribute.to_string() == "[cfg (test)]" =>
                {
                    self.skip_test(item, module)
                }
                ("mod", [name, TokenTree::Group(body), rest @ ..]) => {
                    self.scan(body.stream(), &[module, &[text(name)]].concat(), true);
                    rest
                }
                ("use", _) => self.add_imports(after, module, Vec::new()),
                ("crate" | "super" | "self", _) if starts_with_path_separator(after) => {
                    self.add_imports(rest, module, Vec::new())
                }
                (
                    keyword @ ("struct" | "enum" | "trait" | "type"),
                    [TokenTree::Ident(name), ..],
                ) if is_module || keyword != "type" => {
                    self.types.push((name.to_string(), line));
                    after
                }
                ("impl", _) if before.is_none_or(ends_item) => {
                    self.impls
                        .extend(inherent_type(after).map(|name| (name, line)));
                    after
                }
                _ => {
                    if let TokenTree::Group(group) = token {
                        self.scan(group.stream(), module, false);
                    }
                    after
                }
            };
        }
    }

    /// Skips the item or statement after `#[cfg(test)]`, and returns the remaining tokens. Records it if it is a
    /// module.
    fn skip_test<'a>(&mut self, tokens: &'a [TokenTree], module: &[String]) -> &'a [TokenTree] {
        let end = tokens
            .iter()
            .position(|token| text(token) == ";" || is_block(token));
        let (item, rest) = tokens.split_at(end.map_or(tokens.len(), |end| end + 1));
        if let [.., keyword, name, _] = item
            && text(keyword) == "mod"
        {
            self.test_modules.push([module, &[text(name)]].concat());
        }
        rest
    }

    /// Records the path at the start of `tokens`, or all paths of a tree such as `a::{b, c::d}`, each with the prefix
    /// `path`. Returns the remaining tokens.
    fn add_imports<'a>(
        &mut self,
        tokens: &'a [TokenTree],
        module: &[String],
        mut path: Vec<String>,
    ) -> &'a [TokenTree] {
        let [token, rest @ ..] = tokens else {
            return tokens;
        };

        if let TokenTree::Group(tree) = token {
            let branches: Vec<TokenTree> = tree.stream().into_iter().collect();
            for branch in branches.split(|token| text(token) == ",") {
                self.add_imports(branch, module, path.clone());
            }
            return rest;
        }

        if text(token) != "self" || path.is_empty() {
            path.push(text(token));
        }
        let name = match rest {
            [_, _, rest @ ..] if starts_with_path_separator(&tokens[1..]) => {
                return self.add_imports(rest, module, path);
            }
            [keyword, alias, ..] if text(keyword) == "as" => text(alias),
            _ => path[path.len() - 1].clone(),
        };
        self.imports.push(Import {
            module: module.to_vec(),
            path,
            name,
            line: token.span().start().line,
        });
        rest
    }
}

/// Returns the type of an `impl` block from the tokens after the keyword, unless the block implements a trait.
fn inherent_type(tokens: &[TokenTree]) -> Option<String> {
    let header = &tokens[..tokens.iter().position(is_block)?];
    let mut name = None;
    let mut depth = 0;
    for (at, token) in header.iter().enumerate() {
        match text(token).as_str() {
            "<" => depth += 1,
            ">" if at > 0 && text(&header[at - 1]) != "-" => depth -= 1,
            "for" | "$" if depth == 0 => return None,
            "where" => break,
            word if depth == 0 && matches!(token, TokenTree::Ident(_)) => {
                name = Some(word.to_owned());
            }
            _ => {}
        }
    }
    name
}

/// Returns true if an item can follow the token. After any other token, `impl` begins an `impl Trait` type.
fn ends_item(token: &TokenTree) -> bool {
    matches!(token, TokenTree::Group(_)) || text(token) == ";"
}

fn is_block(token: &TokenTree) -> bool {
    matches!(token, TokenTree::Group(group) if group.delimiter() == Delimiter::Brace)
}

/// Returns true if the tokens begin with `::`.
fn starts_with_path_separator(tokens: &[TokenTree]) -> bool {
    matches!(tokens, [first, second, ..] if text(first) == ":" && text(second) == ":")
}

/// Returns the text of a word or a punctuation mark, and nothing for literals and brackets.
fn text(token: &TokenTree) -> String {
    match token {
        TokenTree::Ident(_) | TokenTree::Punct(_) => token.to_string(),
        TokenTree::Group(_) | TokenTree::Literal(_) => String::new(),
    }
}
