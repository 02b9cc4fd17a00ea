-- Writes the binary format of the values in one file; see record.sh.
\set ON_ERROR_STOP on
set client_min_messages = warning;
set datestyle = 'ISO, MDY';
set timezone = 'UTC';

create temp table line (number serial, content text);
\copy line (content) from pstdin with (format csv, quote e'\x01', delimiter e'\x02')

create temp table value as
    select min(number) as number, (content::json ->> 2)::text as output
    from line where number > 1 and json_array_length(content::json) = 3 group by output;
alter table value add column value :type;
select format($$update value set value = output::%s$$, :'type') \gexec

select format('select json_build_array(%L, output, encode(%s(value), ''hex'')) from value where length(output) < 200 order by number', :'type', typsend)
    from pg_type where oid = :'type'::regtype \gexec
