//! The bytes of rules and users, as `docs/internals/format-catalog.md` specifies them, and those in which a node
//! forwards a change.

use super::change::{AccessChange, AccessOutcome, UserChange};
use super::filter::{AclFilter, PatternFilter};
use super::rule::{AclRule, Operation, PatternType, Permission, ResourceType};
use super::table::{AccessEdit, StoredAccess};
use super::user::{ScramMechanism, StoredCredential, StoredUser, UserId};
use crate::log::format::message::{DecodeError, MALFORMED, MessageReader, MessageWriter};

type Decoded<T> = Result<T, DecodeError>;

pub(in crate::log) fn write_table(message: &mut MessageWriter, access: &StoredAccess) {
    write_rules(message, 1, access.rules());
    message.repeated(2, access.users(), |it, (name, user)| write_user(it, name, Some(user)));
}

pub(in crate::log) fn read_table(message: &mut MessageReader<'_>) -> Decoded<StoredAccess> {
    let rules = message.repeated(1, read_rule)?;
    let users = message.repeated(2, read_user)?;
    let is_valid = rules.is_sorted_by(|one, next| one < next)
        && users.is_sorted_by(|one, next| one.0 < next.0)
        && users.iter().all(|(_, user)| user.is_some());
    if !is_valid {
        return Err(MALFORMED);
    }

    let mut access = StoredAccess::default();
    rules.into_iter().for_each(|rule| access.put(AccessEdit::AddRule(rule)));
    users.into_iter().for_each(|(name, user)| access.put(AccessEdit::SetUser(name, user)));
    Ok(access)
}

pub(in crate::log) fn write_edits(message: &mut MessageWriter, edits: &[AccessEdit]) {
    message.repeated(1, edits, |message, edit| match edit {
        AccessEdit::AddRule(rule) => write_rules(message, 1, [rule]),
        AccessEdit::DeleteRule(rule) => write_rules(message, 2, [rule]),
        AccessEdit::SetUser(name, user) => {
            message.message(3, |message| write_user(message, name, user.as_ref()));
        }
    });
}

pub(in crate::log) fn read_edits(message: &mut MessageReader<'_>) -> Decoded<Vec<AccessEdit>> {
    message.repeated(1, |message| {
        let added = message.message(1, read_rule)?;
        let deleted = message.message(2, read_rule)?;
        match (added, deleted, message.message(3, read_user)?) {
            (Some(rule), None, None) => Ok(AccessEdit::AddRule(rule)),
            (None, Some(rule), None) => Ok(AccessEdit::DeleteRule(rule)),
            (None, None, Some((name, user))) => Ok(AccessEdit::SetUser(name, user)),
            (None, None, None) => Err(DecodeError::Newer),
            _ => Err(MALFORMED),
        }
    })
}

fn write_rules<'a>(
    message: &mut MessageWriter,
    field: u8,
    rules: impl IntoIterator<Item = &'a AclRule>,
) {
    message.repeated(field, rules, |message, rule| {
        message.number(1, rule.resource as u64);
        message.number(2, rule.pattern as u64);
        message.bytes(3, rule.name.as_bytes());
        message.bytes(4, rule.principal.as_bytes());
        message.bytes(5, rule.host.as_bytes());
        message.number(6, rule.operation as u64);
        message.number(7, rule.permission as u64);
    });
}

fn read_rule(message: &mut MessageReader<'_>) -> Decoded<AclRule> {
    Ok(AclRule {
        resource: read_enum(message, 1, ResourceType::from_number)?.ok_or(MALFORMED)?,
        pattern: read_enum(message, 2, PatternType::from_number)?.ok_or(MALFORMED)?,
        name: message.text(3)?.to_owned(),
        principal: message.text(4)?.to_owned(),
        host: message.text(5)?.to_owned(),
        operation: read_enum(message, 6, Operation::from_number)?.ok_or(MALFORMED)?,
        permission: read_enum(message, 7, Permission::from_number)?.ok_or(MALFORMED)?,
    })
}

/// Reads the number of a variant, if it is there. An unknown one is never skipped, because its rule may be a deny.
fn read_enum<T>(
    message: &mut MessageReader<'_>,
    field: u8,
    from_number: fn(i8) -> Option<T>,
) -> Decoded<Option<T>> {
    match message.number(field)? {
        0 => Ok(None),
        number => {
            i8::try_from(number).ok().and_then(from_number).map(Some).ok_or(DecodeError::Newer)
        }
    }
}

fn write_user(message: &mut MessageWriter, name: &str, user: Option<&StoredUser>) {
    message.bytes(1, name.as_bytes());
    if let Some(user) = user {
        message.bytes(2, &user.id.0);
        write_credential(message, 3, user.sha256.as_ref());
        write_credential(message, 4, user.sha512.as_ref());
    }
}

/// Reads a user's name, and the user unless it is removed.
fn read_user(message: &mut MessageReader<'_>) -> Decoded<(String, Option<StoredUser>)> {
    let name = message.text(1)?.to_owned();
    let id = read_id(message, 2)?;
    let sha256 = read_credential(message, 3, ScramMechanism::Sha256)?;
    let sha512 = read_credential(message, 4, ScramMechanism::Sha512)?;
    if id.is_some() != (sha256.is_some() || sha512.is_some()) {
        return Err(MALFORMED);
    }
    Ok((name, id.map(|id| StoredUser { id, sha256, sha512 })))
}

fn read_id(message: &mut MessageReader<'_>, field: u8) -> Decoded<Option<UserId>> {
    message.bytes(field)?.map(|id| id.try_into().map(UserId).map_err(|_| MALFORMED)).transpose()
}

