/** The actions of a grant client. */
import type { AcquireRequest } from '../../../../server/state/model/grant-entry.ts';
import { DURATIONS_MS } from '../plan/draw-expiring-locks.ts';
import { between, chance, pick } from './draw.ts';
import type { GrantActionName } from './grant-mix.ts';
import type { GrantContext, Want } from './grant-context.ts';

type GrantAction = (context: GrantContext) => Promise<unknown>;

const SHARED = 'w';
const PERMITS = 's';
/** This key prefix sorts before those of the other workloads, some of which delete open-ended ranges. */
const DATA = 'a';
const MARK = 'b';
const USES_MAX = 3;
const WAITS_MAX = 8;
/** All clients use these owner IDs for expiring locks. One of them is also that of a client's renewed locks. */
const ownersOf = ({ client }: GrantContext): readonly string[] => ['x0', 'x0', 'x1', `o${client}`];
const LEFT_TO_EXPIRE_PERCENT = 60;
const WITHDRAWN_PERCENT = 30;

export function lockNames(count: number): readonly string[] {
  return Array.from({ length: count }, (_, place) => `e${place}`);
}

const exclusive = (...names: readonly string[]): Want => ({ names, mode: 'exclusive', weight: 1, capacity: 0 });

function anyLock({ random, mix }: GrantContext): string {
  return pick(random, lockNames(mix.locks));
}

const lock: GrantAction = (context) => take(context, exclusive(anyLock(context)), true);

const tryLock: GrantAction = (context) => take(context, exclusive(anyLock(context)), false);

const share: GrantAction = (context) => {
  const isShared = chance(context.random, 70);
  return take(
    context,
    isShared ? { names: [SHARED], mode: 'shared', weight: 1, capacity: 0 } : exclusive(SHARED),
    true,
  );
};

const permits: GrantAction = (context) => {
  const { random, mix } = context;
  const want = {
    names: [PERMITS],
    mode: 'shared',
    weight: between(random, 1, mix.permits),
    capacity: mix.permits,
  } as const;
  return take(context, want, chance(random, 80));
};

const several: GrantAction = (context) => {
  const names = [...lockNames(context.mix.locks), SHARED].filter(() => chance(context.random, 60));
  return take(context, exclusive(...(names.length === 0 ? [SHARED] : names)), chance(context.random, 70));
};

const expiringLock: GrantAction = (context) => {
  const { random, mix } = context;
  const names = chance(random, 25) ? lockNames(mix.locks) : [anyLock(context)];
  return take(context, { ...exclusive(...names), durationMs: pick(random, DURATIONS_MS) }, chance(random, 60));
};

const extend: GrantAction = (context) =>
  context.send({ kind: 'extend', ...anyOwned(context), durationMs: pick(context.random, DURATIONS_MS) });

const releaseOwned: GrantAction = (context) => context.send({ kind: 'releaseOwned', ...anyOwned(context) });

function anyOwned(context: GrantContext): { readonly name: string; readonly owner: string } {
  return { name: anyLock(context), owner: pick(context.random, ownersOf(context)) };
}

/** Gives a request for an expiring lock its owner. A try-lock usually has no lease. */
function asExpiring(context: GrantContext, request: AcquireRequest, mayWait: boolean): AcquireRequest {
  const { random } = context;
  const lease = mayWait || chance(random, 20) ? request.lease : 0n;
  return { ...request, lease, owner: pick(random, ownersOf(context)) };
}

const force: GrantAction = async (context) => {
  const known = context.board.any(context.random);
  if (known !== undefined) await context.send({ kind: 'force', ...known });
};

const describe: GrantAction = (context) => context.send({ kind: 'describe' });

export const grantActions: Readonly<Record<GrantActionName, GrantAction>> = {
  lock,
  tryLock,
  share,
  permits,
  several,
  expiringLock,
  extend,
  releaseOwned,
  force,
  describe,
};

