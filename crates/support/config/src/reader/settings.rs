//! How settings are declared and read. One declaration is a field with its type, what the reader accepts, an entry in
//! the schema for editors, and a row of the reference page:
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
//! After the type comes the allowed range, if it is narrower than usual, and after `=` one of:
//!
//! - the default, as it would be written in the file,
//! - `required`,
//! - `("no limit")`: there is no default, and this is what that means,
//! - `flat`: the settings of another struct, written in this section as well.
//!
//! A setting of a workload that most users need ends with `, common`. The reference page begins with those.
//!
//! `#[derive(…)]` and `#[serde(…)]` may follow a doc comment. A pool's template needs them, since its provider gets it as JSON.

use crate::reader::cursor::Cursor;
use crate::reader::value::Value;
use serde_json::Value as Json;

/// A struct that is a section of the file.
pub(crate) trait Settings: Sized {
    const TITLE: &'static str;
    const ABOUT: &'static str;
    fn list() -> Vec<Setting>;
    /// Reads each setting; what is missing or wrong gets its default.
    fn read(at: &Cursor<'_>) -> Self;
}

/// What a declaration says, apart from the type.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Spec {
    pub(crate) name: &'static str,
    pub(crate) doc: &'static str,
    pub(crate) range: Range,
    pub(crate) default: Default,
    pub(crate) is_common: bool,
}

/// The smallest and the largest value, if the declaration says so.
pub(crate) type Range = Option<(u64, u64)>;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Default {
    Required,
    Is(&'static str),
    Unset(&'static str),
    Flat,
}

/// A declared setting, for the schema and the reference page.
#[derive(Debug)]
pub(crate) struct Setting {
    pub(crate) spec: Spec,
    pub(crate) what: fn() -> String,
    pub(crate) schema: fn(Range) -> Json,
    pub(crate) sections: fn() -> Vec<Section>,
}

impl Setting {
    pub(crate) fn of<T: Value>(spec: Spec) -> Self {
        Self { spec, what: T::what, schema: T::schema, sections: T::sections }
    }
}

/// A section of the file, for the schema and the reference page.
#[derive(Debug)]
pub(crate) struct Section {
    pub(crate) title: &'static str,
    pub(crate) about: &'static str,
    pub(crate) settings: Vec<Setting>,
    /// The key that selects this kind of section, and its value.
    pub(crate) tag: Option<(&'static str, &'static str)>,
}

impl Section {
    pub(crate) fn of<T: Settings>() -> Self {
        let flatten = |setting: Setting| match setting.spec.default {
            Default::Flat => (setting.sections)().into_iter().flat_map(|section| section.settings).collect(),
            _ => vec![setting],
        };
        let settings = T::list().into_iter().flat_map(flatten).collect();
        Self { title: T::TITLE, about: T::ABOUT, settings, tag: None }
    }

    /// One of several kinds, with settings that all of them have.
    pub(crate) fn of_kind<T: Settings>(tag: (&'static str, &'static str), common: Vec<Setting>) -> Self {
        let mut section = Self { tag: Some(tag), ..Self::of::<T>() };
        section.settings.extend(common);
        section
    }
}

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
    // For a struct of another crate.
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
                vec![$( $crate::reader::settings::Setting::of::<$type>(
                    $crate::reader::settings::spec!([$($doc)+] $name $([$range])? = $default $(, $mark)?)
                ), )*]
            }
            fn read(at: &$crate::reader::cursor::Cursor<'_>) -> Self {
                Self {$( $name: at.get::<$type>($crate::reader::settings::spec!([$($doc)+] $name $([$range])? = $default)), )*}
            }
        }
    };
}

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

macro_rules! is_common {
    () => {
        false
    };
    (common) => {
        true
    };
}

macro_rules! default {
    (required) => {
        $crate::reader::settings::Default::Required
    };
    (flat) => {
        $crate::reader::settings::Default::Flat
    };
    (($meaning:literal)) => {
        $crate::reader::settings::Default::Unset($meaning)
    };
    ($value:literal) => {
        $crate::reader::settings::Default::Is(concat!($value))
    };
}

/// An enum of sections of several kinds: one key in each says which kind it is. The settings after `with` may be in each of
/// them; everything that needs them reads them from the same place.
///
/// With `enum Name: Trait`, each kind must implement the trait, and `settings()` returns the section as that trait.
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
                let sections: Vec<$crate::reader::settings::Section> = vec![$($crate::reader::settings::Section::of::<$common>())?];
                sections.into_iter().flat_map(|section| section.settings).collect()
            }
        }

        impl $crate::reader::value::Value for $enum {
            fn what() -> String {
                "a section".to_owned()
            }
            fn schema(_: $crate::reader::settings::Range) -> serde_json::Value {
                let schemas: Vec<_> = Self::sections().iter().map($crate::reader::document::section_schema).collect();
                serde_json::json!({ "oneOf": schemas })
            }
            fn sections() -> Vec<$crate::reader::settings::Section> {
                vec![$( $crate::reader::settings::Section::of_kind::<$type>(($tag, $name), Self::common()), )+]
            }
            fn read(at: &$crate::reader::cursor::Cursor<'_>) -> Option<Self> {
                let names = [$($name),+];
                let old = [$($(($old, $name),)?)+];
                match at.tag($tag, &names, &old, &[$($($absent),+)?], concat!($($instead)?))? {
                    $($name => at.section_with::<$type>(Some($tag), &Self::common()).map(Self::$variant),)+
                    _ => None,
                }
            }
            fn unset(_: &$crate::reader::cursor::Cursor<'_>) -> Self {
                unreachable!("it is always optional")
            }
        }
    };
}

pub(crate) use {default, is_common, one_of, settings, spec};
