/**
 * Handles a request for a lock that its own process may hold: it is rejected, or it waits in call order. The async
 * context only suggests a self-deadlock, because a task queue or connection pool passes it on to unrelated code.
 */
import type { AdminRpc } from '../../admin/rpc.ts';
import { QuorateError } from '../../core/quorate-error.ts';
import { warnOnce } from '../../lib/logger.ts';
import type { GrantDeps, GrantSpec } from './acquire.ts';
import type { ExpiringLocks } from './expiring/expiring-locks.ts';
import type { RequestOrder } from './request-order.ts';
import { enclosingGrants } from './run-under.ts';

export interface LockDeps extends GrantDeps {
  readonly order: RequestOrder;
  /** @internal */
  readonly expiringLocks: ExpiringLocks;
  /** @internal */
  readonly admin: { readonly rpc: AdminRpc };
  /** See `ConnectOptions.waitForOwnLocks`. */
  readonly waitForOwnLocks?: boolean | undefined;
}

/** How long a request waits inside a callback that holds its lock before the client logs a warning. */
const SELF_DEADLOCK_MS = 3_000;
/** The end of a GRANT_OWNED message. */
export const WAIT_HINT = 'To wait for the lock instead, connect with { waitForOwnLocks: true }, or use client.locks';

/** Returns the strings that identify locks inside the client. A prefix of a name yields a prefix of its string. */
export function keysOf(names: readonly Buffer[]): readonly string[] {
  return names.map((name) => name.toString('hex'));
}

/** Throws GRANT_OWNED if an enclosing `run` call holds one of the locks, because waiting for it would deadlock. */
export function assertNotHeld(deps: GrantDeps, { names, target }: GrantSpec): void {
  if (enclosingGrants(deps, keysOf(names)).every(({ state }) => state === 'released')) return;
  const hint = target === 'mutex' ? `. ${WAIT_HINT}` : '';
  throw new QuorateError('GRANT_OWNED', {
    detail: `the code inside run() already holds this lock: use the grant that run() passes to it${hint}`,
  });
}

/** Calls `acquire` with a spec whose request follows the client's earlier requests for the same lock. */
export function inCallOrder<Result>(
  { order }: LockDeps,
  spec: GrantSpec,
  acquire: (spec: GrantSpec) => Promise<Result>,
): Promise<Result> {
  return order.run(keysOf(spec.names).join(), (turn) => acquire({ ...spec, turn }));
}

/** Returns `acquiring`. Logs one warning per call site if it waits for long while an enclosing callback holds the lock. */
export function warnOfSelfDeadlock<Result>(
  deps: GrantDeps,
  { names }: GrantSpec,
  acquiring: Promise<Result>,
): Promise<Result> {
  const enclosing = enclosingGrants(deps, keysOf(names));
  if (enclosing.length === 0) return acquiring;
  const site = new Error('call site');
  const timer = deps.clock.setTimer(() => {
    if (enclosing.every(({ state }) => state === 'released' || state === 'lost')) return;
    const stack = String(site.stack).replace(/^.*/, '');
    const message =
      `possible self-deadlock: a request for the lock ${JSON.stringify(names.join(', '))} has waited for ` +
      `${SELF_DEADLOCK_MS} ms inside a callback that holds it. Locks are not reentrant. The request was made${stack}`;
    warnOnce(deps.logger, stack, message);
  }, SELF_DEADLOCK_MS);
  const cancel = (): void => timer.cancel();
  acquiring.then(cancel, cancel);
  return acquiring;
}
