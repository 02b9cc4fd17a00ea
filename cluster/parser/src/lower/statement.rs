//! Dispatch by the kind of a statement, and the names of the statements that are refused.

use pg_raw_parse::Node as Raw;
use pg_raw_parse::nodes::ObjectType;
use pyralog_types::SqlError;

use super::Lowerer;
use super::query::into_clause;
use crate::ast::{Definition, Node};

impl Lowerer<'_> {
    pub(super) fn statement(&self, raw: Raw<'_>) -> Result<Node, SqlError> {
        if let Raw::SelectStmt(select) = raw
            && let Some(into) = into_clause(select)
        {
            let table = self.create_table_as(into, self.select_into(select)?, false)?;
            return Ok(Node::Definition(Box::new(table)));
        }
        if matches!(
            raw,
            Raw::SelectStmt(_)
                | Raw::InsertStmt(_)
                | Raw::UpdateStmt(_)
                | Raw::DeleteStmt(_)
                | Raw::MergeStmt(_)
                | Raw::TruncateStmt(_)
        ) {
            self.data_statement(raw)
        } else if let Some(command) = self.session_command(raw)? {
            Ok(Node::Session(Box::new(command)))
        } else if let Some(definition) = self.definition(raw)? {
            Ok(Node::Definition(Box::new(definition)))
        } else if let Some(statement) = self.role_statement(raw)? {
            Ok(Node::Definition(Box::new(Definition::Role(statement))))
        } else if let Some(maintenance) = self.maintenance(raw)? {
            Ok(Node::Maintenance(Box::new(maintenance)))
        } else {
            Err(unsupported_statement(raw))
        }
    }
}

fn unsupported_statement(raw: Raw<'_>) -> SqlError {
    SqlError::unsupported(match raw {
        Raw::DefineStmt(define) => return unsupported_object("CREATE", define.kind),
        Raw::CreateFunctionStmt(create) if create.is_procedure => "CREATE PROCEDURE",
        Raw::AlterCollationStmt(_) => "ALTER COLLATION",
        Raw::AlterDatabaseStmt(_) | Raw::AlterDatabaseRefreshCollStmt(_) => {
            "this form of ALTER DATABASE"
        }
        Raw::AlterDatabaseSetStmt(_) => "ALTER DATABASE … SET",
        Raw::AlterDefaultPrivilegesStmt(_) => "ALTER DEFAULT PRIVILEGES",
        Raw::AlterDomainStmt(_) => "ALTER DOMAIN",
        Raw::AlterEventTrigStmt(_) => "ALTER EVENT TRIGGER",
        Raw::AlterExtensionContentsStmt(_) => "ALTER EXTENSION … ADD or DROP",
        Raw::AlterFdwStmt(_) => "ALTER FOREIGN DATA WRAPPER",
        Raw::AlterForeignServerStmt(_) => "ALTER SERVER",
        Raw::AlterFunctionStmt(_) => "ALTER FUNCTION",
        Raw::AlterObjectDependsStmt(_) => "DEPENDS ON EXTENSION",
        Raw::AlterOpFamilyStmt(_) => "ALTER OPERATOR FAMILY",
        Raw::AlterOperatorStmt(_) => "ALTER OPERATOR",
        Raw::AlterPolicyStmt(_) => "ALTER POLICY",
        Raw::AlterPublicationStmt(_) => "ALTER PUBLICATION",
        Raw::AlterStatsStmt(_) => "ALTER STATISTICS",
        Raw::AlterSubscriptionStmt(_) => "ALTER SUBSCRIPTION",
        Raw::AlterSystemStmt(_) => "ALTER SYSTEM",
        Raw::AlterTSConfigurationStmt(_) | Raw::AlterTSDictionaryStmt(_) => "ALTER TEXT SEARCH",
        Raw::AlterTableMoveAllStmt(_) => "ALTER … ALL IN TABLESPACE",
        Raw::AlterTableSpaceOptionsStmt(_) => "ALTER TABLESPACE",
        Raw::AlterTypeStmt(_) => "ALTER TYPE … SET",
        Raw::AlterUserMappingStmt(_) => "ALTER USER MAPPING",
        Raw::CallStmt(_) => "CALL",
        Raw::CompositeTypeStmt(_) => "a composite type",
        Raw::CreateAmStmt(_) => "CREATE ACCESS METHOD",
        Raw::CreateCastStmt(_) => "CREATE CAST",
        Raw::CreateConversionStmt(_) => "CREATE CONVERSION",
        Raw::CreateDomainStmt(_) => "CREATE DOMAIN",
        Raw::CreateEventTrigStmt(_) => "CREATE EVENT TRIGGER",
        Raw::CreateFdwStmt(_) => "CREATE FOREIGN DATA WRAPPER",
        Raw::CreateForeignServerStmt(_) => "CREATE SERVER",
        Raw::CreateFunctionStmt(_) => "CREATE FUNCTION",
        Raw::CreateOpClassStmt(_) => "CREATE OPERATOR CLASS",
        Raw::CreateOpFamilyStmt(_) => "CREATE OPERATOR FAMILY",
        Raw::CreatePLangStmt(_) => "CREATE LANGUAGE",
        Raw::CreatePolicyStmt(_) => "CREATE POLICY",
        Raw::CreatePublicationStmt(_) => "CREATE PUBLICATION",
        Raw::CreateRangeStmt(_) => "a range type",
        Raw::CreateStatsStmt(_) => "CREATE STATISTICS",
        Raw::CreateSubscriptionStmt(_) => "CREATE SUBSCRIPTION",
        Raw::CreateTableSpaceStmt(_) => "CREATE TABLESPACE",
        Raw::CreateTransformStmt(_) => "CREATE TRANSFORM",
        Raw::CreateTrigStmt(_) => "CREATE TRIGGER",
        Raw::CreateUserMappingStmt(_) => "CREATE USER MAPPING",
        Raw::DropSubscriptionStmt(_) => "DROP SUBSCRIPTION",
        Raw::DropTableSpaceStmt(_) => "DROP TABLESPACE",
        Raw::DropUserMappingStmt(_) => "DROP USER MAPPING",
        Raw::DropdbStmt(_) => "DROP DATABASE",
        Raw::ImportForeignSchemaStmt(_) => "IMPORT FOREIGN SCHEMA",
        Raw::LoadStmt(_) => "LOAD",
        Raw::RefreshMatViewStmt(_) => "REFRESH MATERIALIZED VIEW",
        Raw::RuleStmt(_) => "CREATE RULE",
        Raw::SecLabelStmt(_) => "SECURITY LABEL",
        _ => "this statement",
    })
}

