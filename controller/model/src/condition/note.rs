//! A note in the response to a change.

use proto::v1;

use super::{Code, Condition};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Note {
    /// `None` if it reports no condition.
    pub code: Option<Code>,
    pub text: String,
}

impl Note {
    pub fn add_to(self, reply: &mut v1::ChangeReply) {
        if let Some(code) = self.code {
            reply.coded_notes.push(v1::CodedNote {
                code: code.to_string(),
                text: self.text.clone(),
                routes: Vec::new(),
            });
        }
        reply.notes.push(self.text);
    }
}

impl From<&Condition> for Note {
    fn from(condition: &Condition) -> Self {
        Self { code: Some(condition.code), text: condition.note() }
    }
}

impl From<String> for Note {
    fn from(text: String) -> Self {
        Self { code: None, text }
    }
}
