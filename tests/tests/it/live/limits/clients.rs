//! The limits for programs, with a real daemon.

use client::confdb::{Edit, ROOT};
use client::map::{Map, Track, Value};
use client::{Connection, Error};
use lab::{Lab, Setup};

use crate::live::THREE;
use crate::tidy::limits;

/// Uses an amount of something on a fresh daemon.
type Use = fn(&Lab, usize) -> Result<(), Error>;

pub(super) const CASES: [(&str, Use); 14] = [
    ("confdb/src/edit MAX_EDITS", |lab, count| {
        let [path, key, value] = ["cluster.cman", "shutdown_timeout", "4000"].map(str::to_owned);
        let mut daemon = lab.connect(0)?;
        daemon.force_expected(1)?;
        daemon.tree_edit(&vec![Edit::Set { path, key, value }; count]).map(drop)
    }),
    ("daemon/stack/src/api MAX_GROUP_NAME", |lab, size| {
        lab.connect(0)?.join_group(&vec![b'a'; size], 1, false)
    }),
    ("daemon/stack/src/groups MAX_GROUP_MEMBERS", |lab, count| join(lab, count, |_| 0)),
    ("daemon/stack/src/groups MAX_LOCAL_MEMBERS", |lab, count| join(lab, count, |pid| pid)),
    ("daemon/stack/src/api/ports MAX_BARRIERS", |lab, count| {
        repeat(lab, count, |it, n| it.register_barrier(n.to_string().as_bytes(), 2, false))
    }),
    ("daemon/stack/src/api/ports MAX_NAME", |lab, size| {
        lab.connect(0)?.register_barrier(&vec![b'a'; size], 2, false)
    }),
    ("daemon/stack/src/api/map MAX_KEYS", |lab, count| {
        repeat(lab, count, |it, n| it.map_set(Map::Keys, &format!("own.{n}"), Value::U8(1)))
    }),
    ("daemon/stack/src/api/map MAX_NAME", |lab, size| {
        lab.connect(0)?.map_set(Map::Keys, &"a".repeat(size), Value::U8(1))
    }),
    ("daemon/stack/src/api/map MAX_VALUE", |lab, size| {
        lab.connect(0)?.map_set(Map::Keys, "own", Value::Binary(vec![1; size].into()))
    }),
    ("daemon/stack/src/api/map MAX_BYTES", |lab, size| {
        fill(lab, size, |it, name, value| it.map_set(Map::Keys, name, Value::Binary(value.into())))
    }),
    ("daemon/stack/src/api/map MAX_TRACKS", |lab, count| {
        let (key, on) = ("own".to_owned(), true);
        let track = Track { map: Map::Keys, key, prefix: on, added: on, changed: on, deleted: on };
        repeat(lab, count, |it, n| it.map_track(n, &track))
    }),
    ("daemon/stack/src/api/objects MAX_OBJECTS", |lab, count| {
        repeat(lab, count, |it, _| it.tree_create(ROOT, "own").map(drop))
    }),
    ("daemon/stack/src/api/objects MAX_BYTES", |lab, size| {
        let object = lab.connect(0)?.tree_create(ROOT, "own")?;
        fill(lab, size - "own".len(), |it, name, value| {
            it.tree_set(object, name, Value::Binary(value.into()))
        })
    }),
    ("daemon/stack/src/api/objects MAX_WATCHES", |lab, count| {
        repeat(lab, count, |it, n| it.tree_watch(n, ROOT, false))
    }),
];

fn repeat(
    lab: &Lab,
    count: usize,
    mut request: impl FnMut(&mut Connection, u64) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut daemon = lab.connect(0)?;
    (1..).take(count).try_for_each(|number| request(&mut daemon, number))
}

/// Stores keys whose names and values have `size` bytes in all.
fn fill(
    lab: &Lab,
    size: usize,
    store: impl Fn(&mut Connection, &str, Vec<u8>) -> Result<(), Error>,
) -> Result<(), Error> {
    const KEYS: usize = 512;
    repeat(lab, KEYS, |daemon, number| {
        let (name, rest) = (format!("own{number}"), if number == 1 { size % KEYS } else { 0 });
        store(daemon, &name, vec![1; size / KEYS + rest - name.len()])
    })
}

/// Joins groups with this number of connections.
fn join(lab: &Lab, count: usize, group: fn(u32) -> u32) -> Result<(), Error> {
    let member = |pid| {
        let mut daemon = lab.connect(0)?;
        daemon.join_group(group(pid).to_string().as_bytes(), pid, false).map(|()| daemon)
    };
    (1..).take(count).map(member).collect::<Result<Vec<_>, _>>().map(drop)
}

mod long {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

    use super::*;

    #[test]
    #[ignore = "root"]
    fn the_daemon_refuses_requests_just_above_a_limit() {
        let mut lab = Lab::new(&Setup::new(THREE, 1));
        let maximum = getrlimit(Resource::Nofile).maximum;
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("it is allowed");
        let (stated, mut faults) = (limits::all(), Vec::new());
        for (name, case) in CASES {
            let max = usize::try_from(stated[name]).expect("it is a size");
            for size in [max, max + 1] {
                lab.start(0, &[]);
                lab.agree(&[0]);
                match case(&lab, size) {
                    Ok(()) if size == max => {}
                    Err(Error::Refused { .. }) if size > max => {}
                    other => faults.push(format!("{name}: {size}: {other:?}")),
                }
                lab.kill(0);
            }
        }
        assert_eq!(faults, [""; 0]);
    }
}
