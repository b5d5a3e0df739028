//! Types and signatures as text that is the same however the source spells them.
//!
//! Aliases are expanded, our types get their main path, type parameters are numbered, bounds move into one sorted
//! list, and names of arguments and of lifetimes other than `'static` are left out.

use std::collections::{BTreeSet, HashMap};

use serde_json::Value;

use super::docs::{Docs, Id, list, tagged, text};

/// Names that several modules of the standard library have.
const AMBIGUOUS: &[&str] = &["Error", "Result", "Write", "Iter", "IntoIter", "Entry", "Ordering"];

/// The place where a type is written.
#[derive(Clone)]
pub(super) struct Scope<'a> {
    docs: &'a Docs,
    main_paths: &'a HashMap<Id, String>,
    /// The crate whose numbers the JSON uses.
    index: usize,
    /// What the generic parameters are printed as.
    parameters: HashMap<&'a str, String>,
    count: usize,
    /// The bounds on the parameters.
    bounds: BTreeSet<String>,
}

impl<'a> Scope<'a> {
    pub(super) fn new(docs: &'a Docs, main_paths: &'a HashMap<Id, String>, index: usize) -> Self {
        Self { docs, main_paths, index, parameters: HashMap::new(), count: 0, bounds: BTreeSet::new() }
    }

    pub(super) fn set_self(&mut self, ty: String) {
        self.parameters.insert("Self", ty);
    }

    /// The scope inside an item with these generics, and its parameters: `<T0, T1>`.
    pub(super) fn enter(&self, generics: &'a Value) -> (Self, String) {
        let mut inner = self.clone();
        let mut names = Vec::new();
        for parameter in parameters(generics) {
            names.push(format!("T{}", inner.count));
            inner.parameters.insert(text(&parameter["name"]), format!("T{}", inner.count));
            inner.count += 1;
        }
        let inline = parameters(generics).zip(&names).map(|(it, name)| (name.clone(), &it["kind"]["type"]));
        let predicates =
            list(&generics["where_predicates"]).iter().filter_map(|it| it.get("bound_predicate"));
        let bounded: Vec<_> = inline.chain(predicates.map(|it| (inner.ty(&it["type"]), it))).collect();
        for (ty, predicate) in bounded {
            let bounds = inner.each_bound(&predicate["bounds"]);
            inner.bounds.extend(bounds.iter().map(|bound| format!("{ty}: {bound}")));
        }
        (inner, angled(&names))
    }

    /// The same scope for what does not repeat the bounds, such as a field.
    pub(super) fn without_bounds(&self) -> Self {
        Self { bounds: BTreeSet::new(), ..self.clone() }
    }

    /// The bounds: ` given A` must stay as it is, and a later release may drop a part of ` where A and B`.
    pub(super) fn conditions(&self, may_drop: bool) -> String {
        let (droppable, fixed): (Vec<&str>, Vec<&str>) =
            self.bounds.iter().map(String::as_str).partition(|bound| may_drop && !bound.ends_with("?Sized"));
        after(" given ", &fixed.join(" and ")) + &after(" where ", &droppable.join(" and "))
    }

    /// `(A, B) -> C`
    pub(super) fn function(&self, signature: &Value) -> String {
        let input = |input: &Value| match (text(&input[0]), tagged(&input[1])) {
            ("self", ("generic", _)) => "self".into(),
            ("self", ("borrowed_ref", to)) if to["type"]["generic"] == "Self" => reference(to) + "self",
            ("self", _) => format!("self: {}", self.ty(&input[1])),
            _ => self.ty(&input[1]),
        };
        let inputs: Vec<String> = list(&signature["inputs"]).iter().map(input).collect();
        format!("({}){}", inputs.join(", "), self.output(&signature["output"]))
    }

    fn output(&self, ty: &Value) -> String {
        if ty.is_null() || self.ty(ty) == "()" { String::new() } else { format!(" -> {}", self.ty(ty)) }
    }

    pub(super) fn ty(&self, ty: &Value) -> String {
        match tagged(ty) {
            // rustdoc resolves this alias in some places only.
            ("resolved_path", path) if self.path(path) == "Infallible" => "never".into(),
            ("resolved_path", path) => self.path(path),
            ("generic" | "primitive", name) => self.name(name),
            ("borrowed_ref", to) => reference(to) + &self.ty(&to["type"]),
            ("raw_pointer", to) => {
                format!(
                    "*{} {}",
                    if to["is_mutable"] == true { "mut" } else { "const" },
                    self.ty(&to["type"])
                )
            }
            ("tuple", types) => {
                format!("({}{})", self.types(types), if list(types).len() == 1 { "," } else { "" })
            }
            ("slice", of) => format!("[{}]", self.ty(of)),
            ("array", of) => format!("[{}; {}]", self.ty(&of["type"]), self.name(&of["len"])),
            ("impl_trait", bounds) => format!("impl {}", self.bounds(bounds)),
            ("dyn_trait", object) => {
                let traits: Vec<_> =
                    list(&object["traits"]).iter().map(|it| self.path(&it["trait"])).collect();
                format!("dyn {}", traits.join(" + "))
            }
            ("function_pointer", pointer) => format!("fn{}", self.function(&pointer["sig"])),
            ("qualified_path", path) => {
                let (of, name) = (self.ty(&path["self_type"]), text(&path["name"]));
                if of.contains(':') { format!("<{of}>::{name}") } else { format!("{of}::{name}") }
            }
            _ => ty.to_string(),
        }
    }

