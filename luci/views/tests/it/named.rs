//! Tests of `views::named`.

use backend::language::{Language, speak};
use views::named::Named;

#[tokio::test]
async fn name_matching_catalogue_entry_is_not_translated() {
    let shown = async { (Named::Name("failed".into()).to_string(), Named::Word("failed").to_string()) };
    assert_eq!(speak(Language::Simplified, shown).await, ("failed".to_owned(), "失败".to_owned()));
}
