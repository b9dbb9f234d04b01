//! A run depends only on its seed.

use super::world::simulate;

#[test]
fn the_same_seed_gives_the_same_run() {
    let run = |seed| {
        simulate(seed, |world| async move {
            for number in 0..12 {
                let digest = world.validators[number as usize % 4].submit(number);
                world.wait_for_all(digest).await;
            }
            world
        })
    };
    assert_eq!(run(7), run(7));
    assert_ne!(run(7), run(8));
}
