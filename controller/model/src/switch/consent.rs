//! The values of `--accept`: the code of one finding, or a risk, which stands for several codes.

use crate::condition::Code;
use crate::table::{Risk, SwitchPlan};

impl SwitchPlan {
    /// Adds a value. Where a risk has the name of a code, it means the risk.
    ///
    /// # Errors
    /// Why a switch cannot accept it.
    pub fn accept(&mut self, name: &str) -> Result<(), String> {
        check_name(name)?;
        match Risk::parse(name) {
            Some(risk) => _ = self.accepted.insert(risk),
            None => _ = self.accepted_codes.insert(name.to_owned()),
        }
        Ok(())
    }

    pub fn accepts(&self, code: Code) -> bool {
        self.accepted_codes.contains(code.name()) || code.rule().risk.is_some_and(|risk| self.accepted.contains(&risk))
    }

    /// Whether it accepts this risk, or one of its codes.
    pub fn accepts_part_of(&self, risk: Risk) -> bool {
        Code::ALL.iter().any(|code| code.rule().risk == Some(risk) && self.accepts(*code))
    }
}

/// # Errors
/// Why a switch cannot accept this value.
pub fn check_name(name: &str) -> Result<(), String> {
    match Code::parse(name) {
        _ if Risk::parse(name).is_some() => Ok(()),
        Some(code) if code.rule().is_acceptable => Ok(()),
        Some(_) => Err(format!("{name} cannot be accepted; for its remedies, see `replisome explain {name}`")),
        None => Err(format!("{name:?} is unknown; give a code that the refused switch has printed")),
    }
}
