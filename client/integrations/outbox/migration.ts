/** The tables and functions of an outbox. They are stored data: contributing/adr/0068-outbox.md has the rules for a change. */
import { NAME_BYTES_MAX } from '../../../common/recipes/fields.ts';
import { GROUP_BYTES_MAX } from '../../../common/recipes/queue-groups.ts';
import { DELAY_MS_MAX, PAYLOAD_BYTES_MAX } from '../../../common/recipes/queue.ts';
import { checkPgPool, migrate, type PgPool } from '../fence/postgres.ts';

/** The table's comment stores this number. Raise it with every change of the SQL in this file. */
const VERSION = 1;
/** The most bytes of a key and its value: the default of `--max-request-bytes`, less room for the relay's own parts. */
export const ENTRY_BYTES_MAX = 1_532 * 1024;
const TIMING_BYTES_MAX = 8_192;

const TABLES = `
  -- Exists for each key, group, schedule or queue whose rows wait. No such row has a lower seq than its hold.
  CREATE TABLE IF NOT EXISTS quorate_outbox_holds (
    name text PRIMARY KEY,
    seq bigint NOT NULL,
    failures integer NOT NULL,
    retry_at timestamptz NOT NULL,
    error text NOT NULL
  );
  CREATE TABLE IF NOT EXISTS quorate_outbox (
    id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
    seq bigint,
    committed_at timestamptz,
    delay_ms bigint,
    max_depth bigint,
    max_group_depth bigint,
    kind text NOT NULL,
    namespace bytea,
    key bytea,
    queue text,
    job_group text,
    job_id text,
    schedule_id text,
    timing text,
    held_by text REFERENCES quorate_outbox_holds,
    error text,
    value bytea
  );
  CREATE TABLE IF NOT EXISTS quorate_outbox_binding (
    singleton boolean PRIMARY KEY DEFAULT true CHECK (singleton),
    namespace bytea NOT NULL,
    place text NOT NULL,
    id uuid NOT NULL,
    previous_id uuid,
    epoch text
  );
  -- With a cache, a session could draw a lower number than that of an earlier commit.
  CREATE SEQUENCE IF NOT EXISTS quorate_outbox_seq CACHE 1;`;

/** Even `CREATE INDEX IF NOT EXISTS` waits for all open transactions that have written the table. */
const index = (name: string, definition: string): string => `
  IF to_regclass('${name}') IS NULL THEN
    CREATE INDEX ${name} ON ${definition};
  END IF;`;

const INDEXES = [
  index('quorate_outbox_pending', 'quorate_outbox (seq) WHERE seq IS NOT NULL AND held_by IS NULL'),
  index('quorate_outbox_held', 'quorate_outbox (held_by, seq) WHERE held_by IS NOT NULL'),
  index('quorate_outbox_retries', 'quorate_outbox_holds (failures, retry_at)'),
].join('');

const TRIGGER = `
  -- Any other scan than by ctid would take predicate locks, and make unrelated SERIALIZABLE transactions conflict.
  -- As a SECURITY DEFINER, it lets a role write with only the INSERT privilege.
  CREATE OR REPLACE FUNCTION quorate_outbox_number() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT SET enable_seqscan = off SET enable_tidscan = on
  AS $function$
  BEGIN
    UPDATE quorate_outbox SET seq = nextval('quorate_outbox_seq'), committed_at = clock_timestamp() WHERE ctid = NEW.ctid;
    RETURN NULL;
  END $function$;

  IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'quorate_outbox'::regclass AND tgname = 'quorate_outbox_number') THEN
    BEGIN
      CREATE CONSTRAINT TRIGGER quorate_outbox_number AFTER INSERT ON quorate_outbox DEFERRABLE INITIALLY DEFERRED
      FOR EACH ROW WHEN (NEW.seq IS NULL) EXECUTE FUNCTION quorate_outbox_number();
      ALTER TABLE quorate_outbox ENABLE ALWAYS TRIGGER quorate_outbox_number;
    EXCEPTION WHEN duplicate_object THEN -- A concurrent migration is newer than the snapshot of this transaction.
    END;
  END IF;`;

const utf8 = (text: string): string => `convert_to(${text}, 'UTF8')`;
const bytesOf = (text: string): string => `octet_length(${utf8(text)})`;

/** Returns a statement that raises `message`, a format with one argument, unless `condition` is true. */
const check = (condition: string, message: string, argument: string): string => `
    IF (${condition}) IS NOT TRUE THEN
      RAISE invalid_parameter_value USING MESSAGE = format('${message}', ${argument});
    END IF;`;

const checkName = (name: string, { orNull = false } = {}): string =>
  check(
    `${orNull ? `${name} IS NULL OR ` : ''}${bytesOf(name)} BETWEEN 1 AND ${NAME_BYTES_MAX} AND strpos(${name}, '/') = 0`,
    `${name} must be a text of 1 to ${NAME_BYTES_MAX} bytes without "/", not %L`,
    `left(${name}, ${2 * NAME_BYTES_MAX})`,
  );

const checkSize = (what: string, bytes: string, max: number): string =>
  check(`${bytes} <= ${max}`, `${what} has %s bytes, and the limit is ${max}`, bytes);

const CHECK_VALUE = check('value IS NOT NULL', 'value must be a text, not %L', 'value');
const CHECK_KEY = check("key <> ''", 'key must be a non-empty text, not %L', 'key');

/** A job's size includes its percent-encoded group. */
const GROUP_ID_BYTES = `3 * ${bytesOf('job_group')} - 2 * length(regexp_replace(job_group, '[^-A-Za-z0-9_.!~*''()]', '', 'g'))`;

