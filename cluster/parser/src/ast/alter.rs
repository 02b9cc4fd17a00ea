//! `ALTER`: changes of relations and types.

use pyralog_types::{Name, ObjectName};

use super::{
    ColumnSyntax, ColumnTuning, ConstraintSyntax, Deferral, Expr, ObjectKind, RoleSpec,
    SequenceOptions, Tuning, TypeName,
};

/// Changes of a table, view, index or sequence.
#[derive(Clone, Debug)]
pub struct AlterTable {
    pub kind: ObjectKind,
    pub name: ObjectName,
    /// `IF EXISTS`
    pub is_optional: bool,
    pub changes: Vec<TableChange>,
}

#[derive(Clone, Debug)]
pub enum TableChange {
    AddColumn {
        column: Box<ColumnSyntax>,
        is_optional: bool,
    },
    DropColumn {
        name: Name,
        is_optional: bool,
        is_cascade: bool,
    },
    AlterColumn(Name, Box<ColumnChange>),
    AddConstraint(Box<ConstraintSyntax>),
    DropConstraint {
        name: Name,
        is_optional: bool,
        is_cascade: bool,
    },
    ValidateConstraint(Name),
    AlterConstraint(Name, Deferral),
    RenameColumn(Name, Name),
    RenameConstraint(Name, Name),
    Rename(Name),
    SetSchema(Name),
    Owner(RoleSpec),
    Tuning(Tuning),
    /// Change to a state that every table has, such as `SET WITHOUT OIDS` or `ENABLE TRIGGER ALL`.
    Redundant,
}

#[derive(Clone, Debug)]
pub enum ColumnChange {
    Type {
        data_type: TypeName,
        collation: Option<ObjectName>,
        using: Option<Expr>,
    },
    Default(Option<Expr>),
    NotNull(bool),
    AddIdentity {
        is_always: bool,
        options: SequenceOptions,
    },
    SetIdentity {
        is_always: Option<bool>,
        options: SequenceOptions,
    },
    DropIdentity {
        is_optional: bool,
    },
    DropExpression {
        is_optional: bool,
    },
    Tuning(ColumnTuning),
}

#[derive(Clone, Debug)]
pub struct AlterSequence {
    pub name: ObjectName,
    pub is_optional: bool,
    pub options: SequenceOptions,
}

#[derive(Clone, Debug)]
pub enum AlterType {
    AddLabel {
        name: ObjectName,
        label: String,
        is_optional: bool,
        position: LabelPosition,
    },
    RenameLabel(ObjectName, String, String),
    Rename(ObjectName, Name),
    SetSchema(ObjectName, Name),
}

#[derive(Clone, Debug)]
pub enum LabelPosition {
    Last,
    Before(String),
    After(String),
}
