import { setTimeout as sleep } from 'node:timers/promises';
import type { Pool } from 'pg';
import { type Client, del, isQuorateError, put, reportProgress, type Term, type WorkItem, workSet } from 'quorate';
import { fenced } from 'quorate/fence';
import { type Pull, readPosition, saveMessages, Tenant } from './database.ts';

const OPTIONS = { releaseOnDisconnect: true, progressTimeout: 30_000 };

export async function runConnectors(client: Client, pool: Pool, pull: Pull): Promise<void> {
  async function connector(item: WorkItem<Tenant>): Promise<void> {
    if (item.value.paused) return;
    const claim = { name: item.name, grant: item };
    let position = await fenced(pool, claim, (tx) => readPosition(tx, item.key));
    while (!item.stopSignal.aborted) {
      const messages = await pull(item.value.url, position, item.signal);
      position = await fenced(pool, claim, (tx) => saveMessages(tx, item.key, messages));
      reportProgress(item);
    }
  }

  async function copyRowsToKeys(term: Term): Promise<void> {
    while (!term.stopSignal.aborted) {
      const { rows } = await pool.query("SELECT 'tenants/' || id AS key, to_json(tenants)::text AS json FROM tenants");
      const { entries } = await client.kv.list({ prefix: 'tenants/' });
      const wanted = new Set(rows.map(({ key }) => key));
      const stored = new Map(entries.map((kv) => [kv.key, kv.text()]));
      const deletes = entries.filter(({ key }) => !wanted.has(key)).map(({ key }) => del(key));
      const puts = rows.filter(({ key, json }) => stored.get(key) !== json).map(({ key, json }) => put(key, json));
      await Promise.all([...deletes, ...puts].map((write) => client.txn().require(term).then(write).commit()));
      reportProgress(term);
      await sleep(1_000);
    }
  }

  const leading = client.election('tenants').lead(copyRowsToKeys, { ...OPTIONS, restart: true });
  leading.catch((error) => {
    if (!isQuorateError(error, 'CLOSED') && !isQuorateError(error, 'TERM_OVERRUN')) throw error;
  });
  await workSet(client, 'connectors', { prefix: 'tenants/', value: Tenant }).run(connector, OPTIONS);
}
