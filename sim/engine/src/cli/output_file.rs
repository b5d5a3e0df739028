//! Files for other programs: written aside and renamed, so that no reader gets half of one.

use std::fs::{self, File, OpenOptions};
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use tempfile::{Builder, TempPath};

use super::Refusal;

/// A file that appears under its name once it is complete. One that is not finished is not left behind.
#[derive(Debug)]
pub struct AtomicFile {
    to: PathBuf,
    /// Where it is written first; nowhere else for a device or a pipe, which cannot be replaced.
    aside: Option<TempPath>,
    file: BufWriter<File>,
}

impl AtomicFile {
    /// Begins a file; refused now rather than after an hour's work.
    pub fn begin(to: &Path) -> Result<Self, Refusal> {
        Self::begin_with(to, File::options())
    }

    /// As [`begin`](Self::begin), for a file that only its owner may read, whatever the mode of the one that it replaces.
    pub fn begin_private(to: &Path) -> Result<Self, Refusal> {
        let mut options = File::options();
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        Self::begin_with(to, options)
    }

    fn begin_with(to: &Path, mut options: OpenOptions) -> Result<Self, Refusal> {
        let refuse = |why: String| Refusal::file(to, &why);
        // What a link names is replaced, not the link; a device or a pipe is written to.
        let to = &fs::canonicalize(to).unwrap_or_else(|_| to.to_owned());
        if fs::metadata(to).is_ok_and(|there| !there.is_file() && !there.is_dir()) {
            let file = File::options().write(true).open(to).map_err(|why| refuse(why.to_string()))?;
            return Ok(Self { to: to.clone(), aside: None, file: BufWriter::new(file) });
        }
        let name = to.file_name().ok_or_else(|| refuse("that names no file".to_owned()))?;
        if to.is_dir() {
            return Err(refuse("that is a directory".to_owned()));
        }

        options.write(true).create_new(true);
        let (file, aside) = Builder::new()
            .prefix(&Path::new(name).with_added_extension("part-"))
            .make_in(to.with_file_name(""), |path| options.open(path))
            .map_err(|why| refuse(why.to_string()))?
            .into_parts();
        Ok(Self { to: to.clone(), aside: Some(aside), file: BufWriter::new(file) })
    }

    /// Writes, and gives the file its name.
    pub fn finish(
        mut self,
        write: impl FnOnce(&mut dyn Write) -> std::io::Result<()>,
    ) -> Result<(), Refusal> {
        write(&mut self.file)
            .and_then(|()| self.file.flush())
            .and_then(|()| self.aside.map_or(Ok(()), |aside| Ok(aside.persist(&self.to)?)))
            .map_err(|why| Refusal::file(&self.to, &why.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_appears_whole_or_not_at_all() {
        let directory = tempfile::tempdir().unwrap();
        let folder = directory.path();
        let to = folder.join("a.json");
        let written = AtomicFile::begin(&to).unwrap().finish(|out| out.write_all(b"{}\n"));
        assert!(written.is_ok() && fs::read(&to).unwrap() == b"{}\n");
        let failed = AtomicFile::begin(&to).unwrap().finish(|_| Err(std::io::Error::other("full")));
        assert_eq!(failed.unwrap_err().status, 65);
        drop(AtomicFile::begin(&to).unwrap());
        assert_eq!(fs::read_dir(folder).unwrap().count(), 1, "nothing is left beside it");
        assert_eq!(fs::read(&to).unwrap(), b"{}\n");
        for wrong in [folder.join("no/such/folder.json"), folder.to_owned()] {
            assert_eq!(AtomicFile::begin(&wrong).unwrap_err().status, 65, "{}", wrong.display());
        }
    }
}
