-- Weir's event triggers, which write schema changes to the WAL. Run this as an administrator in the replicated database.
-- Running it again replaces them, and weir source uninstall removes them.
BEGIN ISOLATION LEVEL READ COMMITTED;
-- Other roles can create functions and operators in public, which would then run with the administrator's privileges.
SET LOCAL search_path = pg_catalog, pg_temp;
SET LOCAL client_min_messages = warning;
-- If a migration of the application holds a lock that the script needs, the script fails before the two can deadlock.
SET LOCAL lock_timeout = '200ms';

-- The triggers are dropped first, so that they do not report the script's own objects.
DROP EVENT TRIGGER IF EXISTS weir_ddl, weir_drop, weir_tables, weir_tables_drop, weir_tables_rewrite, weir_tables_start;

-- The schema is not named weir, which would be in the search path of a user of that name.
CREATE SCHEMA IF NOT EXISTS weir_source;

-- CREATE OR REPLACE keeps the owner of an existing object. That owner could change the object afterwards, and the event
-- triggers would run its code as the administrator. The same holds for a trigger that someone has put on Weir's table.
DO $block$
DECLARE
	weir oid := 'weir_source'::regnamespace;
	found_object text;
BEGIN
	SELECT format('%s belongs to %I', description, rolname) INTO found_object FROM (
		SELECT 'schema weir_source', nspowner FROM pg_namespace WHERE oid = weir
		UNION ALL SELECT format('relation %s', oid::regclass), relowner FROM pg_class WHERE relnamespace = weir
		UNION ALL SELECT format('function %s', oid::regprocedure), proowner FROM pg_proc WHERE pronamespace = weir
		UNION ALL SELECT format('type %s', oid::regtype), typowner FROM pg_type WHERE typnamespace = weir
		UNION ALL SELECT format('the function of trigger %I on %s', tgname, tgrelid::regclass), proowner
			FROM pg_trigger JOIN pg_class c ON c.oid = tgrelid JOIN pg_proc p ON p.oid = tgfoid WHERE relnamespace = weir
	) AS objects (description, owner) JOIN pg_roles r ON r.oid = owner
	WHERE NOT rolsuper AND rolname <> current_user LIMIT 1;
	IF found_object IS NOT NULL THEN
		RAISE EXCEPTION '%, who could then run code as %', found_object, current_user USING ERRCODE = 'WR001',
			HINT = 'run DROP SCHEMA weir_source CASCADE as an administrator, and install again';
	END IF;
END
$block$;
