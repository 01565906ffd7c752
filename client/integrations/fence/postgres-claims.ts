/**
 * The SQL functions that claim a fence. They call no helper function, because an installation may have granted EXECUTE
 * only on the documented ones. See contributing/adr/0055-fence-in-the-database.md.
 */
import { STALE_CLAIM } from '../../core/sql-state.ts';
import { FENCE_NAME_BYTES_MAX } from '../../core/holder.ts';
import { isClaimed, recordClaim, START_MAINTENANCE } from './postgres-records.ts';

/** The seconds for which a shared claim pauses after a wait, so that a successor's retry goes first. */
const YIELD_SECONDS = 0.1;
/** The seconds for which a successor keeps the gate before it fails, so that the holder's next claim waits and pauses too. */
const KEEP_GATE_SECONDS = 0.05;
/** The SQLSTATE that rolls a block back to release its lock. It never leaves the function. */
const RELEASE_LOCK = 'QF000';

/**
 * The key of a fence's gate, an advisory lock that shared claims hold in shared mode. PostgreSQL lets a new FOR SHARE pass a
 * waiting writer of the row, whereas an advisory lock has a fair queue.
 */
const GATE = "gate bigint := hashtextextended('fences'::regclass::oid || '/' || name, 0);";
const KEEPS_SNAPSHOT = "current_setting('transaction_isolation') IN ('repeatable read', 'serializable')";

const CHECK_NAME = `
    IF (octet_length(name) BETWEEN 1 AND ${FENCE_NAME_BYTES_MAX}) IS NOT TRUE THEN
      RAISE invalid_parameter_value USING MESSAGE = format('the name of a fence must have 1 to ${FENCE_NAME_BYTES_MAX} bytes, not %L', name);
    END IF;`;

const CHECK_ARGUMENTS = `${CHECK_NAME}
    IF (token > 0) IS NOT TRUE THEN
      RAISE invalid_parameter_value USING MESSAGE = format('a fencing token must be a positive integer, not %L', token);
    ELSIF idle_ms NOT BETWEEN 1 AND 2147483647 THEN
      RAISE invalid_parameter_value USING MESSAGE = format('idle_ms must be from 1 to 2147483647, not %s', idle_ms);
    END IF;`;

const LIMIT_IDLE_TIME = `
    IF idle_ms IS NOT NULL THEN
      idle_ms := least(idle_ms,
        nullif(extract(epoch FROM current_setting('idle_in_transaction_session_timeout')::interval) * 1000, 0));
      PERFORM set_config('idle_in_transaction_session_timeout', idle_ms::text, true);
    END IF;`;

/** Needs the mark in the variable `highest`. */
const RAISE_STALE = `
      RAISE SQLSTATE '${STALE_CLAIM}' USING
        MESSAGE = format('token %s is stale: the fence %L has seen a higher token, %s', token, name, highest),
        HINT = 'If no newer holder exists, the mark is from another cluster or namespace, as after loading a dump or '
          || 'restarting quorate dev without --data-dir. Stop all holders, and delete the row in the table fences.';`;

/**
 * A shared claim does not change the mark's row, so PostgreSQL itself would accept a snapshot that lacks its commit.
 * Only the first claim in the queue keeps the gate before it fails. Otherwise the retries would block each other forever.
 */
const WAIT_AT_GATE = `
      is_first := CASE WHEN pg_try_advisory_lock_shared(gate) THEN pg_advisory_unlock_shared(gate) ELSE false END;
      PERFORM pg_advisory_xact_lock(gate);
      IF ${KEEPS_SNAPSHOT} THEN
        IF is_first THEN PERFORM pg_sleep(${KEEP_GATE_SECONDS}); END IF;
        RAISE serialization_failure USING
          MESSAGE = format('the claim of the fence %L has waited for transactions that its snapshot does not include', name),
          HINT = 'Run the transaction again.';
      END IF;`;

/** An installation may have revoked these functions. Its roles can still make exclusive claims, which need only the row. */
const CAN_USE_GATE = `(has_function_privilege('pg_try_advisory_lock(bigint)'::regprocedure, 'EXECUTE')
      AND has_function_privilege('pg_advisory_unlock(bigint)'::regprocedure, 'EXECUTE'))`;

/**
 * Takes the gate only if it is in use. A transaction may claim any number of fences, and holding a gate for each would fill
 * PostgreSQL's lock table. A transaction that has claimed the fence must not queue behind those that wait for it.
 */
const OUTLAST_SHARED_CLAIMS = `
    IF NOT ${CAN_USE_GATE} THEN
      NULL;
    ELSIF (CASE WHEN pg_try_advisory_lock(gate) THEN pg_advisory_unlock(gate) ELSE false END) THEN
      NULL;
    ELSIF NOT ${isClaimed('name')} THEN${WAIT_AT_GATE}
    END IF;`;

