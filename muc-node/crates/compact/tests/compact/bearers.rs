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
fn a_flapping_bearer_stays_slow_for_longer_and_longer() {
    let mut model = Model::new(Shape::FAST);
    for shape in [Shape::FAST, Shape::SATELLITE].into_iter().cycle().take(40) {
        model.set_shape(Some(shape));
        model.run(Duration::from_secs(90));
    }
    let changes = model.sites[0].classes.len();
    assert!((3..=24).contains(&changes), "{changes}");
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
