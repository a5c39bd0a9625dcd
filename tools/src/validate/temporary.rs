//! The temporary file of `ccs_config_validate` with the validated text. It is deleted at the end
//! unless `-n` is given, and an existing file is replaced only with `-o`.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::PathBuf;

use confdb::TreeError;

use super::options::Options;

/// Why the validated text is not in the temporary file.
#[derive(Debug, thiserror::Error)]
pub(super) enum TemporaryError {
    #[error("Error: cannot create {}: {source}", path.display())]
    Create { path: PathBuf, source: io::Error },
    #[error("Error: cannot create a temporary file in {}", directory.display())]
    CreateIn { directory: PathBuf },
    #[error("Error: cannot write {}: {source}", path.display())]
    Write { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Read(io::Error),
    #[error(transparent)]
    Dump(#[from] TreeError),
}

#[derive(Debug)]
pub(super) struct Temporary {
    open: Option<(PathBuf, File)>,
    /// The name to print: the path given with `-t`, or the generated file name.
    name: String,
    keep: bool,
}

impl Temporary {
    pub(super) fn new(options: &Options) -> Result<Self, TemporaryError> {
        let keep = options.keep;
        if let Some(path) = &options.temporary {
            let mut how = OpenOptions::new();
            how.write(true).create(true).mode(os::file::PRIVATE);
            let how = if options.overwrite { how.truncate(true) } else { how.create_new(true) };
            let name = path.display().to_string();
            let file = how
                .open(path)
                .and_then(without_others)
                .map_err(|source| TemporaryError::Create { path: path.clone(), source });
            return Ok(Self { open: Some((path.clone(), file?)), name, keep });
        }
        if !options.verbose && !keep {
            return Ok(Self { open: None, name: String::new(), keep });
        }
        // The name has the form that `mktemp` generates.
        let made = tempfile::Builder::new().prefix("tmp.").rand_bytes(10).tempfile();
        let (file, path) = made
            .and_then(|file| Ok(file.keep()?))
            .map_err(|_| TemporaryError::CreateIn { directory: std::env::temp_dir() })?;
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Ok(Self { open: Some((path, file)), name, keep })
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    pub(super) const fn is_wanted(&self) -> bool {
        self.open.is_some()
    }

    pub(super) fn write(&mut self, text: &[u8]) -> Result<(), TemporaryError> {
        let Some((path, file)) = &mut self.open else { return Ok(()) };
        file.write_all(text).map_err(|source| TemporaryError::Write { path: path.clone(), source })
    }
}

/// Keeps other users from reading the passwords in an existing file. A device keeps its mode.
fn without_others(file: File) -> io::Result<File> {
    let found = file.metadata()?;
    let mode = found.permissions().mode();
    if found.is_file() && mode & os::file::OTHERS != 0 {
        file.set_permissions(fs::Permissions::from_mode(mode & !os::file::OTHERS))?;
    }
    Ok(file)
}

impl Drop for Temporary {
    fn drop(&mut self) {
        if let Some((path, _)) = self.open.take()
            && !self.keep
        {
            // A leftover file in the temporary directory does no harm.
            let _ = fs::remove_file(path);
        }
    }
}
