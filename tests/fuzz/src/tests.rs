use std::panic::catch_unwind;

use fastrand::Rng;

use super::{Target, targets};

/// Number of changed inputs for each target and seed of the generator.
const MUTATIONS: usize = 200;

fn mutate(input: &mut Vec<u8>, rng: &mut Rng) {
    let start = rng.usize(..=input.len());
    let end = input.len().min(start + rng.usize(1..16));
    let part = input[start..end].to_vec();
    let replacement = match rng.u8(..8) {
        0 => return input.truncate(start),
        1 => Vec::new(),
        2 => part.repeat(2),
        3 => vec![0xff; part.len()],
        4 => ["\u{e4}".as_bytes(), &part].concat(),
        _ => [&[rng.u8(..)], part.get(1..).unwrap_or_default()].concat(),
    };
    *input = [&input[..start], &replacement, &input[end..]].concat();
}

/// Returns the first failure.
fn check(target: &Target) -> Result<(), String> {
    let Target { name, run, seeds } = *target;
    let run = |input: &[u8]| {
        catch_unwind(|| run(input))
            .map_err(|_| format!("{name} panics on b\"{}\"", input.escape_ascii()))
    };
    let inputs = catch_unwind(seeds).map_err(|_| format!("{name} cannot build its seeds"))?;
    for input in &inputs {
        if !run(input)? {
            return Err(format!("{name} refuses its seed b\"{}\"", input.escape_ascii()));
        }
    }
    for seed in kit::seeds(0..1) {
        let mut rng = Rng::with_seed(seed);
        for _ in 0..MUTATIONS {
            let input = rng.choice(&inputs).cloned();
            let mut input = input.ok_or_else(|| format!("{name} has no seed"))?;
            for _ in 0..rng.u8(1..4) {
                mutate(&mut input, &mut rng);
            }
            run(&input)?;
        }
    }
    Ok(())
}

#[test]
fn every_target_accepts_its_seeds_and_survives_their_mutations() {
    let failures: Vec<String> = targets().filter_map(|target| check(target).err()).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
