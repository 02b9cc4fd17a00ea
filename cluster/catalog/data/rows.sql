-- Prints the rows of PostgreSQL's system catalogue that describe what this database has too: types,
-- functions, operators, casts and what they refer to.
--
--   psql -XAtq -f rows.sql > rows.txt
--
-- A line `= relation` begins a relation. The next line has the most frequent value of each column,
-- the others have the rows. Values are separated by tabs; one that is missing is the frequent one.
-- `\N` is NULL, `""` an empty text.
\set ON_ERROR_STOP on
-- Temporary tables with the supported types and functions.
\o /dev/null
\ir ../../sql/testdata/signatures.sql
\o

create temp table kept (class regclass, id oid);

insert into kept select 'pg_proc', oid from signature where proname in (select name from wanted);
insert into kept select 'pg_operator', o.oid
    from pg_operator o join signature on signature.oid = oprcode
    where oprname !~ '^(~<|~>|[*]|@@)' or oprname = '*';
insert into kept select 'pg_cast', oid from pg_cast
    where pg_temp.type(castsource) in (select name from supported)
    and pg_temp.type(casttarget) in (select name from supported);
insert into kept select 'pg_am', oid from pg_am where amname in ('btree', 'heap');
insert into kept select 'pg_opfamily', opcfamily from pg_opclass join pg_am a on a.oid = opcmethod
    where amname = 'btree' and pg_temp.type(opcintype) in (select name from supported)
    and (opcdefault or opcname ~ 'pattern') group by 2;
insert into kept select 'pg_opclass', oid from pg_opclass
    where opcfamily in (select id from kept where class = 'pg_opfamily'::regclass)
    and pg_temp.type(opcintype) in (select name from supported);
-- The order of B-tree indexes.
insert into kept select distinct 'pg_proc'::regclass, amproc::oid from pg_amproc
    where amprocfamily in (select id from kept where class = 'pg_opfamily'::regclass)
    and pg_temp.type(amproclefttype) in (select name from supported)
    and pg_temp.type(amprocrighttype) in (select name from supported)
    and amproc::oid not in (select id from kept);
insert into kept select 'pg_language', oid from pg_language where lanname in ('internal', 'sql');
insert into kept select 'pg_collation', oid from pg_collation
    where collname in ('default', 'C', 'POSIX');

-- Functions that others refer to.
insert into kept select distinct 'pg_proc'::regclass, function from (
    select unnest(array[oprcode, oprrest, oprjoin]::oid[]) as function
        from pg_operator join kept on class = 'pg_operator'::regclass and id = oid
    union select castfunc from pg_cast join kept on class = 'pg_cast'::regclass and id = oid
    union select amhandler::oid from pg_am join kept on class = 'pg_am'::regclass and id = oid
    union select unnest(array[aggtransfn, aggfinalfn, aggcombinefn, aggserialfn, aggdeserialfn,
            aggmtransfn, aggminvtransfn, aggmfinalfn]::oid[])
        from pg_aggregate join kept on class = 'pg_proc'::regclass and id = aggfnoid
) functions where function <> 0 and function not in (select id from kept);

-- Types, also those of the columns of the catalogue and of the arguments of functions.
insert into kept select 'pg_type', oid from pg_type
    where pg_temp.type(oid) in (select name from supported);
insert into kept select distinct 'pg_type'::regclass, type from (
    select atttypid as type from pg_attribute join pg_class c on c.oid = attrelid
        where c.oid < 16384 and relkind in ('r', 'v') and attnum > 0
    union select prorettype from pg_proc join kept on class = 'pg_proc'::regclass and id = oid
    union select unnest(coalesce(proallargtypes, proargtypes))
        from pg_proc join kept on class = 'pg_proc'::regclass and id = oid
) types join pg_type t on t.oid = type
where typtype <> 'c' and typelem not in (select oid from pg_type where typtype = 'c')
    and type not in (select id from kept);
-- Clients look for functions that return `trigger`. Input and output functions use `cstring`.
insert into kept select 'pg_type', oid from pg_type where typname in ('trigger', 'event_trigger', 'cstring')
    and oid not in (select id from kept);
