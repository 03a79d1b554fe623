//! The contract suite: it sends the requests of `contract.txt` to a registry, and compares statuses and whole bodies.
//!
//! ```text
//!   let $NAME TEXT                    a schema; "$NAME" stands for it
//!   case NAME                         begins a case, in which RUN stands for a unique name
//!   needs FEATURE                     the case is left out for the products that are declared to lack it
//!   METHOD PATH [BODY]                a request
//!     STATUS [BODY]                   its response
//!     PRODUCT[,PRODUCT] STATUS [BODY] the response of these products, if it differs
//! ```
//!
//! Any other `"$name"` takes its value from the first response that has it, and differs from all others. No case changes
//! a global setting, so the registry may be in use, but it must have the default ones. The new subjects stay behind.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::Client;

const CONTRACT: &str = include_str!("contract.txt");
/// Times, and sentences for people.
const IGNORED_FIELDS: &[&str] = &["ts", "createTs", "updateTs", "message", "messages"];
const ONLY_IN_CONFLUENT: &[&str] = &["contexts", "modes", "settings", "metadata", "associations", "keys"];

const PRODUCTS: &[Product] = &[
    Product { name: "enterprise", lacks: &[], ignored_fields: &[] },
    Product { name: "confluent", lacks: &[&["keys"]], ignored_fields: &[] },
    Product { name: "karapace", lacks: &[ONLY_IN_CONFLUENT], ignored_fields: &[] },
    Product {
        name: "apicurio",
        // It has levels only for existing subjects, and cannot delete them.
        lacks: &[ONLY_IN_CONFLUENT, &["levels", "soft-deletes", "protected-references", "printing"]],
        // Some responses have these with empty or default values.
        ignored_fields: &["schemaType", "references", "name", "detail"],
    },
];

struct Product {
    name: &'static str,
    lacks: &'static [&'static [&'static str]],
    ignored_fields: &'static [&'static str],
}

/// By name, with the `$`.
#[derive(Default)]
struct Variables(BTreeMap<String, Value>);

/// Runs all cases, and prints the result of each. `product` is `confluent`, `enterprise`, `karapace` or `apicurio`.
#[track_caller]
pub fn assert_kept(registry: &Client, product: &str) {
    let failures = failures(registry, product);
    assert!(failures.is_empty(), "{} is not like {product}:\n{}", registry.url(), failures.join("\n"));
}

fn failures(registry: &Client, product_name: &str) -> Vec<String> {
    let product = PRODUCTS.iter().find(|product| product.name == product_name);
    let product = product.expect("the product is confluent, enterprise, karapace or apicurio");
    let mut cases = CONTRACT.split("\ncase ");
    let schemas = cases.next().expect("the text before the first case");
    let mut failures = Vec::new();
    for case in cases {
        let (name, lines) = case.split_once('\n').expect("a case has requests");
        let mut needs = lines.lines().filter_map(|line| line.strip_prefix("needs "));
        if let Some(feature) = needs.find(|feature| product.lacks.iter().any(|group| group.contains(feature))) {
            eprintln!("{product_name} lacks {feature}: {name}");
            continue;
        }
        let text = [schemas, lines].join("\n").replace("RUN", &format!("contract{}", ulid::Ulid::generate()));
        match run_case(registry, product, &text) {
            Ok(()) => eprintln!("{product_name} passes: {name}"),
            Err(difference) => failures.push(format!("{name}: {difference}")),
        }
    }
    failures
}

/// Stops at the first difference.
fn run_case(registry: &Client, product: &Product, text: &str) -> Result<(), String> {
    let mut variables = Variables::default();
    for (name, schema) in text.lines().filter_map(|line| line.strip_prefix("let ")).map(first_word) {
        variables.0.insert(name.to_owned(), json!(schema.replace("\\n", "\n")));
    }
    let mut lines =
        text.lines().filter(|line| !matches!(first_word(line.trim()).0, "" | "#" | "let" | "needs")).peekable();
    while let Some(line) = lines.next() {
        let (method, rest) = first_word(line);
        let (path, body) = first_word(rest);
        let mut expected = lines.next().expect("a response follows its request").trim_start();
        while let Some(other) = lines.next_if(|line| line.starts_with(' ')) {
            let (products, response) = first_word(other.trim_start());
            if products.split(',').any(|name| name == product.name) {
                expected = response;
            }
        }
        let response = registry.send(method, &variables.in_path(path), &variables.in_body(body));
        let (status, found) = response.ok_or_else(|| format!("{line}\n  has no response"))?;
        let (expected_status, expected_body) = first_word(expected);
        let is_expected = variables.matches(&parse(expected_body), &product.comparable(method, &found));
        if !is_expected || expected_status.parse::<u16>() != Ok(status) {
            return Err(format!("{line}\n  expected {expected}\n  found    {status} {found}"));
        }
    }
    Ok(())
}

