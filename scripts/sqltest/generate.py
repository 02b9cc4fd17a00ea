"""Random tables, and well-typed expressions over them whose values do not depend on the plan."""

import re

# Types of columns and literals of each family. Few values, so that they often meet.
FAMILIES = {
    "int": (["smallint", "integer", "bigint"], ["0", "1", "-1", "2", "3", "7", "100", "32767", "-32768"]),
    "num": (["numeric(12,2)", "numeric(20,4)", "numeric"], ["0.0", "1.00", "-1.5", "2.5", "0.01", "100.125", "3"]),
    "float": (["real", "float8"], [f"'{value}'::float8" for value in (0, 1, -1.5, 0.1, 3, "NaN", "Infinity")]),
    "text": (["text", "varchar(8)", "char(4)"], ["''", "'a'", "'A'", "'a '", "'ab'", "'b'", "'%'", "'a_'", "'é'", "'1'"]),
    "bool": (["boolean"], ["true", "false"]),
    "time": (
        ["date", "timestamp", "timestamptz"],
        ["date '2000-01-01'", "date '2024-02-29'", "timestamp '2000-01-01 12:00'", "date '1969-12-31'", "date 'infinity'"],
    ),
}
# Constants that no column of the family can hold.
OUTLIERS = {"int": ["2147483648", "-9223372036854775807", "40000"], "num": ["1e30", "0.000001", "'NaN'::numeric"]}
# In a template, {T} and {U} are families that it chooses once, and {S} is that of the result.
GENERIC = [
    "CASE WHEN {bool} THEN {S} ELSE {S} END", "CASE {T} WHEN {T} THEN {S} END", "coalesce({S}, {S})",
    "nullif({S}, {S})", "greatest({S}, {S})", "least({S}, {S})",
]
TEMPLATES = {
    "int": [
        "{int} + {int}", "{int} - {int}", "{int} * {int}", "{int} / nullif({int}, 0)", "{int} % 3", "- {int}",
        "abs({int})", "{int} & {int}", "length({text})", "{bool}::int", "{num}::bigint", "position({text} IN {text})",
    ],
    "num": ["{num} + {num}", "{num} * {num}", "{num} - {int}", "{int}::numeric", "round({num}::numeric, 1)", "{num}::numeric(30,1)"],
    "float": ["{float} + {float}", "{int}::float8", "abs({float})", "{num}::real"],
    "text": [
        "{text} || {text}", "upper({text})", "trim({text})", "substr({text}, 2)", "{int}::text", "{text}::varchar(1)",
        "{text}::char(2)", "concat({text}, {int})",
    ],
    "time": ["{time} + interval '12 hours'", "{time}::date", "date_trunc('month', {time})"],
    "bool": [
        *["{T} {compare} {T}", "{bool} AND {bool}", "{bool} OR {bool}"] * 5, "NOT {bool}", "{int} {compare} {num}",
        "{int} {compare} {float}", "{T} IS {not} NULL", "{bool} IS {not} TRUE", "{bool} IS {not} FALSE",
        "{T} IS {not} DISTINCT FROM {T}", "{T} {not} BETWEEN {T} AND {T}", "{T} {not} BETWEEN SYMMETRIC {T} AND {T}",
        "{T} {not} IN ({T}, {T}, {T})", "{T} {compare} {quantifier} (ARRAY[{T}, {T}])", "{text} {not} LIKE {text}",
        "{text} {not} LIKE 'a%'", "{text} ILIKE {text}", "ROW({T}, {U}) {compare} ROW({T}, {U})",
        "({T}, {U}) {not} IN (({T}, {U}), ({T}, {U}))", "({T}, {U}) IS {not} NULL",
    ],
}
WORDS = {"compare": ["=", "=", "<>", "<", "<=", ">", ">="], "not": ["", "NOT"], "quantifier": ["ANY", "ALL"]}


