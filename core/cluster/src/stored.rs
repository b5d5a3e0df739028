//! A small value that is kept on disk. Writes never overlap, so the last one wins.

use standin_base::time::Duration;

/// How long a request waits for the disk: less than a node that has forwarded it waits.
pub(super) const WRITE_TIMEOUT: Duration = Duration::from_secs(3);

/// A value, and how far the disk has followed it.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Stored<T> {
    wanted: T,
    /// What was last written successfully.
    on_disk: T,
    /// A write has failed since, and may have replaced that all the same.
    in_doubt: bool,
    writing: Option<T>,
    /// See [`Stored::invalidate`].
    #[cfg_attr(feature = "serde", serde(default))]
    is_outdated: bool,
}

impl<T: Copy + Eq> Stored<T> {
    pub(super) const fn new(on_disk: T) -> Self {
        Self { wanted: on_disk, on_disk, in_doubt: false, writing: None, is_outdated: false }
    }

    /// Returns the value if a write has to start now.
    pub(super) fn set(&mut self, value: T) -> Option<T> {
        self.wanted = value;
        let is_needed = self.in_doubt || self.is_outdated || self.on_disk != value;
        if self.is_writing() || !is_needed {
            return None;
        }

        self.is_outdated = false;
        self.writing = Some(value);
        self.writing
    }

    /// What the file holds beside the value has changed, so the next [`set`](Self::set) writes it in any case.
    pub(super) const fn invalidate(&mut self) {
        self.is_outdated = true;
    }

    /// A write has ended. Returns the next value to write, if it has changed meanwhile.
    pub(super) fn finished(&mut self, succeeded: bool) -> Option<T> {
        let written = self.writing.take()?;
        self.in_doubt = !succeeded;
        if succeeded {
            self.on_disk = written;
        }
        if written == self.wanted && !self.is_outdated { None } else { self.set(self.wanted) }
    }

    pub(super) const fn is_writing(&self) -> bool {
        self.writing.is_some()
    }

    pub(super) const fn wanted(&self) -> T {
        self.wanted
    }

    pub(super) const fn on_disk(&self) -> T {
        self.on_disk
    }
}
