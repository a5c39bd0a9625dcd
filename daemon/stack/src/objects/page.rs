//! Pagination of object lists. A client continues after the last object that it has received, so it
//! gets every object exactly once, as long as the objects exist.

use confdb::{Handle, Tree};

use crate::api::objects::{Object, ObjectPage, ObjectRefused};

/// Maximum number of objects in one page.
pub(super) const PAGE_OBJECTS: usize = 512;
/// Size of a page in bytes after which no further object is added.
const PAGE_BYTES: usize = 128 << 10;

/// One page of `object` and its descendants, after the object `after`.
pub(super) fn page(
    tree: &Tree,
    object: Handle,
    after: Option<Handle>,
) -> Result<ObjectPage, ObjectRefused> {
    if !tree.contains(object) {
        return Err(ObjectRefused::NoObject(object.get()));
    }
    let mut all = tree.walk(object).into_iter();
    if let Some(after) = after
        && !all.by_ref().any(|found| found == after)
    {
        return Err(ObjectRefused::NoObject(after.get()));
    }
    let mut page = ObjectPage::default();
    let mut bytes = 0;
    for object in all {
        if page.objects.len() >= PAGE_OBJECTS || bytes > PAGE_BYTES {
            page.more = true;
            break;
        }
        let keys = tree.keys(object).iter();
        bytes += tree.name(object).len();
        bytes += keys.clone().map(|key| key.name.len() + key.value.size()).sum::<usize>();
        page.objects.push(Object {
            object,
            parent: tree.parent(object).unwrap_or(object),
            name: tree.name(object).to_owned(),
            keys: keys.map(|key| (key.name.clone(), key.value.clone())).collect(),
        });
    }
    Ok(page)
}
