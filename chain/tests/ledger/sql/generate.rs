//! Random values and well-typed expressions. The operations come from the decoder and the type checker, so a new one
//! is covered without a change here.

use pyralog_tables::CompiledCatalog;
use pyralog_tables::form::{Expression, Function, Node, Object, ObjectId, Scalar, Type};
use pyralog_types::{Datum, Text};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use super::database::{Database, cell};

/// Table `t` with a column of each type.
pub(super) const ALL_TYPES: &str = "create type mood as enum ('sad', 'ok', 'glad');
    create table t (b bool, i2 int2, i4 int4, i8 int8, n numeric, s text, c char(8), y bytea, u uuid, d date, tm time, ts timestamp,
        tz timestamptz, iv interval, j jsonb, e mood, ia int4[], sa text[], na numeric[], s2 varchar(30), n2 numeric(12, 2), i int4)";

pub(super) struct Signature {
    pub(super) node: Node,
    pub(super) operands: Vec<Type>,
    pub(super) result: Type,
}

pub(super) struct Generator {
    rng: ChaCha8Rng,
    pub(super) types: Vec<Type>,
    pub(super) signatures: &'static [Signature],
}

/// Returns texts of ordinary and extreme values, separated by `¦`.
fn samples(scalar: Scalar) -> &'static str {
    match scalar {
        Scalar::Bool => "t¦f",
        Scalar::Int2 => "0¦1¦-1¦7¦181¦32767¦-32768",
        Scalar::Int4 => "0¦1¦2¦3¦-1¦-2¦40¦46341¦2147483647¦-2147483648",
        Scalar::Int8 => "0¦1¦-1¦5¦3037000500¦9223372036854775807¦-9223372036854775808",
        Scalar::Numeric(_) => {
            "0¦0.00¦1¦-1.5¦2.50¦3¦0.001¦99.995¦32767.5¦1e20¦-1e-20¦123456789012345678901234567890123456789.5¦NaN¦Infinity¦-Infinity"
        }
        Scalar::Text | Scalar::Varchar(_) | Scalar::Char(_) => {
            "¦a¦ab¦ Ab ¦b¦aÄßİ😀¦%¦a_¦%b%¦\\¦it's¦\n¦12¦ -1.5e1 ¦yes¦^a.*(b|c)$¦\\w{2,3}¦[^[:upper:]]¦a0eebc999c0b4ef8bb6d6bb9bd380a11"
        }
        Scalar::Bytea => "¦a¦\\x00¦\\x00ff80",
        Scalar::Uuid => "00000000000000000000000000000000¦a0eebc999c0b4ef8bb6d6bb9bd380a11",
        Scalar::Date => {
            "2024-02-29¦2023-01-31¦1970-01-01¦4714-11-24 BC¦5874897-12-31¦infinity¦-infinity"
        }
        Scalar::Time(_) => "00:00¦12:30:01.555¦23:59:59.999999¦24:00",
        Scalar::Timestamp(_) | Scalar::Timestamptz(_) => {
            "2024-02-29 12:00:00.5¦1969-12-31 23:59:59.995¦4714-11-24 BC¦294246-12-31¦infinity¦-infinity"
        }
        Scalar::Interval(_) => {
            "0¦1 mon¦30 days¦-1 day 2.555 sec¦25 hours¦178956970 years¦-2147483648 days¦2562047788 hours"
        }
        Scalar::Jsonb => {
            r#"null¦1.50¦"a"¦true¦[]¦["a", 1]¦{}¦{"a": {"b": [1e3, "\n"]}, "ab": null, "b": "x", "": 2}"#
        }
        Scalar::Enum(_) => "sad¦ok¦glad",
    }
}

fn all_signatures(types: &[Type]) -> Vec<Signature> {
    let mut lists = Vec::new();
    for &one in types {
        lists.push(vec![one]);
        for &two in types {
            lists.push(vec![one, two]);
            lists.extend(types.iter().map(|three| vec![one, two, *three]));
        }
    }
    let encodings = (0..=u8::MAX).flat_map(|tag| {
        (0..=u8::MAX)
            .map(move |option| vec![tag, option])
            .chain([vec![tag]])
    });
    let mut signatures = Vec::new();
    for function in encodings.filter_map(|bytes| borsh::from_slice::<Function>(&bytes).ok()) {
        signatures.extend(lists.iter().filter_map(|operands| {
            let node = Node::Call(function, operands.len().try_into().unwrap());
            Some(Signature {
                result: function.result_type(operands)?,
                operands: operands.clone(),
                node,
            })
        }));
    }
    let modified = [
        Scalar::Numeric(Some((4, 2))),
        Scalar::Numeric(Some((250, 200))),
        Scalar::Varchar(Some(2)),
        Scalar::Char(Some(3)),
        Scalar::Char(Some(255)),
        Scalar::Time(Some(0)),
        Scalar::Timestamp(Some(2)),
        Scalar::Timestamptz(Some(0)),
        Scalar::Interval(Some(0x7fff_0001)),
    ];
    for target in types
        .iter()
        .filter(|own| !own.is_array)
        .map(|own| own.scalar)
        .chain(modified)
    {
        let sources = types.iter().filter(|source| source.can_cast(target));
        signatures.extend(sources.map(|source| Signature {
            node: Node::Cast(target),
            operands: vec![*source],
            result: Type::from(target).base(),
        }));
    }
    signatures
}