/** Runs one attempt from acquire to release, including waiting, writes under the token, and giving up. */
async function take(context: GrantContext, want: Want, mayWait: boolean): Promise<void> {
  const { random, mix, board } = context;
  const built = await context.buildRequest(want);
  if (built === undefined) return;
  const isExpiring = want.durationMs !== undefined;
  const request = isExpiring ? asExpiring(context, built, mayWait) : built;
  const { attempt, names } = request;
  const isBlocking = chance(random, mix.blockingPercent);
  const acquired = await context.sendWithRetries({ kind: 'acquire', request, mayWait, isBlocking });
  if (acquired?.kind !== 'acquire') {
    // The attempt may have been queued despite the failure, so release it.
    await context.sendWithRetries({ kind: 'release', attempt, to: '' });
    return;
  }
  if (acquired.place === 0) return;
  const token = acquired.token > 0 ? acquired.token : await wait(context, attempt, names, acquired.change);
  if (token === 0) return;
  if (isExpiring && chance(random, WITHDRAWN_PERCENT)) return withdraw(context, request);
  for (const name of names) board.held(name, token);
  for (let uses = random.below(USES_MAX + 1); uses > 0; uses -= 1) await use(context, attempt, names, token);
  await context.hold();
  if (chance(random, isExpiring ? LEFT_TO_EXPIRE_PERCENT : mix.forgetPercent)) return;
  const to = chance(random, 25) ? board.next(random, names) : '';
  const released = await context.sendWithRetries({ kind: 'release', attempt, to });
  // The chosen successor may no longer be waiting, so retry without a handoff.
  if (released === undefined && to !== '') await context.sendWithRetries({ kind: 'release', attempt, to: '' });
}

/** Withdraws a granted request as if its call had timed out. Usually, another process of its owner has extended the lock. */
async function withdraw(context: GrantContext, { attempt, names, owner }: AcquireRequest): Promise<void> {
  const { random } = context;
  if (chance(random, 70))
    await context.send({ kind: 'extend', name: pick(random, names), owner, durationMs: pick(random, DURATIONS_MS) });
  await context.sendWithRetries({ kind: 'release', attempt, to: '', unlessExtended: true });
}

/** Waits for a queued attempt and returns its token. If it gives up, it releases the attempt and returns 0. */
async function wait(context: GrantContext, attempt: string, names: readonly string[], since: number): Promise<number> {
  const { random, mix, board } = context;
  const [name = ''] = names;
  board.waits(names, attempt);
  let change = since;
  let token = 0;
  for (let waits = 0; waits < WAITS_MAX && !context.hasEnded && token === 0; waits += 1) {
    if (chance(random, mix.abandonPercent)) break;
    const response = await context.send({ kind: 'granted', attempt, name, change });
    if (response?.outcome.kind === 'failed' && response.outcome.code === 'GRANT_NOT_FOUND') break;
    if (response?.outcome.kind !== 'ok' || response.outcome.answer.kind !== 'granted') continue;
    token = response.outcome.answer.token;
    change = Math.max(change, response.outcome.answer.change);
  }
  board.waitsNoLonger(names, attempt);
  if (token === 0) await context.sendWithRetries({ kind: 'release', attempt, to: '' });
  return token;
}

/** Makes a guarded write, a fenced write or a proclaim call, sometimes with a stale token. */
async function use(context: GrantContext, attempt: string, names: readonly string[], token: number): Promise<void> {
  const { random, board, values } = context;
  const [name = ''] = names;
  const under = chance(random, 25) ? board.older(random, name, token) : token;
  const value = values.token(context.client);
  switch (random.below(3)) {
    case 0:
      await context.send({ kind: 'guarded', name, token: under, key: `${DATA}${name}`, value });
      return;
    case 1:
      await context.send({ kind: 'fenced', mark: `${MARK}${name}`, token: under, key: `${DATA}${name}`, value });
      return;
    default:
      await context.send({ kind: 'proclaim', attempt, token: under, value });
  }
}
