//! rustdoc's JSON of several crates as one graph of items, and the stable paths into it.

use std::collections::{BTreeMap, HashMap};

use serde_json::Value;

/// The version of rustdoc's JSON that the pinned toolchain writes.
const FORMAT: u64 = 61;

/// An item: the index of its crate, and its number there.
pub(super) type Id = (usize, u64);

/// The items of the crates under the gate.
pub(super) struct Docs {
    crates: Vec<Value>,
    /// Kind and path of definition, by which one crate refers to an item of another.
    defined: HashMap<(String, String), Id>,
}

/// A name in a public module.
pub(super) struct Export {
    pub(super) module: String,
    pub(super) name: String,
    pub(super) id: Id,
    /// How many segments of the path differ from the name of the item that they stand for.
    pub(super) renamings: usize,
}

impl Export {
    pub(super) fn path(&self) -> String {
        format!("{}::{}", self.module, self.name)
    }
}

impl Docs {
    pub(super) fn new(crates: Vec<Value>) -> Result<Self, String> {
        let mut defined = HashMap::new();
        for (index, json) in crates.iter().enumerate() {
            let format = &json["format_version"];
            if format != FORMAT {
                return Err(format!(
                    "rustdoc's JSON has format {format}, and xtask/tools/src/api reads {FORMAT}"
                ));
            }
            for (id, summary) in json["paths"].as_object().into_iter().flatten() {
                if let (Ok(id), true) = (id.parse(), summary["crate_id"] == 0) {
                    defined.insert(definition(summary), (index, id));
                }
            }
        }
        Ok(Self { crates, defined })
    }

    /// The item, or null if it is of another crate.
    pub(super) fn item(&self, (index, id): Id) -> &Value {
        &self.crates[index]["index"][id.to_string()]
    }

    /// The item's kind, and what that kind has.
    pub(super) fn inner(&self, id: Id) -> (&str, &Value) {
        tagged(&self.item(id)["inner"])
    }

    /// What a number in the JSON of crate `index` stands for.
    pub(super) fn resolve(&self, index: usize, id: &Value) -> Id {
        let id = (index, id.as_u64().unwrap_or(u64::MAX));
        let summary = self.summary(id);
        if summary["crate_id"] == 0 { id } else { *self.defined.get(&definition(summary)).unwrap_or(&id) }
    }

    /// The segments of the path at which an item of a crate outside the gate is defined.
    pub(super) fn foreign_path(&self, id: Id) -> Option<Vec<&str>> {
        let summary = self.summary(id);
        (summary["crate_id"].as_u64()? != 0).then(|| list(&summary["path"]).iter().map(text).collect())
    }

    fn summary(&self, (index, id): Id) -> &Value {
        &self.crates[index]["paths"][id.to_string()]
    }

    /// The documented implementations that are written or derived in these crates, and those of auto traits.
    pub(super) fn impls(&self) -> impl Iterator<Item = (usize, &Value)> {
        self.crates.iter().enumerate().flat_map(|(index, json)| {
            let items = json["index"].as_object().into_iter().flat_map(|items| items.values());
            let impls = items.filter(|item| is_documented(item)).filter_map(|item| item["inner"].get("impl"));
            impls
                .filter(|it| it["blanket_impl"].is_null() && it["is_negative"] == false)
                .map(move |it| (index, it))
        })
    }

    /// Every documented path that is in, or leads to, one of the `stable` paths. `standin_core` is `core` in them.
    pub(super) fn exports(&self, stable: &[&str]) -> Vec<Export> {
        let mut found = Vec::new();
        for (index, json) in self.crates.iter().enumerate() {
            let root = self.resolve(index, &json["root"]);
            let name = text(&self.item(root)["name"]).trim_prefix("standin_");
            self.walk(&mut vec![root], name, 0, &mut found);
        }

        found.retain(|export| {
            let path = export.path();
            stable.iter().any(|stable| is_within(&path, stable) || is_within(stable, &path))
        });
        found
    }

    /// Walks the last of the `open` modules, which are nested. A re-exported crate is walked under its own name.
    fn walk(&self, open: &mut Vec<Id>, module: &str, renamings: usize, found: &mut Vec<Export>) {
        for ((name, _), id) in self.names(open[open.len() - 1], &mut Vec::new()) {
            let renamings = renamings + usize::from(self.item(id)["name"] != name);
            let export = Export { module: module.into(), name: name.into(), id, renamings };
            if let ("module", inner) = self.inner(id)
                && inner["is_crate"] == false
                && !open.contains(&id)
            {
                open.push(id);
                self.walk(open, &export.path(), renamings, found);
                open.pop();
            }
            found.push(export);
        }
    }

    /// The documented names of a module, or the variants of an enum, each with whether it names a value.
    fn names(&self, of: Id, seen: &mut Vec<Id>) -> BTreeMap<(&str, bool), Id> {
        let mut names = BTreeMap::new();
        if seen.contains(&of) {
            return names;
        }
        seen.push(of);
        let (kind, inner) = self.inner(of);
        let is_value = |id| matches!(self.inner(id).0, "function" | "constant" | "static" | "macro");
        for id in list(&inner[if kind == "enum" { "variants" } else { "items" }]) {
            let id = self.resolve(of.0, id);
            match self.inner(id) {
                _ if kind != "enum" && !is_public(self.item(id)) => {}
                ("use", import) if import["is_glob"] == true => {
                    // A module's own names shadow those of a glob.
                    for (name, id) in self.names(self.resolve(of.0, &import["id"]), seen) {
                        names.entry(name).or_insert(id);
                    }
                }
                ("use", import) => {
                    let id = self.resolve(of.0, &import["id"]);
                    names.insert((text(&import["name"]), is_value(id)), id);
                }
                _ => drop(names.insert((text(&self.item(id)["name"]), is_value(id)), id)),
            }
        }
        names.retain(|_, id| is_documented(self.item(*id)));
        names
    }
}

/// Whether `path` is `module`, or something in it.
fn is_within(path: &str, module: &str) -> bool {
    path.strip_prefix(module).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}

fn definition(summary: &Value) -> (String, String) {
    (text(&summary["kind"]).into(), summary["path"].to_string())
}

/// A value of one of rustdoc's enums: the variant, and its content.
pub(super) fn tagged(value: &Value) -> (&str, &Value) {
    let entry = value.as_object().and_then(|object| object.iter().next());
    entry.map_or((text(value), &Value::Null), |(tag, content)| (tag, content))
}

pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Whether programs may use the item: it is `pub` and documented.
pub(super) fn is_public(item: &Value) -> bool {
    item["visibility"] == "public" && is_documented(item)
}

/// Whether the item is neither hidden nor deprecated.
pub(super) fn is_documented(item: &Value) -> bool {
    let is_hidden = list(&item["attrs"]).iter().any(|attribute| {
        let arguments = text(&attribute["other"]).strip_prefix("#[doc(").unwrap_or_default();
        arguments.split([',', ')']).any(|argument| argument.trim() == "hidden")
    });
    !is_hidden && item["deprecation"].is_null()
}
