//! The gate on small crates, read by the real rustdoc.

use std::fs;
use std::process::Command;

use super::facts::Api;
use super::record::{Break, Record};
use super::{FLAGS, RUSTDOC, STABLE, compare, load};

/// A module before and after a change, and the items that the change breaks.
type Case = (&'static str, &'static str, &'static [&'static str]);

#[rustfmt::skip]
const BREAKING: &[Case] = &[
    ("#[derive(Default)] pub struct S<T>(T); impl<T> S<T> { pub fn f() {} }", "#[derive(Default)] pub struct S<T>(T); impl<T> S<T> where Self: Default { pub fn f() {} }", &["::S::f"]),
    ("pub fn f() {}", "", &["::f"]),
    ("pub fn f() {}", "#[doc(hidden)] pub fn f() {}", &["::f"]),
    ("pub fn f() {}", "#[deprecated] pub fn f() {}", &["::f"]),
    ("#[derive(Default)] pub struct S { #[doc(hidden)] pub a: u8 }", "#[derive(Default)] pub struct S { a: u8 }", &["::S literal"]),
    ("pub trait T {}", "pub trait T { #[doc(hidden)] fn f(&self); }", &["::T implementable"]),
    ("pub struct S { a: u8 }", "", &["::S"]),
    ("pub mod m { pub const C: u8 = 0; }", "mod m { pub const C: u8 = 0; }", &["::m"]),
    ("pub const C: u8 = 0; pub const D: u8 = 0;", "pub const D: u16 = 0;", &["::C", "::D"]),
    ("pub enum E { A, B(u8), C { a: u8 } }", "pub enum E { B(u16), C { a: u8, b: u8 } }", &["::E::A", "::E::B", "::E::C"]),
    ("pub struct S { pub a: u8, pub b: u8, c: u8 }", "pub struct S { a: u8, pub b: u16, c: u8 }", &["::S::a", "::S::b"]),
    ("#[derive(Clone, Copy)] pub struct S;", "#[derive(Clone)] pub struct S;", &["::S impl Copy"]),
    ("pub struct S(u8);", "pub struct S(*const u8);", &["::S impl Send", "::S impl Sync"]),
    ("pub struct S; impl From<S> for u8 { fn from(_: S) -> u8 { 0 } }", "pub struct S;", &["::S impl From"]),
    ("pub fn f(_: u8) {}", "pub fn f(_: u16) {}", &["::f"]),
    ("pub fn f() -> Option<u8> { None }", "pub fn f() -> Option<u16> { None }", &["::f"]),
    ("pub const fn f() {}", "pub fn f() {}", &["::f"]),
    ("pub fn f<T>(_: T) {}", "pub fn f<T: Copy>(_: T) {}", &["::f"]),
    ("pub fn f<T: ?Sized>(_: &T) {}", "pub fn f<T>(_: &T) {}", &["::f"]),
    ("pub fn f(_: &str) {}", "pub fn f(_: &'static str) {}", &["::f"]),
    ("pub struct S; impl S { pub fn f(&self) {} }", "pub struct S; impl S { pub fn f(&mut self) {} }", &["::S::f"]),
    ("pub type A = u8; pub fn f(_: A) {}", "pub type A = u16; pub fn f(_: A) {}", &["::f", "::A"]),
    ("pub trait T {}", "pub trait T { fn f(&self); }", &["::T implementable"]),
    ("pub trait T { fn f(&self) {} }", "pub trait T { fn f(&self); }", &["::T implementable"]),
    ("pub trait T {}", "pub trait T { fn f<A>(&self, _: A) {} }", &["::T dyn"]),
    ("pub trait T {}", "pub trait T: Send {}", &["::T"]),
    ("pub trait T { type A; } impl T for u8 { type A = u8; }", "pub trait T { type A; } impl T for u8 { type A = i8; }", &["::T impl Self"]),
    ("pub struct S { pub a: u8 }", "#[derive(Default)] pub struct S { pub a: u8, pub b: u8 }", &["::S literal"]),
    ("#[derive(Default)] pub struct S { pub a: u8 }", "#[derive(Default)] pub struct S { pub a: u8, b: u8 }", &["::S literal"]),
    ("pub enum E { A }", "#[non_exhaustive] pub enum E { A }", &["::E"]),
    ("pub struct S { pub a: u8 }", "#[non_exhaustive] pub struct S { pub a: u8 }", &["::S literal", "::S"]),
    ("pub struct S(pub u8);", "pub struct N(pub u8); pub type S = N;", &["::S"]),
    // The name stays, and stands for another type than the function takes.
    ("pub struct S; pub fn f(_: S) {}", "pub struct S; pub mod m { pub struct S; } pub fn f(_: m::S) {}", &["::f"]),
    ("pub struct S; pub use self::S as Z;", "pub struct S; pub struct Z;", &["::Z"]),
];

