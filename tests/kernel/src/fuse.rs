//! A file whose system calls a thread of this process answers, through FUSE.
//!
//! Only the five requests of a device are implemented. A FUSE library would add twenty crates to
//! every build of the tests.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::thread;

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};

/// Operation codes of `linux/fuse.h`.
const GETATTR: u32 = 3;
const OPEN: u32 = 14;
const WRITE: u32 = 16;
const RELEASE: u32 = 18;
const INIT: u32 = 26;
const INTERRUPT: u32 = 36;
const IOCTL: u32 = 39;

/// Sizes of `fuse_in_header`, `fuse_write_in` and `fuse_ioctl_in`.
const HEADER: usize = 40;
const WRITE_HEADER: usize = 40;
const IOCTL_HEADER: usize = 32;

/// `FOPEN_DIRECT_IO` and `FOPEN_NOFLUSH`.
const OPEN_FLAGS: u32 = 1 | 1 << 5;

/// A system call on the file.
pub(crate) enum Call<'a> {
    Open,
    Write(&'a [u8]),
    /// The request, and the input of one that has any.
    Ioctl(u32, &'a [u8]),
    /// The last descriptor was closed.
    Release,
}

/// Mounts the file over `path`. `answer` returns the output of an ioctl, and is dropped after the
/// unmount.
pub(crate) fn serve(
    path: &Path,
    mut answer: impl FnMut(Call<'_>) -> Result<Vec<u32>, Errno> + Send + 'static,
) -> io::Result<()> {
    File::create(path)?;
    let mut kernel = File::options().read(true).write(true).open("/dev/fuse")?;
    let options = format!("fd={},rootmode=100000,user_id=0,group_id=0", kernel.as_raw_fd());
    mount(Some("watchdog"), path, Some("fuse"), MsFlags::empty(), Some(options.as_str()))?;
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        loop {
            let request = match kernel.read(&mut buffer) {
                Ok(size) => &buffer[..size],
                Err(why) if why.kind() == io::ErrorKind::Interrupted => continue,
                Err(_) => return,
            };
            if word(request, 4) == INTERRUPT {
                continue;
            }
            let (error, words) = match reply(word(request, 4), &request[HEADER..], &mut answer) {
                Ok(words) => (0, words),
                Err(why) => (io::Error::from(why).raw_os_error().unwrap_or(1), Vec::new()),
            };
            let size = u32::try_from(16 + 4 * words.len()).unwrap_or(0);
            let mut bytes =
                [&size.to_ne_bytes(), &(-error).to_ne_bytes(), &request[8..16]].concat();
            bytes.extend(words.iter().flat_map(|word| word.to_ne_bytes()));
            // Fails if the caller was killed.
            let _ = kernel.write(&bytes);
        }
    });
    Ok(())
}

fn reply(
    operation: u32,
    body: &[u8],
    answer: &mut impl FnMut(Call<'_>) -> Result<Vec<u32>, Errno>,
) -> Result<Vec<u32>, Errno> {
    match operation {
        // Protocol 7.31, with writes of at most 4096 bytes.
        INIT => Ok([vec![7, 31, 0, 0, 0, 4096], vec![0; 10]].concat()),
        // An empty regular file with one link.
        GETATTR => Ok([vec![0; 19], vec![0o100_600, 1], vec![0; 5]].concat()),
        OPEN => answer(Call::Open).map(|_| vec![0, 0, OPEN_FLAGS, 0]),
        WRITE => answer(Call::Write(&body[WRITE_HEADER..])).map(|_| vec![word(body, 16), 0]),
        IOCTL => answer(Call::Ioctl(word(body, 12), &body[IOCTL_HEADER..]))
            .map(|output| [vec![0; 4], output].concat()),
        RELEASE => answer(Call::Release),
        _ => Err(Errno::ENOSYS),
    }
}

/// The number at this offset; 0 beyond the end.
pub(crate) fn word(bytes: &[u8], at: usize) -> u32 {
    bytes.get(at..).and_then(<[u8]>::first_chunk).map_or(0, |it| u32::from_ne_bytes(*it))
}