fn write_credential(message: &mut MessageWriter, field: u8, credential: Option<&StoredCredential>) {
    let Some(credential) = credential else { return };
    message.message(field, |message| {
        message.number(1, credential.iterations.into());
        message.bytes(2, &credential.salt);
        message.bytes(3, &credential.stored_key);
        message.bytes(4, &credential.server_key);
    });
}

fn read_credential(
    message: &mut MessageReader<'_>,
    field: u8,
    mechanism: ScramMechanism,
) -> Decoded<Option<StoredCredential>> {
    message.message(field, |message| {
        let credential = StoredCredential {
            iterations: message.number(1)?.try_into().map_err(|_| MALFORMED)?,
            salt: message.bytes(2)?.ok_or(MALFORMED)?.to_vec(),
            stored_key: message.bytes(3)?.ok_or(MALFORMED)?.to_vec(),
            server_key: message.bytes(4)?.ok_or(MALFORMED)?.to_vec(),
        };
        credential.is_valid_for(mechanism).then_some(credential).ok_or(MALFORMED)
    })
}

impl AccessChange {
    /// The bytes for the leader. Each entry is in the field of its kind.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut message = MessageWriter::default();
        match self {
            AccessChange::AddRules(rules) => write_rules(&mut message, 1, rules),
            AccessChange::DeleteRules(filters) => message.repeated(2, filters, write_filter),
            AccessChange::AlterUsers(users) => message.repeated(3, users, write_user_change),
        }
        message.into_bytes()
    }

    /// `None` if the bytes are malformed, or have no entry.
    pub(crate) fn decode(bytes: &[u8]) -> Option<AccessChange> {
        let kinds = MessageReader::new(bytes).read_all(|message| {
            Ok([
                AccessChange::AddRules(message.repeated(1, read_rule)?),
                AccessChange::DeleteRules(message.repeated(2, read_filter)?),
                AccessChange::AlterUsers(message.repeated(3, read_user_change)?),
            ])
        });
        let mut changes = kinds.ok()?.into_iter().filter(|change| change.n_entries() > 0);
        let change = changes.next()?;
        changes.next().is_none().then_some(change)
    }
}

/// A filter has the fields of a rule, without those that select everything.
fn write_filter(message: &mut MessageWriter, filter: &AclFilter) {
    message.optional_number(1, filter.resource.map(|resource| resource as u64));
    message.number(2, filter.pattern as u64);
    for (field, text) in [(3, &filter.name), (4, &filter.principal), (5, &filter.host)] {
        if let Some(text) = text {
            message.bytes(field, text.as_bytes());
        }
    }
    message.optional_number(6, filter.operation.map(|operation| operation as u64));
    message.optional_number(7, filter.permission.map(|permission| permission as u64));
}

fn read_filter(message: &mut MessageReader<'_>) -> Decoded<AclFilter> {
    Ok(AclFilter {
        resource: read_enum(message, 1, ResourceType::from_number)?,
        pattern: read_enum(message, 2, PatternFilter::from_number)?.ok_or(MALFORMED)?,
        name: optional_text(message, 3)?,
        principal: optional_text(message, 4)?,
        host: optional_text(message, 5)?,
        operation: read_enum(message, 6, Operation::from_number)?,
        permission: read_enum(message, 7, Permission::from_number)?,
    })
}

fn optional_text(message: &mut MessageReader<'_>, field: u8) -> Decoded<Option<String>> {
    let parse = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).map_err(|_| MALFORMED);
    message.bytes(field)?.map(parse).transpose()
}

fn write_user_change(message: &mut MessageWriter, change: &UserChange) {
    message.bytes(1, change.name.as_bytes());
    message.bytes(2, &change.new_id.0);
    message.repeated(3, &change.credentials, |message, (mechanism, credential)| {
        message.number(1, *mechanism as u64);
        write_credential(message, 2, credential.as_ref());
    });
}

fn read_user_change(message: &mut MessageReader<'_>) -> Decoded<UserChange> {
    Ok(UserChange {
        name: message.text(1)?.to_owned(),
        new_id: read_id(message, 2)?.ok_or(MALFORMED)?,
        credentials: message.repeated(3, |message| {
            let mechanism = read_enum(message, 1, ScramMechanism::from_number)?.ok_or(MALFORMED)?;
            Ok((mechanism, read_credential(message, 2, mechanism)?))
        })?,
    })
}

impl AccessOutcome {
    /// The bytes for the node that has forwarded the change.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut message = MessageWriter::default();
        match self {
            AccessOutcome::Unchanged => message.number(1, 1),
            AccessOutcome::Changed => message.number(1, 2),
            AccessOutcome::NotFound => message.number(1, 3),
            AccessOutcome::Rejected(reason) => message.bytes(2, reason.as_bytes()),
            AccessOutcome::Deleted(rules) => write_rules(&mut message, 3, rules),
        }
        message.into_bytes()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<AccessOutcome> {
        let outcome = MessageReader::new(bytes).read_all(|message| match message.number(1)? {
            0 => match optional_text(message, 2)? {
                Some(reason) => Ok(AccessOutcome::Rejected(reason)),
                None => message.repeated(3, read_rule).map(AccessOutcome::Deleted),
            },
            1 => Ok(AccessOutcome::Unchanged),
            2 => Ok(AccessOutcome::Changed),
            3 => Ok(AccessOutcome::NotFound),
            _ => Err(DecodeError::Newer),
        });
        outcome.ok()
    }
}
