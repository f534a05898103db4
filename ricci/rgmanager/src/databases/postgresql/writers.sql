-- The beginning of a query. A version has the letter of its provider in front: c2.36, i153.120.
with own (version) as (
    select 'c' || pg_database_collation_actual_version(oid) from pg_database
    where datlocprovider = 'c' and datcollversion is not null
    union (select 'c' || pg_collation_actual_version(oid) from pg_collation
        where collprovider = 'c' and collversion is not null limit 1)
    union select 'i' || pg_collation_actual_version(oid) from pg_collation where collname = 'und-x-icu'
), writers (version) as (
    select string_to_table(split_part(setting, '=', 2), ' ') from pg_db_role_setting, unnest(setconfig) as setting
    where setrole = to_regrole('rgmanager_replication') and setting like 'rgmanager.locales=%'
), others (provider, version) as (
    select left(version, 1)::"char", substr(version, 2) from (table writers except table own) as found
)
