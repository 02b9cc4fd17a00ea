-- Prints the functions, operators and casts of PostgreSQL 15 between supported types:
--
--   psql -XAtq -f signatures.sql > ../src/expression/signatures.txt
--
-- Lines: `name(arguments) result volatility [nullable]`. A nullable function is called with NULL
-- too; others return NULL for it.
\set ON_ERROR_STOP on
set search_path = pg_catalog;

create temp table supported (name text);
insert into supported select unnest(string_to_array(
    'bool int2 int4 int8 oid float4 float8 numeric text varchar bpchar char name bytea date time'
    ' timestamp timestamptz interval uuid json jsonb regclass regtype regproc regprocedure'
    ' regnamespace regrole regoper regoperator regcollation void record any anyelement anyarray anynonarray anyenum anycompatible'
    ' anycompatiblearray anycompatiblenonarray int2vector oidvector xid pg_node_tree aclitem'
    ' _text _int2 _int4 _int8 _oid _char _float8 _record _jsonb _aclitem _numeric _name', ' '));

-- Functions with SQL names; those behind operators are reached by the operator.
create temp table wanted (name text);
insert into wanted select unnest(string_to_array(
    'abs acos acosd acosh asin asind asinh atan atan2 atan2d atand atanh bit_count cbrt ceil'
    ' ceiling cos cosd cosh cot cotd degrees div exp factorial floor gcd lcm ln log log10'
    ' min_scale mod pi pow power radians random round scale sign sin sind sinh sqrt tan tand'
    ' tanh trim_scale trunc width_bucket'
    ' ascii bit_length btrim char_length character_length chr concat concat_ws convert_from'
    ' convert_to decode encode format get_bit get_byte initcap left length lower lpad ltrim md5'
    ' octet_length overlay parse_ident position quote_ident quote_literal quote_nullable regexp_count'
    ' regexp_instr regexp_like regexp_match regexp_matches regexp_replace regexp_split_to_array'
    ' regexp_split_to_table regexp_substr repeat replace reverse right rpad rtrim set_bit'
    ' set_byte sha224 sha256 sha384 sha512 similar_to_escape split_part starts_with'
    ' string_to_array string_to_table strpos substr substring to_hex translate upper like notlike'
    ' like_escape'
    ' age clock_timestamp date_bin date_part date_trunc extract isfinite justify_days'
    ' justify_hours justify_interval make_date make_interval make_time make_timestamp'
    ' make_timestamptz now overlaps statement_timestamp timezone to_char to_date to_number'
    ' to_timestamp transaction_timestamp'
    ' array_to_json json_array_elements json_array_elements_text json_array_length'
    ' json_build_array json_build_object json_each json_each_text json_extract_path'
    ' json_extract_path_text json_object json_object_keys json_strip_nulls json_typeof'
    ' jsonb_array_elements jsonb_array_elements_text jsonb_array_length jsonb_build_array'
    ' jsonb_build_object jsonb_each jsonb_each_text jsonb_extract_path jsonb_extract_path_text'
    ' jsonb_insert jsonb_object jsonb_object_keys jsonb_pretty jsonb_set jsonb_strip_nulls'
    ' jsonb_typeof row_to_json to_json to_jsonb'
    ' array_append array_cat array_dims array_fill array_length array_lower array_ndims'
    ' array_position array_positions array_prepend array_remove array_replace array_to_string'
    ' array_upper cardinality trim_array unnest generate_subscripts generate_series enum_first'
    ' enum_last enum_range gen_random_uuid num_nonnulls num_nulls pg_typeof'
    ' acldefault aclexplode col_description current_database current_schema current_schemas'
    ' current_setting current_user currval format_type getdatabaseencoding has_any_column_privilege'
    ' has_column_privilege has_database_privilege has_function_privilege has_schema_privilege'
    ' has_foreign_data_wrapper_privilege has_language_privilege has_parameter_privilege'
    ' has_sequence_privilege has_server_privilege has_table_privilege has_tablespace_privilege'
    ' has_type_privilege lastval nextval'
    ' obj_description pg_available_extensions pg_is_wal_replay_paused pg_show_all_settings pg_advisory_lock pg_advisory_lock_shared pg_advisory_unlock'
    ' pg_advisory_unlock_all pg_advisory_unlock_shared pg_advisory_xact_lock'
    ' pg_advisory_xact_lock_shared pg_backend_pid pg_blocking_pids pg_cancel_backend pg_char_to_encoding pg_client_encoding'
    ' pg_collation_is_visible pg_column_is_updatable pg_column_size pg_conversion_is_visible'
    ' pg_database_size pg_encoding_to_char pg_function_is_visible pg_get_constraintdef pg_get_expr'
    ' pg_get_function_arguments pg_get_function_identity_arguments pg_get_function_result'
    ' pg_get_function_sqlbody pg_get_functiondef pg_get_indexdef pg_get_keywords pg_get_partition_constraintdef pg_get_partkeydef pg_get_ruledef'
    ' pg_get_serial_sequence pg_get_statisticsobjdef pg_get_statisticsobjdef_columns pg_get_triggerdef pg_get_userbyid'
    ' pg_get_viewdef pg_has_role pg_indexes_size pg_is_in_recovery pg_is_other_temp_schema pg_isolation_test_session_is_blocked'
    ' pg_my_temp_schema pg_notify pg_opclass_is_visible pg_operator_is_visible pg_opfamily_is_visible'
    ' pg_options_to_table pg_partition_ancestors pg_postmaster_start_time pg_relation_is_publishable'
    ' pg_stat_get_numscans pg_tablespace_size pg_terminate_backend'
    ' pg_relation_is_updatable pg_relation_size pg_sequence_last_value pg_size_pretty pg_sleep'
    ' pg_statistics_obj_is_visible pg_table_is_visible pg_table_size pg_tablespace_location'
    ' pg_total_relation_size pg_try_advisory_lock pg_try_advisory_lock_shared'
    ' pg_try_advisory_xact_lock pg_try_advisory_xact_lock_shared pg_ts_config_is_visible'
    ' pg_ts_dict_is_visible pg_ts_parser_is_visible pg_ts_template_is_visible pg_type_is_visible row_security_active session_user set_config setval'
    ' shobj_description to_regclass to_regnamespace to_regproc to_regprocedure to_regrole'
    ' to_regcollation to_regoper to_regoperator to_regtype txid_current version'
    ' array_agg avg bit_and bit_or bit_xor bool_and bool_or corr count covar_pop covar_samp every'
    ' json_agg json_object_agg jsonb_agg jsonb_object_agg max min mode percentile_cont'
    ' percentile_disc regr_count stddev stddev_pop stddev_samp string_agg sum var_pop var_samp'
    ' variance cume_dist dense_rank first_value lag last_value lead nth_value ntile percent_rank'
    ' rank row_number', ' '));

