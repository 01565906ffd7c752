/** The tables and queries of the connectors. A connector copies the messages of one tenant, each exactly once. */
import { Pool, type PoolClient, type PoolConfig } from 'pg';
import { createFences } from 'quorate/fence';
import { createOutbox } from 'quorate/outbox';
import { z } from 'zod';

export const Tenant = z.object({ url: z.string(), paused: z.boolean() });
export type Tenant = z.infer<typeof Tenant>;

/** Returns a tenant's messages after the first `position`. If there are none, it waits for a few seconds at most. */
export type Pull = (url: string, position: number, signal: AbortSignal) => Promise<string[]>;

export function openPool(config?: PoolConfig): Pool {
  return new Pool({ statement_timeout: 5_000, ...config }).on('error', console.error);
}

export async function migrate(pool: Pool): Promise<void> {
  await createFences(pool);
  await createOutbox(pool);
  await pool.query(`
    CREATE TABLE tenants (id varchar(64) PRIMARY KEY, url varchar(2000) NOT NULL, paused boolean NOT NULL DEFAULT false);
    CREATE TABLE positions (tenant text PRIMARY KEY, position int NOT NULL);
    CREATE TABLE messages (id bigserial PRIMARY KEY, tenant text NOT NULL, body text NOT NULL);

    CREATE FUNCTION publish_tenant() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
      IF TG_OP = 'DELETE' OR OLD.id <> NEW.id THEN PERFORM quorate_delete('tenants/' || OLD.id); END IF;
      IF TG_OP <> 'DELETE' THEN PERFORM quorate_put('tenants/' || NEW.id, to_json(NEW)::text); END IF;
      RETURN NULL;
    END $$;
    CREATE TRIGGER publish AFTER INSERT OR UPDATE OR DELETE ON tenants FOR EACH ROW EXECUTE FUNCTION publish_tenant()`);
}

export async function readPosition(tx: PoolClient, tenant: string): Promise<number> {
  const { rows } = await tx.query('SELECT position FROM positions WHERE tenant = $1', [tenant]);
  return rows[0]?.position ?? 0;
}

/** Returns the new position. */
export async function saveMessages(tx: PoolClient, tenant: string, messages: string[]): Promise<number> {
  await tx.query('INSERT INTO messages (tenant, body) SELECT $1, unnest($2::text[])', [tenant, messages]);
  const { rows } = await tx.query(
    `INSERT INTO positions VALUES ($1, $2)
     ON CONFLICT (tenant) DO UPDATE SET position = positions.position + $2 RETURNING position`,
    [tenant, messages.length],
  );
  return rows[0].position;
}
