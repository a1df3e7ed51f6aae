//! The macro that declares each metric once: its field, its exported name and its help text.

/// Declares a struct of metrics and its method `register`, which exports the fields in their order.
///
/// * `field: Type = "name"` is exported under that name, with its doc comment as the help text.
/// * `field: Type = nested` is another struct of this macro.
/// * Any other field is not exported.
macro_rules! metrics {
    (
        $(#[$attribute:meta])*
        $visibility:vis struct $name:ident {
            $($(#[doc = $help:literal])* $access:vis $field:ident: $type:ty $(= $export:tt)?,)*
        }
    ) => {
        $(#[$attribute])*
        $visibility struct $name {
            $($(#[doc = $help])* $access $field: $type,)*
        }

        impl $name {
            pub(in crate::metrics) fn register(&self, registry: &mut prometheus_client::registry::Registry) {
                $(metrics!(@export registry, self.$field, concat!($($help),*) $(, $export)?);)*
            }
        }
    };
    (@export $registry:ident, $metric:expr, $help:expr) => {};
    (@export $registry:ident, $metric:expr, $help:expr, nested) => {
        $metric.register($registry)
    };
    (@export $registry:ident, $metric:expr, $help:expr, $name:literal) => {
        // The registry appends its own full stop.
        $registry.register($name, $help.trim().trim_end_matches('.'), $metric.clone())
    };
}
pub(super) use metrics;
