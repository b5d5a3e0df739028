//! The installed manual: the site that `.ci/site` builds, and the files that its commands and other programs read.
//!
//! Both keep the repository's layout, so one relative path names a file in a clone and in a package.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::tools::copy;

/// Builds the site, and returns its directory. The script installs mdBook if this host lacks it.
pub(super) fn build_site(root: &Path) -> io::Result<PathBuf> {
    let target = crate::target(root);
    let mut script = Command::new(root.join(".ci/site"));
    // Our standard output lists only the packages.
    script.env("CARGO_TARGET_DIR", &target).stdout(io::stderr());

    let status = script.status()?;
    if !status.success() {
        return Err(io::Error::other(format!(".ci/site failed: {status}")));
    }
    Ok(target.join("site"))
}

/// Copies the alert rules, the dashboard, the examples and the `site`, if there is one, to `destination`.
pub(super) fn install(root: &Path, site: Option<&Path>, destination: &Path) -> io::Result<()> {
    if let Some(site) = site {
        copy_without_sources(site, destination)?;
    }

    // The site has only the files that a page links to, and Prometheus needs its rules even if no page does.
    copy_without_sources(&root.join("docs"), &destination.join("docs"))?;

    let scenarios = fs::read_to_string(root.join("xtask/package/scenarios.txt"))?;
    for name in scenarios.lines().filter(|line| !line.starts_with('#')) {
        copy(&root.join(name), &destination.join(name), 0o644)?;
    }
    Ok(())
}

/// Copies a directory, except for the files from which mdBook builds the site.
fn copy_without_sources(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let path = entry.path();
        let target = to.join(entry.file_name());
        let is_source =
            path.extension().is_some_and(|extension| extension == "md") || path.ends_with("book.toml");

        if entry.file_type()?.is_dir() {
            copy_without_sources(&path, &target)?;
        } else if !is_source {
            copy(&path, &target, 0o644)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_site_replaces_the_markdown_beside_the_alert_rules() {
        let site = tempfile::tempdir().unwrap();
        let installed = tempfile::tempdir().unwrap();
        fs::write(site.path().join("index.html"), "").unwrap();

        install(&crate::root(), Some(site.path()), installed.path()).unwrap();

        let has = |path| installed.path().join(path).exists();
        assert!(has("index.html"));
        assert!(has("docs/reference/metrics-alerts.yml"));
        assert!(!has("docs/README.md"));
    }

    #[test]
    fn a_dead_link_fails_the_site() {
        let site = tempfile::tempdir().unwrap();
        fs::write(site.path().join("b.html"), r#"<h1 id="title">"#).unwrap();

        for (tag, is_alive) in [
            (r#"<a href="b.html#title">"#, true),
            (r#"<a href="b.html#other">"#, false),
            (r#"<a href="/b.html">"#, false),
            (r#"<a href="../b.html">"#, false),
            (r#"<img src="c.png">"#, false),
        ] {
            fs::write(site.path().join("a.html"), tag).unwrap();
            let check = Command::new(crate::root().join(".ci/check-links")).arg(site.path()).output();
            assert_eq!(check.unwrap().status.success(), is_alive, "{tag}");
        }
    }
}
