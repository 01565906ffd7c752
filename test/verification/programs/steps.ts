/** The calls that a callback makes while it works, and the recipes that it nests. */
import type { Grant } from '../../../client/index.ts';
import { checkOwnership } from './checks.ts';
import type { Behavior } from './plan.ts';
import { type Call, resourceOf, type Work, type World } from './world.ts';

export async function takeStep(world: World, call: Call, step: NonNullable<Behavior['step']>): Promise<unknown> {
  const { client, process } = call.app;
  const owner = call.owner as Grant;
  const name = resourceOf(call);
  switch (step) {
    case 'assertHeld':
      return owner.assertHeld();
    case 'whenHeld':
      await world.product.whenHeld(owner);
      return checkOwnership(world, call);
    case 'get':
      return client.kv.get(name);
    case 'leader':
      return client.election('observed').leader();
    case 'require':
      return client.txn().require(owner).then(world.product.put(name, '')).commit();
    case 'transact':
      return client.transact(async (tx) => {
        tx.require(owner);
        await tx.get(name);
        tx.put(name, '');
      });
    case 'fenced':
      return world.product.fenced(fakePool(world.fences), { name, grant: owner }, () => process.sleep(20));
  }
}

export function runNested<Result>(
  call: Call,
  nest: Behavior['nest'],
  work: (inner?: Work['signals']) => Promise<Result>,
): Promise<Result> {
  const { client, process } = call.app;
  const name = `${call.service.name}-inner-${call.service.calls.indexOf(call)}`;
  switch (nest) {
    case undefined:
      return work();
    case 'request':
      return client.locks.request(name, work);
    case 'steal':
      return runWithSteal(call, work);
    case 'once':
      return client.once(name, work);
    case 'acquire':
      return client
        .mutex(name)
        .acquire()
        .then((grant) => withCleanup(work(grant), () => grant.release()));
    case 'cleanup':
      return withCleanup(work(), () => process.sleep(2_000));
  }
}

async function runWithSteal<Result>(call: Call, work: (inner: Work['signals']) => Promise<Result>): Promise<Result> {
  let lock: Work['signals'] | undefined;
  try {
    return await call.app.client.locks.request(`${call.service.name}-newest`, { steal: true }, (grant) =>
      work((lock = grant)),
    );
  } catch (error) {
    call.isSuperseded = lock?.signal.aborted === true;
    throw error;
  }
}

export async function withCleanup<Result>(work: Promise<Result>, cleanup: () => Promise<unknown>): Promise<Result> {
  try {
    return await work;
  } finally {
    await cleanup();
  }
}

/** Returns a PostgreSQL pool that implements only the claim of a fence. */
function fakePool(fences: Map<string, number>) {
  const query = async (sql: string, values: readonly unknown[] = []) => {
    const [name, token] = [String(values[0]), Number(values[1])];
    if (!sql.includes('INSERT INTO fences') || token < (fences.get(name) ?? 0)) return { command: '', rows: [] };
    fences.set(name, token);
    return { command: 'INSERT', rows: [{ token }] };
  };
  return { connect: async () => ({ query, on() {}, removeListener() {}, release(_destroy?: unknown) {} }) };
}
