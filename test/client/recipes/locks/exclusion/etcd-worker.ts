/**
 * A worker process for the locks of etcd's API. Until its parent stops it, it acquires the lock, reads the counter,
 * sleeps briefly, writes the counter plus one, and releases the lock. It reports each cycle to the parent.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { seededRandom } from '../../../../../server/lib/random.ts';
import type { Cycle } from '../../../../verification/checkers/mutual-exclusion.ts';
import { type ExclusiveLock, type Held, type LockKind, NoLock } from './locks.ts';
import { FileCounter } from './file-counter.ts';
import type { FromWorker } from './messages.ts';

export interface WorkerOptions {
  readonly worker: number;
  readonly kind: LockKind;
  readonly endpoints: readonly string[];
  readonly counterFile: string;
  readonly seed: number;
}

const ttlSeconds = 30;
/** Selects the rare cycles, staggered by worker, that hold the lock almost until expiry and then let it expire. */
const isAbandoned = (worker: number, count: number): boolean => count % 100 === 10 + 5 * worker;
const abandonedTtlSeconds = 3;
const abandonedMarginMs = 1_000;
const workMsMax = 12;
const restMsMax = 10;

async function lockOf({ kind, endpoints, seed, worker }: WorkerOptions): Promise<ExclusiveLock> {
  const random = seededRandom(seed + worker);
  if (kind === 'none') return new NoLock();
  if (kind === 'npm') return new (await import('./npm-lock.ts')).NpmLock(endpoints, random);
  return new (await import('./service-lock.ts')).ServiceLock(endpoints, random);
}

const nowUs = (): number => Number(process.hrtime.bigint() / 1000n);

async function run(options: WorkerOptions, isStopped: () => boolean): Promise<void> {
  const random = seededRandom(options.seed - options.worker);
  const counter = new FileCounter(options.counterFile);
  const lock = await lockOf(options);
  for (let count = 1; !isStopped(); count += 1) {
    const isToBeAbandoned = options.kind === 'service' && isAbandoned(options.worker, count);
    const held = await lock.acquire({ ttlSeconds: isToBeAbandoned ? abandonedTtlSeconds : ttlSeconds });
    const abandon = isToBeAbandoned ? held.abandon : undefined;
    const workMs = abandon === undefined ? 1 + random.below(workMsMax) : leftMs(held) - abandonedMarginMs;
    const fromUs = nowUs();
    // Skip the cycle if the lease had almost expired when the lock was granted.
    if (workMs > 0) {
      const read = counter.read();
      await delay(workMs);
      if (leftMs(held) > 0) {
        counter.write(read + 1);
        const cycle: Cycle = {
          worker: options.worker,
          fromUs,
          toUs: nowUs(),
          read,
          token: held.token,
          isOverdue: leftMs(held) <= 0,
        };
        process.send?.({ kind: 'criticalSection', cycle } satisfies FromWorker);
      }
    }
    if (abandon === undefined) await held.release();
    else abandon();
    await delay(random.below(restMsMax));
  }
  lock.close();
}

function leftMs({ endsAtMs }: Held): number {
  return endsAtMs - performance.now();
}

let isStopped = false;
process.on('message', () => {
  isStopped = true;
});
// Exit if the parent dies.
process.on('disconnect', () => process.exit());
const options: WorkerOptions = JSON.parse(process.argv[2] ?? '');
await run(options, () => isStopped);
process.disconnect?.();
