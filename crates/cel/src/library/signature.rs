//! The notation of the libraries' signature tables.
//!
//! A line such as `.join(list<string>, string) string` declares one overload. A leading dot marks a method, whose
//! receiver is the first parameter. `A` and `B` are type parameters. A suffix such as `for int uint` repeats the line
//! with `T` replaced by each type, and names that are separated by spaces share the signature.

use crate::check::Type;

const COMPARABLE: &str = "int uint double bool duration timestamp string bytes";

#[derive(Debug)]
pub(crate) struct Overload {
    pub(crate) is_method: bool,
    pub(crate) parameters: Vec<Type<'static>>,
    pub(crate) result: Type<'static>,
    pub(crate) type_parameters: usize,
}

/// Parses a table.
///
/// # Panics
/// The table is malformed. The tables are constants, and compiling any call parses all of them.
pub(super) fn parse_table(table: &'static str) -> Vec<(&'static str, Overload)> {
    let mut overloads = Vec::new();
    for line in table.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (line, types) = line.split_once(" for ").unwrap_or((line, "dyn"));
        let (names, signature) = line.split_once('(').expect("a signature has parameters");
        let type_parameters = signature.rfind('B').map_or(usize::from(signature.contains('A')), |_| 2);
        for name in names.split(' ') {
            for repeated in if types == "comparable" { COMPARABLE } else { types }.split(' ') {
                let signature = signature.replace('T', repeated);
                let mut words =
                    signature.split(|symbol: char| !symbol.is_ascii_alphabetic()).filter(|word| !word.is_empty());
                let mut parameters: Vec<_> = std::iter::from_fn(|| next_type(&mut words)).collect();
                let result = parameters.pop().expect("a signature has a result");
                let overload = Overload { is_method: name.starts_with('.'), parameters, result, type_parameters };
                overloads.push((name.trim_start_matches('.'), overload));
            }
        }
    }
    overloads
}

/// Reads a type. The punctuation is redundant, because each type has a fixed number of parameters.
fn next_type<'t>(words: &mut impl Iterator<Item = &'t str>) -> Option<Type<'static>> {
    Some(match words.next()? {
        "A" => Type::Variable(0),
        "B" => Type::Variable(1),
        "dyn" => Type::Dyn,
        "bool" => Type::Bool,
        "int" => Type::Int,
        "uint" => Type::Uint,
        "double" => Type::Double,
        "string" => Type::String,
        "bytes" => Type::Bytes,
        "duration" => Type::Duration,
        "timestamp" => Type::Timestamp,
        "type" => Type::Meta,
        "list" => next_type(words)?.list(),
        "optional" => next_type(words)?.optional(),
        "map" => Type::map(next_type(words)?, next_type(words)?),
        "url" => Type::Opaque("kubernetes.URL"),
        "ip" => Type::Opaque("net.IP"),
        "cidr" => Type::Opaque("net.CIDR"),
        "quantity" => Type::Opaque("kubernetes.Quantity"),
        "semver" => Type::Opaque("kubernetes.Semver"),
        "format" => Type::Opaque("kubernetes.NamedFormat"),
        "authorizer" => Type::AUTHORIZER,
        "pathcheck" => Type::Opaque("kubernetes.authorization.PathCheck"),
        "groupcheck" => Type::Opaque("kubernetes.authorization.GroupCheck"),
        "resourcecheck" => Type::RESOURCE_CHECK,
        "decision" => Type::Opaque("kubernetes.authorization.Decision"),
        other => panic!("unknown type {other} in a signature"),
    })
}
