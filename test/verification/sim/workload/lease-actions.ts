/** The actions of a lease client. */
import type { Put } from '../../checkers/operation.ts';
import { chance } from './draw.ts';
import { grantLease } from './lease-upkeep.ts';
import type { LeaseActionName } from './lease-mix.ts';
import type { LeaseContext } from './lease-context.ts';

type LeaseAction = (context: LeaseContext) => Promise<unknown>;

const grant: LeaseAction = async (context) => {
  const { leases, mix, random } = context;
  if (leases.size >= mix.leasesMax) return;
  const id = chance(random, mix.chosenPercent) ? String(1 + random.below(mix.chosenIds)) : '0';
  const lease = await grantLease(context, id);
  if (lease !== undefined && chance(random, 60)) await attachKeys(context, lease.id);
};

const attach: LeaseAction = (context) => attachKeys(context, context.leases.any(context.random));

/** Moves a key to another lease, or detaches it with a put or a delete. */
const move: LeaseAction = async (context) => {
  const { leases, random } = context;
  const key = leases.anyKey(random);
  if (key === undefined) return;
  if (chance(random, 30)) await context.send({ kind: 'deleteRange', key });
  else await context.send(put(context, key, chance(random, 70) ? leases.any(random) : undefined));
};

const renew: LeaseAction = (context) =>
  context.sendLease({ kind: 'keepAlive', id: context.leases.any(context.random) });

const timeToLive: LeaseAction = (context) => {
  const { leases, random } = context;
  return context.sendLease({ kind: 'timeToLive', id: leases.any(random), keys: chance(random, 50) });
};

const list: LeaseAction = (context) => context.sendLease({ kind: 'leases' });

const revoke: LeaseAction = async (context) => {
  const { leases, random } = context;
  const id = leases.any(random);
  const revoked = await context.sendLease({ kind: 'revoke', id });
  if (revoked?.outcome.kind === 'ok') leases.loseId(id);
};

export const leaseActions: Readonly<Record<LeaseActionName, LeaseAction>> = {
  grant,
  attach,
  move,
  renew,
  timeToLive,
  leases: list,
  revoke,
};

/** Attaches some keys to the lease, in one transaction or in separate puts. A few go to another lease. */
async function attachKeys(context: LeaseContext, id: string): Promise<void> {
  const { leases, mix, random } = context;
  const keys = new Set<string>();
  for (let count = 1 + random.below(mix.keysMax); count > 0; count -= 1) keys.add(anyKey(context));
  const leaseOf = (): string => (chance(random, 10) ? leases.any(random) : id);
  for (const key of keys) leases.attached(key);
  if (chance(random, 50)) {
    const success = [...keys].map((key) => put(context, key, leaseOf()));
    await context.send({ kind: 'txn', compares: [], success, failure: [] });
    return;
  }
  for (const key of keys) await context.send(put(context, key, leaseOf()));
}

/** Picks a key, but rarely a register, because more clients per register slow down the linearizability search. */
function anyKey({ board, client, random }: LeaseContext): string {
  return chance(random, 75) ? board.keys.other(random) : board.keys.register(client, random);
}

function put({ board, client, random }: LeaseContext, key: string, lease: string | undefined): Put {
  const value = board.values.fresh(client, random);
  return { kind: 'put', key, value, ...(lease === undefined ? {} : { lease }) };
}
