//! Tests of `views::nodes::usage`.

use backend::repo::history::usage::{STEP_MS, UsagePoint};
use management::wire::usage::Load;
use views::nodes::usage::GraphsPanel;

#[test]
fn graph_shows_time_without_data_as_a_gap() {
    let now = 1000 * STEP_MS + 7;
    let point = |ago: i64, processor_permille, send_rate| UsagePoint {
        at: (1000 - ago) * STEP_MS,
        load: Load { processor_permille, send_rate, ..Load::default() },
    };
    let panel = GraphsPanel::new(
        None,
        &[point(300, 1000, 0), point(5, 250, 1_200_000), point(4, 500, 0), point(1, 0, 0)],
        now,
        None,
    );
    let (processor, network) = (&panel.graphs[0], &panel.graphs[4]);
    assert_eq!(processor.series[0].path, "M283 75h1V50h1M287 100h1");
    assert_eq!(panel.gaps, [(0, 283), (285, 2), (288, 1)]);
    assert_eq!(
        [&processor.peak, &processor.series[0].now, &network.peak, &network.top],
        ["50 %", "–", "1.2 MB/s", "2 MB/s"]
    );
    assert_eq!(panel.ticks, ["−24 h", "−18 h", "−12 h", "−6 h", "now"]);
    assert!(GraphsPanel::new(None, &[], now, None).graphs.is_empty());
    let young = |hours| GraphsPanel::new(None, &[point(2, 500, 0)], now, hours);
    assert_eq!((young(None).graphs[0].series[0].path.as_str(), young(None).width), ("M10 50h1", 13));
    assert_eq!(young(Some(6)).ticks, ["−6 h", "−4 h", "−2 h", "now"]);
}
