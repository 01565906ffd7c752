/** The actions of an SDK grant worker. */
import type { Mutex } from '../../../../client/recipes/locks/mutex.ts';
import { between, chance, pick } from './draw.ts';
import type { SdkGrantWorker, Wanted } from './sdk-grant-worker.ts';
import type { SdkGrantActionName } from './sdk-grant-mix.ts';

type SdkGrantAction = (worker: SdkGrantWorker) => Promise<unknown>;

const ALONE = { mode: 'exclusive', weight: 1, capacity: 0 } as const;
const TOGETHER = { mode: 'shared', weight: 1, capacity: 0 } as const;
const FORCE_MS = 3000;
/** `force` picks among this many of the newest grants, because older ones are rarely still held. */
const NEWEST = 4;

export const ELECTION = 'e';
const SHARED = 'w';
const PERMITS = 's';

/** Returns the mutex names as passed to the SDK, without the `mutex/` prefix. */
export function sdkLockNames(count: number): readonly string[] {
  return Array.from({ length: count }, (_, place) => `m${place}`);
}

const anyLock = ({ random, instance }: SdkGrantWorker): string => pick(random, sdkLockNames(instance.args.mix.locks));

const lock: SdkGrantAction = (worker) => {
  const name = anyLock(worker);
  const mutex = worker.mutex(name);
  return worker.take({
    what: 'locks',
    names: [`mutex/${name}`],
    room: ALONE,
    acquire: (options) => mutex.acquire(options),
  });
};

const tryLock: SdkGrantAction = (worker) => {
  const name = anyLock(worker);
  const mutex = worker.mutex(name);
  const acquire: Wanted['acquire'] = (options) => mutex.tryAcquire(options);
  return worker.take({ what: 'tries to lock', names: [`mutex/${name}`], room: ALONE, acquire });
};

/** Thrown by the callback of `mutex.run`, which must rethrow it. */
class WorkFailed extends Error {
  override readonly name = 'WorkFailed';
}

const run: SdkGrantAction = async (worker) => {
  const { instance, random, who } = worker;
  const { deps, tally, findings } = instance.args;
  const name = anyLock(worker);
  const mutex = worker.mutex(name);
  const fails = chance(random, 20);
  const options = { ...worker.options(), ...worker.reading([`mutex/${name}`]) };
  let runs = 0;
  try {
    const result = await mutex.run(async (grant) => {
      runs += 1;
      const holding = instance.hold(who, [`mutex/${name}`], grant, true);
      if (chance(random, 10)) await fromInside(worker, mutex);
      await worker.work(holding, grant);
      holding.isBusy = false;
      if (fails) throw new WorkFailed();
      return name;
    }, options);
    if (fails || runs !== 1 || result !== name) {
      findings.add(
        'sdk-run',
        `${who}: resolved with ${result} after ${runs} runs, the body ${fails ? 'failed' : 'did not fail'}`,
      );
    }
    tally.add('sdk runs');
  } catch (error) {
    if (error instanceof WorkFailed) {
      if (!fails) findings.add('sdk-run', `${who}: failed, and the body did not`);
    } else {
      if (fails && runs > 0) findings.add('sdk-run', `${who}: the body's own error is hidden by ${String(error)}`);
      instance.rejected(`${who} run`, error);
    }
  }
  deps.trace(`${who} has run under ${name}`);
};

/** Checks that acquiring a mutex inside its own `run` fails instead of deadlocking. */
async function fromInside({ instance, who }: SdkGrantWorker, mutex: Mutex): Promise<void> {
  try {
    await mutex.acquire();
    instance.args.findings.add('sdk-run', `${who}: the lock was granted again from inside its own run`);
  } catch (error) {
    instance.rejected(`${who} acquire from inside`, error, 'GRANT_OWNED');
  }
}

const share: SdkGrantAction = (worker) => {
  const rwLock = worker.instance.client.rwLock(SHARED);
  const reads = chance(worker.random, 70);
  return worker.take({
    what: reads ? 'reads' : 'writes',
    names: [`rwLock/${SHARED}`],
    room: reads ? TOGETHER : ALONE,
    acquire: (options) => (reads ? rwLock.read(options) : rwLock.write(options)),
  });
};

const permits: SdkGrantAction = (worker) => {
  const { random, instance } = worker;
  const { permits: capacity } = instance.args.mix;
  const semaphore = instance.client.semaphore(PERMITS, { permits: capacity });
  const weight = between(random, 1, capacity);
  const waits = chance(random, 70);
  return worker.take({
    what: `${waits ? 'takes' : 'tries to take'} ${weight} of`,
    names: [`semaphore/${PERMITS}`],
    room: { mode: 'shared', weight, capacity },
    acquire: (options) =>
      waits ? semaphore.acquire({ ...options, weight }) : semaphore.tryAcquire({ ...options, weight }),
  });
};

const several: SdkGrantAction = (worker) => {
  const { random, instance } = worker;
  const names = sdkLockNames(instance.args.mix.locks).filter((_, place) => place === 0 || chance(random, 60));
  const mutex = instance.client.multiLock(names);
  const waits = chance(random, 70);
  return worker.take({
    what: `${waits ? 'locks' : 'tries to lock'} together`,
    names: names.map((name) => `mutex/${name}`),
    room: ALONE,
    acquire: (options) => (waits ? mutex.acquire(options) : mutex.tryAcquire(options)),
  });
};

/** Force-releases a recent grant through a random member, as an operator would, without waiting for the response. */
const force: SdkGrantAction = async ({ instance, random }) => {
  const { deps, known } = instance.args;
  const targets = deps.targets();
  if (known.length === 0 || targets.length === 0) return;
  const { name, token } = pick(random, known.slice(-NEWEST));
  deps.trace(`an operator takes away token ${token} of ${name}`);
  const deadline = deps.clock.now() + FORCE_MS;
  pick(random, targets)
    .grants.force({ kind: 'grantForce', name, token }, { deadline })
    .catch(() => undefined);
};

export const sdkGrantActions: Readonly<Record<SdkGrantActionName, SdkGrantAction>> = {
  lock,
  tryLock,
  run,
  share,
  permits,
  several,
  force,
};

/** Returns an exclusive request for every lock and the semaphore, for the final liveness check. */
export function everything(worker: SdkGrantWorker): readonly Wanted[] {
  const { client, args } = worker.instance;
  const { locks, permits: capacity } = args.mix;
  const mutexes = sdkLockNames(locks).map((name) => client.mutex(name));
  const room = { mode: 'shared', weight: capacity, capacity } as const;
  return [
    ...mutexes.map((mutex, place): Wanted => {
      return { what: 'locks', names: [`mutex/m${place}`], room: ALONE, acquire: (options) => mutex.acquire(options) };
    }),
    {
      what: 'writes',
      names: [`rwLock/${SHARED}`],
      room: ALONE,
      acquire: (options) => client.rwLock(SHARED).write(options),
    },
    {
      what: 'takes all of',
      names: [`semaphore/${PERMITS}`],
      room,
      acquire: (options) => client.semaphore(PERMITS, { permits: capacity }).acquire({ ...options, weight: capacity }),
    },
  ];
}
