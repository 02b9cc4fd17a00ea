-- Views of the system catalogue. They have the columns of `relations.txt`, whose types they get;
-- those that a query leaves out are NULL, or 0 if they are counters of statistics.

CREATE VIEW pg_catalog.pg_roles AS
SELECT oid, rolname, rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication,
    rolconnlimit, '********' AS rolpassword, rolvaliduntil, rolbypassrls, setconfig AS rolconfig
FROM pg_authid
    LEFT JOIN pg_db_role_setting ON setrole = oid;

CREATE VIEW pg_catalog.pg_shadow AS
SELECT rolname AS usename, oid AS usesysid, rolcreatedb AS usecreatedb, rolsuper AS usesuper,
    rolreplication AS userepl, rolbypassrls AS usebypassrls, rolpassword AS passwd,
    rolvaliduntil AS valuntil, setconfig AS useconfig
FROM pg_authid
    LEFT JOIN pg_db_role_setting ON setrole = oid
WHERE rolcanlogin;

CREATE VIEW pg_catalog.pg_user AS
SELECT usename, usesysid, usecreatedb, usesuper, userepl, usebypassrls, '********' AS passwd,
    valuntil, useconfig
FROM pg_shadow;

CREATE VIEW pg_catalog.pg_group AS
SELECT rolname AS groname, oid AS grosysid,
    ARRAY(SELECT member FROM pg_auth_members WHERE roleid = oid) AS grolist
FROM pg_authid
WHERE NOT rolcanlogin;

CREATE VIEW pg_catalog.pg_tables AS
SELECT n.nspname AS schemaname, c.relname AS tablename, pg_get_userbyid(c.relowner) AS tableowner,
    c.relhasindex AS hasindexes, c.relhasrules AS hasrules, c.relhastriggers AS hastriggers,
    c.relrowsecurity AS rowsecurity
FROM pg_class c
    LEFT JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p');

CREATE VIEW pg_catalog.pg_views AS
SELECT n.nspname AS schemaname, c.relname AS viewname, pg_get_userbyid(c.relowner) AS viewowner,
    pg_get_viewdef(c.oid) AS definition
FROM pg_class c
    LEFT JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'v';

CREATE VIEW pg_catalog.pg_indexes AS
SELECT n.nspname AS schemaname, c.relname AS tablename, i.relname AS indexname,
    pg_get_indexdef(i.oid) AS indexdef
FROM pg_index x
    JOIN pg_class c ON c.oid = x.indrelid
    JOIN pg_class i ON i.oid = x.indexrelid
    LEFT JOIN pg_namespace n ON n.oid = c.relnamespace;

CREATE VIEW pg_catalog.pg_sequences AS
SELECT n.nspname AS schemaname, c.relname AS sequencename,
    pg_get_userbyid(c.relowner) AS sequenceowner, s.seqtypid::regtype AS data_type,
    s.seqstart AS start_value, s.seqmin AS min_value, s.seqmax AS max_value,
    s.seqincrement AS increment_by, s.seqcycle AS cycle, s.seqcache AS cache_size,
    CASE WHEN has_sequence_privilege(c.oid, 'SELECT, USAGE') THEN pg_sequence_last_value(c.oid)
    END AS last_value
FROM pg_sequence s
    JOIN pg_class c ON c.oid = s.seqrelid
    LEFT JOIN pg_namespace n ON n.oid = c.relnamespace;

CREATE VIEW pg_catalog.pg_stat_gssapi AS
SELECT pid, false AS gss_authenticated, false AS encrypted
FROM pg_stat_activity;

CREATE VIEW pg_catalog.pg_stat_all_tables AS
SELECT c.oid AS relid, n.nspname AS schemaname, c.relname
FROM pg_class c
    LEFT JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'r';

CREATE VIEW pg_catalog.pg_stat_sys_tables AS
SELECT relid, schemaname, relname
FROM pg_stat_all_tables
WHERE schemaname IN ('pg_catalog', 'information_schema');

