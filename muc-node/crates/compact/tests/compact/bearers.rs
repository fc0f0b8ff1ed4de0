//! A flow follows its bearer.

mod model;

use std::time::Duration;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use self::model::{Model, Shape};

const SHAPES: [Shape; 4] = [Shape::FAST, Shape::SATELLITE, Shape::RADIO, Shape::HF];
/// Exceeds the longest time for which a flapping bearer stays slow.
const PHASE: Duration = Duration::from_mins(12);

fn has_close_rates(model: &Model, shape: Shape, max_error_factor: u64) -> bool {
    let actual = u64::from(shape.bytes_per_second) * 8;
    model.sites.iter().map(|site| site.bearer().unwrap()).all(|bearer| {
        let is_close = bearer.bits_per_second * max_error_factor >= actual;
        bearer.bits_per_second <= actual * max_error_factor && (is_close || bearer.is_lower_bound && !bearer.is_slow)
    })
}

fn assert_classified(model: &Model, shape: Shape) {
    for site in &model.sites {
        assert_eq!(site.bearer().map(|bearer| bearer.is_slow), Some(shape.bytes_per_second < 8000), "{shape:?}");
    }
}

fn assert_measured(model: &Model, shape: Shape, max_error_factor: u64) {
    assert_classified(model, shape);
    let bearers = model.sites.each_ref().map(model::Site::bearer);
    assert!(has_close_rates(model, shape, max_error_factor), "{shape:?}: {bearers:?}");
}

#[test]
fn an_idle_link_is_measured_with_few_bytes() {
    for (shape, max_bytes) in [
        (Shape::FAST, 17_000),
        (Shape::VSAT, 17_000),
        (Shape::SATELLITE, 3500),
        (Shape::RADIO, 2000),
        (Shape::HF, 2000),
    ] {
        let mut model = Model::new(shape);
        model.next_message = None;
        model.run(Duration::from_mins(1));
        assert_measured(&model, shape, 2);
        assert!(model.ip_bytes <= max_bytes, "{shape:?}: {}", model.ip_bytes);
    }
}

#[test]
fn an_idle_link_notices_each_change_of_its_bearer() {
    for before in SHAPES {
        for after in SHAPES {
            let mut model = Model::new(before);
            model.next_message = None;
            model.run(PHASE);
            model.set_shape(Some(after));
            model.run(Duration::from_mins(4));
            assert_measured(&model, after, 2);
        }
    }
}

#[test]
fn the_periodic_check_reveals_a_new_rate_at_the_same_round_trip() {
    for (before, after) in [(Shape::SATELLITE, Shape::VSAT), (Shape::VSAT, Shape::SATELLITE)] {
        let mut model = Model::new(before);
        model.run(PHASE);
        model.set_shape(Some(after));
        model.run(Duration::from_mins(31));
        assert_measured(&model, after, 2);
    }
}

#[test]
fn a_transfer_measures_how_large_a_quick_file_is() {
    let mut model = Model::new(Shape::VSAT);
    model.run(Duration::from_mins(1));
    assert_eq!(model.sites[1].bearer().unwrap().quick_file_bytes, u64::MAX);
    model.sites[0].file_bytes = 1 << 20;
    model.run(PHASE);
    let bytes = model.sites[1].bearer().unwrap().quick_file_bytes;
    assert!((2_500_000..4_500_000).contains(&bytes), "{bytes}");
}

#[test]
fn a_fall_during_a_file_resets_the_connection_once() {
    let mut model = Model::new(Shape::FAST);
    model.sites[0].file_bytes = 100 << 20;
    model.run(Duration::from_secs(44));
    model.set_shape(Some(Shape::RADIO));
    model.run(PHASE);
    assert_eq!(model.resets, 1);
    let slowest = model.sites.iter().flat_map(|site| &site.delays).max().unwrap();
    assert!(*slowest < Duration::from_secs(40), "{slowest:?}");
}

#[test]
fn a_file_that_nobody_has_requested_takes_its_share_of_a_rough_link_without_stopping() {
    for (shape, bytes, min_percent) in [
        (Shape::LOW_ORBIT, 60_000_000, 50),
        (Shape::SHARED_VSAT, 1_500_000, 20),
        (Shape::GEOSTATIONARY, 100_000_000, 30),
    ] {
        for start in 60..75 {
            let mut model = Model::new(Shape { is_shared: false, ..shape });
            model.run(Duration::from_secs(start));
            model.set_shape(Some(shape));
            model.sites[0].file_bytes = bytes;
            model.sites[0].is_requested = false;
            model.finish_files(shape.time_for(bytes) * 100 / min_percent);
            assert_eq!(model.sites[0].stops, 0, "{shape:?}");
            let slowest = model.sites.iter().flat_map(|site| &site.delays).max().unwrap();
            assert!(*slowest < Duration::from_secs(5), "{shape:?}: {slowest:?}");
        }
    }
}

#[test]
fn one_slow_sample_stops_no_file() {
    let mut model = Model::new(Shape::new(1_000_000, 50));
    model.run(Duration::from_mins(1));
    model.sites[0].file_bytes = 14_000_000;
    model.sites[0].is_requested = false;
    for seconds in 10..20 {
        model.run(Duration::from_secs(seconds / 2));
        model.set_shape(Some(Shape::new(150_000, 50)));
        model.run(Duration::from_secs(5));
        model.set_shape(Some(Shape::new(1_000_000, 50)));
    }
    assert_eq!(model.sites[0].stops, 0);
}

