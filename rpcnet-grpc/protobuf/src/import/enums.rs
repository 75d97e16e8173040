//! Writes an enum with its conversions. Fields hold its numbers, so that unknown values survive.

use prost_reflect::{EnumDescriptor, EnumValueDescriptor};

use super::{
    Importer, deprecation,
    modules::{Module, block},
    names,
};

const DERIVE: &str = "#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]\n#[repr(i32)]\n";

impl Importer {
    pub(super) fn enumeration(&self, declared: &EnumDescriptor, root: &mut Module) {
        let file = declared.parent_file();
        let module = names::module_of(declared.full_name());
        let name = names::pascal(declared.name());
        let values = distinct_values(declared);
        let mut variants = String::new();
        for (index, value) in values.iter().enumerate() {
            variants += &self.comments.documentation(&file, value.path());
            variants += deprecation(value.enum_value_descriptor_proto().options.as_ref().and_then(|it| it.deprecated));
            variants += if index == 0 { "#[default]\n" } else { "" };
            variants += &format!("{} = {},\n", names::variant(value), value.number());
        }
        let item = [
            &self.comments.documentation(&file, declared.path()),
            deprecation(declared.enum_descriptor_proto().options.as_ref().and_then(|it| it.deprecated)),
            DERIVE,
            &block(&format!("pub enum {name}"), &variants),
        ];
        root.add(&module, item.concat());
        root.add(&module, block(&format!("impl {name}"), &self.name_methods(&values)));
        root.add(&module, self.number_conversions(&name, &values));
    }

    fn name_methods(&self, values: &[EnumValueDescriptor]) -> String {
        let to_name = arms(values, |value, variant| format!("Self::{variant} => {:?}", value.name()));
        let from_name = arms(values, |value, variant| format!("{:?} => Some(Self::{variant})", value.name()));
        let from_head = format!("pub fn from_str_name(name: &str) -> {}<Self>", self.standard("option::Option"));
        let methods = [
            block("pub fn as_str_name(&self) -> &'static str", &block("match self", &to_name)),
            block(&from_head, &block("match name", &(from_name + "_ => None,"))),
            block("pub fn is_valid(number: i32) -> bool", "Self::try_from(number).is_ok()"),
        ];
        methods.join("\n")
    }

    fn number_conversions(&self, name: &str, values: &[EnumValueDescriptor]) -> String {
        const UNKNOWN: &str = "::rpcnet_grpc::UnknownEnumValue";
        let [from, try_from, result] =
            ["convert::From", "convert::TryFrom", "result::Result"].map(|it| self.standard(it));
        let known = arms(values, |value, variant| format!("{} => Ok({name}::{variant})", value.number()));
        let choice = block("match number", &format!("{known}_ => Err({UNKNOWN}(number)),"));
        let function = block(&format!("fn try_from(number: i32) -> {result}<Self, {UNKNOWN}>"), &choice);
        let conversions = [
            block(
                &format!("impl {from}<{name}> for i32"),
                &block(&format!("fn from(value: {name}) -> Self"), "value as i32"),
            ),
            block(&format!("impl {try_from}<i32> for {name}"), &format!("type Error = {UNKNOWN};\n\n{function}")),
        ];
        conversions.join("\n")
    }
}

/// Returns the first name of each number, in the order of the file.
pub(super) fn distinct_values(declared: &EnumDescriptor) -> Vec<EnumValueDescriptor> {
    let mut values: Vec<_> = declared.values().collect();
    values.sort_by(|left, right| left.path().cmp(right.path()));
    let mut numbers = std::collections::BTreeSet::new();
    values.retain(|value| numbers.insert(value.number()));
    values
}

/// Returns an arm of a `match` for each value, given its variant.
fn arms(values: &[EnumValueDescriptor], arm: impl Fn(&EnumValueDescriptor, &str) -> String) -> String {
    values.iter().map(|value| arm(value, &names::variant(value)) + ",\n").collect()
}
