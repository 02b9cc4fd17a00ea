-- Evaluates the inputs of one file; see record.sh.
\set ON_ERROR_STOP on
set client_min_messages = warning;
set datestyle = 'ISO, MDY';
set timezone = 'UTC';

create type pg_temp.mood as enum ('sad', 'ok', 'happy', 'a b');
alter type pg_temp.mood add value 'new' before 'ok';

create temp table line (number serial, content text);
\copy line (content) from pstdin with (format csv, quote e'\x01', delimiter e'\x02')

create temp table result (input text, value :type, error text);
do $$
declare
    input_text text;
begin
    for input_text in select content::json ->> 1 from line where number > 1 order by number loop
        begin
            execute format('insert into result (input, value) values (%1$L, %1$L)', input_text);
        exception when others then
            insert into result (input, error) values (input_text, sqlstate);
        end;
    end loop;
end
$$;

select content from line where number = 1;
select json_build_array(dense_rank() over (order by value), input, format('%s', value))
    from result where error is null order by value, input collate "C";
select json_build_array(error, input)
    from result where error is not null order by error, input collate "C";
