//! Warns of `Cc` and `Bcc` headers that reach nobody: only `to` names recipients.

use super::address;
use crate::config_reader::Block;

pub(super) fn warn_of_unreached(block: &Block<'_>, to: &str) {
    for (name, field) in block.field("headers").map(|field| field.entries()).unwrap_or_default() {
        let hint = match name.to_ascii_lowercase().as_str() {
            "cc" => "add the Cc addresses to `to` as well",
            "bcc" => "move the Bcc addresses to `to`, and list the visible ones in a To header",
            _ => continue,
        };
        if field.text().is_some_and(|header| !may_reach(to, header.trim())) {
            field.warn_with_hint("a header adds no recipients, so only `to` gets the mail", hint);
        }
    }
}

fn may_reach(to: &str, header: &str) -> bool {
    let is_template = to.contains("{{");
    if header.is_empty() || (is_template && (to.contains("template ") || header.contains("{{"))) {
        return true;
    }

    let to = to.to_lowercase();
    let recipients = address::addresses(&to).unwrap_or_default();
    let is_recipient = |address: &address::Address| {
        recipients.contains(address) || (is_template && to.contains(&address.to_string()))
    };

    let copies = address::addresses(&header.to_lowercase());
    copies.as_ref().is_ok_and(|copies| copies.iter().all(is_recipient))
}