    fn types(&self, types: &Value) -> String {
        list(types).iter().map(|ty| self.ty(ty)).collect::<Vec<_>>().join(", ")
    }

    fn name(&self, name: &Value) -> String {
        self.parameters.get(text(name)).map_or(text(name), String::as_str).into()
    }

    /// `A + B`
    pub(super) fn bounds(&self, bounds: &Value) -> String {
        self.each_bound(bounds).join(" + ")
    }

    fn each_bound(&self, bounds: &Value) -> Vec<String> {
        let bound = |bound| match tagged(bound) {
            ("trait_bound", it) if it["modifier"] == "maybe" => Some(format!("?{}", self.path(&it["trait"]))),
            ("trait_bound", it) => Some(self.path(&it["trait"])),
            ("outlives", lifetime) if lifetime == "'static" => Some("'static".into()),
            _ => None,
        };
        list(bounds).iter().filter_map(bound).collect()
    }

    /// A type or trait with its arguments.
    pub(super) fn path(&self, path: &Value) -> String {
        let id = self.docs.resolve(self.index, &path["id"]);
        let (style, arguments) = tagged(&path["args"]);
        let argument = |argument| match tagged(argument) {
            ("type", ty) => Some(self.ty(ty)),
            ("const", constant) => Some(self.name(&constant["expr"])),
            _ => None,
        };
        let mut given: Vec<String> = list(&arguments["args"]).iter().filter_map(argument).collect();
        if let ("type_alias", alias) = self.docs.inner(id) {
            let (mut inner, mut given) = (Self::new(self.docs, self.main_paths, id.0), given.into_iter());
            for parameter in parameters(&alias["generics"]) {
                let ty = given.next().unwrap_or_else(|| inner.ty(&parameter["kind"]["type"]["default"]));
                inner.parameters.insert(text(&parameter["name"]), ty);
            }
            return inner.ty(&alias["type"]);
        }
        let name = self.main_paths.get(&id).cloned().unwrap_or_else(|| other_name(self.docs, id));
        if style == "parenthesized" {
            return format!(
                "{name}({}){}",
                self.types(&arguments["inputs"]),
                self.output(&arguments["output"])
            );
        }
        given.extend(list(&arguments["constraints"]).iter().map(|it| match tagged(&it["binding"]) {
            ("equality", term) => format!("{} = {}", text(&it["name"]), self.ty(&term["type"])),
            (_, bounds) => format!("{}: {}", text(&it["name"]), self.bounds(bounds)),
        }));
        name + &angled(&given)
    }
}

/// An item without a path of ours, named so that it may move inside its crate: `Vec`, `io::Error`,
/// `tokio::TcpStream`, and `#` for one of ours that no stable path reaches.
pub(super) fn other_name(docs: &Docs, id: Id) -> String {
    match docs.foreign_path(id).as_deref() {
        Some(["core" | "alloc" | "std", module, .., name])
            if AMBIGUOUS.contains(name) && *module != "result" =>
        {
            format!("{module}::{name}")
        }
        Some(["core" | "alloc" | "std", .., name]) => (*name).into(),
        Some([package, .., name]) => {
            format!("{}::{name}", package.trim_end_matches("_core").trim_end_matches("_builder"))
        }
        _ => "#".into(),
    }
}

/// The type and const parameters that a caller can name.
fn parameters(generics: &Value) -> impl Iterator<Item = &Value> {
    let all = list(&generics["params"]).iter();
    all.filter(|it| it["kind"].get("lifetime").is_none() && it["kind"]["type"]["is_synthetic"] != true)
}

fn reference(to: &Value) -> String {
    let lifetime = if to["lifetime"] == "'static" { "'static " } else { "" };
    format!("&{lifetime}{}", if to["is_mutable"] == true { "mut " } else { "" })
}

fn angled(parts: &[String]) -> String {
    if parts.is_empty() { String::new() } else { format!("<{}>", parts.join(", ")) }
}

/// The text after a prefix, or nothing if there is no text.
pub(super) fn after(prefix: &str, text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("{prefix}{text}") }
}
