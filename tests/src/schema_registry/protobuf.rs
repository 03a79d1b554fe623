//! Prints Protobuf as Confluent's registry does. It knows statements and blocks, and validates nothing.

use std::collections::BTreeMap;

struct Statement {
    words: Vec<String>,
    block: Option<Vec<Statement>>,
}

/// Normalization sorts fields by number, and qualifies the types that the same text declares.
pub fn print(text: &str, normalizes: bool) -> String {
    let mut statements = parse(&mut words(text).into_iter());
    if statements.is_empty() {
        // Some serializers send a descriptor in Base64.
        return text.to_owned();
    }
    if normalizes {
        let package = statements.iter().find(|statement| statement.word(0) == "package");
        let scope = package.map(|package| format!(".{}", package.word(1))).unwrap_or_default();
        normalize(&mut statements, &scope, BTreeMap::new());
    }
    print_block(&statements, "")
}

impl Statement {
    fn word(&self, index: usize) -> &str {
        self.words.get(index).map_or("", String::as_str)
    }

    fn declares_type(&self) -> bool {
        matches!(self.word(0), "message" | "enum")
    }

    /// The index of the name of a field, and its number.
    fn field(&self) -> Option<(usize, i64)> {
        let equals = self.words.iter().position(|word| word == "=")?;
        Some((equals.checked_sub(1)?, self.word(equals + 1).parse().ok()?))
    }

    /// An empty line separates statements of different sections.
    fn section(&self) -> &str {
        match self.word(0) {
            keyword @ ("import" | "option") => keyword,
            _ if self.block.is_some() => "blocks",
            _ => "",
        }
    }

    fn line(&self) -> String {
        let mut line = String::new();
        for word in &self.words {
            if !(line.is_empty() || line.ends_with(['<', '[', '(']) || word.starts_with(['<', '>', ']', ')', ','])) {
                line.push(' ');
            }
            line.push_str(word);
        }
        line
    }
}

fn words(text: &str) -> Vec<String> {
    let is_in_name = |character: char| character.is_alphanumeric() || "_.-".contains(character);
    let mut words = Vec::new();
    let mut rest = text.trim_start();
    while let Some(first) = rest.chars().next() {
        let is_comment = rest.starts_with("//");
        let length = match first {
            '/' if is_comment => rest.find('\n'),
            '"' => rest[1..].find('"').map(|inner| inner + 2),
            _ if is_in_name(first) => rest.find(|character: char| !is_in_name(character)),
            _ => Some(first.len_utf8()),
        };
        let (word, after) = rest.split_at(length.unwrap_or(rest.len()));
        if !is_comment {
            words.push(word.to_owned());
        }
        rest = after.trim_start();
    }
    words
}

fn parse(input: &mut std::vec::IntoIter<String>) -> Vec<Statement> {
    let mut statements = Vec::new();
    let mut words = Vec::new();
    while let Some(word) = input.next() {
        match word.as_str() {
            "}" => break,
            "{" => statements.push(Statement { words: std::mem::take(&mut words), block: Some(parse(input)) }),
            ";" => statements.push(Statement { words: std::mem::take(&mut words), block: None }),
            _ => words.push(word),
        }
    }
    statements
}

/// `full_names` has the types of the enclosing scopes.
fn normalize(statements: &mut [Statement], scope: &str, mut full_names: BTreeMap<String, String>) {
    for declaration in statements.iter().filter(|statement| statement.declares_type()) {
        full_names.insert(declaration.word(1).to_owned(), format!("{scope}.{}", declaration.word(1)));
    }
    statements.sort_by_key(|statement| (statement.block.is_some(), statement.field().map(|(_, number)| number)));
    for statement in statements {
        let name_index = statement.field().map_or(0, |(index, _)| index);
        for word in &mut statement.words[..name_index] {
            if let Some(full_name) = full_names.get(word.as_str()) {
                word.clone_from(full_name);
            }
        }
        let inner_scope = format!("{scope}.{}", statement.word(1));
        if let Some(block) = &mut statement.block {
            normalize(block, &inner_scope, full_names.clone());
        }
    }
}

fn print_block(statements: &[Statement], indent: &str) -> String {
    let mut text = String::new();
    for (index, statement) in statements.iter().enumerate() {
        if index > 0 && statements[index - 1].section() != statement.section() {
            text.push('\n');
        }
        let end = match statement.block.as_deref() {
            None => ";".to_owned(),
            Some([]) => " {}".to_owned(),
            Some(block) => format!(" {{\n{}{indent}}}", print_block(block, &format!("{indent}  "))),
        };
        text += &format!("{indent}{}{end}\n", statement.line());
    }
    text
}
