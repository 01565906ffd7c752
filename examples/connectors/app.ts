/** Start any number of copies: each row of the table `tenants` gets a connector on one of them. */
import { setTimeout as sleep } from 'node:timers/promises';
import { createClient, RetryAfterError } from 'quorate';
import { z } from 'zod';
import { openPool } from './database.ts';
import { runConnectors } from './service.ts';

async function pull(url: string, position: number, signal: AbortSignal): Promise<string[]> {
  const response = await fetch(`${url}?after=${position}`, { signal });
  // Frequent failed logins could get the whole service blocked. A change of the tenant's row ends the wait.
  if (response.status === 401) throw new RetryAfterError(3_600_000, { cause: new Error('wrong password') });
  if (!response.ok) throw new Error(`the tenant responded with ${response.status}`);
  const messages = z.array(z.string()).parse(await response.json());
  if (messages.length === 0) await sleep(1_000);
  return messages;
}

const pool = openPool(); // reads PGHOST and the other variables of PostgreSQL
const client = createClient(); // reads QUORATE_ENDPOINTS
for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => void client.close());
void runConnectors(client, pool, pull).then(() => pool.end());
