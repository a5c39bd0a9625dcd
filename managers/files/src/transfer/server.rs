//! Server for the transfer of files between nodes: provides the files of this node.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use tools::channel::{self, Keys, Token};

use super::{
    Ask, Block, MAX_PART, Part, Reply, Request, Unreadable, blocks, configure, receive, send,
};
use crate::entry::{Entry, as_path};
use crate::manifest::Manifest;
use crate::rules::Rules;

/// Maximum number of connections. More are closed.
const MAX_CONNECTIONS: usize = 32;

/// Maximum number of entries or blocks in a message.
const MAX_ITEMS: usize = 256;

/// Delay after an error of the kernel, such as too many open files.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Files that other nodes can copy, by group.
pub type Offers = Arc<Mutex<BTreeMap<String, Offer>>>;

/// Files of a group that other nodes can copy.
#[derive(Clone, Debug, Default)]
pub struct Offer {
    pub rules: Arc<Rules>,
    /// The installed version and its digest.
    pub installed: (String, Manifest),
    /// Files that were edited on this node.
    pub edits: Arc<Vec<Entry>>,
    /// Files that this node cannot read.
    pub unreadable: Arc<Vec<Unreadable>>,
    /// Id and entries of the change that this node has proposed.
    pub change: Option<(String, Arc<Vec<Entry>>)>,
}

/// Accepts connections in the background until the process ends.
pub fn start(listener: TcpListener, token: Token, offers: Offers) {
    let shared = Arc::new((token, offers));
    thread::spawn(move || {
        loop {
            match listener.accept() {
                // Every connection holds a reference.
                Ok(_) if Arc::strong_count(&shared) > MAX_CONNECTIONS => {}
                Ok((stream, _)) => {
                    let shared = Arc::clone(&shared);
                    // A failed connection concerns only the other node, which reports it.
                    thread::spawn(move || drop(serve(&stream, &shared.0, &shared.1)));
                }
                Err(_) => thread::park_timeout(RETRY_DELAY),
            }
        }
    });
}

fn serve(mut stream: &TcpStream, token: &Token, offers: &Offers) -> io::Result<()> {
    configure(stream)?;
    let mut keys = channel::accept(stream, token)?;
    loop {
        let request: Request = receive(&mut stream, &mut keys)?;
        let offer = {
            let offers = offers.lock().unwrap_or_else(PoisonError::into_inner);
            offers.get(&request.group).cloned()
        };
        let mut answer = Answer { stream, keys: &mut keys };
        let result = match (offer, request.ask) {
            (Some(offer), Some(ask)) => answer.answer(&offer, ask),
            (None, _) => Err(Failure::Text("the node does not belong to the group".to_owned())),
            (_, None) => Err(Failure::Text("the node has an older release".to_owned())),
        };
        let last = match result {
            Ok(()) => Reply { is_last: true, ..Reply::default() },
            Err(Failure::Text(error)) => Reply { is_last: true, error, ..Reply::default() },
            Err(Failure::Connection(why)) => return Err(why),
        };
        send(&mut stream, &mut keys, &last)?;
    }
}

/// Why a request failed.
enum Failure {
    /// For the user of the other node.
    Text(String),
    Connection(io::Error),
}

/// Converts an error of a file to the reply.
fn text(why: impl Into<io::Error>) -> Failure {
    Failure::Text(why.into().to_string())
}

struct Answer<'c> {
    stream: &'c TcpStream,
    keys: &'c mut Keys,
}

impl Answer<'_> {
    fn answer(&mut self, offer: &Offer, ask: Ask) -> Result<(), Failure> {
        match ask {
            Ask::Change(id) => match &offer.change {
                Some((known, entries)) if *known == id => self.entries(entries.iter()),
                _ => Err(Failure::Text("the change has ended".to_owned())),
            },
            Ask::Installed(digest) if digest == offer.installed.0 => {
                self.entries(offer.installed.1.entries())
            }
            Ask::Installed(_) => Err(Failure::Text("the node has another version".to_owned())),
            Ask::Edits(_) => {
                self.entries(offer.edits.iter())?;
                let unreadable = offer.unreadable.iter().take(MAX_ITEMS).cloned().collect();
                self.reply(&Reply { unreadable, ..Reply::default() })
            }
            Ask::Blocks(path) => {
                let file = open(offer, &path)?;
                let mut list = Vec::new();
                for block in blocks::blocks(file) {
                    list.push(block.map_err(text)?);
                    if list.len() == MAX_ITEMS {
                        self.blocks(std::mem::take(&mut list))?;
                    }
                }
                self.blocks(list)
            }
            Ask::Read(part) => self.read(&part, open(offer, &part.path)?),
        }
    }

    fn reply(&mut self, reply: &Reply) -> Result<(), Failure> {
        send(&mut self.stream, self.keys, reply).map_err(Failure::Connection)
    }

    fn entries<'e>(&mut self, entries: impl Iterator<Item = &'e Entry>) -> Result<(), Failure> {
        let mut batch = Batch::default();
        for entry in entries {
            if batch.is_full(entry) {
                self.reply(&batch.take())?;
            }
            batch.add(entry);
        }
        self.reply(&batch.take())
    }

    fn blocks(&mut self, blocks: Vec<Block>) -> Result<(), Failure> {
        self.reply(&Reply { blocks, ..Reply::default() })
    }

    fn read(&mut self, part: &Part, mut file: File) -> Result<(), Failure> {
        file.seek(SeekFrom::Start(part.offset)).map_err(text)?;
        let (mut left, mut buffer) = (part.len, vec![0; MAX_PART]);
        while left > 0 {
            let want = usize::try_from(left).unwrap_or(MAX_PART).min(MAX_PART);
            let len = file.read(buffer.get_mut(..want).unwrap_or_default()).map_err(text)?;
            if len == 0 {
                return Ok(());
            }
            let data = lz4_flex::compress_prepend_size(buffer.get(..len).unwrap_or_default());
            self.reply(&Reply { data, ..Reply::default() })?;
            left -= u64::try_from(len).unwrap_or(left);
        }
        Ok(())
    }
}

/// Opens a file of the group. Other files of this host are private.
fn open(offer: &Offer, path: &[u8]) -> Result<File, Failure> {
    let path = offer.rules.prefixes().to_local(path);
    if !offer.rules.includes(&path) || as_path(&path).components().any(|it| it.as_os_str() == "..")
    {
        return Err(Failure::Text("it does not belong to the group on that node".to_owned()));
    }
    File::open(as_path(&path)).map_err(text)
}

/// Entries for one message.
#[derive(Default)]
struct Batch {
    entries: Vec<Entry>,
    len: usize,
}

impl Batch {
    fn is_full(&self, next: &Entry) -> bool {
        let len = self.len + prost::Message::encoded_len(next);
        !self.entries.is_empty() && (len > MAX_PART || self.entries.len() == MAX_ITEMS)
    }

    fn add(&mut self, entry: &Entry) {
        self.len += prost::Message::encoded_len(entry);
        self.entries.push(entry.clone());
    }

    fn take(&mut self) -> Reply {
        let Self { entries, .. } = std::mem::take(self);
        Reply { entries, ..Reply::default() }
    }
}