#[rustfmt::skip]
const COMPATIBLE: &[Case] = &[
    ("#[derive(Default, PartialEq, Eq)] pub struct S;", "#[derive(Default, PartialEq)] pub struct S; impl Eq for S where Self: Default {}", &[]),
    (r#"pub struct S; impl S { #[doc(hidden, alias = "internal")] pub fn f() {} } #[doc(hidden, alias = "internal")] pub use self::S as Z;"#, "pub struct S;", &[]),
    ("#[doc(hidden)] pub fn f() {} #[deprecated] pub fn g() {} #[doc(hidden)] pub mod m { pub fn f() {} }", "", &[]),
    ("mod m { #[doc(hidden)] pub fn f() {} } pub use self::m::f;", "", &[]),
    ("pub struct S; #[doc(hidden)] impl S { pub fn f() {} }", "pub struct S;", &[]),
    ("pub struct S { #[doc(hidden)] pub a: u8 }", "pub struct S { b: u8 }", &[]),
    ("pub enum E { A, #[doc(hidden)] B }", "pub enum E { A }", &[]),
    ("pub trait T { #[doc(hidden)] fn f(&self) {} }", "pub trait T {}", &[]),
    ("pub struct S; pub fn f(_: S) {}", "mod m { pub struct S; pub fn f(_: S) {} } pub use self::m::*;", &[]),
    ("pub mod m { pub struct S; pub fn f(_: &[S]) {} }", "pub mod a { pub mod b { pub struct N; pub use self::N as S; pub fn f(_: &[N]) {} } } pub use self::a::b as m;", &[]),
    ("pub struct S<T> { pub a: T } pub fn f(_: S<u8>) {}", "pub struct N<U> { pub a: U } pub type S<T> = N<T>; pub fn f(_: N<u8>) {}", &[]),
    ("pub struct S { a: u8 } impl S { pub fn f(self) {} }", "mod m { pub struct N { a: u8 } impl N { pub fn f(self) {} } } pub type S = m::N;", &[]),
    ("pub trait T {} pub fn f(_: &dyn T, _: impl T) {}", "pub trait N {} pub use self::N as T; pub fn f(_: &dyn N, _: impl N) {}", &[]),
    ("pub struct S; impl S { pub fn f(&self) -> Self { S } }", "pub struct S; mod m { impl super::S { pub fn f(&self) -> super::S { Self } } }", &[]),
    ("pub fn f<'a, T: Copy + Send>(a: &'a T) {}", "pub const fn f<U>(b: &U) where U: Copy {}", &[]),
    ("pub fn f(_: Option<u8>) {}", "type A<T> = Option<T>; pub type B = u8; pub fn f(_: A<B>) {}", &[]),
    ("pub enum E { A }", "pub enum E { B(u8), A }", &[]),
    ("#[derive(Default)] pub struct S { pub a: u8 }", "#[derive(Default)] pub struct S { pub b: u8, pub a: u8 }", &[]),
    ("pub struct S { pub a: u8, b: u8 }", "pub struct S { pub a: u8, pub c: u8, d: u8 }", &[]),
    ("#[non_exhaustive] pub enum E { #[non_exhaustive] A { a: u8 } }", "pub enum E { #[non_exhaustive] A { a: u8, b: u8 } }", &[]),
    ("pub trait T { fn f(&self); }", "pub trait T { fn f(&self) {} fn g(&self) {} }", &[]),
];

/// The API of crates, each of which may use the first.
fn api(stable: &[&str], crates: &[(&str, &str)]) -> Api {
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    for (index, (name, source)) in crates.iter().enumerate() {
        fs::write(folder.join("lib.rs"), source).unwrap();
        let run = |tool: &mut Command| {
            tool.args(["--edition=2024", "--crate-type=lib", "--crate-name", name, "--out-dir"]).arg(folder);
            if index > 0 {
                tool.args(["--extern", crates[0].0, "-L"]).arg(folder);
            }
            assert!(tool.arg(folder.join("lib.rs")).status().unwrap().success());
        };
        run(Command::new(crate::root().join(RUSTDOC)).args(FLAGS.split(' ')));
        if index + 1 < crates.len() {
            run(Command::new("rustc").args(["--emit=metadata", "--cap-lints=allow"]));
        }
    }
    load(crates.iter().map(|(name, _)| folder.join(format!("{name}.json"))), stable).unwrap()
}

/// What `after` breaks of `before`, by way of the record's text.
fn breaks(before: &Api, after: &Api) -> Vec<Break> {
    Record::parse(&Record::of(before).to_string()).unwrap().breaks(after)
}

fn check_cases(cases: &[Case]) {
    let api = |source: fn(&Case) -> &str| {
        let module = |(index, case)| format!("pub mod case{index}_ {{ {} }}\n", source(case));
        api(&["core"], &[("standin_core", &cases.iter().enumerate().map(module).collect::<String>())])
    };
    let breaks = breaks(&api(|case| case.0), &api(|case| case.1));
    for (index, (before, after, expected)) in cases.iter().enumerate() {
        let module = format!("core::case{index}_");
        let found: Vec<&str> = breaks.iter().filter_map(|it| it.item.strip_prefix(&module)).collect();
        assert_eq!(found, *expected, "from `{before}` to `{after}`");
    }
}

#[test]
fn changes_that_break_programs_are_found() {
    check_cases(BREAKING);
}

#[test]
fn items_may_move_be_renamed_and_grow() {
    check_cases(COMPATIBLE);
}

#[test]
fn a_type_keeps_its_identity_across_crates() {
    let api = |core, node| api(&["core", "node"], &[("standin_core", core), ("standin_node", node)]);
    let before = api("pub struct S;", "pub struct Own; pub fn f(_: standin_core::S, _: Own) {}");
    let core = "mod m { pub struct N; pub struct Moved; } pub use m::{N as S, Moved}; pub type A = S;";
    let moved = api(core, "pub use standin_core::Moved as Own; pub fn f(_: standin_core::A, _: Own) {}");
    assert!(breaks(&before, &moved).is_empty());
    let changed = api(core, "pub struct Own; pub fn f(_: standin_core::Moved, _: Own) {}");
    let found: Vec<String> = breaks(&before, &changed).iter().map(Break::to_string).collect();
    let message = "`node::f` has changed
    was: fn f(core::S, node::Own)
    now: fn f(core::Moved, node::Own)
    help: keep it as it was, and give the new form a new name";
    assert_eq!(found, [message]);
}

#[test]
fn only_the_stable_modules_are_recorded() {
    let core = "pub mod time { pub fn f() {} } pub mod timeline { pub fn f() {} } pub fn f() {}";
    let sim = "pub use standin_core; pub mod cli { pub fn main() {} pub fn other() {} }";
    let api = api(STABLE, &[("standin_core", core), ("standin_sim", sim)]);

    let record = Record::of(&api).to_string();

    assert_eq!(
        record.lines().skip(1).collect::<Vec<_>>(),
        ["core::time", " fn f()", " mod", "sim::cli", " fn main()", " mod", "sim::standin_core", " mod"]
    );
}

#[test]
fn the_check_fails_once_a_recorded_item_is_removed() {
    let released = api(STABLE, &[("standin_core", "pub mod time { pub fn f() {} }")]);
    let changed = api(STABLE, &[("standin_core", "pub mod time {}")]);
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("released.api");
    fs::write(&file, Record::of(&released).to_string()).unwrap();

    assert_eq!(compare(&file, &released), Ok(true));
    assert_eq!(compare(&file, &changed), Ok(false));
}