/// Returns the error for a command, such as `DROP`, on a kind of object for which it does not exist here.
pub(super) fn unsupported_object(command: &str, kind: ObjectType::Type) -> SqlError {
    let kind = match kind {
        ObjectType::OBJECT_ACCESS_METHOD => "ACCESS METHOD",
        ObjectType::OBJECT_AGGREGATE => "AGGREGATE",
        ObjectType::OBJECT_ATTRIBUTE => "TYPE … ATTRIBUTE",
        ObjectType::OBJECT_CAST => "CAST",
        ObjectType::OBJECT_COLLATION => "COLLATION",
        ObjectType::OBJECT_CONVERSION => "CONVERSION",
        ObjectType::OBJECT_DATABASE => "DATABASE",
        ObjectType::OBJECT_DOMAIN => "DOMAIN",
        ObjectType::OBJECT_DOMCONSTRAINT => "DOMAIN … CONSTRAINT",
        ObjectType::OBJECT_EVENT_TRIGGER => "EVENT TRIGGER",
        ObjectType::OBJECT_EXTENSION => "EXTENSION",
        ObjectType::OBJECT_FDW => "FOREIGN DATA WRAPPER",
        ObjectType::OBJECT_FOREIGN_SERVER => "SERVER",
        ObjectType::OBJECT_FOREIGN_TABLE => "FOREIGN TABLE",
        ObjectType::OBJECT_FUNCTION => "FUNCTION",
        ObjectType::OBJECT_LANGUAGE => "LANGUAGE",
        ObjectType::OBJECT_LARGEOBJECT => "LARGE OBJECT",
        ObjectType::OBJECT_MATVIEW => "MATERIALIZED VIEW",
        ObjectType::OBJECT_OPCLASS => "OPERATOR CLASS",
        ObjectType::OBJECT_OPERATOR => "OPERATOR",
        ObjectType::OBJECT_OPFAMILY => "OPERATOR FAMILY",
        ObjectType::OBJECT_PARAMETER_ACL => "PARAMETER",
        ObjectType::OBJECT_POLICY => "POLICY",
        ObjectType::OBJECT_PROCEDURE => "PROCEDURE",
        ObjectType::OBJECT_PUBLICATION => "PUBLICATION",
        ObjectType::OBJECT_ROLE => "ROLE",
        ObjectType::OBJECT_ROUTINE => "ROUTINE",
        ObjectType::OBJECT_RULE => "RULE",
        ObjectType::OBJECT_STATISTIC_EXT => "STATISTICS",
        ObjectType::OBJECT_SUBSCRIPTION => "SUBSCRIPTION",
        ObjectType::OBJECT_TABLESPACE => "TABLESPACE",
        ObjectType::OBJECT_TRANSFORM => "TRANSFORM",
        ObjectType::OBJECT_TRIGGER => "TRIGGER",
        ObjectType::OBJECT_TSCONFIGURATION => "TEXT SEARCH CONFIGURATION",
        ObjectType::OBJECT_TSDICTIONARY => "TEXT SEARCH DICTIONARY",
        ObjectType::OBJECT_TSPARSER => "TEXT SEARCH PARSER",
        ObjectType::OBJECT_TSTEMPLATE => "TEXT SEARCH TEMPLATE",
        ObjectType::OBJECT_TYPE => "TYPE for a type that is not an enum",
        _ => "this kind of object",
    };
    SqlError::unsupported(format!("{command} {kind}"))
}