create function pg_temp.type(id oid) returns text language sql as
    $$ select coalesce((select '_' || e.typname from pg_type e where e.typarray = t.oid), t.typname)
       from pg_type t where t.oid = id $$;

create temp view signature as
select p.oid, proname, prokind, proisstrict,
    -- This one depends on the time zone, although PostgreSQL calls it immutable.
    case prosrc when 'timestamptz_age' then 's' else provolatile end as provolatile,
    (select coalesce(string_agg(
            case when i = cardinality(proargtypes) and provariadic <> 0 then 'variadic ' else '' end
            || coalesce(nullif(proargnames[i], '') || ' ', '')
            || pg_temp.type(proargtypes[i - 1])
            || case when i > cardinality(proargtypes) - pronargdefaults then ' = ' ||
                (string_to_array(pg_get_expr(proargdefaults, 0), ', '))
                    [i - (cardinality(proargtypes) - pronargdefaults)] else '' end,
            ',' order by i), '')
        from generate_series(1, cardinality(proargtypes)) i) as arguments,
    case when proretset then 'setof ' else '' end || coalesce(
        (select '(' || string_agg(proargnames[i] || ' ' || pg_temp.type(proallargtypes[i]), ',' order by i) || ')'
            from generate_subscripts(proallargtypes, 1) i
            where proargmodes[i] in ('o', 't') having count(*) > 1),
        pg_temp.type(prorettype)) as result
from pg_proc p
where pronamespace = 'pg_catalog'::regnamespace
    and pg_temp.type(prorettype) in (select name from supported)
    and not exists (select from unnest(coalesce(proallargtypes, proargtypes::oid[])) a
        where pg_temp.type(a) not in (select name from supported));

select line from (
    select case prokind when 'a' then 'aggregate ' when 'w' then 'window ' else 'function ' end
        || proname || '(' || arguments || ') ' || result || ' ' || provolatile::text
        || case when proisstrict or prokind <> 'f' then '' else ' nullable' end as line
    from signature where proname in (select name from wanted)
    union all
    select 'operator ' || oprname || ' ' || regexp_replace(arguments, '\w+ ', '', 'g') || ' ' || result || ' ' || provolatile::text
        || case when proisstrict then '' else ' nullable' end
    from pg_operator join signature on signature.oid = oprcode
    where oprname !~ '^(~<|~>|[*]|@@)' or oprname = '*'
    union all
    select 'cast ' || pg_temp.type(castsource) || ' ' || pg_temp.type(casttarget) || ' '
        || castcontext::text
    from pg_cast
    where pg_temp.type(castsource) in (select name from supported)
        and pg_temp.type(casttarget) in (select name from supported)
        and castsource <> casttarget
) lines order by line collate "C";