#[test]
fn a_file_that_a_slow_period_has_stopped_continues_after_it() {
    let mut model = Model::new(Shape::FAST);
    model.run(Duration::from_mins(1));
    model.sites[0].file_bytes = 100_000_000;
    model.sites[0].is_requested = false;
    for bits_per_second in [10_000_000, 3_000_000, 1_000_000, 300_000] {
        model.set_shape(Some(Shape::new(bits_per_second, 50)));
        model.run(Duration::from_secs(14));
    }
    assert!(model.sites[0].stops > 0);
    model.set_shape(Some(Shape::FAST));
    model.finish_files(Duration::from_mins(3));
}

#[test]
fn another_flow_does_not_make_an_idle_link_look_narrow() {
    for start in 0..20 {
        let mut model = Model::new(Shape { is_shared: false, ..Shape::SHARED_VSAT });
        model.run(Duration::from_secs(start * 3));
        model.set_shape(Some(Shape::SHARED_VSAT));
        for _ in 0..40 {
            model.run(Duration::from_mins(1));
            let bearer = model.sites[1].bearer().unwrap();
            assert!(bearer.bits_per_second >= 64_000, "at {:?}: {bearer:?}", model.now);
        }
    }
}

#[test]
fn a_flapping_bearer_stays_slow_for_longer_and_longer() {
    let mut model = Model::new(Shape::FAST);
    let mut is_slow = Vec::new();
    for shape in [Shape::FAST, Shape::SATELLITE].into_iter().cycle().take(40) {
        model.set_shape(Some(shape));
        for _ in 0..90 {
            model.run(Duration::from_secs(1));
            is_slow.extend(model.sites[0].classes.last().copied());
        }
    }
    let slow_seconds: Vec<_> = is_slow.split(|is_slow| !is_slow).map(<[_]>::len).filter(|count| *count > 0).collect();
    let growing: Vec<_> = slow_seconds.iter().take_while(|seconds| **seconds < 600).collect();
    assert!(*growing[0] < 120 && (3..slow_seconds.len()).contains(&growing.len()), "{slow_seconds:?}");
    assert!(growing.windows(2).all(|pair| pair[1] + 10 > *pair[0]), "{slow_seconds:?}");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// Each phase has a bearer and a duration in seconds. It may add to the file of each site.
    #[test]
    fn every_requested_file_arrives(phases in prop::collection::vec((0..6_usize, 1..90_u64, any::<[bool; 2]>()), 1..10)) {
        let shapes =
            [Shape::GEOSTATIONARY, Shape::LOW_ORBIT, Shape::SHARED_VSAT, Shape::ASYMMETRIC, Shape::SATELLITE, Shape::RADIO];
        let mut model = Model::new(Shape::FAST);
        let mut last = Shape::FAST;
        for (index, seconds, has_files) in phases {
            last = shapes[index];
            model.set_shape(Some(last));
            for (site, has_file) in model.sites.iter_mut().zip(has_files) {
                site.file_bytes += if has_file { 1_500_000 } else { 0 };
            }
            model.run(Duration::from_secs(seconds));
        }
        // The files must get a sixth of the slower direction.
        let bytes = model.sites.iter().map(|site| site.file_bytes).max().unwrap() as u64;
        model.finish_files(PHASE + Duration::from_secs(bytes * 6) / last.return_bytes_per_second);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// Each phase has a bearer or an outage, and may end with files in either direction that the next one interrupts.
    #[test]
    fn chat_and_the_measurements_follow_twenty_changes(phases in prop::collection::vec((0..5_usize, any::<[bool; 2]>()), 20)) {
        let mut model = Model::new(Shape::FAST);
        for (index, has_files) in phases {
            let shape = SHAPES.get(index).copied();
            let resets = model.resets;
            let changes = model.sites.each_ref().map(|site| site.classes.len());
            model.set_shape(shape);
            let Some(shape) = shape else {
                model.run(Duration::from_mins(2));
                continue;
            };
            model.run(PHASE);
            prop_assert!(model.resets <= resets + 1);
            assert_classified(&model, shape);
            // Probes of both sites can cross and delay each other. The periodic check must correct that.
            if !has_close_rates(&model, shape, 3) {
                model.run(Duration::from_mins(31));
                assert_measured(&model, shape, 3);
            }
            // Each direction's acknowledgements then wait in the other's queue.
            let factor = if model.sites.iter().all(|site| site.file_bytes > 0) { 3 } else { 1 };
            for ((site, changes), has_file) in model.sites.iter_mut().zip(changes).zip(has_files) {
                prop_assert!(site.classes.len() <= changes + 1, "{:?}", site.classes);
                prop_assert!(site.undelivered_messages() <= 2, "{shape:?}");
                let delay = *site.delays.last().unwrap();
                let max_delay = shape.round_trip * 3 + shape.time_for(2500) + Duration::from_secs(1);
                prop_assert!(delay < max_delay * factor, "{shape:?}: {delay:?}");
                site.file_bytes = if has_file { 1_500_000 } else { 0 };
            }
            model.run(Duration::from_millis(900));
        }
    }
}
