//! One statement on a line: no tuple that only packs several statements, and no `then_some(())?` in place of `if`.

use std::path::Path;

use anyhow::{Context, Result};
use proc_macro2::Span;
use syn::visit::{self, Visit};
use syn::{Expr, Pat};

use super::sources::is_of_product;

pub(super) fn check(path: &Path, text: &str, complaints: &mut Vec<String>) -> Result<()> {
    if !is_of_product(path) {
        return Ok(());
    }
    let file = syn::parse_file(text).with_context(|| format!("{} cannot be read", path.display()))?;
    let mut packed = PackedStatements::default();
    packed.visit_file(&file);
    complaints.extend(packed.0.iter().map(|(line, advice)| format!("{}:{line}: {advice}", path.display())));
    Ok(())
}

/// Each with its line, and what to write instead.
#[derive(Default)]
struct PackedStatements(Vec<(usize, &'static str)>);

impl PackedStatements {
    fn add(&mut self, place: Span, advice: &'static str) {
        self.0.push((place.start().line, advice));
    }
}

fn is_tuple(expression: &Expr) -> bool {
    matches!(expression, Expr::Tuple(tuple) if tuple.elems.len() > 1)
}

impl Visit<'_> for PackedStatements {
    fn visit_item_mod(&mut self, module: &syn::ItemMod) {
        if module.ident != "tests" {
            visit::visit_item_mod(self, module);
        }
    }

    fn visit_local(&mut self, local: &syn::Local) {
        let pattern = match &local.pat {
            Pat::Type(typed) => &typed.pat,
            pattern => pattern,
        };
        // With `else`, the tuple is one condition.
        let has_tuple = local.init.as_ref().is_some_and(|init| init.diverge.is_none() && is_tuple(&init.expr));
        if has_tuple && matches!(pattern, Pat::Tuple(_)) {
            self.add(local.let_token.span, "write one `let` for each value");
        }
        visit::visit_local(self, local);
    }

    fn visit_expr_assign(&mut self, assignment: &syn::ExprAssign) {
        if is_tuple(&assignment.left) && is_tuple(&assignment.right) {
            self.add(assignment.eq_token.span, "write one assignment for each value");
        }
        visit::visit_expr_assign(self, assignment);
    }

    fn visit_expr_try(&mut self, attempt: &syn::ExprTry) {
        if let Expr::MethodCall(call) = &*attempt.expr
            && call.method == "then_some"
            && matches!(call.args.first(), Some(Expr::Tuple(unit)) if unit.elems.is_empty())
        {
            self.add(call.method.span(), "write `if` and `return None`");
        }
        visit::visit_expr_try(self, attempt);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packed_statements_are_refused() {
        for (body, expected) in [
            ("let (a, b) = (1, 2);", 1),
            ("let (a, b): (u8, u8) = (1, 2);", 1),
            ("(self.a, self.b) = (1, 2);", 1),
            ("let f = || { ready.then_some(())?; Some(1) };", 1),
            ("let (a, b) = pair();", 0),
            ("let pair = (1, 2);", 0),
            ("let (Some(a), Some(b)) = (x, y) else { return };", 0),
            ("let a = ready.then_some(1)?;", 0),
            ("mod tests { fn t() { let (a, b) = (1, 2); } }", 0),
        ] {
            let mut complaints = Vec::new();
            check(Path::new("engine/src/a.rs"), &format!("fn f() {{ {body} }}"), &mut complaints).unwrap();
            assert_eq!(complaints.len(), expected, "{body}");
        }
    }
}
