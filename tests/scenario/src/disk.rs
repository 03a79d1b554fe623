//! The storage of a controller. It is in memory while the controller runs, and one file in its data directory in between. No write
//! is ever lost.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;
use std::{fs, io};

use common::blocking::{Blocking, Call, Made};
use parking_lot::Mutex;
use raft::{Pairs, SledDir, Storage, Tree};

const IMAGE: &str = "simulated-disk";

type Map = BTreeMap<Vec<u8>, Vec<u8>>;

#[derive(Debug, Default)]
pub struct Disk {
    /// Indexed by `Tree`.
    trees: Mutex<[Map; 2]>,
    files: Mutex<BTreeMap<String, Vec<u8>>>,
}

impl Disk {
    /// Reads what [`Self::save`] or `controller restore` has left in the directory.
    pub fn load(directory: &Path) -> io::Result<Self> {
        fs::create_dir_all(directory)?;
        if fs::exists(directory.join(IMAGE))? {
            let (trees, files) = postcard::from_bytes(&fs::read(directory.join(IMAGE))?).map_err(io::Error::other)?;
            return Ok(Self { trees: Mutex::new(trees), files: Mutex::new(files) });
        }
        let disk = Self::default();
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                disk.replace_file(&entry.file_name().to_string_lossy(), &[&fs::read(entry.path())?])?;
            }
        }
        if !disk.files.lock().is_empty() {
            let real = SledDir::open(directory).map_err(io::Error::other)?;
            for tree in [Tree::Log, Tree::Meta] {
                disk.trees.lock()[tree as usize] =
                    real.range(tree, &[][..]..=&[u8::MAX; 64][..]).collect::<io::Result<_>>()?;
            }
        }
        Ok(disk)
    }

    pub fn save(&self, directory: &Path) -> io::Result<()> {
        let image = postcard::to_vec(&(&*self.trees.lock(), &*self.files.lock())).map_err(io::Error::other)?;
        fs::write(directory.join(IMAGE), image)
    }
}

impl Blocking for Disk {
    fn run(&self, call: Call) -> Made {
        call();
        Box::pin(std::future::ready(()))
    }
}

impl Storage for Disk {
    fn get(&self, tree: Tree, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        Ok(self.trees.lock()[tree as usize].get(key).cloned())
    }

    fn range(&self, tree: Tree, range: RangeInclusive<&[u8]>) -> Pairs<'_> {
        let trees = self.trees.lock();
        let pairs = trees[tree as usize].range(range.start().to_vec()..=range.end().to_vec());
        Box::new(Vec::from_iter(pairs.map(|(key, value)| Ok((key.clone(), value.clone())))).into_iter())
    }

    fn write(&self, tree: Tree, changes: Vec<(Vec<u8>, Option<Vec<u8>>)>) -> io::Result<()> {
        let tree = &mut self.trees.lock()[tree as usize];
        for (key, value) in changes {
            match value {
                Some(value) => tree.insert(key, value),
                None => tree.remove(&key),
            };
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn read_file(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        Ok(self.files.lock().get(name).cloned())
    }

    fn replace_file(&self, name: &str, parts: &[&[u8]]) -> io::Result<()> {
        self.files.lock().insert(name.to_owned(), parts.concat());
        Ok(())
    }
}
