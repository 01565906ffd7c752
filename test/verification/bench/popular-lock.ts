/** The part `popular` of the `overload` benchmark: calls with a timeout arrive at random times, and all need one lock. */
import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { Pool } from 'pg';
import { startDatabase } from '../../client/integrations/fence/databases.ts';
import { importSdk, REDIS_RELEASE } from './clients.ts';
import { type Contender, LOCK_RETRY_MS, TTL_SECONDS } from './contender.ts';
import { DelayedNetwork } from './delayed-network.ts';
import { SILENT } from './failures/application.ts';
import { aligned, verdict } from './report.ts';

const CLIENTS = 8;
const HOLD_MS = 10;
const ROUND_TRIPS_MS = [0, 4, 20];
/** The least goodput at each multiple of the capacity. */
const TARGETS = [
  { factor: 3, goodput: 0.9 },
  { factor: 10, goodput: 0.7 },
] as const;
/** The members of a new cluster compile their code during the first load. */
const WARM_UP = { perSecond: 500, seconds: 30 } as const;
const CAPACITY_MS = 2_000;
/** The queue fills during this time, which does not count. */
const ONSET_MS = 1_000;
const ignore = (): void => undefined;

interface Settings {
  readonly seconds: number;
  readonly timeoutMs: number;
}

interface LockClient {
  /** Runs `body` under the lock, unless `timeout` passes first. */
  hold(timeout: number, body: () => Promise<void>): Promise<unknown>;
  close(): Promise<unknown>;
}

interface System extends Pick<Contender, 'name' | 'isSubject'> {
  readonly endpoint: string;
  readonly warmUpSeconds?: number;
  open(endpoint: string): Promise<LockClient>;
}

export async function runPopularLock(
  contenders: readonly Contender[],
  hasPostgres: boolean,
  settings: Settings,
): Promise<void> {
  const postgres = hasPostgres ? await startDatabase('postgres') : undefined;
  const network = new DelayedNetwork();
  const systems = contenders.map(systemOf);
  if (postgres)
    systems.push({ name: 'postgres', isSubject: false, endpoint: `127.0.0.1:${postgres.port}`, open: openPostgres });
  const rows = [['system', 'round trip', 'capacity/s', ...TARGETS.map(({ factor }) => `goodput at ${factor}x`)]];
  try {
    for (const ms of ROUND_TRIPS_MS) {
      await network.setRoundTrip(ms);
      for (const system of systems) {
        const endpoint = ms === 0 ? system.endpoint : await network.detour(system.endpoint);
        const clients = await Promise.all(Array.from({ length: CLIENTS }, () => system.open(endpoint)));
        if (ms === 0) await flood(clients, WARM_UP.perSecond, { ...settings, seconds: system.warmUpSeconds ?? 1 });
        const capacity = await saturate(clients);
        const row = [system.name, `${ms} ms`, capacity.toFixed(0)];
        for (const { factor, goodput } of TARGETS) {
          const measured = (await flood(clients, factor * capacity, settings)) / capacity;
          row.push(measured.toFixed(2));
          if (system.isSubject)
            console.log(verdict(measured >= goodput, `${ms} ms at ${factor}x: at least ${goodput}`));
        }
        rows.push(row);
        await Promise.all(clients.map((client) => client.close()));
      }
    }
  } finally {
    network.end();
    await postgres?.stop();
  }
  console.log(`\n${aligned(rows)}`);
}

/** Returns the callbacks per second with one caller per client. */
async function saturate(clients: readonly LockClient[]): Promise<number> {
  const { body, rate, endAt } = counter(CAPACITY_MS);
  const repeat = async (client: LockClient): Promise<void> => {
    while (performance.now() < endAt) await client.hold(TTL_SECONDS * 1_000, body);
  };
  await Promise.all(clients.map(repeat));
  return rate();
}

/** Returns the callbacks per second while calls arrive as a Poisson process. */
async function flood(
  clients: readonly LockClient[],
  perSecond: number,
  { seconds, timeoutMs }: Settings,
): Promise<number> {
  const { body, rate, endAt } = counter(seconds * 1_000);
  const calls: Promise<unknown>[] = [];
  for (let at = performance.now(); at < endAt; at -= (1_000 * Math.log(1 - Math.random())) / perSecond) {
    const waitMs = at - performance.now();
    if (waitMs > 0) await delay(waitMs);
    calls.push((clients[calls.length % CLIENTS] as LockClient).hold(timeoutMs, body).catch(ignore));
  }
  await Promise.all(calls);
  return rate();
}

/** Returns a callback that counts its completions for `ms` after the onset. `rate` throws if two have overlapped. */
function counter(ms: number) {
  const endAt = performance.now() + ONSET_MS + ms;
  let [count, holders, hasOverlap] = [0, 0, false];
  const body = async (): Promise<void> => {
    holders += 1;
    hasOverlap ||= holders > 1;
    await delay(HOLD_MS);
    holders -= 1;
    if (performance.now() > endAt - ms && performance.now() <= endAt) count += 1;
  };
  const rate = (): number => {
    if (hasOverlap) throw new Error('invalid result: two callbacks held the lock together');
    return (1_000 * count) / ms;
  };
  return { body, rate, endAt };
}

function systemOf({ name, isSubject, target }: Contender): System {
  const openQuorate = async (endpoint: string): Promise<LockClient> => {
    const client = await (await importSdk(target)).connect(endpoint, { logger: SILENT });
    return { hold: (timeout, body) => client.locks.request('popular', { timeout }, body), close: () => client.close() };
  };
  const system = { name, isSubject, endpoint: target.endpoint };
  return target.program === 'redis'
    ? { ...system, open: openRedis }
    : { ...system, open: openQuorate, warmUpSeconds: WARM_UP.seconds };
}

async function openRedis(endpoint: string): Promise<LockClient> {
  const client = new Redis(`redis://${endpoint}`, { enableAutoPipelining: true });
  return {
    async hold(timeout, body) {
      const [owner, deadline] = [randomUUID(), performance.now() + timeout];
      while ((await client.set('popular', owner, 'PX', TTL_SECONDS * 1_000, 'NX')) === null) {
        if (performance.now() + LOCK_RETRY_MS > deadline) return;
        await delay(LOCK_RETRY_MS);
      }
      await body();
      await client.eval(REDIS_RELEASE, 1, 'popular', owner);
    },
    close: () => client.quit(),
  };
}

/** Each client has the driver's default pool of ten connections. The server enforces the rest of the timeout. */
async function openPostgres(endpoint: string): Promise<LockClient> {
  const pool = new Pool({ connectionString: `postgres://postgres@${endpoint}/postgres` }).on('error', ignore);
  return {
    async hold(timeout, body) {
      const deadline = performance.now() + timeout;
      const connection = await pool.connect();
      try {
        const leftMs = Math.floor(deadline - performance.now());
        // Otherwise, the pool's queue would pass on only calls that are about to time out.
        if (leftMs < timeout / 2) return;
        await connection.query(`SET lock_timeout = ${leftMs}; SELECT pg_advisory_lock(1)`);
        await body();
        await connection.query('SELECT pg_advisory_unlock_all()');
      } catch {
        // The timeout can fire just after the grant, which a session's lock survives.
        await connection.query('SELECT pg_advisory_unlock_all()');
      } finally {
        connection.release();
      }
    },
    close: () => pool.end(),
  };
}
