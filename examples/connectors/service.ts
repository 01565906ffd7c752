import type { Pool } from 'pg';
import { type Client, reportProgress, type WorkItem, workSet } from 'quorate';
import { fenced } from 'quorate/fence';
import { relayOutbox } from 'quorate/outbox';
import { type Pull, readPosition, saveMessages, Tenant } from './database.ts';

const OPTIONS = { releaseOnDisconnect: true, progressTimeout: 30_000 };

export async function runConnectors(client: Client, pool: Pool, pull: Pull, save = saveMessages): Promise<void> {
  async function connector(item: WorkItem<Tenant>): Promise<void> {
    if (item.value.paused) return;
    const claim = { name: item.name, grant: item };
    let position = await fenced(pool, claim, (tx) => readPosition(tx, item.key));
    while (!item.stopSignal.aborted) {
      const messages = await pull(item.value.url, position, item.signal);
      position = await fenced(pool, claim, (tx) => save(tx, item.key, messages));
      reportProgress(item);
    }
  }

  const connectors = workSet(client, 'connectors', { prefix: 'tenants/', value: Tenant });
  await Promise.all([connectors.run(connector, OPTIONS), relayOutbox(client, pool)]);
}