const CLAIM = `
  CREATE OR REPLACE FUNCTION quorate_claim(name text, token bigint, idle_ms bigint DEFAULT NULL) RETURNS boolean
  LANGUAGE plpgsql SET search_path FROM CURRENT AS $function$
  #variable_conflict use_column
  DECLARE
    ${GATE}
    is_first boolean;
    highest bigint;
  BEGIN${CHECK_ARGUMENTS}${OUTLAST_SHARED_CLAIMS}
    INSERT INTO fences AS mark (name, token) VALUES (quorate_claim.name, quorate_claim.token)
    ON CONFLICT (name) DO UPDATE SET token = excluded.token WHERE mark.token <= excluded.token;
    IF NOT FOUND THEN
      SELECT mark.token INTO highest FROM fences AS mark WHERE mark.name = quorate_claim.name;${RAISE_STALE}
    END IF;${LIMIT_IDLE_TIME}
    RETURN true;
  END $function$;`;

const READ_MARK = 'SELECT mark.token INTO highest FROM fences AS mark WHERE mark.name = quorate_claim_shared.name';

/** Returns a PL/pgSQL block that waits for the lock of `statement`, releases it, and pauses for a successor to take it. */
const yieldAfter = (statement: string): string => `BEGIN
          ${statement};
          RAISE SQLSTATE '${RELEASE_LOCK}';
        EXCEPTION WHEN SQLSTATE '${RELEASE_LOCK}' THEN
          PERFORM pg_sleep(${YIELD_SECONDS});
        END;`;

const CLAIM_SHARED = `
  CREATE OR REPLACE FUNCTION quorate_claim_shared(name text, token bigint, idle_ms bigint DEFAULT NULL) RETURNS boolean
  LANGUAGE plpgsql SET search_path FROM CURRENT AS $function$
  DECLARE
    ${GATE}
    is_first boolean;
    highest bigint;
  BEGIN${CHECK_ARGUMENTS}
    IF NOT ${CAN_USE_GATE} THEN
      RAISE insufficient_privilege USING MESSAGE = 'a shared claim needs EXECUTE on pg_try_advisory_lock and pg_advisory_unlock';
    END IF;
    LOOP
      ${READ_MARK};
      EXIT WHEN highest > token OR ${isClaimed('name')};
      IF highest = token THEN
        EXIT WHEN pg_try_advisory_xact_lock_shared(gate);
        ${yieldAfter('PERFORM pg_advisory_xact_lock_shared(gate)')}
      ELSE
        EXIT WHEN pg_try_advisory_xact_lock(gate);
        BEGIN${WAIT_AT_GATE}
          ${READ_MARK};
          EXIT WHEN highest IS DISTINCT FROM token;
          RAISE SQLSTATE '${RELEASE_LOCK}';
        EXCEPTION WHEN SQLSTATE '${RELEASE_LOCK}' THEN
          -- Another transaction of this holder has raised the mark, so this one can share it.
        END;
      END IF;
    END LOOP;
    IF highest = token THEN
      -- A successor that waits for the table or the row has passed the gate, so a wait for either ends with a pause.
      BEGIN
        LOCK TABLE fences IN ROW SHARE MODE NOWAIT;
      EXCEPTION WHEN lock_not_available THEN
        ${yieldAfter('LOCK TABLE fences IN ROW SHARE MODE')}
      END;
      ${READ_MARK} FOR SHARE SKIP LOCKED;
      IF NOT FOUND THEN
        ${yieldAfter(`${READ_MARK} FOR SHARE`)}
        ${READ_MARK} FOR SHARE;
      END IF;
    END IF;
    IF highest > token THEN${RAISE_STALE}
    ELSIF highest IS DISTINCT FROM token THEN
      RETURN quorate_claim(name, token, idle_ms);
    END IF;
    ${recordClaim('name')}${LIMIT_IDLE_TIME}
    RETURN true;
  END $function$;`;

/** The write of the unchanged mark makes a waiting claim with an older snapshot fail, instead of reading outdated rows. */
const MAINTENANCE = `
  CREATE OR REPLACE FUNCTION quorate_maintenance(name text) RETURNS boolean
  LANGUAGE plpgsql SET search_path FROM CURRENT AS $function$
  #variable_conflict use_column
  DECLARE
    ${GATE}
    is_first boolean;
  BEGIN${CHECK_NAME}${OUTLAST_SHARED_CLAIMS}
    INSERT INTO fences AS mark (name, token) VALUES (quorate_maintenance.name, 0)
    ON CONFLICT (name) DO UPDATE SET token = mark.token;
    RETURN true;
  END $function$;

  CREATE OR REPLACE FUNCTION quorate_maintenance() RETURNS boolean
  LANGUAGE plpgsql SET search_path FROM CURRENT AS $function$
  BEGIN
    IF ${KEEPS_SNAPSHOT} THEN
      BEGIN
        LOCK TABLE fences IN EXCLUSIVE MODE NOWAIT;
      EXCEPTION WHEN lock_not_available THEN
        RAISE serialization_failure USING
          MESSAGE = 'quorate_maintenance() would wait for transactions that its snapshot does not include',
          HINT = 'Begin the transaction with SET TRANSACTION ISOLATION LEVEL READ COMMITTED.';
      END;
    END IF;
    LOCK TABLE fences IN EXCLUSIVE MODE;
    ${START_MAINTENANCE}
    RETURN true;
  END $function$;`;

export const CLAIM_FUNCTIONS: string = [CLAIM, CLAIM_SHARED, MAINTENANCE].join('\n');