CREATE VIEW pg_catalog.pg_stat_user_tables AS
SELECT relid, schemaname, relname
FROM pg_stat_all_tables
WHERE schemaname NOT IN ('pg_catalog', 'information_schema');

CREATE VIEW pg_catalog.pg_statio_all_tables AS
SELECT relid, schemaname, relname
FROM pg_stat_all_tables;

CREATE VIEW pg_catalog.pg_statio_sys_tables AS
SELECT relid, schemaname, relname
FROM pg_stat_sys_tables;

CREATE VIEW pg_catalog.pg_statio_user_tables AS
SELECT relid, schemaname, relname
FROM pg_stat_user_tables;

CREATE VIEW pg_catalog.pg_stat_all_indexes AS
SELECT c.oid AS relid, i.oid AS indexrelid, n.nspname AS schemaname, c.relname,
    i.relname AS indexrelname
FROM pg_index x
    JOIN pg_class c ON c.oid = x.indrelid
    JOIN pg_class i ON i.oid = x.indexrelid
    LEFT JOIN pg_namespace n ON n.oid = c.relnamespace;

CREATE VIEW pg_catalog.pg_stat_user_indexes AS
SELECT relid, indexrelid, schemaname, relname, indexrelname
FROM pg_stat_all_indexes;

CREATE VIEW pg_catalog.pg_statio_all_indexes AS
SELECT relid, indexrelid, schemaname, relname, indexrelname
FROM pg_stat_all_indexes;

CREATE VIEW pg_catalog.pg_statio_user_indexes AS
SELECT relid, indexrelid, schemaname, relname, indexrelname
FROM pg_stat_all_indexes;

CREATE VIEW pg_catalog.pg_statio_all_sequences AS
SELECT c.oid AS relid, n.nspname AS schemaname, c.relname
FROM pg_class c
    JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'S';

CREATE VIEW pg_catalog.pg_statio_user_sequences AS
SELECT relid, schemaname, relname
FROM pg_statio_all_sequences;

CREATE VIEW pg_catalog.pg_available_extensions AS
SELECT extname AS name, extversion AS default_version, extversion AS installed_version
FROM pg_extension;

CREATE VIEW pg_catalog.pg_available_extension_versions AS
SELECT extname AS name, extversion AS version, true AS installed, true AS superuser, false AS trusted,
    extrelocatable AS relocatable, extname AS schema
FROM pg_extension;

CREATE VIEW pg_catalog.pg_stat_database AS
SELECT oid AS datid, datname, (SELECT count(*) FROM pg_stat_activity) AS numbackends
FROM pg_database;

CREATE VIEW information_schema.information_schema_catalog_name AS
SELECT current_database() AS catalog_name;

CREATE VIEW information_schema.enabled_roles AS
SELECT rolname AS role_name
FROM pg_authid
WHERE pg_has_role(oid, 'USAGE');

CREATE VIEW information_schema.applicable_roles AS
SELECT pg_get_userbyid(member) AS grantee, pg_get_userbyid(roleid) AS role_name,
    CASE WHEN admin_option THEN 'YES' ELSE 'NO' END AS is_grantable
FROM pg_auth_members
WHERE pg_has_role(member, 'USAGE');

CREATE VIEW information_schema.administrable_role_authorizations AS
SELECT grantee, role_name, is_grantable
FROM information_schema.applicable_roles
WHERE is_grantable = 'YES';

CREATE VIEW information_schema.schemata AS
SELECT current_database() AS catalog_name, n.nspname AS schema_name,
    pg_get_userbyid(n.nspowner) AS schema_owner
FROM pg_namespace n
WHERE pg_has_role(n.nspowner, 'USAGE') OR has_schema_privilege(n.oid, 'CREATE, USAGE');

CREATE VIEW information_schema.character_sets AS
SELECT 'UTF8' AS character_set_name, 'UCS' AS character_repertoire, 'UTF8' AS form_of_use,
    current_database() AS default_collate_catalog, 'pg_catalog' AS default_collate_schema,
    'C' AS default_collate_name;

