use proptest::prelude::*;

use super::*;

fn shape(sizes: &[usize]) -> Vec<(usize, usize, usize)> {
    plan(sizes).into_iter().map(|run| (run.segment, run.count, run.bytes.len())).collect()
}

#[test]
fn frames_of_equal_size_form_a_run_that_a_shorter_frame_ends() {
    assert_eq!(shape(&[1400, 1400, 1400]), [(1400, 3, 4200)]);
    assert_eq!(shape(&[1400, 1400, 300]), [(1400, 3, 3100)]);
    assert_eq!(shape(&[1400, 300, 300]), [(1400, 2, 1700), (300, 1, 300)]);
    assert_eq!(shape(&[300, 1400]), [(300, 1, 300), (1400, 1, 1400)]);
    assert_eq!(shape(&[]), []);
}

#[test]
fn a_run_is_bounded_in_frames_and_bytes() {
    assert_eq!(shape(&[100; 130]), [(100, 64, 6400), (100, 64, 6400), (100, 2, 200)]);
    let most = MAX_BYTES / 9000;
    assert_eq!(shape(&vec![9000; most + 1]), [(9000, most, most * 9000), (9000, 1, 9000)]);
}

#[test]
fn a_failed_encryption_adds_no_frame() {
    let mut burst = Burst::default();
    burst.push(|_| ());
    assert!(burst.is_empty() && burst.bytes().is_empty());
}

#[test]
fn a_burst_is_full_before_it_exceeds_a_single_run() {
    let mut burst = Burst::default();
    let mut frames = 0;
    while !burst.is_full() {
        burst.push(|out| out.extend_from_slice(&[0; 1450]));
        frames += 1;
    }
    assert_eq!(burst.runs().len(), 1, "all {frames} frames are sent in one call");
    burst.clear();
    assert!(burst.is_empty());
}

proptest! {
    #[test]
    fn runs_preserve_the_size_and_order_of_frames(
        sizes in proptest::collection::vec(1_usize..3000, 0..200),
    ) {
        let mut place = 0;
        let expected: Vec<Range<usize>> = sizes
            .iter()
            .map(|size| {
                place += size;
                place - size..place
            })
            .collect();
        let runs = plan(&sizes);
        let frames: Vec<Range<usize>> = runs.iter().flat_map(Run::frames).collect();
        prop_assert_eq!(frames, expected);
        for run in runs {
            prop_assert!(run.count <= MAX_SEGMENTS && run.bytes.len() <= MAX_BYTES);
        }
    }
}
