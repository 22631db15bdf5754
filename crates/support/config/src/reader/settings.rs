//! The macros that declare settings. Each declaration generates a struct field, the code that reads and validates it,
//! an entry in the JSON schema, and a row of the reference page. Doc comments in a declaration are shown to users.
//!
//! ```text
//! settings! {
//!     /// One SQLite file.
//!     struct StoreConfig("store") {
//!         /// Number of journal entries to keep.
//!         journal_entries: u32 [0..=10_000_000] = 100000;
//!     }
//! }
//! ```
//!
//! The type may be followed by a range of allowed values. After `=` comes one of:
//!
//! - the default, as it would be written in the file,
//! - `required`,
//! - `("no limit")`: there is no default value, and the reference page shows this text instead,
//! - `flat`: the settings of another struct are written directly in this section, as with `#[serde(flatten)]`.
//!
//! A workload setting that most users need ends with `, common`, which lists it at the top of the reference page.
//!
//! `#[derive(…)]` and `#[serde(…)]` may follow a doc comment. Pool templates need them, because providers receive their
//! templates as JSON.

use crate::reader::cursor::Cursor;
use crate::reader::value::Value;
use serde_json::Value as Json;

/// A struct that represents a section (a YAML mapping) of the file. Implemented by the `settings!` macro.
pub(crate) trait Settings: Sized {
    /// The heading of the section on the reference page.
    const TITLE: &'static str;
    /// The doc comment of the struct.
    const ABOUT: &'static str;

    /// The settings of the section, in the order of their declaration.
    fn list() -> Vec<Setting>;

    /// Reads every setting of the section. A missing or invalid setting gets its default.
    fn read(cursor: &Cursor<'_>) -> Self;
}

/// The declaration of a setting, without its type.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Spec {
    pub(crate) name: &'static str,
    pub(crate) doc: &'static str,
    pub(crate) range: Range,
    pub(crate) default: DefaultValue,
    /// Whether the reference page lists the setting under "Common settings".
    pub(crate) is_common: bool,
}

/// The inclusive minimum and maximum of a setting. `None` means the usual range of its type.
pub(crate) type Range = Option<(u64, u64)>;

