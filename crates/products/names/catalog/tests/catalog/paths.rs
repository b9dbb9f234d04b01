//! The paths from the root of the Merkle tree to its records.

use super::{catalog_of, record, tagged};

#[test]
fn the_path_of_every_record_leads_to_the_root_in_trees_of_several_depths() {
    let records: Vec<_> = (0..600).map(|n| record(1, &format!("n{n}"), n, tagged("a"))).collect();
    let absent = record(1, "absent", 1, tagged("a")).id;
    for (count, depth) in [(1_usize, 0), (32, 0), (33, 1), (600, 2)] {
        let mut catalog = catalog_of(&records[..count]);
        let (root, mut deepest) = (catalog.root(), 0_usize);
        for record in records[..count].iter().step_by(count.div_ceil(40)) {
            let path = catalog.path_to(&record.id);
            assert_eq!(path.root(&record.id), Some(root), "{count} records");
            deepest = deepest.max(path.siblings.len());
        }
        assert_eq!(deepest, depth, "{count} records");
        assert_eq!(catalog.path_to(&absent).root(&absent), None);
    }
}
