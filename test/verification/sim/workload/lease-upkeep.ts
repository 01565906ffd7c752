/** Grants leases and renews each by a random pattern, until the lease is lost or its client abandons it. */
import type { LeaseOperation } from '../../checkers/lease-operation.ts';
import { between, chance, pick } from './draw.ts';
import type { HeldLease } from './held-leases.ts';
import type { Upkeep } from './lease-mix.ts';
import type { LeaseContext } from './lease-context.ts';

const RETRY_PAUSE_MS = 100;
/** For each pattern, the range of the renewal interval as a percentage of the TTL. */
const RHYTHMS: Readonly<Record<Exclude<Upkeep, 'none'>, readonly [number, number]>> = {
  steady: [28, 38],
  edge: [80, 104],
  irregular: [2, 110],
  anew: [90, 104],
};
const ROUNDS_MAX = 12;
const FOR_EVER_PERCENT = 30;

/** Grants a lease and starts its renewal task. Returns undefined if the grant did not succeed. */
export async function grantLease(context: LeaseContext, id: string): Promise<HeldLease | undefined> {
  const { leases, mix, random } = context;
  const sentMs = context.now();
  const granted = await context.sendLease({ kind: 'grant', id, ttl: pick(random, mix.ttls) });
  if (granted?.outcome.kind !== 'ok' || granted.outcome.answer.kind !== 'grant') return undefined;
  const { answer } = granted.outcome;
  const lease: HeldLease = { id: answer.id, ttlMs: 1000 * answer.ttl, sentMs };
  leases.add(lease);
  context.begin(keep(context, lease, pick(random, mix.upkeeps)));
  return lease;
}

async function keep(context: LeaseContext, lease: HeldLease, upkeep: Upkeep): Promise<void> {
  const { leases, random } = context;
  if (upkeep === 'none') {
    await context.pause(lease.ttlMs);
    leases.lose(lease);
    return;
  }
  const rounds = chance(random, FOR_EVER_PERCENT) ? Infinity : 1 + random.below(ROUNDS_MAX);
  for (let round = 0; round < rounds && leases.has(lease) && !context.hasEnded; round += 1) {
    const [from, to] = RHYTHMS[upkeep];
    const dueMs = lease.sentMs + (between(random, from, to) * lease.ttlMs) / 100;
    await context.pause(Math.max(0, dueMs - context.now()));
    if (upkeep === 'anew') {
      await grantAnew(context, lease);
      return;
    }
    await renew(context, lease);
  }
  leases.lose(lease);
}

async function renew(context: LeaseContext, lease: HeldLease): Promise<void> {
  const { leases, random } = context;
  const sentMs = context.now();
  const renewed = await context.sendLease({ kind: 'keepAlive', id: lease.id });
  const ttl = ttlOf(renewed);
  if (ttl === 0) leases.lose(lease);
  else if (ttl === undefined) await context.pause(random.below(RETRY_PAUSE_MS));
  else lease.sentMs = sentMs;
}

/** Revokes the lease and grants the same ID again. The two requests usually race. */
async function grantAnew(context: LeaseContext, lease: HeldLease): Promise<void> {
  const { leases, random } = context;
  leases.lose(lease);
  const revoked = context.sendLease({ kind: 'revoke', id: lease.id });
  if (chance(random, 30)) await revoked;
  else await context.pause(random.below(5));
  await grantLease(context, lease.id);
  await revoked;
}

/** Returns the TTL in a keepalive response, or undefined if the call did not succeed. */
function ttlOf(renewed: LeaseOperation | undefined): number | undefined {
  return renewed?.outcome.kind === 'ok' && renewed.outcome.answer.kind === 'keepAlive'
    ? renewed.outcome.answer.ttl
    : undefined;
}