const CHECK_JOB = `${checkName('queue')}${CHECK_VALUE}${check(
  `job_group IS NULL OR ${bytesOf('job_group')} BETWEEN 1 AND ${GROUP_BYTES_MAX}`,
  `job_group must be a text of 1 to ${GROUP_BYTES_MAX} bytes, not %L`,
  `left(job_group, ${2 * GROUP_BYTES_MAX})`,
)}
    IF ${bytesOf('value')} > ${PAYLOAD_BYTES_MAX - 3 * GROUP_BYTES_MAX} THEN${checkSize(
      'the job',
      `${bytesOf('value')} + coalesce(${GROUP_ID_BYTES}, 0)`,
      PAYLOAD_BYTES_MAX,
    ).replaceAll('\n', '\n  ')}
    END IF;${check('value::json IS NOT NULL', 'value must be JSON, not %L', 'value')}`;

/** The functions return true, because some ORMs cannot read a result of the type void. */
const writer = (signature: string, checks: readonly string[], row: Readonly<Record<string, string>>): string => `
  CREATE OR REPLACE FUNCTION ${signature}
  RETURNS boolean LANGUAGE plpgsql SET search_path FROM CURRENT AS $function$
  BEGIN${checks.join('')}
    INSERT INTO quorate_outbox (${Object.keys(row).join(', ')})
    VALUES (${Object.values(row).join(', ')});
    RETURN true;
  END $function$;`;

const JOB_COLUMNS = { queue: 'queue', job_group: 'job_group', value: utf8('value') };

const WRITERS = [
  writer(
    'quorate_add_job(queue text, value text, job_group text DEFAULT NULL, job_id text DEFAULT NULL, delay_ms bigint DEFAULT NULL)',
    [
      CHECK_JOB,
      checkName('job_id', { orNull: true }),
      check(
        `coalesce(delay_ms, 0) BETWEEN 0 AND ${DELAY_MS_MAX}`,
        `delay_ms must be from 0 to ${DELAY_MS_MAX}, not %s`,
        'delay_ms',
      ),
    ],
    { kind: "'job'", ...JOB_COLUMNS, job_id: 'job_id', delay_ms: 'delay_ms' },
  ),
  writer(
    'quorate_put(key text, value text)',
    [
      CHECK_KEY,
      CHECK_VALUE,
      checkSize('the key with its value', `${bytesOf('key')} + ${bytesOf('value')}`, ENTRY_BYTES_MAX),
    ],
    { kind: "'put'", key: utf8('key'), value: utf8('value') },
  ),
  writer('quorate_delete(key text)', [CHECK_KEY, checkSize('the key', bytesOf('key'), ENTRY_BYTES_MAX)], {
    kind: "'delete'",
    key: utf8('key'),
  }),
  writer(
    'quorate_schedule(queue text, id text, timing text, value text, job_group text DEFAULT NULL)',
    [
      CHECK_JOB,
      checkName('id'),
      check(
        `${bytesOf('timing')} <= ${TIMING_BYTES_MAX} AND json_typeof(timing::json) = 'object'`,
        `timing must be a JSON object of at most ${TIMING_BYTES_MAX} bytes, such as {"every": 60000}, not %L`,
        `left(timing, ${NAME_BYTES_MAX})`,
      ),
    ],
    { kind: "'schedule'", ...JOB_COLUMNS, schedule_id: 'id', timing: 'timing' },
  ),
  writer('quorate_unschedule(queue text, id text)', [checkName('queue'), checkName('id')], {
    kind: "'unschedule'",
    queue: 'queue',
    schedule_id: 'id',
  }),
].join('\n');

/**
 * A PostgreSQL migration that creates the table `quorate_outbox`, two tables for its relay, and these functions in the
 * current schema:
 *
 * - `quorate_add_job(queue, value, job_group, job_id, delay_ms)` adds a job whose `value` is JSON. The last three are optional.
 * - `quorate_put(key, value)` and `quorate_delete(key)` write and delete a key.
 * - `quorate_schedule(queue, id, timing, value, job_group)` and `quorate_unschedule(queue, id)` store and delete a schedule.
 *
 * Each takes effect after its transaction has committed, while {@link relayOutbox} runs. The migration is one idempotent
 * statement, needs no superuser, and leaves the outbox of a later release unchanged. The package also has it in `dist/outbox.sql`.
 */
export const postgresOutboxSql: string = `DO $migration$
DECLARE
  original_path text := current_setting('search_path');
BEGIN
  PERFORM pg_advisory_xact_lock(hashtext('quorate outbox'));
  -- The functions keep this search path, so that all callers use the same table, and never a temporary one.
  PERFORM set_config('search_path', quote_ident(current_schema()) || ', pg_temp', true);
  IF substring(obj_description(to_regclass('quorate_outbox'), 'pg_class') FROM '^quorate outbox ([0-9]+)$')::int > ${VERSION} THEN
    PERFORM set_config('search_path', original_path, true);
    RETURN;
  END IF;
${TABLES}
${INDEXES}
${TRIGGER}
${WRITERS}

  IF obj_description('quorate_outbox'::regclass, 'pg_class') IS DISTINCT FROM 'quorate outbox ${VERSION}' THEN
    COMMENT ON TABLE quorate_outbox IS 'quorate outbox ${VERSION}';
  END IF;
  PERFORM set_config('search_path', original_path, true);
END $migration$;
`;

/** Runs {@link postgresOutboxSql} in the pool's current schema. Safe to repeat, and to call concurrently. */
export async function createOutbox(pool: PgPool): Promise<void> {
  checkPgPool('createOutbox', pool);
  return migrate(pool, postgresOutboxSql);
}