impl Product {
    fn comparable(&self, method: &str, body: &Value) -> Value {
        match body {
            Value::Array(items) => items.iter().map(|item| self.comparable(method, item)).collect(),
            Value::Object(fields) => {
                let mut fields = fields.clone();
                for name in IGNORED_FIELDS.iter().chain(self.ignored_fields) {
                    fields.remove(*name);
                }
                if method == "POST" {
                    // Confluent's registry has it only if it found the schema without its hash.
                    fields.remove("deleted");
                }
                Value::Object(fields)
            }
            _ => body.clone(),
        }
    }
}

impl Variables {
    fn in_path(&self, path: &str) -> String {
        self.0.iter().fold(path.to_owned(), |path, (name, value)| {
            path.replace(name.as_str(), value.to_string().trim_matches('"'))
        })
    }

    fn in_body(&self, body: &str) -> Value {
        let mut text = body.to_owned();
        for (name, value) in &self.0 {
            text = text.replace(&format!("\"{name}\""), &value.to_string());
        }
        parse(&text)
    }

    fn matches(&mut self, expected: &Value, found: &Value) -> bool {
        match (expected, found) {
            (Value::String(name), _) if name.starts_with('$') => {
                if !self.0.values().any(|value| value == found) {
                    self.0.entry(name.clone()).or_insert_with(|| found.clone());
                }
                self.0.get(name) == Some(found)
            }
            (Value::Array(expected), Value::Array(found)) => {
                expected.len() == found.len()
                    && expected.iter().zip(found).all(|(left, right)| self.matches(left, right))
            }
            (Value::Object(expected), Value::Object(found)) => {
                expected.keys().eq(found.keys())
                    && expected.values().zip(found.values()).all(|(left, right)| self.matches(left, right))
            }
            // An error that is only a sentence.
            (Value::Null, Value::String(_)) => true,
            _ => expected == found,
        }
    }
}

fn first_word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}

fn parse(body: &str) -> Value {
    if body.is_empty() { Value::Null } else { body.parse().expect("each body in the contract is JSON") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema_registry::{FakeRegistry, Variant};

    #[test]
    fn the_fakes_and_the_given_registries_keep_the_contract() {
        let given = std::env::var("REPLISOME_CONTRACT").unwrap_or_default();
        for entry in given.split_terminator(',') {
            let (product, url) = entry.split_once('=').expect("REPLISOME_CONTRACT has the form PRODUCT=URL,…");
            eprintln!("the registry at {url}");
            assert_kept(&Client::at(url), product);
        }
        let fakes =
            [(Variant::Confluent, "enterprise"), (Variant::Community, "confluent"), (Variant::Karapace, "karapace")];
        for (variant, product) in fakes {
            eprintln!("the fake {variant:?}");
            assert_kept(&FakeRegistry::start_as(variant), product);
        }
    }

    #[test]
    fn one_further_field_fails_its_case() {
        let failures = failures(&FakeRegistry::start_as(Variant::Confluent), "confluent");
        assert!(failures.len() == 1 && failures[0].contains("ruleSet"), "{failures:?}");
    }

    #[test]
    fn a_variable_keeps_its_value_and_shares_it_with_no_other() {
        let matches = |found: [i32; 3]| Variables::default().matches(&json!(["$a", "$b", "$a"]), &json!(found));
        assert_eq!([[4, 5, 4], [4, 5, 6], [4, 4, 4]].map(matches), [true, false, false]);
    }
}
