//! Checks two numbered lists of required behaviours under `tests/stories`: `xep-0045/behaviours.txt` and
//! `xep-0289/scenarios.txt`. Each item names the scenarios or tests that cover it, and these must exist.

use std::path::Path;

/// Checks that the list in `file` is numbered from 1 to `last`, and that the scenarios and tests that it names exist.
/// Returns the numbers of the items that name no scenario or test.
fn uncovered_behaviours(file: &str, last: usize) -> Vec<usize> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let scenario_dir = root.join("tests/stories");
    let directory = file.split_once('/').expect("a directory").0;
    let text = std::fs::read_to_string(scenario_dir.join(file)).expect("the list");
    let mut uncovered = Vec::new();
    let mut count = 0;
    for line in text.lines().filter(|line| line.starts_with(|c: char| c.is_ascii_digit())) {
        let (number, rest) = line.split_once(". ").expect("a number");
        let (_, coverage) = rest.rsplit_once(" → ").unwrap_or_else(|| panic!("{number} names no scenario or test"));
        count += 1;
        assert_eq!(number.parse(), Ok(count), "the numbers must be consecutive");
        if coverage == "–" {
            uncovered.push(count);
            continue;
        }
        for name in coverage.split(", ") {
            if let Some((file, test)) = name.split_once(".rs:") {
                let text = std::fs::read_to_string(root.join(format!("{file}.rs"))).unwrap_or_default();
                assert!(text.contains(&format!("fn {test}()")), "{number}: there is no test {name}");
                continue;
            }
            let path = if name.contains('/') { name.to_owned() } else { format!("{directory}/{name}") };
            assert!(scenario_dir.join(format!("{path}.story")).exists(), "{number}: there is no scenario {path}");
        }
    }
    assert_eq!(count, last);
    warren_testkit::figure!("{file}: {} of {last} numbers have no scenario yet: {uncovered:?}", uncovered.len());
    uncovered
}

#[test]
fn every_muc_behaviour_is_covered() {
    assert_eq!(
        uncovered_behaviours("xep-0045/behaviours.txt", 160),
        [0; 0],
        "each behaviour needs a scenario or a test"
    );
}

#[test]
fn all_but_three_federation_behaviours_are_covered() {
    let uncovered = uncovered_behaviours("xep-0289/scenarios.txt", 135);
    assert_eq!(uncovered.len(), 3, "{uncovered:?}: update this count if coverage has improved");
}
