//! The options of every command. The parser, shell completion and the option lists of the manual pages use the same
//! definition. Each command declares a [`Definition`]; [`ALL`](crate::ALL) lists them.

/// Definition of a command line.
#[derive(Debug, Clone, Copy)]
pub struct Definition {
    pub program: &'static str,
    /// One-line description.
    pub purpose: &'static str,
    pub options: &'static [OptionDefinition],
    pub operands: Operands,
}

/// A short option, a long option, or both.
#[derive(Debug, Clone, Copy)]
pub struct OptionDefinition {
    pub letter: Option<char>,
    pub long: Option<&'static str>,
    /// The value, if the option has one.
    pub value: Option<Value>,
    /// Operands that follow the option, as shown in the usage: `NODE METHOD [OPTIONS]`.
    pub then: &'static str,
    /// Short description for shell completion and manual pages.
    pub help: &'static str,
    /// Accepted but not documented, for compatibility or internal use.
    pub hidden: bool,
    /// Sentences that follow `help` where one option is explained.
    pub about: &'static str,
    pub keys: Keys,
    pub examples: &'static [&'static str],
}

/// The `key=value` operands of an option.
#[derive(Debug, Clone, Copy)]
pub enum Keys {
    /// Those of these lists; the parser refuses others.
    Only(&'static [&'static [Key]]),
    /// These, and others that the command checks itself.
    Open(&'static [Key]),
    /// The attributes of this element of cluster.conf.
    Element(&'static str),
    /// The attributes of the resource type that the argument with this index names.
    OfType(usize),
}

/// One `key=value` operand.
#[derive(Debug, Clone, Copy)]
pub struct Key {
    pub name: &'static str,
    /// A placeholder such as `NODE,...`, or choices such as `yes|no`. It also selects the completion.
    pub value: &'static str,
    /// Choices from another table; they replace `value`.
    pub words: &'static [&'static str],
    pub help: &'static str,
    pub default: &'static str,
    pub is_required: bool,
}

pub(crate) const fn key(name: &'static str, value: &'static str, help: &'static str) -> Key {
    Key { name, value, words: &[], help, default: "", is_required: false }
}

impl Key {
    pub(crate) const fn required(self) -> Self {
        Self { is_required: true, ..self }
    }

    pub(crate) const fn by_default(self, default: &'static str) -> Self {
        Self { default, ..self }
    }

    /// The placeholder, or the choices: `sync|async`.
    pub fn values(&self) -> String {
        if self.words.is_empty() { self.value.to_owned() } else { self.words.join("|") }
    }

    /// They would not fit on a line, so the description lists them.
    fn has_many_choices(&self) -> bool {
        self.values().len() > 36
    }

    /// `mode=sync|async`.
    pub fn form(&self) -> String {
        format!("{}={}", self.name, if self.has_many_choices() { "WORD".to_owned() } else { self.values() })
    }

    pub fn description(&self) -> String {
        let required = if self.is_required { "Required. " } else { "" };
        let default = if self.default.is_empty() { String::new() } else { format!(" Default: {}.", self.default) };
        let choices = self.has_many_choices().then(|| format!(" One of {}.", self.values().replace('|', ", ")));
        format!("{required}{}{}{default}", self.help, choices.unwrap_or_default()).trim().to_owned()
    }
}

/// The value of an option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Value {
    /// Placeholder in texts: `MEMBER`.
    pub name: &'static str,
    pub completes: CompletionSource,
}

/// Source of shell completion for a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CompletionSource {
    Nothing,
    File,
    /// One of these words.
    Words(&'static [&'static str]),
    /// Names of the live cluster, or of this node's cluster.conf.
    Live(ClusterNameKind),
    /// What `PROGRAM complete WORDS…` prints for the line so far.
    Asked,
}

/// Names that are available from the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterNameKind {
    /// All nodes of cluster.conf.
    Nodes,
    Services,
    /// Fence devices.
    Devices,
    /// Failover domains.
    Domains,
    /// Nodes that are waiting to be fenced.
    Victims,
}

impl ClusterNameKind {
    /// All kinds.
    pub const ALL: [Self; 5] = [Self::Nodes, Self::Services, Self::Devices, Self::Domains, Self::Victims];

    /// Name for `clustat --complete`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Nodes => "nodes",
            Self::Services => "services",
            Self::Devices => "devices",
            Self::Domains => "domains",
            Self::Victims => "victims",
        }
    }
}

/// Operands of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operands {
    /// All of one kind.
    Each(CompletionSource),
    /// One of these words, followed by operands of the given kind.
    Words(&'static [&'static str], CompletionSource),
}

const BLANK: OptionDefinition = OptionDefinition {
    letter: None,
    long: None,
    value: None,
    then: "",
    help: "",
    hidden: false,
    about: "",
    keys: Keys::Open(&[]),
    examples: &[],
};

/// A short option without a value.
pub(crate) const fn flag(letter: char, help: &'static str) -> OptionDefinition {
    OptionDefinition { letter: Some(letter), help, ..BLANK }
}

/// `-h`, `--help`.
pub(crate) const HELP: OptionDefinition = long("help", "show this help").or('h');

/// `--version`, with the short option that the command has had since RHEL 6.
pub(crate) const fn version(letter: char) -> OptionDefinition {
    long("version", "show the version").or(letter)
}

/// A short option with a value.
pub(crate) const fn value(
    letter: char,
    name: &'static str,
    completes: CompletionSource,
    help: &'static str,
) -> OptionDefinition {
    OptionDefinition { letter: Some(letter), value: Some(Value { name, completes }), help, ..BLANK }
}

/// A long option without a value.
pub(crate) const fn long(long: &'static str, help: &'static str) -> OptionDefinition {
    OptionDefinition { long: Some(long), help, ..BLANK }
}

/// A long option with a value.
pub(crate) const fn long_value(
    long: &'static str,
    name: &'static str,
    completes: CompletionSource,
    help: &'static str,
) -> OptionDefinition {
    OptionDefinition { long: Some(long), value: Some(Value { name, completes }), help, ..BLANK }
}

impl OptionDefinition {
    /// Adds operands that follow the option.
    pub(crate) const fn then(mut self, words: &'static str) -> Self {
        self.then = words;
        self
    }

    pub(crate) const fn about(self, about: &'static str) -> Self {
        Self { about, ..self }
    }

    pub(crate) const fn keys(self, keys: Keys) -> Self {
        Self { keys, ..self }
    }

    pub(crate) const fn examples(self, examples: &'static [&'static str]) -> Self {
        Self { examples, ..self }
    }

    /// Adds a short option.
    pub(crate) const fn or(mut self, letter: char) -> Self {
        self.letter = Some(letter);
        self
    }

    /// Accepts the option without documenting it.
    pub(crate) const fn hidden(mut self) -> Self {
        self.hidden = true;
        self
    }
}
