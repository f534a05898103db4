-- For psql, in one database, after writers.sql. Prints the number of rebuilt indexes.
select array(select provider from others) as mixed \gset
set client_min_messages = error;
set default_transaction_read_only = off;
do $$ begin assert pg_try_advisory_lock(hashtext('ricci reindex')), 'another ricci reindex is running'; end $$;

select array(
    select oid from pg_collation
    where case when collencoding in (-1, pg_char_to_encoding(getdatabaseencoding())) and collversion is not null
        then collversion <> pg_collation_actual_version(oid) or collprovider = any (:'mixed') end
    union select 'default'::regcollation::oid from pg_database
    where case when datname = current_database() and datcollversion is not null
        then datcollversion <> pg_database_collation_actual_version(oid) or datlocprovider = any (:'mixed') end
) as changed \gset

-- A rebuild that has failed leaves these.
select format('drop index concurrently %s', indexrelid::regclass) from pg_index join pg_class on oid = indexrelid
where not indisvalid and relname ~ '_cc(new|old)[0-9]*$' and cardinality(:'changed'::oid[]) > 0 \gexec

-- Expressions, conditions and types that contain text can compare it without naming a collation.
select array(
    select indexrelid from pg_index join pg_class c on c.oid = indexrelid
    where c.oid >= 16384 and relkind = 'i' and relpersistence <> 't' and indisvalid
        and cardinality(:'changed'::oid[]) > 0
        and (indcollation::oid[] && :'changed'::oid[] or indexprs is not null or indpred is not null or exists (
            select from pg_attribute join pg_type t on t.oid = atttypid
            where attrelid = indrelid and attnum = any (indkey) and typname not in ('uuid', 'bytea')
                and (typcategory in ('A', 'C', 'R', 'U') or (typcategory = 'S' and t.oid >= 16384))
        ))
) as affected \gset

select format('reindex index %s %s', case when not indisexclusion then 'concurrently' end, indexrelid::regclass)
from pg_index where indexrelid = any (:'affected'::oid[]) \gexec

begin;
select case collprovider
    when 'd' then format('alter database %I refresh collation version', current_database())
    else format('alter collation %s.%I refresh version', collnamespace::regnamespace, collname) end
from pg_collation where oid = any (:'changed'::oid[]) \gexec
commit;
select cardinality(:'affected'::oid[]);