/// Returns the positions and types of the public columns of a table.
pub(super) fn columns(catalog: &CompiledCatalog, table: ObjectId) -> Vec<(u16, Type)> {
    let typed =
        catalog
            .columns(table)
            .zip(0..)
            .filter_map(|((_, object), position)| match object {
                Object::Column(column) if column.readers.is_none() => {
                    Some((position, column.value_type))
                }
                _ => None,
            });
    typed.collect()
}

/// Returns a value; NULL if the text does not fit the type.
pub(super) fn parse(catalog: &CompiledCatalog, value_type: Type, text: &str) -> Datum {
    if value_type == Scalar::Char(None).into() {
        return Datum::Char(Text::new(text).unwrap());
    }
    catalog
        .column_type(value_type)
        .ok()
        .and_then(|column_type| column_type.parse(text).ok())
        .unwrap_or(Datum::Null)
}

impl Signature {
    pub(super) fn is_regex(&self) -> bool {
        matches!(
            self.node,
            Node::Call(Function::Match | Function::MatchIgnoringCase, _)
        )
    }
}

impl Generator {
    /// Creates a generator for a database with [`ALL_TYPES`].
    pub(super) fn new(database: &Database) -> Self {
        let mut types = Vec::new();
        for (_, value_type) in columns(database.catalog(), database.id("t")) {
            if !types.contains(&value_type.base()) {
                types.push(value_type.base());
            }
        }
        Self {
            rng: ChaCha8Rng::seed_from_u64(0),
            signatures: all_signatures(&types).leak(),
            types,
        }
    }

    pub(super) fn reseed(&mut self, seed: u64) {
        self.rng = ChaCha8Rng::seed_from_u64(seed);
    }

    pub(super) fn below(&mut self, bound: usize) -> usize {
        self.rng.next_u32() as usize % bound
    }

    pub(super) fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())].clone()
    }

    pub(super) fn any_type(&mut self) -> Type {
        self.pick(&self.types.clone())
    }

    pub(super) fn value(&mut self, catalog: &CompiledCatalog, value_type: Type) -> Datum {
        let samples: Vec<_> = samples(value_type.scalar).split('¦').collect();
        if self.below(12) == 0 {
            return Datum::Null;
        }
        if !value_type.is_array {
            return parse(catalog, value_type, self.pick(&samples));
        }
        let elements = (0..self.below(4)).map(|_| match self.below(6) {
            0 => "NULL".to_owned(),
            _ => format!("{:?}", self.pick(&samples)),
        });
        parse(
            catalog,
            value_type,
            &format!("{{{}}}", elements.collect::<Vec<_>>().join(",")),
        )
    }

    pub(super) fn row(&mut self, catalog: &CompiledCatalog, table: ObjectId) -> Vec<Datum> {
        let mut row = vec![Datum::Null; catalog.columns(table).count()];
        for (position, value_type) in columns(catalog, table) {
            row[usize::from(position)] = self.value(catalog, value_type);
        }
        row
    }

    pub(super) fn constant(&mut self, catalog: &CompiledCatalog, value_type: Type) -> Node {
        Node::Constant(value_type, cell(&self.value(catalog, value_type)))
    }

    pub(super) fn expression(
        &mut self,
        catalog: &CompiledCatalog,
        table: ObjectId,
        result: Type,
        depth: usize,
    ) -> Expression {
        let fitting: Vec<_> = self
            .signatures
            .iter()
            .filter(|signature| depth > 0 && signature.result == result)
            .collect();
        if fitting.is_empty() {
            let mut columns = columns(catalog, table);
            columns.retain(|(_, own)| own.base() == result);
            let is_constant = columns.is_empty() || self.below(3) == 0;
            return Expression(vec![if is_constant {
                self.constant(catalog, result)
            } else {
                Node::Column(self.pick(&columns).0)
            }]);
        }
        let operation = self.pick(
            &fitting
                .chunk_by(|one, next| one.node == next.node)
                .collect::<Vec<_>>(),
        );
        let (signature, mut nodes) = (self.pick(operation), Vec::new());
        for (index, operand) in signature.operands.iter().enumerate() {
            if signature.is_regex() && index == 1 {
                nodes.push(self.constant(catalog, *operand));
            } else {
                let depth = self.below(depth);
                nodes.extend(self.expression(catalog, table, *operand, depth).0);
            }
        }
        nodes.push(signature.node.clone());
        Expression(nodes)
    }
}
