/** The SQL functions with which a table's triggers reject writes without a claim. */
import { IS_IN_MAINTENANCE, IS_RECORDING, isRecorded } from './postgres-records.ts';

/** The SQLSTATE of a write without a claim. */
const NOT_CLAIMED = 'QF002';

const IS_DISABLED = "(current_setting('quorate.guard', true) = 'off') IS TRUE";
const MAY_WRITE_ALL = `(${IS_DISABLED} OR ${IS_IN_MAINTENANCE})`;
const IN_MIGRATION = 'in a migration, first run SELECT quorate_maintenance() in the same transaction';

/** Needs the name in the variable `fence`. */
const RAISE_UNCLAIMED = `
      IF NOT ${IS_RECORDING} THEN
        RAISE SQLSTATE '${NOT_CLAIMED}' USING MESSAGE = format(
          '%s on %I needs the fence %L, but the table fences has lost its trigger: run postgresFenceSql again',
          TG_OP, TG_TABLE_NAME, fence);
      END IF;
      RAISE SQLSTATE '${NOT_CLAIMED}' USING MESSAGE = format(
        '%1$s on %2$I needs the fence %3$L: first run SELECT quorate_claim(%3$L, token) in the same transaction, on the same connection. '
          || 'Without the lock, never invent a token: run SELECT quorate_maintenance(%3$L), or quorate_maintenance() for all fences. '
          || 'Maintenance excludes the transactions of holders, but not the holders themselves',
        TG_OP, TG_TABLE_NAME, fence);`;

const RETURN_ROW = `
    IF TG_OP = 'DELETE' THEN RETURN OLD; END IF;
    RETURN NEW;`;

/** A trigger function cannot receive an expression, so the trigger's condition leaves the missing name in a setting. */
const CONDITION = `
  CREATE OR REPLACE FUNCTION quorate_claimed(name text) RETURNS boolean
  LANGUAGE plpgsql SET search_path FROM CURRENT AS $function$
  BEGIN
    IF ${isRecorded('name')} THEN RETURN true; END IF;
    IF ${MAY_WRITE_ALL} THEN RETURN true; END IF;
    PERFORM set_config('quorate.unclaimed', coalesce(name, ''), true);
    RETURN false;
  END $function$;

  CREATE OR REPLACE FUNCTION quorate_reject() RETURNS trigger
  LANGUAGE plpgsql SET search_path FROM CURRENT AS $function$
  DECLARE
    fence text := nullif(current_setting('quorate.unclaimed', true), '');
  BEGIN
    IF ${MAY_WRITE_ALL} THEN
      NULL;
    ELSIF TG_OP = 'TRUNCATE' THEN
      RAISE SQLSTATE '${NOT_CLAIMED}' USING MESSAGE = format('TRUNCATE on %I would bypass its fences: ${IN_MIGRATION}', TG_TABLE_NAME);
    ELSIF fence IS NULL THEN
      RAISE SQLSTATE '${NOT_CLAIMED}' USING MESSAGE = format(
        '%s on %I has no fence, because the key is null or the trigger %I lacks the condition quorate_claimed: '
          || 'correct that, or ${IN_MIGRATION}',
        TG_OP, TG_TABLE_NAME, TG_NAME);
    ELSE${RAISE_UNCLAIMED}
    END IF;${RETURN_ROW}
  END $function$;`;

/** With a column, this trigger function reads the whole row, including its large values. */
const GUARD = `
  CREATE OR REPLACE FUNCTION quorate_guard() RETURNS trigger
  LANGUAGE plpgsql SET search_path FROM CURRENT AS $function$
  DECLARE
    keys text[] := ARRAY[''];
    fence text;
  BEGIN
    IF ${MAY_WRITE_ALL} THEN
      keys := '{}';
    ELSIF TG_NARGS NOT IN (1, 2) OR TG_NARGS = 2 AND TG_LEVEL = 'STATEMENT' AND TG_OP <> 'TRUNCATE' THEN
      RAISE invalid_parameter_value USING MESSAGE = format(
        'the trigger %I on %I must call quorate_guard(name), or quorate_guard(prefix, column) FOR EACH ROW',
        TG_NAME, TG_TABLE_NAME);
    ELSIF TG_NARGS = 2 AND TG_OP = 'TRUNCATE' THEN
      RAISE SQLSTATE '${NOT_CLAIMED}' USING MESSAGE = format(
        'TRUNCATE on %I would bypass the fences with the prefix %L: ${IN_MIGRATION}', TG_TABLE_NAME, TG_ARGV[0]);
    ELSIF TG_NARGS = 2 THEN
      EXECUTE format('SELECT ARRAY[($1).%I::text, ($2).%I::text]', TG_ARGV[1], TG_ARGV[1])
      INTO keys USING coalesce(OLD, NEW), coalesce(NEW, OLD);
    END IF;
    FOREACH fence IN ARRAY keys LOOP
      fence := TG_ARGV[0] || fence;
      CONTINUE WHEN ${isRecorded('fence')};
      IF fence IS NULL THEN
        RAISE SQLSTATE '${NOT_CLAIMED}' USING MESSAGE = format(
          '%s on %I has no fence with the prefix %L, because %I is null: set it, or ${IN_MIGRATION}',
          TG_OP, TG_TABLE_NAME, TG_ARGV[0], TG_ARGV[1]);
      END IF;${RAISE_UNCLAIMED}
    END LOOP;${RETURN_ROW}
  END $function$;

  CREATE OR REPLACE FUNCTION quorate_disable_guard() RETURNS boolean
  LANGUAGE sql AS $function$ SELECT set_config('quorate.guard', 'off', true) = 'off' $function$;`;

export const GUARD_FUNCTIONS: string = [CONDITION, GUARD].join('\n');
