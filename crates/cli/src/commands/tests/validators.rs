//! Tests of the commands about validators.

use super::world::World;
use client::exit::Exit;

#[test]
fn a_change_is_proposed_shown_and_approved() {
    let world = World::new();
    let [add, remove] = [0, 3].map(|at| world.polity.nodes[at].public().to_string());
    assert_eq!(world.run_polity("validator list"), Exit::Success);
    assert_eq!(world.run_polity("validator propose"), Exit::Usage, "what should change?");
    let line = format!("validator propose --remove {} --add {add}", &remove[remove.len() - 8..]);
    assert_eq!(world.run_polity(&line), Exit::Success);
    let validators = futures::executor::block_on(world.polity.validators()).unwrap();
    let proposal = &validators.proposals[0];
    assert_eq!(proposal.change.remove[0].to_string(), remove);
    let shown = crate::commands::validator::describe(&validators);
    assert!(shown.contains("3 of 4 make a block, so 1 may be offline"), "{shown}");
    assert!(shown.contains(&format!("remove: {}", client::text::short_id(&remove))), "{shown}");
    let id = proposal.id.to_string();
    assert_eq!(world.run_polity(&format!("validator approve {}", &id[..8])), Exit::Success);
    assert_eq!(world.run_polity("validator approve 00000000"), Exit::Usage);
    assert_eq!(world.run_polity(&format!("node remove {remove}")), Exit::Usage, "nobody to ask");
    assert_eq!(world.run_polity(&format!("node remove {remove} --yes")), Exit::Refused);
}
