//! Enumerations whose names are stored: states, the steps of a procedure, and the list of procedures.

/// An enumeration with the name under which each variant is stored and published. A name never changes.
macro_rules! named {
    ($(#[$outer:meta])* pub enum $name:ident { $($(#[$inner:meta])* $variant:ident = $text:literal,)+ }) => {
        #[derive(
            Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize, schemars::JsonSchema,
        )]
        $(#[$outer])*
        pub enum $name {
            $($(#[$inner])* #[serde(rename = $text)] $variant,)+
        }

        impl $name {
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)+
                }
            }
        }

        impl TryFrom<String> for $name {
            type Error = $crate::UnknownName;

            fn try_from(name: String) -> ::std::result::Result<Self, $crate::UnknownName> {
                match name.as_str() {
                    $($text => Ok(Self::$variant),)+
                    _ => Err($crate::UnknownName(name)),
                }
            }
        }
    };
}

/// The `Step` of a procedure: `Variant = "stored name": "Label"`.
macro_rules! steps {
    ($($(#[$inner:meta])* $variant:ident = $text:literal: $label:literal,)+) => {
        named! {
            /// The steps. Each can be repeated.
            pub enum Step { $($(#[$inner])* $variant = $text,)+ }
        }

        impl $crate::runner::procedure::Steps for Step {
            const LABELS: &'static [(&'static str, &'static str)] = &[$(($text, $label)),+];

            fn stored(self) -> &'static str {
                self.name()
            }
        }
    };
}

/// `Plan`, from `Variant(procedure) is Kind`.
macro_rules! plans {
    ($($variant:ident($procedure:ty) is $kind:ident,)+) => {
        /// Any procedure with its parameters, as luci and `ccs` store it. The names of the variants never change.
        #[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Plan {
            $($variant(Box<$procedure>),)+
        }

        impl Plan {
            /// The name of every procedure, for the test that none lacks its fault test.
            pub const NAMES: &[&str] = &[$(stringify!($variant)),+];

            pub fn procedure(&self) -> &dyn AnyProcedure {
                match self {
                    $(Self::$variant(procedure) => &**procedure,)+
                }
            }

            pub fn kind(&self) -> TaskKind {
                match self {
                    $(Self::$variant(_) => TaskKind::$kind,)+
                }
            }

            /// The stored name and the label of every step. Steps with one name have one label.
            pub fn all_steps() -> impl Iterator<Item = (&'static str, &'static str)> {
                use $crate::runner::procedure::{Procedure, Steps};
                [$(<<$procedure as Procedure>::Step as Steps>::LABELS),+].into_iter().flatten().copied()
            }
        }

        $(impl From<$procedure> for Plan {
            fn from(procedure: $procedure) -> Self {
                Self::$variant(Box::new(procedure))
            }
        })+
    };
}
