/** Ties an outbox to one namespace, and gives it the ID that names its election and its record in the cluster. */
import { invalidArgument } from '../../core/quorate-error.ts';
import { bytesLiteral, type Transact } from './database.ts';

export interface Binding {
  readonly id: string;
  /** The ID before the table was copied or moved. The table may still have the rows in the record of that ID. */
  readonly previousId: string | undefined;
  /** `DATABASE.SCHEMA`. */
  readonly label: string;
  /** An SQL condition for the row of `quorate_outbox_binding`. It is false after a rebind, and in a copy. */
  readonly isCurrent: string;
}

/** Differs in a copy of the schema, of the database, or of a dump on another server. A failover keeps it. */
const PLACE = `(
  SELECT concat_ws('/', system_identifier, oid, 'quorate_outbox'::regclass::oid)
  FROM pg_control_system(), pg_database WHERE datname = current_database())`;

const READ = `
  SELECT id::text, previous_id::text, encode(namespace, 'hex') AS namespace, (
    SELECT current_database() || '.' || nspname FROM pg_class JOIN pg_namespace ON relnamespace = pg_namespace.oid
    WHERE pg_class.oid = 'quorate_outbox'::regclass) AS label
  FROM quorate_outbox_binding`;

/** Binds a new or copied outbox to `namespace`. Rejects with INVALID_ARGUMENT if it is bound to another one. */
export async function bind(transact: Transact, namespace: Buffer): Promise<Binding> {
  const bindIfNew = `
    INSERT INTO quorate_outbox_binding AS bound (namespace, place, id)
    SELECT ${bytesLiteral(namespace)}, ${PLACE}, gen_random_uuid()
    WHERE NOT EXISTS (SELECT FROM quorate_outbox_binding WHERE place = ${PLACE})
    ON CONFLICT (singleton) DO UPDATE
    SET namespace = excluded.namespace, place = excluded.place, id = excluded.id, previous_id = bound.id
    WHERE bound.place <> excluded.place`;
  const [, [row] = []] = await transact([bindIfNew, READ]);
  if (row === undefined) return bind(transact, namespace);
  const [id, label] = [String(row['id']), String(row['label'])];
  const bound = Buffer.from(String(row['namespace']), 'hex');
  if (!bound.equals(namespace)) {
    const [theirs, ours] = [bound, namespace].map((bytes) => JSON.stringify(String(bytes)));
    const remedy = 'To rebind it, update the column namespace of quorate_outbox_binding';
    throw invalidArgument(
      `the outbox ${label} is bound to the namespace ${theirs}, and the client has ${ours}. ${remedy}`,
    );
  }
  const isCurrent = `id = '${id}' AND namespace = ${bytesLiteral(namespace)} AND place = ${PLACE}`;
  return { id, previousId: row['previous_id'] ?? undefined, label, isCurrent };
}
