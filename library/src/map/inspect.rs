//! Answers the queries of `clusterd-admin` about an open map, whose types only this process knows.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Mutex;

use serde::Serialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::yield_now;

use super::{Change, Map, Versioned};
use crate::admin::Query;
use crate::{Data, Error, lock};

/// Number of entries that a scan handles between two turns of other tasks.
const PAGE: usize = 256;

/// The next row, or `None` after the last one.
type Row = Result<Option<Value>, Error>;

type Order = (Query, mpsc::Sender<Row>);

/// The open maps of a node, by group.
#[derive(Debug, Default)]
pub(crate) struct Maps(Mutex<BTreeMap<String, mpsc::UnboundedSender<Order>>>);

impl Maps {
    pub(super) fn register(&self, group: &str) -> mpsc::UnboundedReceiver<Order> {
        let ((sender, orders), mut all) = (mpsc::unbounded_channel(), lock(&self.0));
        all.retain(|_, it| !it.is_closed());
        all.insert(group.to_owned(), sender);
        orders
    }

    /// Returns `None` if the map is not open.
    pub(crate) fn ask(&self, group: &str, query: Query) -> Option<mpsc::Receiver<Row>> {
        let (sender, rows) = mpsc::channel(1);
        lock(&self.0).get(group)?.send((query, sender)).ok().map(|()| rows)
    }
}

/// A value that JSON cannot express, such as a map with tuples as keys, becomes a text.
pub(crate) fn to_json(value: &impl Serialize) -> Value {
    serde_json::to_value(value).unwrap_or_else(|why| {
        let encoded = rmp_serde::to_vec_named(value).unwrap_or_default();
        let decoded = rmpv::decode::read_value(&mut &encoded[..]);
        decoded.map_or_else(|_| why.to_string(), |it| it.to_string()).into()
    })
}

fn parse_key<K: Data>(text: &str) -> Result<K, Error> {
    let key = serde_json::from_value(text.into()).or_else(|_| serde_json::from_str(text));
    key.map_err(|why| Error::Invalid(format!("{text:?} is no key of this map: {why}")))
}

/// The row for a key, if that has the prefix. A removed key has no value.
fn row(
    key: &impl Serialize,
    value: Option<&impl Serialize>,
    revision: u64,
    prefix: &str,
) -> Option<Value> {
    let key = to_json(key);
    let text = key.as_str().map_or_else(|| key.to_string(), str::to_owned);
    text.starts_with(prefix).then(|| match value {
        Some(value) => json!({"key": key, "value": to_json(value), "revision": revision}),
        None => json!({"key": key, "removed": true, "revision": revision}),
    })
}

fn rows<K: Data, V: Data>(entries: &BTreeMap<K, Versioned<V>>, prefix: &str) -> Vec<Value> {
    entries.iter().filter_map(|(key, it)| row(key, Some(&it.value), it.revision, prefix)).collect()
}

async fn send(output: &mpsc::Sender<Row>, rows: Vec<Value>) -> Result<(), Error> {
    for row in rows {
        output.send(Ok(Some(row))).await.map_err(|_| Error::Stopped)?;
    }
    Ok(())
}

impl<K: Data + Clone + Ord, V: Data + Clone> Map<K, V> {
    /// Starts a task for each order. The tasks end with the `handles` of the program.
    pub(super) async fn inspect(
        &self,
        mut orders: mpsc::UnboundedReceiver<Order>,
        handles: &mpsc::Sender<()>,
    ) {
        while let Some((query, output)) = orders.recv().await {
            let (map, handles) = (self.clone(), handles.clone());
            self.0.host.spawn(Box::pin(async move {
                let result = tokio::select! {
                    biased;
                    () = output.closed() => return,
                    () = handles.closed() => Err(Error::Invalid("the map was closed".to_owned())),
                    result = map.answer(query, &output) => result,
                };
                drop(map);
                // Fails if the client has ended.
                let _ = output.send(result.map(|()| None)).await;
            }));
        }
    }

    async fn answer(&self, query: Query, output: &mpsc::Sender<Row>) -> Result<(), Error> {
        match query {
            Query::Get { key: text } => {
                let key: K = parse_key(&text)?;
                let read = self.0.read(move |map| {
                    map.get(&key).and_then(|it| row(&key, Some(&it.value), it.revision, ""))
                });
                let absent = || Error::Invalid(format!("the map has no key {text:?}"));
                let found = read.await?.ok_or_else(absent)?;
                send(output, vec![found]).await
            }
            Query::Scan { prefix } => {
                self.0.read(|_| ()).await?;
                self.scan(&prefix, output).await
            }
            Query::Watch { prefix, after } => self.follow(&prefix, after, output).await,
        }
    }

    async fn scan(&self, prefix: &str, output: &mpsc::Sender<Row>) -> Result<(), Error> {
        let mut start = Bound::Unbounded;
        loop {
            let page = self.0.peek(move |map| map.page(start.as_ref(), PAGE, |_| true)).await;
            let found = rows(&page.entries, prefix);
            send(output, found).await?;
            let Some(next) = page.next else { return Ok(()) };
            start = Bound::Excluded(next);
            yield_now().await;
        }
    }

    /// A row with `reset` stands for changes that are no longer known. The first row has the
    /// revision after which the watch begins.
    async fn follow(
        &self,
        prefix: &str,
        after: Option<u64>,
        output: &mpsc::Sender<Row>,
    ) -> Result<(), Error> {
        let latest = self.0.read(|map| map.head.revision).await?;
        let after = after.unwrap_or(latest);
        let mut watch = self.watch().after(after).require_ready();
        send(output, vec![json!({"after": after})]).await?;
        loop {
            let found = match watch.next().await? {
                Change::Reset { revision, .. } => {
                    Some(json!({"reset": true, "revision": revision}))
                }
                Change::Put { key, value, revision } => row(&key, Some(&value), revision, prefix),
                Change::Removed { key, revision } => row(&key, None::<&V>, revision, prefix),
            };
            send(output, found.into_iter().collect()).await?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_values_of_any_type_have_a_text() {
        assert_eq!((parse_key("7"), parse_key("7")), (Ok("7".to_owned()), Ok(7_u8)));
        assert_eq!(parse_key(r#"[1, "a"]"#), Ok((1_u8, 'a')));
        assert!(parse_key::<u8>("tea").is_err());
        assert_eq!(to_json(&BTreeMap::from([((1, 2), 3)])), "{[1, 2]: 3}");
    }
}