insert into kept select distinct 'pg_type'::regclass, other from (
    select unnest(array[typelem, typarray, typbasetype]) as other
        from pg_type join kept on class = 'pg_type'::regclass and id = oid
) types where other <> 0 and other not in (select id from kept);
insert into kept select distinct 'pg_proc'::regclass, function from (
    select unnest(array[typinput, typoutput, typreceive, typsend, typmodin, typmodout, typanalyze,
            typsubscript]::oid[]) as function
        from pg_type join kept on class = 'pg_type'::regclass and id = oid
) functions where function <> 0 and function not in (select id from kept);
-- Enum types refer to them.
insert into kept select 'pg_proc', oid from pg_proc
    where proname in ('enum_in', 'enum_out', 'enum_recv', 'enum_send');
-- Their comments.
insert into kept select 'pg_namespace', oid from pg_namespace
    where nspname in ('pg_catalog', 'pg_toast');

create function pg_temp.export(relation regclass, condition text) returns setof text
language plpgsql as $$
declare
    selection text;
    query text;
begin
    select string_agg(case
            when atttypid = 'regproc'::regtype then format('%I::oid::text', attname)
            when attname = 'prosqlbody' then 'pg_get_function_sqlbody(oid)'
            when atttypid = 'pg_node_tree'::regtype then format('pg_get_expr(%I, 0)', attname)
            when atttypid = 'aclitem[]'::regtype then 'null'
            else format('%I::text', attname) end, ', ' order by attnum)
        into selection from pg_attribute where attrelid = relation and attnum > 0;
    query := format($q$
        with fields as (
            select number, position, replace(replace(replace(case value when '' then '""'
                else coalesce(value, e'\x01') end, '\', '\\'), e'\n', '\n'), e'\x01', '\N') as value
            from (select row_number() over (order by %3$s) as number, * from %1$s where %4$s) r,
                unnest(array[%2$s]) with ordinality as f (value, position)
        ), frequent as (
            select position, mode() within group (order by value) as value
            from fields group by position
        )
        select line from (
            select 0 as number, string_agg(value, e'\t' order by position) as line from frequent
            union all
            select number, rtrim(string_agg(case when f.value = c.value then '' else f.value end,
                e'\t' order by position), e'\t')
            from fields f join frequent c using (position) group by number
        ) lines order by number
        $q$, relation, selection,
        case when exists (select from pg_attribute where attrelid = relation and attname = 'oid')
            then 'oid' else '1, 2, 3' end, condition);
    return next '= ' || relation;
    return query execute query;
end $$;

select pg_temp.export(class, format('oid in (select id from kept where class = %s)', class::oid))
    from unnest('{pg_type,pg_proc,pg_operator,pg_cast,pg_am,pg_opfamily,pg_opclass,pg_language,pg_collation}'
        ::regclass[]) class;
select pg_temp.export('pg_aggregate', 'aggfnoid in (select id from kept)');
select pg_temp.export('pg_amop', 'amopfamily in (select id from kept) and amopopr in (select id from kept)');
select pg_temp.export('pg_amproc', 'amprocfamily in (select id from kept) and amproc in (select id from kept)');
select pg_temp.export('pg_description', '(classoid::regclass, objoid) in (select class, id from kept)');

-- Settings as they are without any configuration.
create temp table pg_settings as select * from pg_catalog.pg_settings where name in (
    select unnest(string_to_array('application_name block_size bytea_output check_function_bodies'
        ' client_encoding client_min_messages DateStyle default_table_access_method'
        ' default_tablespace default_transaction_deferrable default_transaction_isolation'
        ' default_transaction_read_only extra_float_digits idle_in_transaction_session_timeout'
        ' idle_session_timeout in_hot_standby integer_datetimes IntervalStyle is_superuser jit'
        ' lc_collate lc_ctype lc_messages lc_monetary lc_numeric lc_time lock_timeout'
        ' maintenance_work_mem max_connections max_identifier_length max_index_keys'
        ' password_encryption row_security search_path server_encoding server_version'
        ' server_version_num session_authorization ssl standard_conforming_strings'
        ' statement_timeout synchronous_commit TimeZone transaction_deferrable'
        ' transaction_isolation transaction_read_only wal_level work_mem xmloption', ' ')));
update pg_settings set setting = coalesce(boot_val, ''), reset_val = boot_val, source = 'default',
    sourcefile = null, sourceline = null, pending_restart = false;
select pg_temp.export('pg_temp.pg_settings', 'true');
