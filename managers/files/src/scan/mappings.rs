//! Finds out whether the times of a file will show its next change, despite `mmap`.
//!
//! Only the first write to a mapped page changes the times, until the kernel has written the page
//! back. A fingerprint would hide the later writes.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rustix::io::Errno;

/// `f_type` of ext4, XFS and Btrfs. They protect a page from writes when they write it back.
const WRITE_PROTECTING: [u32; 3] = [0xef53, 0x5846_5342, 0x9123_683e];

/// The only PID namespace that has all processes. Its number is `PROC_PID_INIT_INO` of the kernel.
const INITIAL_PID_NAMESPACE: &str = "pid:[4026531836]";

/// The shared, writable mappings of all processes.
pub(super) struct Mappings {
    /// Devices are ignored, because `maps` and `stat` disagree about them on Btrfs.
    inodes: BTreeSet<u64>,
    /// Whether the mappings of all processes could be read. A container may have a PID namespace
    /// of its own, and even root may lack the right to read them there.
    is_complete: bool,
}

impl Mappings {
    /// `proc` is the mount point of procfs.
    pub(super) fn read(proc: &Path) -> Self {
        // The mount option `hidepid` hides processes, the first one among them.
        let namespace = fs::read_link(proc.join("1/ns/pid"));
        let is_complete = namespace.is_ok_and(|it| it == Path::new(INITIAL_PID_NAMESPACE));
        let mut found = Self { inodes: BTreeSet::new(), is_complete };
        let processes = tasks(proc);
        found.is_complete &= processes.is_ok();
        for process in processes.unwrap_or_default() {
            match maps(&process) {
                Ok(maps) => {
                    let maps = String::from_utf8_lossy(&maps);
                    found.inodes.extend(maps.lines().filter_map(writable_inode));
                }
                Err(why) => found.is_complete &= has_exited(&why),
            }
        }
        found
    }

    /// Whether every write after this call changes the times of a file. If a process is unknown,
    /// the file is written back, so that the next write to each page is a first one.
    pub(super) fn shows_writes(&self, inode: u64, open: impl FnOnce() -> io::Result<File>) -> bool {
        let write_back = |file: File| {
            let kind = rustix::fs::fstatfs(&file).ok().and_then(|it| u32::try_from(it.f_type).ok());
            kind.is_some_and(|it| WRITE_PROTECTING.contains(&it)) && file.sync_data().is_ok()
        };
        !self.inodes.contains(&inode) && (self.is_complete || open().is_ok_and(write_back))
    }
}

/// The directories of the processes or threads in a directory of procfs.
fn tasks(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut entries: Vec<_> = fs::read_dir(directory)?.collect::<io::Result<_>>()?;
    entries.retain(|it| it.file_name().as_encoded_bytes().iter().all(u8::is_ascii_digit));
    Ok(entries.iter().map(fs::DirEntry::path).collect())
}

/// The mappings of a process. After its main thread has exited, only the other threads show them.
fn maps(process: &Path) -> io::Result<Vec<u8>> {
    let own = fs::read(process.join("maps"))?;
    if !own.is_empty() {
        return Ok(own);
    }
    let threads = tasks(&process.join("task"))?.into_iter().map(|it| fs::read(it.join("maps")));
    let mut found = threads.filter(|it| !it.as_ref().map_or_else(has_exited, Vec::is_empty));
    found.next().unwrap_or(Ok(own))
}

fn writable_inode(line: &str) -> Option<u64> {
    let (_addresses, fields) = line.split_once(' ')?;
    let is_writable = matches!(fields.as_bytes(), [_, b'w', _, b's', ..]);
    is_writable.then(|| fields.split(' ').nth(3)?.parse().ok())?
}

