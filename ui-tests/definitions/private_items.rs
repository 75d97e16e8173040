//! Default bodies and signatures use private functions, constants, fields, methods and imports.

use serde::{Deserialize, Serialize};

use self::levels::highest;

const LENGTH: usize = 4;
static STEP: u8 = 1;

fn default_level() -> u8 {
    3
}

mod levels {
    pub(super) const fn highest() -> u8 {
        u8::MAX
    }
}

#[derive(Serialize, Deserialize)]
pub struct Level(u8);

#[derive(Serialize, Deserialize)]
pub struct Report {
    /// The level.
    level: Level,
}

impl Report {
    fn new(level: u8) -> Self {
        Self { level: Level(level) }
    }
}

struct Clock;

pub enum Unrelated {
    Tuple(u8),
    Struct { field: u8 },
}

#[rpcnet::service]
#[cfg_attr(true, allow(clippy::all), doc(alias = "cfg"))]
pub trait Health {
    async fn level(&self) -> u8 {
        let _ = Clock;
        default_level().min(highest()).min(levels::highest()) + STEP
    }

    async fn raise(&self, report: Report, key: [u8; LENGTH]) -> Report {
        Report::new(report.level.0 + key[0])
    }
}