CREATE VIEW information_schema.collations AS
SELECT current_database() AS collation_catalog, n.nspname AS collation_schema,
    c.collname AS collation_name, 'NO PAD' AS pad_attribute
FROM pg_collation c
    JOIN pg_namespace n ON n.oid = c.collnamespace;

CREATE VIEW information_schema.collation_character_set_applicability AS
SELECT collation_catalog, collation_schema, collation_name, 'UTF8' AS character_set_name
FROM information_schema.collations;

CREATE VIEW information_schema.tables AS
SELECT current_database() AS table_catalog, n.nspname AS table_schema, c.relname AS table_name,
    CASE WHEN c.relkind = 'v' THEN 'VIEW' WHEN c.relpersistence = 't' THEN 'LOCAL TEMPORARY'
        ELSE 'BASE TABLE' END AS table_type,
    CASE WHEN c.relkind = 'r' THEN 'YES' ELSE 'NO' END AS is_insertable_into, 'NO' AS is_typed
FROM pg_class c
    JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'v')
    AND (pg_has_role(c.relowner, 'USAGE')
        OR has_table_privilege(c.oid, 'SELECT, INSERT, UPDATE, DELETE, TRUNCATE, REFERENCES, TRIGGER'));

CREATE VIEW information_schema.columns AS
SELECT current_database() AS table_catalog, n.nspname AS table_schema, c.relname AS table_name,
    a.attname AS column_name, a.attnum AS ordinal_position,
    CASE WHEN a.attgenerated = '' THEN pg_get_expr(d.adbin, d.adrelid) END AS column_default,
    CASE WHEN a.attnotnull THEN 'NO' ELSE 'YES' END AS is_nullable,
    CASE
        WHEN coalesce(b.typelem, t.typelem) <> 0 AND coalesce(b.typlen, t.typlen) = -1 THEN 'ARRAY'
        WHEN coalesce(b.typnamespace, t.typnamespace) = 11
            THEN format_type(coalesce(b.oid, t.oid), NULL)
        ELSE 'USER-DEFINED'
    END AS data_type,
    CASE WHEN coalesce(b.oid, t.oid) IN (1042, 1043) AND m.modifier > 0
        THEN m.modifier - 4 END AS character_maximum_length,
    CASE WHEN coalesce(b.oid, t.oid) IN (25, 1042, 1043)
        THEN CASE WHEN m.modifier > 0 THEN (m.modifier - 4) * 4 ELSE 1073741824 END
    END AS character_octet_length,
    CASE coalesce(b.oid, t.oid) WHEN 21 THEN 16 WHEN 23 THEN 32 WHEN 20 THEN 64 WHEN 700 THEN 24
        WHEN 701 THEN 53 WHEN 1700 THEN CASE WHEN m.modifier > 0 THEN (m.modifier - 4) >> 16 END
    END AS numeric_precision,
    CASE WHEN t.oid IN (20, 21, 23, 700, 701) OR b.oid = 23 THEN 2 WHEN t.oid = 1700 THEN 10
    END AS numeric_precision_radix,
    CASE WHEN t.oid IN (20, 21, 23) OR b.oid = 23 THEN 0
        WHEN t.oid = 1700 AND m.modifier > 0 THEN ((m.modifier - 4) & 2047 # 1024) - 1024
    END AS numeric_scale,
    CASE WHEN t.oid = 1082 THEN 0
        WHEN coalesce(b.oid, t.oid) IN (1083, 1114, 1184, 1186)
            THEN CASE WHEN m.modifier & 65535 = 65535 THEN 6 ELSE m.modifier & 65535 END
    END AS datetime_precision,
    CASE WHEN t.oid = 1186 THEN upper(substring(format_type(t.oid, m.modifier) FROM ' (.*)'))
    END AS interval_type,
    CASE WHEN o.collname IS NOT NULL THEN current_database() END AS collation_catalog,
    CASE WHEN o.collname IS NOT NULL THEN 'pg_catalog' END AS collation_schema,
    o.collname AS collation_name,
    CASE WHEN b.oid IS NOT NULL THEN current_database() END AS domain_catalog,
    CASE WHEN b.oid IS NOT NULL THEN tn.nspname END AS domain_schema,
    CASE WHEN b.oid IS NOT NULL THEN t.typname END AS domain_name,
    current_database() AS udt_catalog,
    CASE WHEN b.oid IS NOT NULL THEN 'pg_catalog' ELSE tn.nspname END AS udt_schema,
    coalesce(b.typname, t.typname) AS udt_name, a.attnum AS dtd_identifier,
    'NO' AS is_self_referencing,
    CASE WHEN a.attidentity IN ('a', 'd') THEN 'YES' ELSE 'NO' END AS is_identity,
    CASE a.attidentity WHEN 'a' THEN 'ALWAYS' WHEN 'd' THEN 'BY DEFAULT' END AS identity_generation,
    s.seqstart AS identity_start, s.seqincrement AS identity_increment,
    s.seqmax AS identity_maximum, s.seqmin AS identity_minimum,
    CASE WHEN s.seqcycle THEN 'YES' ELSE 'NO' END AS identity_cycle,
    CASE WHEN a.attgenerated <> '' THEN 'ALWAYS' ELSE 'NEVER' END AS is_generated,
    CASE WHEN a.attgenerated <> '' THEN pg_get_expr(d.adbin, d.adrelid)
    END AS generation_expression,
    CASE WHEN c.relkind = 'r' THEN 'YES' ELSE 'NO' END AS is_updatable
FROM pg_class c
    JOIN pg_namespace n ON n.oid = c.relnamespace
    JOIN pg_attribute a ON a.attrelid = c.oid
    JOIN pg_type t ON t.oid = a.atttypid
    JOIN pg_namespace tn ON tn.oid = t.typnamespace
    LEFT JOIN pg_type b ON b.oid = t.typbasetype
    CROSS JOIN LATERAL (SELECT greatest(a.atttypmod, t.typtypmod) AS modifier) m
    LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
    LEFT JOIN pg_collation o ON o.oid = a.attcollation AND o.collname <> 'default'
    LEFT JOIN (
        SELECT refobjid, refobjsubid, seqstart, seqincrement, seqmax, seqmin, seqcycle
        FROM pg_sequence
            JOIN pg_depend ON classid = 'pg_class'::regclass AND objid = seqrelid AND deptype = 'i'
    ) s ON s.refobjid = a.attrelid AND s.refobjsubid = a.attnum
WHERE a.attnum > 0 AND NOT a.attisdropped AND c.relkind IN ('r', 'v')
    AND (pg_has_role(c.relowner, 'USAGE')
        OR has_table_privilege(c.oid, 'SELECT, INSERT, UPDATE, REFERENCES'));

CREATE VIEW information_schema.element_types AS
SELECT current_database() AS object_catalog, n.nspname AS object_schema, c.relname AS object_name,
    'TABLE' AS object_type, a.attnum AS collection_type_identifier,
    CASE WHEN e.typnamespace = 11 THEN format_type(e.oid, NULL) ELSE 'USER-DEFINED' END AS data_type,
    current_database() AS udt_catalog, en.nspname AS udt_schema, e.typname AS udt_name,
    'a' || a.attnum AS dtd_identifier
FROM pg_class c
    JOIN pg_namespace n ON n.oid = c.relnamespace
    JOIN pg_attribute a ON a.attrelid = c.oid
    JOIN pg_type t ON t.oid = a.atttypid
    JOIN pg_type e ON e.oid = t.typelem
    JOIN pg_namespace en ON en.oid = e.typnamespace
WHERE a.attnum > 0 AND NOT a.attisdropped AND c.relkind IN ('r', 'v') AND t.typlen = -1
    AND (pg_has_role(c.relowner, 'USAGE')
        OR has_table_privilege(c.oid, 'SELECT, INSERT, UPDATE, REFERENCES'));

CREATE VIEW information_schema.column_udt_usage AS
SELECT udt_catalog, udt_schema, udt_name, table_catalog, table_schema, table_name, column_name
FROM information_schema.columns;

CREATE VIEW information_schema.column_column_usage AS
SELECT DISTINCT current_database() AS table_catalog, n.nspname AS table_schema,
    c.relname AS table_name, used.attname AS column_name, own.attname AS dependent_column
FROM pg_attribute own
    JOIN pg_attrdef d ON d.adrelid = own.attrelid AND d.adnum = own.attnum
    JOIN pg_depend dep ON dep.objid = d.oid AND dep.classid = 'pg_attrdef'::regclass
        AND dep.refobjid = own.attrelid AND dep.deptype = 'n'
    JOIN pg_attribute used ON used.attrelid = dep.refobjid AND used.attnum = dep.refobjsubid
    JOIN pg_class c ON c.oid = own.attrelid
    JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE own.attgenerated <> ''
    AND pg_has_role(c.relowner, 'USAGE');

CREATE VIEW information_schema.table_constraints AS
SELECT current_database() AS constraint_catalog, cn.nspname AS constraint_schema,
    o.conname AS constraint_name, current_database() AS table_catalog, n.nspname AS table_schema,
    c.relname AS table_name,
    CASE o.contype WHEN 'c' THEN 'CHECK' WHEN 'f' THEN 'FOREIGN KEY' WHEN 'p' THEN 'PRIMARY KEY'
        ELSE 'UNIQUE' END AS constraint_type,
    CASE WHEN o.condeferrable THEN 'YES' ELSE 'NO' END AS is_deferrable,
    CASE WHEN o.condeferred THEN 'YES' ELSE 'NO' END AS initially_deferred, 'YES' AS enforced,
    CASE WHEN o.contype = 'u' THEN (
        SELECT CASE WHEN i.indnullsnotdistinct THEN 'NO' ELSE 'YES' END
        FROM pg_index i
        WHERE i.indexrelid = o.conindid) END AS nulls_distinct
FROM pg_constraint o
    JOIN pg_class c ON c.oid = o.conrelid
    JOIN pg_namespace n ON n.oid = c.relnamespace
    JOIN pg_namespace cn ON cn.oid = o.connamespace
WHERE (pg_has_role(c.relowner, 'USAGE')
        OR has_table_privilege(c.oid, 'INSERT, UPDATE, DELETE, TRUNCATE, REFERENCES, TRIGGER'))
UNION ALL
SELECT current_database(), n.nspname,
    n.oid || '_' || c.oid || '_' || a.attnum || '_not_null', current_database(), n.nspname,
    c.relname, 'CHECK', 'NO', 'NO', 'YES', NULL
FROM pg_class c
    JOIN pg_namespace n ON n.oid = c.relnamespace
    JOIN pg_attribute a ON a.attrelid = c.oid
WHERE a.attnotnull AND a.attnum > 0 AND NOT a.attisdropped AND c.relkind = 'r'
    AND (pg_has_role(c.relowner, 'USAGE')
        OR has_table_privilege(c.oid, 'INSERT, UPDATE, DELETE, TRUNCATE, REFERENCES, TRIGGER'));

CREATE VIEW information_schema.check_constraints AS
SELECT current_database() AS constraint_catalog, n.nspname AS constraint_schema,
    o.conname AS constraint_name, substr(pg_get_constraintdef(o.oid), 7) AS check_clause
FROM pg_constraint o
    JOIN pg_namespace n ON n.oid = o.connamespace
    JOIN pg_class c ON c.oid = o.conrelid
WHERE o.contype = 'c'
    AND pg_has_role(c.relowner, 'USAGE')
UNION ALL
SELECT current_database(), n.nspname,
    n.oid || '_' || c.oid || '_' || a.attnum || '_not_null', a.attname || ' IS NOT NULL'
FROM pg_class c
    JOIN pg_namespace n ON n.oid = c.relnamespace
    JOIN pg_attribute a ON a.attrelid = c.oid
WHERE a.attnotnull AND a.attnum > 0 AND NOT a.attisdropped AND c.relkind = 'r'
    AND pg_has_role(c.relowner, 'USAGE');

CREATE VIEW information_schema.key_column_usage AS
SELECT current_database() AS constraint_catalog, cn.nspname AS constraint_schema,
    o.conname AS constraint_name, current_database() AS table_catalog, n.nspname AS table_schema,
    c.relname AS table_name, a.attname AS column_name, k.position AS ordinal_position,
    CASE WHEN o.contype = 'f' THEN (
        SELECT array_position(i.indkey::int2[], o.confkey[k.position]) + 1
        FROM pg_index i
        WHERE i.indexrelid = o.conindid) END AS position_in_unique_constraint
FROM pg_constraint o
    JOIN pg_class c ON c.oid = o.conrelid
    JOIN pg_namespace n ON n.oid = c.relnamespace
    JOIN pg_namespace cn ON cn.oid = o.connamespace
    CROSS JOIN LATERAL unnest(o.conkey) WITH ORDINALITY AS k (number, position)
    JOIN pg_attribute a ON a.attrelid = o.conrelid AND a.attnum = k.number
WHERE o.contype IN ('p', 'u', 'f')
    AND (pg_has_role(c.relowner, 'USAGE')
        OR has_table_privilege(c.oid, 'SELECT, INSERT, UPDATE, REFERENCES'));

CREATE VIEW information_schema.constraint_column_usage AS
SELECT current_database() AS table_catalog, n.nspname AS table_schema, c.relname AS table_name,
    a.attname AS column_name, current_database() AS constraint_catalog,
    cn.nspname AS constraint_schema, o.conname AS constraint_name
FROM pg_constraint o
    CROSS JOIN LATERAL (
        SELECT CASE o.contype WHEN 'f' THEN o.confrelid ELSE o.conrelid END AS relation,
            CASE o.contype WHEN 'f' THEN o.confkey ELSE o.conkey END AS numbers
    ) used
    JOIN pg_class c ON c.oid = used.relation
    JOIN pg_namespace n ON n.oid = c.relnamespace
    JOIN pg_namespace cn ON cn.oid = o.connamespace
    JOIN pg_attribute a ON a.attrelid = used.relation AND a.attnum = ANY (used.numbers)
WHERE pg_has_role(c.relowner, 'USAGE');

CREATE VIEW information_schema.constraint_table_usage AS
SELECT current_database() AS table_catalog, n.nspname AS table_schema, c.relname AS table_name,
    current_database() AS constraint_catalog, cn.nspname AS constraint_schema,
    o.conname AS constraint_name
FROM pg_constraint o
    JOIN pg_class c ON c.oid = CASE o.contype WHEN 'f' THEN o.confrelid ELSE o.conrelid END
    JOIN pg_namespace n ON n.oid = c.relnamespace
    JOIN pg_namespace cn ON cn.oid = o.connamespace
WHERE o.contype IN ('f', 'p', 'u')
    AND pg_has_role(c.relowner, 'USAGE');

CREATE VIEW information_schema.referential_constraints AS
SELECT current_database() AS constraint_catalog, n.nspname AS constraint_schema,
    o.conname AS constraint_name, current_database() AS unique_constraint_catalog,
    pn.nspname AS unique_constraint_schema, p.conname AS unique_constraint_name,
    CASE o.confmatchtype WHEN 'f' THEN 'FULL' ELSE 'NONE' END AS match_option,
    CASE o.confupdtype WHEN 'c' THEN 'CASCADE' WHEN 'n' THEN 'SET NULL' WHEN 'd' THEN 'SET DEFAULT'
        WHEN 'r' THEN 'RESTRICT' ELSE 'NO ACTION' END AS update_rule,
    CASE o.confdeltype WHEN 'c' THEN 'CASCADE' WHEN 'n' THEN 'SET NULL' WHEN 'd' THEN 'SET DEFAULT'
        WHEN 'r' THEN 'RESTRICT' ELSE 'NO ACTION' END AS delete_rule
FROM pg_constraint o
    JOIN pg_namespace n ON n.oid = o.connamespace
    JOIN pg_class c ON c.oid = o.conrelid
    LEFT JOIN pg_constraint p ON p.conindid = o.conindid AND p.contype IN ('p', 'u')
    LEFT JOIN pg_namespace pn ON pn.oid = p.connamespace
WHERE o.contype = 'f'
    AND (pg_has_role(c.relowner, 'USAGE')
        OR has_table_privilege(c.oid, 'INSERT, UPDATE, DELETE, TRUNCATE, REFERENCES, TRIGGER'));

CREATE VIEW information_schema.views AS
SELECT current_database() AS table_catalog, n.nspname AS table_schema, c.relname AS table_name,
    CASE WHEN pg_has_role(c.relowner, 'USAGE') THEN pg_get_viewdef(c.oid) END AS view_definition,
    'NONE' AS check_option, 'NO' AS is_updatable,
    'NO' AS is_insertable_into, 'NO' AS is_trigger_updatable, 'NO' AS is_trigger_deletable,
    'NO' AS is_trigger_insertable_into
FROM pg_class c
    JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'v'
    AND (pg_has_role(c.relowner, 'USAGE')
        OR has_table_privilege(c.oid, 'SELECT, INSERT, UPDATE, DELETE, TRUNCATE, REFERENCES, TRIGGER'));

CREATE VIEW information_schema.view_table_usage AS
SELECT DISTINCT current_database() AS view_catalog, vn.nspname AS view_schema,
    v.relname AS view_name, current_database() AS table_catalog, n.nspname AS table_schema,
    c.relname AS table_name
FROM pg_class v
    JOIN pg_namespace vn ON vn.oid = v.relnamespace
    JOIN pg_rewrite r ON r.ev_class = v.oid
    JOIN pg_depend d ON d.objid = r.oid AND d.classid = 'pg_rewrite'::regclass AND d.deptype = 'n'
    JOIN pg_class c ON c.oid = d.refobjid AND c.oid <> v.oid
    JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE pg_has_role(c.relowner, 'USAGE');

CREATE VIEW information_schema.sequences AS
SELECT current_database() AS sequence_catalog, n.nspname AS sequence_schema,
    c.relname AS sequence_name, format_type(s.seqtypid, NULL) AS data_type,
    CASE s.seqtypid WHEN 21 THEN 16 WHEN 23 THEN 32 ELSE 64 END AS numeric_precision,
    2 AS numeric_precision_radix, 0 AS numeric_scale, s.seqstart AS start_value,
    s.seqmin AS minimum_value, s.seqmax AS maximum_value, s.seqincrement AS increment,
    CASE WHEN s.seqcycle THEN 'YES' ELSE 'NO' END AS cycle_option
FROM pg_sequence s
    JOIN pg_class c ON c.oid = s.seqrelid
    JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE NOT EXISTS (
    SELECT FROM pg_depend
    WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'i')
    AND (pg_has_role(c.relowner, 'USAGE')
        OR has_sequence_privilege(c.oid, 'SELECT, UPDATE, USAGE'));

CREATE VIEW information_schema.table_privileges AS
SELECT pg_get_userbyid(a.grantor) AS grantor,
    CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE pg_get_userbyid(a.grantee) END AS grantee,
    current_database() AS table_catalog, n.nspname AS table_schema, c.relname AS table_name,
    a.privilege_type,
    CASE WHEN a.is_grantable OR pg_has_role(a.grantee, c.relowner, 'USAGE') THEN 'YES' ELSE 'NO'
    END AS is_grantable,
    CASE a.privilege_type WHEN 'SELECT' THEN 'YES' ELSE 'NO' END AS with_hierarchy
FROM pg_class c
    JOIN pg_namespace n ON n.oid = c.relnamespace
    CROSS JOIN LATERAL aclexplode(coalesce(c.relacl, acldefault('r', c.relowner))) a
WHERE c.relkind IN ('r', 'v')
    AND (a.grantee = 0 OR pg_has_role(a.grantor, 'USAGE') OR pg_has_role(a.grantee, 'USAGE'));

CREATE VIEW information_schema.role_table_grants AS
SELECT grantor, grantee, table_catalog, table_schema, table_name, privilege_type, is_grantable,
    with_hierarchy
FROM information_schema.table_privileges
WHERE grantor IN (SELECT role_name FROM information_schema.enabled_roles)
    OR grantee IN (SELECT role_name FROM information_schema.enabled_roles);

CREATE VIEW information_schema.column_privileges AS
SELECT p.grantor, p.grantee, p.table_catalog, p.table_schema, p.table_name, c.column_name,
    p.privilege_type, p.is_grantable
FROM information_schema.table_privileges p
    JOIN information_schema.columns c USING (table_schema, table_name)
WHERE p.privilege_type IN ('INSERT', 'SELECT', 'UPDATE', 'REFERENCES');

CREATE VIEW information_schema.role_column_grants AS
SELECT grantor, grantee, table_catalog, table_schema, table_name, column_name, privilege_type,
    is_grantable
FROM information_schema.column_privileges;

CREATE VIEW information_schema.routines AS
SELECT current_database() AS specific_catalog, n.nspname AS specific_schema,
    p.proname || '_' || p.oid AS specific_name, current_database() AS routine_catalog,
    n.nspname AS routine_schema, p.proname AS routine_name, 'FUNCTION' AS routine_type,
    CASE WHEN t.typelem <> 0 AND t.typlen = -1 THEN 'ARRAY'
        WHEN t.typnamespace = 11 THEN format_type(t.oid, NULL) ELSE 'USER-DEFINED' END AS data_type,
    current_database() AS type_udt_catalog, tn.nspname AS type_udt_schema,
    t.typname AS type_udt_name, 0 AS dtd_identifier, 'EXTERNAL' AS routine_body,
    upper(l.lanname) AS external_language, 'GENERAL' AS parameter_style,
    CASE WHEN p.provolatile = 'i' THEN 'YES' ELSE 'NO' END AS is_deterministic,
    'MODIFIES' AS sql_data_access,
    CASE WHEN p.proisstrict THEN 'YES' ELSE 'NO' END AS is_null_call,
    'YES' AS schema_level_routine, 0 AS max_dynamic_result_sets, 'INVOKER' AS security_type,
    'NO' AS as_locator, 'NO' AS is_udt_dependent
FROM pg_proc p
    JOIN pg_namespace n ON n.oid = p.pronamespace
    JOIN pg_language l ON l.oid = p.prolang
    JOIN pg_type t ON t.oid = p.prorettype
    JOIN pg_namespace tn ON tn.oid = t.typnamespace
WHERE p.prokind = 'f';

CREATE VIEW information_schema.parameters AS
SELECT current_database() AS specific_catalog, n.nspname AS specific_schema,
    p.proname || '_' || p.oid AS specific_name, a.position AS ordinal_position,
    CASE p.proargmodes[a.position] WHEN 'o' THEN 'OUT' WHEN 'b' THEN 'INOUT' WHEN 't' THEN 'OUT'
        ELSE 'IN' END AS parameter_mode,
    'NO' AS is_result, 'NO' AS as_locator, nullif(p.proargnames[a.position], '') AS parameter_name,
    CASE WHEN t.typelem <> 0 AND t.typlen = -1 THEN 'ARRAY'
        WHEN t.typnamespace = 11 THEN format_type(t.oid, NULL) ELSE 'USER-DEFINED' END AS data_type,
    current_database() AS udt_catalog, tn.nspname AS udt_schema, t.typname AS udt_name,
    a.position AS dtd_identifier
FROM pg_proc p
    JOIN pg_namespace n ON n.oid = p.pronamespace
    CROSS JOIN LATERAL unnest(coalesce(p.proallargtypes, p.proargtypes::oid[])) WITH ORDINALITY
        AS a (type, position)
    JOIN pg_type t ON t.oid = a.type
    JOIN pg_namespace tn ON tn.oid = t.typnamespace;
