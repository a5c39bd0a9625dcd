//! A copy-on-write view of a state directory. All changes stay in memory, so a state can be opened
//! and repaired as at a start, also on a read-only file system.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use redb::{BackendError, StorageBackend};

use super::{Directory, StateDir};
use crate::lock;

const BLOCK: u64 = 4096;

#[derive(Debug)]
pub(in crate::host) struct Overlay {
    path: PathBuf,
    files: Mutex<BTreeMap<String, Source>>,
}

#[derive(Debug)]
enum Source {
    Unopened(PathBuf),
    Open(Layer),
}

impl Overlay {
    pub(in crate::host) fn new(path: &Path) -> io::Result<Self> {
        let names = StateDir(path.to_owned()).names()?.into_iter();
        let files = names.map(|name| (name.clone(), Source::Unopened(path.join(name))));
        Ok(Self { path: path.to_owned(), files: Mutex::new(files.collect()) })
    }
}

impl Directory for Overlay {
    type File = Layer;

    fn path(&self) -> &Path {
        &self.path
    }

    fn names(&self) -> io::Result<Vec<String>> {
        Ok(lock(&self.files).keys().cloned().collect())
    }

    fn open(&self, name: &str) -> io::Result<Layer> {
        let mut files = lock(&self.files);
        let layer = match files.get(name) {
            Some(Source::Open(layer)) => layer.clone(),
            Some(Source::Unopened(path)) => Layer::over(File::open(path)?)?,
            None => Layer::default(),
        };
        files.insert(name.to_owned(), Source::Open(layer.clone()));
        Ok(layer)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut files = lock(&self.files);
        let file = files.remove(from).ok_or(ErrorKind::NotFound)?;
        files.insert(to.to_owned(), file);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        Ok(lock(&self.files).remove(name).map(drop).ok_or(ErrorKind::NotFound)?)
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

/// One file of an [`Overlay`].
#[derive(Clone, Debug, Default)]
pub(in crate::host) struct Layer(Arc<Mutex<Content>>);

#[derive(Debug, Default)]
struct Content {
    base: Option<File>,
    /// Number of bytes of `base` that count. Later ones are zero, unless they were written.
    visible: u64,
    size: u64,
    /// The changed blocks, by their offsets.
    blocks: BTreeMap<u64, Vec<u8>>,
}

impl Layer {
    fn over(file: File) -> io::Result<Self> {
        let size = file.metadata()?.len();
        let content = Content { base: Some(file), visible: size, size, blocks: BTreeMap::new() };
        Ok(Self(Arc::new(Mutex::new(content))))
    }
}

fn narrow(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

fn wide(number: usize) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}

impl Content {
    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let end = offset + wide(out.len());
        let (stored, rest) = out.split_at_mut(narrow(self.visible.clamp(offset, end) - offset));
        self.base.iter().try_for_each(|file| file.read_exact_at(stored, offset))?;
        rest.fill(0);
        for (&start, block) in self.blocks.range(offset - offset % BLOCK..end) {
            let (from, to) = (start.max(offset), (start + BLOCK).min(end));
            out[narrow(from - offset)..narrow(to - offset)]
                .copy_from_slice(&block[narrow(from - start)..narrow(to - start)]);
        }
        Ok(())
    }
}

impl StorageBackend for Layer {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(lock(&self.0).size)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let content = lock(&self.0);
        if offset.saturating_add(wide(out.len())) > content.size {
            return Err(io::Error::from(ErrorKind::UnexpectedEof).into());
        }
        Ok(content.read(offset, out)?)
    }

    fn set_len(&self, size: u64) -> Result<(), BackendError> {
        let content = &mut *lock(&self.0);
        (content.size, content.visible) = (size, content.visible.min(size));
        content.blocks.split_off(&size);
        if let Some(last) = content.blocks.get_mut(&(size - size % BLOCK)) {
            last[narrow(size % BLOCK)..].fill(0);
        }
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let content = &mut *lock(&self.0);
        let (first, end) = (offset - offset % BLOCK, offset + wide(data.len()));
        let mut blocks = vec![0; narrow(end.next_multiple_of(BLOCK) - first)];
        content.read(first, &mut blocks)?;
        blocks[narrow(offset - first)..][..data.len()].copy_from_slice(data);
        let blocks = blocks.chunks(narrow(BLOCK)).map(<[u8]>::to_vec);
        content.blocks.extend((first..).step_by(narrow(BLOCK)).zip(blocks));
        content.size = content.size.max(end);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_layer_behaves_like_a_real_file_and_leaves_its_base_unchanged() {
        let (temporary, mut random) = (tempfile::tempdir().unwrap(), fastrand::Rng::with_seed(1));
        let dir = StateDir(temporary.path().to_owned());
        let base: Vec<u8> = (0..20_000).map(|_| random.u8(..)).collect();
        for name in ["base", "real"] {
            std::fs::write(dir.0.join(name), &base).unwrap();
        }
        let layer = Overlay::new(&dir.0).unwrap().open("base").unwrap();
        let files: [&dyn StorageBackend; 2] = [&layer, &dir.open("real").unwrap()];
        for step in 1..=200 {
            let (offset, data) = (random.u64(..30_000), vec![step; random.usize(1..6000)]);
            let [found, expected] = files.map(|file| {
                if step % 5 == 0 { file.set_len(offset) } else { file.write(offset, &data) }
                    .unwrap();
                let size = file.len().unwrap();
                let mut content = vec![1; narrow(size - size / 7)];
                file.read(size / 7, &mut content).unwrap();
                assert!(file.read(size, &mut [0]).is_err());
                content
            });
            assert!(found == expected, "step {step}");
        }
        assert!(std::fs::read(dir.0.join("base")).unwrap() == base);
    }
}
