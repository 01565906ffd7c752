/**
 * A worker process that takes the lock, reads three counters, pauses, and increments each: the first unconditionally,
 * the second with its fencing token, and the third, a key, in a transaction that requires the lock. It never checks its
 * own lease, so only the checks at the counters prevent lost updates.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { type Client, connect, type Grant, isQuorateError, put } from '../../../../../client/index.ts';
import { fencingHeader } from '../../../../../client/integrations/fence/index.ts';
import type { FromWorker, Register, WorkerConfig } from './messages.ts';
import { FENCED_NAME } from './registers.ts';

const LOCK = 'counters';
const GUARDED_KEY = 'counter';
const TTL_MS = 2_000;
const WAIT_TIMEOUT_MS = 30_000;
const RETRY_MS = 100;

const report = (message: FromWorker): void => void process.send?.(message);
const order = JSON.parse(process.argv[2] ?? '{}') as WorkerConfig;
const client = await connect(order.endpoints.join(), { name: order.name, connectTimeout: WAIT_TIMEOUT_MS });
for (;;) {
  try {
    const lock = await client.mutex(LOCK).acquire({ ttl: TTL_MS, timeout: WAIT_TIMEOUT_MS });
    try {
      await cycle(client, lock);
    } finally {
      await lock.release().catch(() => undefined);
    }
  } catch (error) {
    // Quorate errors are expected, because the test kills leaders, expires leases and breaks connections.
    if (!isQuorateError(error)) throw error;
    report({ kind: 'failed', code: error.code });
    await delay(RETRY_MS);
  }
}

async function cycle(at: Client, lock: Grant): Promise<void> {
  const claim = { name: FENCED_NAME, grant: { token: lock.token, assertHeld: (): void => undefined } };
  const headers = { ...fencingHeader(claim) };
  const plain = await read('plain', {});
  const fenced = await read('fenced', headers);
  const guarded = Number((await at.kv.get(GUARDED_KEY))?.text() ?? 0);
  report({ kind: 'holding', token: lock.token });
  await delay(order.holdMs);
  await attempt('plain', () => write('plain', plain ?? 0, {}));
  // If the read was already rejected, there is nothing to write.
  if (fenced === undefined) report({ kind: 'refused', register: 'fenced' });
  else await attempt('fenced', () => write('fenced', fenced, headers));
  await attempt('guarded', () => writeGuarded(at, lock, guarded));
  report({ kind: 'cycle' });
}

/** Reports a write before and after sending it, so that the parent can check that acknowledged writes were applied. */
async function attempt(register: Register, send: () => Promise<boolean>): Promise<void> {
  report({ kind: 'writing', register });
  report({ kind: (await send()) ? 'wrote' : 'refused', register });
}

/** Increments the key. Returns false if the client or the cluster finds that the lock is no longer held. */
async function writeGuarded(at: Client, lock: Grant, read: number): Promise<boolean> {
  try {
    await at
      .txn()
      .require(lock)
      .then(put(GUARDED_KEY, String(read + 1)))
      .commit();
    return true;
  } catch (error) {
    if (!isQuorateError(error, 'FENCED') && !isQuorateError(error, 'GRANT_LOST')) throw error;
    return false;
  }
}

/** Reads a counter. Returns undefined if the token is stale. */
async function read(counter: string, headers: Record<string, string>): Promise<number | undefined> {
  const response = await fetch(`${order.url}/${counter}`, { headers });
  const text = await response.text();
  return response.status === 409 ? undefined : Number(text);
}

/** Writes a counter. Returns false if the token is stale. */
async function write(counter: string, read: number, headers: Record<string, string>): Promise<boolean> {
  const response = await fetch(`${order.url}/${counter}`, { method: 'PUT', headers, body: String(read) });
  await response.text();
  return response.status !== 409;
}