/// What applies if a setting is not in the file.
#[derive(Debug, Clone, Copy)]
pub(crate) enum DefaultValue {
    /// Omitting the setting is an error.
    Required,
    /// The default, written as in the file.
    Literal(&'static str),
    /// There is no default value. The text tells users what happens instead, such as "no limit".
    Unset(&'static str),
    /// The field has no key of its own: its type is a struct whose settings are written in the same section.
    Flat,
}

/// A declared setting with its type erased, for the schema and the reference page.
#[derive(Debug)]
pub(crate) struct Setting {
    pub(crate) spec: Spec,
    /// [`Value::description`] of the setting's type.
    pub(crate) description: fn() -> String,
    /// [`Value::schema`] of the setting's type.
    pub(crate) schema: fn(Range) -> Json,
    /// [`Value::sections`] of the setting's type.
    pub(crate) sections: fn() -> Vec<Section>,
}

impl Setting {
    pub(crate) fn new<T: Value>(spec: Spec) -> Self {
        Self { spec, description: T::description, schema: T::schema, sections: T::sections }
    }
}

/// The description of a section, for the schema and the reference page.
#[derive(Debug)]
pub(crate) struct Section {
    pub(crate) title: &'static str,
    pub(crate) about: &'static str,
    pub(crate) settings: Vec<Setting>,
    /// For a variant of a `one_of!` enum: the key and value that select it, such as `("type", "aws")`.
    pub(crate) tag: Option<(&'static str, &'static str)>,
}

impl Section {
    /// Describes `T`. Each `flat` field is replaced by the settings of its struct.
    pub(crate) fn new<T: Settings>() -> Self {
        let mut settings = Vec::new();
        for setting in T::list() {
            if let DefaultValue::Flat = setting.spec.default {
                settings.extend((setting.sections)().into_iter().flat_map(|section| section.settings));
            } else {
                settings.push(setting);
            }
        }
        Self { title: T::TITLE, about: T::ABOUT, settings, tag: None }
    }

    /// Describes a variant of a `one_of!` enum. `common` are the settings that every variant accepts.
    pub(crate) fn tagged<T: Settings>(tag: (&'static str, &'static str), common: Vec<Setting>) -> Self {
        let mut section = Self { tag: Some(tag), ..Self::new::<T>() };
        section.settings.extend(common);
        section
    }
}

/// Declares structs of settings, and implements [`Settings`] for them. The module comment describes the syntax.
macro_rules! settings {
    ($(
        $(#[doc = $about:literal])+
        $(#[derive($($derived:ident),+)])?
        $(#[serde($($for_struct:tt)+)])?
        struct $struct:ident($title:literal) {$(
            $(#[doc = $doc:literal])+
            $(#[serde($($for_field:tt)+)])?
            $name:ident: $type:ty $([$range:expr])? = $default:tt $(, $mark:ident)?;
        )*}
    )+) => {$(
        $(#[doc = $about])+
        #[derive(Debug, Clone, PartialEq, Eq $($(, $derived)+)?)]
        $(#[serde($($for_struct)+)])?
        #[allow(dead_code, unreachable_pub, reason = "some settings are only checked, some structs only used here")]
        pub struct $struct {$(
            $(#[doc = $doc])+
            $(#[serde($($for_field)+)])?
            pub $name: $type,
        )*}
        $crate::reader::settings::settings! {
            $(#[doc = $about])+
            impl $struct($title) {$( $(#[doc = $doc])+ $name: $type $([$range])? = $default $(, $mark)?; )*}
        }
    )+};
    // `impl Name("title") { … }` only implements the trait, for example for a struct of another crate.
    (
        $(#[doc = $about:literal])+
        impl $struct:ident($title:literal) {$(
            $(#[doc = $doc:literal])+
            $name:ident: $type:ty $([$range:expr])? = $default:tt $(, $mark:ident)?;
        )*}
    ) => {
        impl $crate::reader::settings::Settings for $struct {
            const TITLE: &'static str = $title;
            const ABOUT: &'static str = concat!($($about),+);
            fn list() -> Vec<$crate::reader::settings::Setting> {
                vec![$( $crate::reader::settings::Setting::new::<$type>(
                    $crate::reader::settings::spec!([$($doc)+] $name $([$range])? = $default $(, $mark)?)
                ), )*]
            }
            fn read(cursor: &$crate::reader::cursor::Cursor<'_>) -> Self {
                Self {$( $name: cursor.get::<$type>($crate::reader::settings::spec!([$($doc)+] $name $([$range])? = $default)), )*}
            }
        }
    };
}

/// Builds the [`Spec`] of one declaration.
macro_rules! spec {
    ([$($doc:literal)+] $name:ident $([$range:expr])? = $default:tt $(, $mark:ident)?) => {
        $crate::reader::settings::Spec {
            name: stringify!($name),
            doc: concat!($($doc),+),
            range: None$(.or(Some((*$range.start(), *$range.end()))))?,
            default: $crate::reader::settings::default!($default),
            is_common: $crate::reader::settings::is_common!($($mark)?),
        }
    };
}

/// Whether a declaration ends with `, common`.
macro_rules! is_common {
    () => {
        false
    };
    (common) => {
        true
    };
}

/// Converts the part of a declaration after `=` to a [`DefaultValue`].
macro_rules! default {
    (required) => {
        $crate::reader::settings::DefaultValue::Required
    };
    (flat) => {
        $crate::reader::settings::DefaultValue::Flat
    };
    (($meaning:literal)) => {
        $crate::reader::settings::DefaultValue::Unset($meaning)
    };
    ($value:literal) => {
        $crate::reader::settings::DefaultValue::Literal(concat!($value))
    };
}

/// Declares an internally tagged enum of sections: the key after `by`, such as `type`, selects the variant.
///
/// - `with Struct` names settings that every variant accepts. They are not stored in the enum; read them separately
///   from the same section.
/// - `, once "old"` after a variant gives a deprecated name that still works, with a warning.
/// - `not yet: "a" "b", "hint"` lists names that are rejected as not supported yet.
/// - With `enum Name: Trait`, each variant must implement the trait, and `settings()` returns it as a trait object.
macro_rules! one_of {
    (
        $(#[doc = $about:literal])+
        enum $enum:ident: $trait:ident by $tag:literal $(with $common:ident)? {
            $($variant:ident($type:ty) = $name:literal $(, once $old:literal)?;)+
        }
        $($rest:tt)*
    ) => {
        $crate::reader::settings::one_of! {
            $(#[doc = $about])+
            enum $enum by $tag $(with $common)? { $($variant($type) = $name $(, once $old)?;)+ }
            $($rest)*
        }

        impl $enum {
            pub(crate) fn settings(&self) -> &dyn $trait {
                match self { $(Self::$variant(settings) => settings,)+ }
            }

            pub(crate) fn settings_mut(&mut self) -> &mut dyn $trait {
                match self { $(Self::$variant(settings) => settings,)+ }
            }
        }

        $(impl TryFrom<$enum> for $type {
            type Error = $enum;

            fn try_from(section: $enum) -> Result<Self, $enum> {
                match section {
                    $enum::$variant(settings) => Ok(settings),
                    other => Err(other),
                }
            }
        })+
    };
    (
        $(#[doc = $about:literal])+
        enum $enum:ident by $tag:literal $(with $common:ident)? {
            $($variant:ident($type:ty) = $name:literal $(, once $old:literal)?;)+
        }
        $(not yet: $($absent:literal)+, $instead:literal)?
    ) => {
        $(#[doc = $about])+
        #[derive(Debug, Clone, PartialEq, Eq)]
        #[allow(unreachable_pub, clippy::large_enum_variant, reason = "there are few, of documented sections")]
        pub enum $enum { $($variant($type),)+ }

        impl $enum {
            fn common() -> Vec<$crate::reader::settings::Setting> {
                let sections: Vec<$crate::reader::settings::Section> = vec![$($crate::reader::settings::Section::new::<$common>())?];
                sections.into_iter().flat_map(|section| section.settings).collect()
            }
        }

        impl $crate::reader::value::Value for $enum {
            fn description() -> String {
                "a section".to_owned()
            }
            fn schema(_: $crate::reader::settings::Range) -> serde_json::Value {
                let schemas: Vec<_> = Self::sections().iter().map($crate::reader::document::section_schema).collect();
                serde_json::json!({ "oneOf": schemas })
            }
            fn sections() -> Vec<$crate::reader::settings::Section> {
                vec![$( $crate::reader::settings::Section::tagged::<$type>(($tag, $name), Self::common()), )+]
            }
            fn read(cursor: &$crate::reader::cursor::Cursor<'_>) -> Option<Self> {
                let names = [$($name),+];
                let deprecated = [$($(($old, $name),)?)+];
                match cursor.read_tag($tag, &names, &deprecated, &[$($($absent),+)?], concat!($($instead)?))? {
                    $($name => cursor.read_section_with::<$type>(Some($tag), &Self::common()).map(Self::$variant),)+
                    _ => None,
                }
            }
            fn fallback(_: &$crate::reader::cursor::Cursor<'_>) -> Self {
                unreachable!("it is always optional")
            }
        }
    };
}

pub(crate) use {default, is_common, one_of, settings, spec};