fn has_exited(why: &io::Error) -> bool {
    matches!(Errno::from_io_error(why), Some(Errno::NOENT | Errno::SRCH))
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::os::unix::fs::MetadataExt;
    use std::process::{Child, Command, Stdio};

    use super::*;

    fn mappings(files: &[&str]) -> Mappings {
        mappings_in("pid:[4026531836]", files)
    }

    /// Reads the procfs of a PID namespace with these files. A name that ends with a slash is a
    /// directory.
    fn mappings_in(namespace: &str, files: &[&str]) -> Mappings {
        let proc = tempfile::tempdir().unwrap();
        if files.iter().any(|it| it.starts_with("1/")) {
            fs::create_dir_all(proc.path().join("1/ns")).unwrap();
            std::os::unix::fs::symlink(namespace, proc.path().join("1/ns/pid")).unwrap();
        }
        for (directory, name) in files.iter().filter_map(|it| it.rsplit_once('/')) {
            fs::create_dir_all(proc.path().join(directory)).unwrap();
            let maps = "0-1 rw-s 0 fe:00 7 /a\n1-2 rw-p 0 fe:00 8 /b\n2-3 r--s 0 fe:00 9 /c\n";
            let _ = fs::write(proc.path().join(directory).join(name), maps);
        }
        Mappings::read(proc.path())
    }

    /// Writes one byte to a file, and starts a program with its path.
    fn python(program: &str, file: &Path) -> Child {
        fs::write(file, "0").unwrap();
        let mut python = Command::new("python3");
        python.args(["-c", program]).arg(file);
        let started = python.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        kit::need_ok(started.map_err(|why| format!("install python3: {why}")))
    }

    #[test]
    fn only_a_process_that_has_exited_counts_as_having_no_mappings() {
        let trusted = |files: &[&str]| {
            let found = mappings(files);
            [7, 8, 9].map(|inode| found.shows_writes(inode, || Err(Errno::IO.into())))
        };
        assert_eq!(trusted(&["1/maps", "2/", "sys/maps/"]), [false, true, true]);
        for unknown in [&["1/maps", "2/maps/"][..], &["2/maps"], &[]] {
            assert_eq!(trusted(unknown), [false; 3], "{unknown:?}");
        }
    }

    #[test]
    fn a_pid_namespace_hides_the_mappings_of_other_processes() {
        let found = mappings_in("pid:[4026532201]", &["1/maps"]);
        assert!(!found.shows_writes(8, || Err(Errno::IO.into())));
    }

    #[test]
    #[ignore = "package python3"]
    fn the_mappings_of_a_process_are_found_after_its_main_thread_has_exited() {
        let program = "import ctypes, mmap, os, sys, threading\n\
                       file = open(sys.argv[1], 'r+b'); page = mmap.mmap(file.fileno(), 0)\n\
                       def wait():\n\
                       \x20while open('/proc/self/maps').read(): os.sched_yield()\n\
                       \x20os.write(1, b'1'); os.read(0, 1); os._exit(0)\n\
                       threading.Thread(target=wait).start(); ctypes.CDLL(None).pthread_exit(0)";
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut process = python(program, file.path());
        process.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let found = Mappings::read(Path::new("/proc"));
        process.wait().unwrap();
        assert!(found.inodes.contains(&file.as_file().metadata().unwrap().ino()));
    }

    #[test]
    #[ignore = "package python3"]
    fn the_second_write_of_an_unknown_process_to_a_page_is_not_hidden() {
        let program = "import mmap, os, sys\n\
                       file = open(sys.argv[1], 'r+b'); page = mmap.mmap(file.fileno(), 0)\n\
                       while byte := os.read(0, 1): page[:1] = byte; os.write(1, byte)";
        for directory in [std::env::temp_dir(), "/dev/shm".into()] {
            let file = tempfile::NamedTempFile::new_in(directory).unwrap();
            let mut writer = python(program, file.path());
            let mut write = |byte| {
                writer.stdin.as_mut().unwrap().write_all(&[byte]).unwrap();
                writer.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
            };
            write(b'1');
            file.as_file().set_modified(std::time::UNIX_EPOCH).unwrap();
            let stat = || file.as_file().metadata().unwrap();
            let is_trusted = mappings(&["1/maps/"]).shows_writes(stat().ino(), || file.reopen());
            write(b'2');
            writer.wait().unwrap();
            assert!(!is_trusted || stat().mtime() > 0, "{}", file.path().display());
        }
    }
}
