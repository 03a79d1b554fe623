//! Prints the declarations of a Protobuf descriptor in Base64. Some registries keep that form, and others print it. Pure.
//!
//! The numbers of fields, types and labels are those of Protobuf's `descriptor.proto`.

const ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
/// From number 1 on.
const TYPES: [&str; 18] = [
    "double", "float", "int64", "uint64", "int32", "fixed64", "fixed32", "bool", "string", "group", "message", "bytes",
    "uint32", "enum", "sfixed32", "sfixed64", "sint32", "sint64",
];
const REPEATED: u64 = 3;
/// Protobuf's compiler allows no more levels of messages.
const DEPTH_MAX: usize = 32;

const NAME: u64 = 1;
const FILE_PACKAGE: u64 = 2;
const FILE_MESSAGES_AND_ENUMS: [u64; 2] = [4, 5];
const NESTED_MESSAGES_AND_ENUMS: [u64; 2] = [3, 4];
/// The fields of a message, or the values of an enum.
const MEMBERS: u64 = 2;
const VALUE_NUMBER: u64 = 2;
const FIELD_NUMBER: u64 = 3;
const FIELD_LABEL: u64 = 4;
const FIELD_TYPE: u64 = 5;
const FIELD_TYPE_NAME: u64 = 6;

/// `None` if the text is no descriptor.
pub fn print(base64: &str) -> Option<String> {
    let bytes = decode_base64(base64)?;
    let file = Message::parse(&bytes)?;
    let package = file.text(FILE_PACKAGE).filter(|name| !name.is_empty());
    let mut text = package.map(|name| format!("package {name};")).unwrap_or_default();
    print_types(&file, FILE_MESSAGES_AND_ENUMS, DEPTH_MAX, &mut text)?;
    Some(text)
}

fn print_types(outer: &Message<'_>, [messages, enums]: [u64; 2], depth_left: usize, text: &mut String) -> Option<()> {
    for message in outer.messages(messages)? {
        *text += &format!("message {} {{", message.text(NAME)?);
        for field in message.messages(MEMBERS)? {
            let label = if field.number(FIELD_LABEL) == REPEATED { "repeated" } else { "" };
            let scalar = TYPES.get((field.number(FIELD_TYPE) as usize).wrapping_sub(1)).copied();
            let type_name = field.text(FIELD_TYPE_NAME).or(scalar)?;
            *text += &format!("{label} {type_name} {} = {};", field.text(NAME)?, field.number(FIELD_NUMBER));
        }
        print_types(&message, NESTED_MESSAGES_AND_ENUMS, depth_left.checked_sub(1)?, text)?;
        text.push('}');
    }
    for enumeration in outer.messages(enums)? {
        *text += &format!("enum {} {{", enumeration.text(NAME)?);
        for value in enumeration.messages(MEMBERS)? {
            *text += &format!("{} = {};", value.text(NAME)?, value.number(VALUE_NUMBER) as i32);
        }
        text.push('}');
    }
    Some(())
}

/// The encoded fields of one part of a descriptor, with their numbers.
#[derive(Default)]
struct Message<'a> {
    varints: Vec<(u64, u64)>,
    delimited: Vec<(u64, &'a [u8])>,
}

impl<'a> Message<'a> {
    /// Other wire types occur only within options, which are not parsed.
    fn parse(mut bytes: &'a [u8]) -> Option<Self> {
        let mut message = Self::default();
        while !bytes.is_empty() {
            let tag = varint(&mut bytes)?;
            let value = varint(&mut bytes)?;
            match tag & 7 {
                0 => message.varints.push((tag >> 3, value)),
                2 => {
                    let (content, rest) = bytes.split_at_checked(usize::try_from(value).ok()?)?;
                    message.delimited.push((tag >> 3, content));
                    bytes = rest;
                }
                _ => return None,
            }
        }
        Some(message)
    }

    fn number(&self, field: u64) -> u64 {
        self.varints.iter().find(|(number, _)| *number == field).map_or(0, |(_, value)| *value)
    }

    fn text(&self, field: u64) -> Option<&'a str> {
        let &(_, bytes) = self.delimited.iter().find(|(number, _)| *number == field)?;
        std::str::from_utf8(bytes).ok()
    }

    fn messages(&self, field: u64) -> Option<Vec<Self>> {
        self.delimited.iter().filter(|(number, _)| *number == field).map(|&(_, bytes)| Self::parse(bytes)).collect()
    }
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let length = bytes.iter().position(|byte| *byte < 0x80)? + 1;
    let (encoded, rest) = bytes.split_at(length);
    *bytes = rest;
    Some(encoded.iter().rev().fold(0_u64, |value, byte| (value << 7) | u64::from(byte & 0x7f)))
}

/// Not every build of this crate has OpenSSL.
fn decode_base64(text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    for group in text.trim_end_matches('=').as_bytes().chunks(4) {
        let mut bits = 0_u32;
        for (index, letter) in group.iter().enumerate() {
            bits |= (ALPHABET.iter().position(|known| known == letter)? as u32) << (18 - 6 * index);
        }
        bytes.extend_from_slice(&bits.to_be_bytes()[1..group.len()]);
    }
    Some(bytes)
}
