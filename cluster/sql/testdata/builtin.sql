-- Prints the names of the built-in functions, operators and types of PostgreSQL 15:
--
--   psql -XAtq -f builtin.sql > ../src/builtin.txt
--
-- Each line has a kind and up to eight names. Functions that SQL cannot call are left out.
with names (kind, name) as (
    select 'function', proname from pg_proc
    where pronamespace = 'pg_catalog'::regnamespace and 'internal'::regtype <> all (proargtypes)
    union
    select 'operator', oprname from pg_operator where oprnamespace = 'pg_catalog'::regnamespace
    union
    select 'type', typname from pg_type where typnamespace = 'pg_catalog'::regnamespace and typname !~ '^_'
)
select kind || ' ' || string_agg(name, ' ' order by name)
from (select *, (row_number() over (partition by kind order by name) - 1) / 8 as line from names) numbered
group by kind, line order by kind, line;
