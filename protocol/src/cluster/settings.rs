//! Names as values of settings.

use crate::ids::{AppId, PoolId, Region};
use crate::placement::DataPlane;
use crate::settings::{Kind, Value};

macro_rules! names {
    ($($type:ty),*) => {$(
        impl Value for $type {
            fn kind() -> Kind {
                Kind::Text
            }

            fn to_toml(&self) -> Option<String> {
                Some(format!("{:?}", self.as_str()))
            }
        }
    )*};
}

names!(AppId, DataPlane, PoolId, Region);
