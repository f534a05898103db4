//! Commands inside the texts of problems. A terminal shows such a text whole, and the console shows its commands apart.
//! The parts are joined here and separated here, so nothing depends on their wording.

use crate::sentence;
use crate::sentence::{Sentence, Text, Value};

/// In the output of an agent, this precedes the command that shows what masking has removed.
pub const FULL_OUTPUT: &str = "for the full message, run on that node: ";

/// A command, and the words that introduce it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdvisedCommand {
    /// Empty if the text itself introduces the command.
    pub purpose: Text,
    pub line: String,
}

/// A text without its commands.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TextParts {
    pub prose: Text,
    pub commands: Vec<AdvisedCommand>,
}

impl Sentence {
    /// Adds a command to advice that is complete without it. `purpose` ends with a colon.
    #[must_use]
    pub fn with_command(self, purpose: Self, command: impl Into<String>) -> Self {
        let command = command.into();
        match Form::of(&self) {
            Some(Form::Command) => sentence!("{text}. {purpose} {command}", text = self, purpose, command),
            _ => sentence!("{text} {purpose} {command}", text = self, purpose, command),
        }
    }
}

/// The cause of a failure, and the command that shows the output without masking.
pub fn with_full_output(cause: &str, command: &str) -> Sentence {
    sentence!("{cause} (for the full message, run on that node: {command})", cause, command)
}

enum Form {
    Command,
    /// Of `Alarm::remedy_with`.
    Repair,
    FullOutput,
}

impl Form {
    fn of(sentence: &Sentence) -> Option<Self> {
        let forms = [
            (sentence!("{text} {purpose} {command}", text = "", purpose = "", command = ""), Self::Command),
            (sentence!("{text}. {purpose} {command}", text = "", purpose = "", command = ""), Self::Command),
            (sentence!("{advice} {command}", advice = "", command = ""), Self::Repair),
            (with_full_output("", ""), Self::FullOutput),
        ];
        forms.into_iter().find(|(model, _)| sentence.has_form_of(model)).map(|(_, form)| form)
    }
}

impl TextParts {
    /// A text of an earlier release may have no parts, and then stays whole.
    pub fn of(text: &Text) -> Self {
        let mut commands = Vec::new();
        let whole = text.sentence().cloned().map_or_else(|| Value::Text(text.to_string()), Value::Sentence);
        let prose = text_of(without_commands(whole, &mut commands));
        Self { prose, commands }
    }
}

fn text_of(value: Value) -> Text {
    match value {
        Value::Text(text) => text.into(),
        Value::Sentence(sentence) => sentence.into(),
    }
}

fn full_output_purpose() -> Text {
    sentence!("To see the full message, run on that node:").into()
}

fn without_commands(value: Value, commands: &mut Vec<AdvisedCommand>) -> Value {
    let mut sentence = match value {
        Value::Sentence(sentence) => sentence,
        Value::Text(text) => {
            let Some((cause, line)) = text.split_once(&format!("; {FULL_OUTPUT}")) else { return Value::Text(text) };
            commands.push(AdvisedCommand { purpose: full_output_purpose(), line: line.to_owned() });
            return Value::Text(cause.to_owned());
        }
    };
    let Some(form) = Form::of(&sentence) else {
        let args = sentence.args.into_iter().map(|(name, value)| (name, without_commands(value, commands)));
        return Value::Sentence(Sentence { id: sentence.id, args: args.collect() });
    };
    let mut take = |name: &str| sentence.args.remove(name).unwrap_or(Value::Text(String::new()));
    let (prose, purpose) = match form {
        Form::Command => (take("text"), text_of(take("purpose"))),
        Form::Repair => (take("advice"), Text::default()),
        Form::FullOutput => (take("cause"), full_output_purpose()),
    };
    let prose = without_commands(prose, commands);
    commands.push(AdvisedCommand { purpose, line: take("command").to_string() });
    prose
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::Alarm;

    fn parts(text: impl Into<Text>) -> (String, Vec<String>) {
        // As a member sends it.
        let text: Text = serde_json::from_value(serde_json::json!(text.into())).unwrap();
        let TextParts { prose, commands } = TextParts::of(&text);
        (prose.into(), commands.into_iter().map(|it| format!("{}|{}", it.purpose, it.line)).collect())
    }

    #[test]
    fn advice_is_whole_in_a_terminal_and_has_parts_in_the_console() {
        let advice = sentence!("Repair it.").with_command(sentence!("Run:"), "a b").with_command(sentence!("Or:"), "c");
        assert_eq!(advice.text(), "Repair it. Run: a b. Or: c");
        assert_eq!(parts(advice), ("Repair it.".into(), vec!["Run:|a b".into(), "Or:|c".into()]));
        let repair = Alarm::remedy_with(sentence!("Run:"), "a".into());
        assert_eq!(parts(repair), ("Run:".into(), vec!["|a".into()]));
        assert_eq!(parts("Run: a"), ("Run: a".into(), Vec::new()));
    }

    #[test]
    fn cause_loses_the_command_for_its_full_output_at_any_depth() {
        let expected = ("nginx fails: typo".into(), vec!["To see the full message, run on that node:|cat /a".into()]);
        assert_eq!(parts(sentence!("nginx fails: {cause}", cause = with_full_output("typo", "cat /a"))), expected);
        assert_eq!(parts(sentence!("nginx fails: {cause}", cause = format!("typo; {FULL_OUTPUT}cat /a"))), expected);
    }
}
