//! Tests of `views::components::csv`.

use views::components::csv::cell;

#[test]
fn csv_cell_escapes_formulas_and_delimiters() {
    assert_eq!(cell("a \"b\", c\nd"), "\"a \"\"b\"\", c\nd\"");
    assert_eq!(cell("=cmd()"), "\"'=cmd()\"");
}
