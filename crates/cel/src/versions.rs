//! The functions that earlier versions of Kubernetes do not allow in new expressions.

use cel::parser::pratt_parser::TokenKind;

use crate::error::CompileError;
use crate::parse::{MAX_CODE_POINTS, tokens};

/// Rejects a call to a function that a cluster does not allow in a new expression. `is_before` returns whether the
/// cluster is older than a minor version of Kubernetes.
///
/// This takes linear time and checks nothing else, so the caller must also compile the expression.
pub fn check_libraries(source: &str, is_before: impl Fn(u8) -> bool) -> Result<(), CompileError> {
    if source.chars().count() > MAX_CODE_POINTS {
        return Ok(());
    }
    let tokens = tokens(source);
    let texts: Vec<&str> = tokens.iter().map(|token| source.get(token.start..token.end).unwrap_or_default()).collect();
    for (index, token) in tokens.iter().enumerate().filter(|(_, token)| token.kind == TokenKind::TokLeftParen) {
        let ([.., name], [_, arguments @ ..]) = texts.split_at(index) else { continue };
        if let Some(since) = allowed_since(name, arguments).filter(|since| is_before(*since)) {
            let problem = format!("undeclared reference to '{name}' (in container ''): needs Kubernetes 1.{since}");
            return Err(CompileError::at(source, token.start, &problem));
        }
    }
    Ok(())
}

/// Returns the first minor version that allows a call. To permit rollbacks, Kubernetes allows a library one version
/// after introducing it. Methods of a library's own types need no entry, because their constructors have one.
fn allowed_since(name: &str, arguments: &[&str]) -> Option<u8> {
    Some(match name {
        "ip" | "isIP" | "isCanonical" | "cidr" | "isCIDR" => 31,
        "named" | "validate" | "fieldSelector" | "labelSelector" => 32,
        "all" | "exists" | "existsOne" | "exists_one" if matches!(arguments, [_, ",", _, ",", ..]) => 33,
        "transformList" | "transformMap" | "transformMapEntry" | "first" | "last" | "unwrap" | "unwrapOpt" => 33,
        "semver" | "isSemver" => 34,
        "distinct" | "flatten" | "range" | "reverse" | "slice" | "sort" | "sortBy" => 35,
        _ => return None,
    })
}
