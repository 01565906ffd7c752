/** The actions of an SDK grant worker on expiring locks. They use the same mutexes as the renewed locks. */
import { extendLock, releaseLock } from '../../../../client/expiring-lock-calls.ts';
import { DURATIONS_MS } from '../plan/draw-expiring-locks.ts';
import { SHARED_OWNER } from '../world/workload-deps.ts';
import { chance, pick } from './draw.ts';
import { sdkLockNames } from './sdk-grant-actions.ts';
import type { SdkGrantWorker } from './sdk-grant-worker.ts';

/** A cluster refuses the feature until its leader knows the release of every member. */
const TOO_EARLY = 'UNSUPPORTED';
const CALL_MS = [300, 5000] as const;

export async function useExpiringLock(worker: SdkGrantWorker): Promise<void> {
  if (chance(worker.random, 50)) await lock(worker);
  else changeAny(worker);
}

/** Returns either the owner ID that all processes use, or the one of this process. */
function anyOwner({ random, instance }: SdkGrantWorker): string {
  return chance(random, 50) ? SHARED_OWNER : instance.process.name;
}

function lock(worker: SdkGrantWorker): Promise<void> {
  const { random, instance } = worker;
  const all = sdkLockNames(instance.args.mix.locks);
  const names = chance(random, 25) ? all : [pick(random, all)];
  const mutex = instance.client.multiLock(names);
  const waits = chance(random, 60);
  const expiry = { duration: pick(random, DURATIONS_MS), owner: anyOwner(worker) };
  // These calls can overlap the acquire request and each other.
  for (let count = pick(random, [0, 0, 1, 3]); count > 0; count -= 1) {
    const delayMs = random.below(pick(random, [5, 50, expiry.duration]));
    void instance.pause(delayMs).then(() => worker.isOver || change(worker, pick(random, names), expiry.owner));
  }
  return worker.take({
    what: `${waits ? 'locks' : 'tries to lock'} as ${expiry.owner} with a duration of ${expiry.duration} ms`,
    names: names.map((name) => `mutex/${name}`),
    room: { mode: 'exclusive', weight: 1, capacity: 0 },
    acquire: ({ ttl: _ttl, lease: _lease, ...options }) =>
      waits ? mutex.acquire({ ...options, ...expiry }) : mutex.tryAcquire({ ...options, ...expiry }),
    alsoExpected: ['GRANT_OWNED', TOO_EARLY],
    isLeftToExpire: chance(random, 60),
  });
}

function changeAny(worker: SdkGrantWorker): void {
  change(worker, pick(worker.random, sdkLockNames(worker.instance.args.mix.locks)), anyOwner(worker));
}

/** Starts an extension or a release by owner, and does not wait for it. */
function change({ random, instance, who }: SdkGrantWorker, name: string, owner: string): void {
  const { deps, tally } = instance.args;
  const options = { owner, timeout: pick(random, CALL_MS) };
  const duration = chance(random, 75) ? pick(random, DURATIONS_MS) : undefined;
  const what = duration === undefined ? 'releases' : 'extensions';
  deps.trace(`${who} ${duration === undefined ? 'releases' : `sets ${duration} ms for`} ${name} as ${owner}`);
  const calling =
    duration === undefined
      ? releaseLock(instance.client, name, options)
      : extendLock(instance.client, name, { ...options, duration });
  calling.then(
    (wasHeld) => tally.add(`sdk ${what} by owner, ${wasHeld ? 'held' : 'not held'}`),
    (error: unknown) => instance.rejected(`${who} ${what} by owner`, error, TOO_EARLY),
  );
}