class Generator:
    """A scope is a list of columns, each with its family."""

    def __init__(self, random):
        self.random, self.choice = random, random.choice
        self.tables, self.alias_count = {}, 0

    def chance(self, probability):
        return self.random.random() < probability

    def family(self, scope):
        return self.choice(scope)[1]

    def schema(self):
        """Yields statements that create and fill tables. Some violate a constraint."""
        for table in ("t0", "t1", "t2"):
            families = ["int", *self.random.choices([*FAMILIES, "int", "text"], k=4)]
            scope = [(f"c{index}", family) for index, family in enumerate(families)]

            def some_columns():
                return [name for name, _ in self.random.sample(scope, self.choice([1, 2, 2, 3]))]

            items = [f"{name} {self.choice(FAMILIES[family][0])}" for name, family in scope]
            items += [f"PRIMARY KEY ({', '.join(some_columns())})"] * self.chance(0.6)
            yield f"CREATE TABLE {table} ({', '.join(items)})"
            for _ in range(self.choice([0, 1, 2, 3])):
                keys = ", ".join(name + self.choice(["", "", " DESC", " NULLS FIRST"]) for name in some_columns())
                condition = " WHERE c0 > 0" * self.chance(0.2)
                yield f"CREATE {'UNIQUE' * self.chance(0.2)} INDEX ON {table} ({keys}){condition}"
            for _ in range(self.choice([0, 1, 8, 8, 12, 12, 16, 16])):
                values = ("NULL" if self.chance(0.15) else self.choice(FAMILIES[family][1]) for family in families)
                yield f"INSERT INTO {table} VALUES ({', '.join(values)})"
            self.tables[table] = scope
        query, scope = self.projection([])
        yield f"CREATE VIEW v AS {query}"
        self.tables["v"] = scope

    def expression(self, family, scope, depth):
        if depth <= 0 or self.chance(0.05 if family == "bool" else 0.6):
            columns = [name for name, own in scope if own == family]
            types, literals = FAMILIES[family]
            if columns and self.chance(0.6):
                return self.choice(columns)
            return f"NULL::{types[0]}" if self.chance(0.08) else f"({self.choice(literals * 2 + OUTLIERS.get(family, []))})"
        if family in ("bool", "int") and self.chance(0.12):
            return self.subquery(family, scope, depth - 1)
        chosen = {"S": family, "T": self.family(scope), "U": self.family(scope)}

        def fill(found):
            name = found[1]
            return self.choice(WORDS[name]) if name in WORDS else self.expression(chosen.get(name, name), scope, depth - 1)

        return "(" + re.sub(r"\{(\w+)\}", fill, self.choice(GENERIC if self.chance(0.15) else TEMPLATES[family])) + ")"

    def condition(self, left, right, depth):
        """Returns a condition over two scopes, often with an equality between them."""
        pairs = [f"{one} = {two}" for one, family in left for two, other in right if family == other]
        parts = [self.choice(pairs)] if pairs and self.chance(0.7) else []
        if not parts or self.chance(0.4):
            parts.append(self.expression("bool", left + right, depth))
        return " AND ".join(parts)

    def subquery(self, family, outer, depth):
        source, scope = self.aliased(*self.choice(list(self.tables.items())))
        rest = f"FROM {source} WHERE {self.condition(outer * self.chance(0.7), scope, max(depth, 1))}"
        if family == "int":
            return f"(SELECT {self.choice(['count', 'min', 'max'])}({scope[0][0]}) {rest})"
        if self.chance(0.4):
            return f"({self.choice(WORDS['not'])} EXISTS (SELECT {rest}))"
        columns = self.random.sample(scope, self.choice([1, 1, 2]))
        left = ", ".join(self.expression(own, outer, depth) for _, own in columns)
        operator = self.choice(["IN", "NOT IN", f"{self.choice(WORDS['compare'])} {self.choice(WORDS['quantifier'])}"])
        return f"(({left}) {operator} (SELECT {', '.join(name for name, _ in columns)} {rest}))"

    def aliased(self, source, scope):
        self.alias_count += 1
        alias = f"r{self.alias_count}"
        return f"{source} {alias}", [(f"{alias}.{name}", family) for name, family in scope]

    def projection(self, outer):
        """Returns a query and its columns."""
        source, scope = self.aliased(*self.choice(list(self.tables.items())))
        rest = f"FROM {source}" + f" WHERE {self.condition(outer, scope, 1)}" * self.chance(0.5)
        family, key = self.family(scope), scope[0][0]
        first, second = (self.expression(own, scope + outer, 1) for own in ("int", family))
        if self.chance(0.5):
            return f"SELECT {first} c0, {second} c1 {rest}", [("c0", "int"), ("c1", family)]
        operation = f"{self.choice(['UNION', 'INTERSECT', 'EXCEPT'])} {'ALL' * self.chance(0.5)}"
        queries = [
            f"SELECT {key} c0, count(*) c1 {rest} GROUP BY {self.choice([key, f'ROLLUP ({key})'])}",
            f"SELECT max({key}) c0, count(*) c1 {rest}",
            f"SELECT DISTINCT {key} c0, {first} c1 {rest}",
            f"SELECT DISTINCT ON (1) {key} c0, {first} c1 {rest} ORDER BY 1, 2",
            f"SELECT {key} c0, {first} c1 {rest} ORDER BY 1 DESC, 2 LIMIT 3 OFFSET {self.choice([0, 1])}",
            f"SELECT {key} c0, rank() OVER (ORDER BY {key}) c1 {rest}",
            f"SELECT {key} c0, {first} c1 {rest} {operation} SELECT c0, c0 FROM t0",
            f"WITH w AS (SELECT {first} c0 {rest}) SELECT c0, (SELECT max(c0) FROM w) c1 FROM w",
        ]
        return self.choice(queries), [("c0", "int"), ("c1", "int")]

    def source(self, count, outer=()):
        """Returns a join of `count` relations and its scope. A single relation may use the columns of `outer`."""
        if count == 1:
            if self.chance(0.7):
                return self.aliased(*self.choice(list(self.tables.items())))
            query, scope = self.projection(list(outer))
            return self.aliased(f"{'LATERAL' * bool(outer)} ({query})", scope)
        kind, left_count = self.choice(["INNER", "INNER", "LEFT", "LEFT", "RIGHT", "FULL"]), self.random.randrange(1, count)
        left, left_scope = self.source(left_count)
        right, right_scope = self.source(count - left_count, left_scope * (kind in ("INNER", "LEFT") and self.chance(0.4)))
        return f"({left} {kind} JOIN {right} ON {self.condition(left_scope, right_scope, 2)})", left_scope + right_scope
