//! What programs may rely on: for each stable module, type and trait, one line of text for each fact.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde_json::Value;

use super::docs::{Docs, Export, Id, is_documented, is_public, list, tagged, text};
use super::signature::{Scope, after, other_name};

/// Traits that the compiler implements and stable Rust cannot name.
const UNSTABLE: &[&str] = &["Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"];

/// Facts by the path of the module, type or trait that they are about, which is `Self` in them.
pub(super) type Facts = BTreeMap<String, BTreeSet<String>>;

/// The stable items of one version of the crates.
#[derive(Default)]
pub(super) struct Api {
    /// Every public path of a type or trait, and the one of them that stands for it in the facts.
    main_paths: HashMap<String, String>,
    /// What a release promises.
    pub(super) stated: Facts,
    /// What is true as well and no promise: a `const fn` is also a `fn`.
    pub(super) implied: Facts,
}

impl Api {
    pub(super) fn of(docs: &Docs, stable: &[&str]) -> Self {
        let mut exports = docs.exports(stable);
        exports.sort_by_cached_key(|it| {
            (docs.inner(it.id).0 == "type_alias", it.renamings, it.module.matches("::").count(), it.path())
        });
        let mut api = Self::default();
        let mut main_paths = HashMap::new();
        for export in &exports {
            if let Some(id) = named_type(docs, export.id) {
                api.main_paths.insert(export.path(), main_paths.entry(id).or_insert(export.path()).clone());
            }
        }
        let mut reader = Reader { docs, main_paths: &main_paths, api };
        docs.impls().for_each(|(index, block)| reader.implementation(index, block));
        exports.iter().for_each(|export| reader.export(export));
        main_paths.iter().for_each(|(id, path)| reader.definition(*id, path));
        reader.api
    }

    /// The path under which this version has the facts of what `path` reaches.
    pub(super) fn main_path<'a>(&'a self, path: &'a str) -> &'a str {
        self.main_paths.get(path).map_or(path, String::as_str)
    }

    /// A fact about `owner`, of any version, with this version's main paths.
    pub(super) fn translate(&self, owner: &str, fact: &str) -> String {
        let owner = self.main_path(owner);
        replace_paths(fact, |path| if self.main_path(path) == owner { "Self" } else { self.main_path(path) })
    }

    fn state(&mut self, owner: &str, fact: &str) {
        let fact = self.translate(owner, fact);
        self.stated.entry(owner.into()).or_default().insert(fact);
    }

    fn imply(&mut self, owner: &str, fact: &str) {
        let fact = self.translate(owner, fact);
        self.implied.entry(owner.into()).or_default().insert(fact);
    }
}

/// Replaces each path in a text.
pub(super) fn replace_paths<'a>(mut rest: &'a str, replace: impl Fn(&'a str) -> &'a str) -> String {
    let in_path = |char: char| char.is_alphanumeric() || char == '_' || char == ':';
    let mut done = String::new();
    while let Some(start) = rest.find(in_path) {
        let end = rest[start..].find(|char| !in_path(char)).map_or(rest.len(), |length| start + length);
        let path = rest[start..end].trim_end_matches(':');
        done += &rest[..start];
        done += if path.contains("::") { replace(path) } else { path };
        done += &rest[start + path.len()..end];
        rest = &rest[end..];
    }
    done + rest
}

/// The type or trait of ours that an item is, or is an alias of.
fn named_type(docs: &Docs, id: Id) -> Option<Id> {
    match docs.inner(id) {
        ("struct" | "enum" | "union" | "trait", _) => Some(id),
        ("type_alias", alias) => {
            let target = alias["type"].get("resolved_path")?;
            let arguments =
                list(&target["args"]["angle_bracketed"]["args"]).iter().filter_map(|it| it.get("type"));
            let parameters =
                list(&alias["generics"]["params"]).iter().filter(|it| it["kind"].get("type").is_some());
            let is_renaming = arguments.map(|it| &it["generic"]).eq(parameters.map(|it| &it["name"]));
            named_type(docs, docs.resolve(id.0, &target["id"])).filter(|_| is_renaming)
        }
        _ => None,
    }
}

struct Reader<'a> {
    docs: &'a Docs,
    main_paths: &'a HashMap<Id, String>,
    api: Api,
}

