//! Tests of `views::components::named`.

use backend::language::{Language, speak};
use views::components::named::NameOrLabel;

#[tokio::test]
async fn name_matching_catalogue_entry_is_not_translated() {
    let shown = async { (NameOrLabel::Name("failed".into()).to_string(), NameOrLabel::Word("failed").to_string()) };
    assert_eq!(speak(Language::Simplified, shown).await, ("failed".to_owned(), "失败".to_owned()));
}
