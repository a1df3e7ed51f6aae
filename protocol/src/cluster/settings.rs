//! Names as values of settings.

use crate::cluster::placement::DataPlane;
use crate::model::ids::{AppId, PoolId, Region};
use crate::util::settings::{Kind, Value};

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