impl<'a> Reader<'a> {
    fn scope(&self, index: usize) -> Scope<'a> {
        Scope::new(self.docs, self.main_paths, index)
    }

    fn items(&self, index: usize, ids: &Value) -> Vec<&'a Value> {
        list(ids).iter().map(|id| self.docs.item(self.docs.resolve(index, id))).collect()
    }

    /// What a name in a module promises.
    fn export(&mut self, export: &Export) {
        let Export { module, name, id, .. } = export;
        let (item, (kind, inner)) = (self.docs.item(*id), self.docs.inner(*id));
        let (scope, parameters) = self.scope(id.0).enter(&inner["generics"]);
        match kind {
            "module" => self.api.state(&export.path(), "mod"),
            "function" => self.function(module, name, &self.scope(id.0), inner, "", true),
            "constant" => self.api.state(module, &format!("const {name}: {}", scope.ty(&inner["type"]))),
            "static" => self.api.state(module, &format!("static {name}: {}", scope.ty(&inner["type"]))),
            "macro" | "variant" => self.api.state(module, &format!("{kind} {name}")),
            "struct" | "enum" | "union" | "trait" | "type_alias" => {
                let target = self
                    .main_paths
                    .get(id)
                    .map_or_else(|| scope.ty(&inner["type"]), |it| it.clone() + &parameters);
                let fact = format!("type {name}{parameters} = {target}");
                if self.api.main_paths.get(&export.path()) == Some(&export.path()) {
                    self.api.imply(module, &fact);
                } else {
                    self.api.state(module, &fact);
                }
            }
            _ => self.api.state(module, &format!("use {name} = {}", other_name(self.docs, *id))),
        }
        // A type alias does not bring the constructor along, so it belongs to the name.
        if let ("struct", (shape @ ("unit" | "tuple"), fields)) = (kind, tagged(&inner["kind"])) {
            let fields = self.items(id.0, fields);
            if is_exhaustive(item) && fields.iter().all(|field| is_public(field)) {
                self.api.state(module, &format!("constructor {name}{}", field_list(&scope, shape, &fields)));
            }
        }
    }

    /// `place` says for which arguments of a generic type the function is there.
    fn function(
        &mut self,
        owner: &str,
        name: &str,
        scope: &Scope<'a>,
        function: &'a Value,
        place: &str,
        may_drop: bool,
    ) {
        let (scope, parameters) = scope.enter(&function["generics"]);
        let is = |word: &str| function["header"][format!("is_{word}")] == true;
        let words: String =
            ["async", "unsafe"].iter().filter(|word| is(word)).flat_map(|word| [word, " "]).collect();
        let (signature, conditions) = (scope.function(&function["sig"]), scope.conditions(may_drop));
        let fact = format!("{words}fn {name}{parameters}{signature}{place}{conditions}");
        if is("const") {
            self.api.imply(owner, &fact);
            self.api.state(owner, &format!("const {fact}"));
        } else {
            self.api.state(owner, &fact);
        }
    }

    /// What the definition of a type or trait promises.
    fn definition(&mut self, id: Id, path: &str) {
        let (item, (kind, inner)) = (self.docs.item(id), self.docs.inner(id));
        let (mut scope, parameters) = self.scope(id.0).enter(&inner["generics"]);
        let supertraits = after(": ", &scope.bounds(&inner["bounds"]));
        let head = format!("{kind}{parameters}{supertraits}{}", scope.conditions(kind != "trait"));
        if is_exhaustive(item) {
            self.api.state(path, &head);
            self.api.imply(path, &format!("non_exhaustive {head}"));
        } else {
            self.api.state(path, &format!("non_exhaustive {head}"));
        }
        if kind == "trait" {
            return self.trait_items(id.0, path, &scope.without_bounds(), inner);
        }
        scope.set_self(format!("{path}{parameters}"));
        for variant in self.items(id.0, &inner["variants"]) {
            if !is_documented(variant) {
                continue;
            }
            let (name, (shape, fields)) =
                (text(&variant["name"]), self.fields(id.0, &variant["inner"]["variant"]));
            if is_exhaustive(variant) {
                self.api.state(path, &format!("variant {name}{}", field_list(&scope, shape, &fields)));
            } else {
                self.api.state(path, &format!("variant {name} {{ .. }}"));
                for field in fields.iter().filter(|field| is_documented(field)) {
                    self.api.state(path, &format!("field {name}.{}", named_field(&scope, field)));
                }
            }
        }
        let (shape, fields) = self.fields(id.0, inner);
        for field in fields.iter().filter(|field| is_public(field)) {
            self.api.state(path, &format!("field {}", named_field(&scope, field)));
        }
        if shape == "plain"
            && is_exhaustive(item)
            && fields.iter().all(|field| field["visibility"] == "public")
        {
            let names: Vec<&str> = fields.iter().map(|field| text(&field["name"])).collect();
            let literal = format!("literal {{ {} }}", names.join(", "));
            if self.api.stated[path].iter().any(|fact| fact.split(' ').take(2).eq(["impl", "Default"])) {
                self.api.imply(path, &literal);
                self.api.state(path, "literal { .. }");
            } else if fields.iter().all(|field| is_documented(field)) {
                self.api.state(path, &literal);
            }
        }
    }

    /// The shape of a struct or variant and its fields, those with names sorted.
    fn fields(&self, index: usize, of: &'a Value) -> (&'a str, Vec<&'a Value>) {
        let (shape, content) = tagged(&of["kind"]);
        let Some(named) = content.get("fields") else { return (shape, self.items(index, content)) };
        let mut fields = self.items(index, named);
        fields.sort_by_key(|field| text(&field["name"]));
        if content["has_stripped_fields"] == true {
            fields.push(&Value::Null);
        }
        (shape, fields)
    }

    fn trait_items(&mut self, index: usize, path: &str, scope: &Scope<'a>, definition: &Value) {
        let mut required = Vec::new();
        for item in self.items(index, &definition["items"]) {
            let (name, (kind, inner)) = (text(&item["name"]), tagged(&item["inner"]));
            let is_provided = match kind {
                "function" => inner["has_body"] == true,
                "assoc_const" => !inner["value"].is_null(),
                _ => !inner["type"].is_null(),
            };
            if !is_provided {
                required.push(name);
            }

            match kind {
                _ if !is_documented(item) => {}
                "function" => self.function(path, name, scope, inner, "", false),
                "assoc_const" => self.api.state(path, &format!("const {name}: {}", scope.ty(&inner["type"]))),
                _ => {
                    let bounds = after(": ", &scope.bounds(&inner["bounds"]));
                    self.api.state(path, &format!("type {name}{bounds}"));
                }
            }
        }
        required.sort_unstable();
        self.api.state(path, &format!("implementable{}", after(" where ", &required.join(" and "))));
        if definition["is_dyn_compatible"] == true {
            self.api.state(path, "dyn");
        }
    }

    /// What an `impl` block promises, wherever it is written.
    fn implementation(&mut self, index: usize, block: &'a Value) {
        let (mut scope, _) = self.scope(index).enter(&block["generics"]);
        let ty = scope.ty(&block["for"]);
        scope.set_self(ty.clone());
        let of = if block["trait"].is_null() { String::new() } else { scope.path(&block["trait"]) };
        let both = format!("{ty} {of}");
        let mut words = both.split(|char: char| !char.is_alphanumeric() && char != '_' && char != ':');
        let Some(owner) = words.find(|word| self.api.main_paths.contains_key(*word)) else { return };
        if both.contains('#') || UNSTABLE.contains(&of.as_str()) {
            return;
        }
        let place = if ty == owner { String::new() } else { format!(" for {ty}") };
        if !of.is_empty() {
            self.api.state(owner, &format!("impl {of}{place}{}", scope.conditions(true)));
        }
        for item in self.items(index, &block["items"]) {
            let name = text(&item["name"]);
            match tagged(&item["inner"]) {
                ("assoc_type", it) => {
                    self.api
                        .state(owner, &format!("impl {of}{place} with {name} = {}", scope.ty(&it["type"])));
                }
                _ if !is_public(item) => {}
                ("function", function) => self.function(owner, name, &scope, function, &place, true),
                (_, constant) => {
                    self.api.state(owner, &format!("const {name}: {}{place}", scope.ty(&constant["type"])));
                }
            }
        }
    }
}

fn is_exhaustive(item: &Value) -> bool {
    !list(&item["attrs"]).iter().any(|attribute| attribute == "non_exhaustive")
}

/// `(A, B)` or ` { a: A, b: B }`
fn field_list(scope: &Scope<'_>, shape: &str, fields: &[&Value]) -> String {
    let each =
        |show: &dyn Fn(&Value) -> String| fields.iter().map(|it| show(it)).collect::<Vec<_>>().join(", ");
    match shape {
        "tuple" => format!("({})", each(&|field| scope.ty(&field["inner"]["struct_field"]))),
        "struct" => format!(" {{ {} }}", each(&|field| named_field(scope, field))),
        _ => String::new(),
    }
}

fn named_field(scope: &Scope<'_>, field: &Value) -> String {
    format!("{}: {}", text(&field["name"]), scope.ty(&field["inner"]["struct_field"]))
}
