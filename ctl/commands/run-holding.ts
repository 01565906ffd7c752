/** Runs a command while holding a lock or leading an election, and stops the command if the lock or term is lost. */
import { hostname } from 'node:os';
import { basename } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import {
  type AcquireOptions,
  type CallOptions,
  type Client,
  type Grant,
  type Lease,
  type LeaseGrantOptions,
  whenHeld,
} from '../../client/index.ts';
import type { Exit } from '../core/exit.ts';
import { toFailure } from '../core/failure.ts';
import { exitCodeOf, runExitCodes, signalCode } from '../supervisor/exit-code.ts';
import { checkPlatform, SupervisedRun } from '../supervisor/supervised-run.ts';
import { onForwardedSignal } from '../supervisor/hangup.ts';
import type { Call } from './command.ts';
import { warnOfFullName, warnOfOtherKinds } from './name-warnings.ts';

const TTL_MS = 15_000;
const TTL_MS_MIN = 2_000;
const RETRY_MS = 500;
const RELEASE_MS = 2_000;
/** Timeout of the one `tryAcquire` call that is made when `--wait` has run out, or with `--no-wait`. */
const TRY_ACQUIRE_MS = 5_000;
/** Delay before the "waiting for the lock" notice is printed. */
const NOTICE_DELAY_MS = 1_000;

/** A held mutex, or the term of an election. */
export interface Holding {
  readonly grant: Pick<Grant, 'token' | 'state' | 'remainingMs' | 'signal' | 'assertHeld'>;
  release(options: CallOptions): Promise<unknown>;
}

export type HoldOptions = AcquireOptions & { readonly signal: AbortSignal };

/** The differences between `locks run` and `elections run`. */
interface Acquirer {
  readonly kind: 'mutex' | 'election';
  readonly noun: 'lock' | 'election';
  acquire(client: Client, options: HoldOptions): Promise<Holding>;
  /** Resolves with undefined if another client is the holder. */
  tryAcquire(client: Client, options: HoldOptions): Promise<Holding | undefined>;
}

interface Held extends Holding {
  readonly lease: Lease;
}

export async function runHolding(call: Call, acquirer: Acquirer): Promise<Exit | number> {
  const { kind, noun } = acquirer;
  const { args, rest, opts, output, host } = call;
  const [name = ''] = args;
  const [command = '', ...commandArgs] = rest;
  const ttlMs = opts.duration('ttl', TTL_MS_MIN) ?? TTL_MS;
  const outageGraceMs = opts.duration('outage-grace') ?? 0;
  const isSkipped = opts.oneOf('if-held', ['fail', 'skip']) === 'skip';
  const giveUp = new AbortController();
  let running: SupervisedRun | undefined;
  let stoppedBy: NodeJS.Signals | undefined;
  const forget = onForwardedSignal(
    call,
    (signal) => {
      if (signal === 'SIGTERM' || signal === 'SIGINT') stoppedBy = signal;
      if (running === undefined) giveUp.abort(signal);
      else running.signal(signal);
    },
    opts.oneOf('on-hup', ['forward', 'ignore']),
  );
  // Ctrl-Z is refused, because a suspended process cannot renew its lease and the command would be killed.
  const stay = host.onSignal(['SIGTSTP'], () => output.note('quoratectl: cannot be suspended while holding a lock'));
  try {
    checkPlatform(`${noun}s run`);
    warnOfFullName(call, kind);
    const notice = setTimeout(
      () => output.note(`quoratectl: waiting for the ${noun} ${JSON.stringify(name)}`),
      NOTICE_DELAY_MS,
    );
    const terms = { ttl: ttlMs, outageGrace: Math.ceil(outageGraceMs) };
    const held = await acquired(call, acquirer, terms, giveUp.signal).finally(() => clearTimeout(notice));
    if (held === undefined) {
      output.note(`quoratectl: another client holds ${JSON.stringify(name)}`);
      return isSkipped ? 'done' : runExitCodes.notAcquired;
    }
    // A signal such as SIGINT may have arrived just as the lock was acquired.
    giveUp.signal.throwIfAborted();
    const environment = { QUORATE_LOCK: name, QUORATE_TOKEN: `${held.grant.token}`, QUORATE_LEASE: held.lease.id };
    running = new SupervisedRun(held.grant, {
      command,
      args: commandArgs,
      environment,
      ttlMs: held.lease.ttlMs,
      outageGraceMs,
    });
    let end = await running.end();
    if (outageGraceMs > 0 && end.kind === 'ended' && end.code === 0) {
      running = undefined;
      if (stoppedBy !== undefined) giveUp.abort(stoppedBy);
      if (held.lease.state === 'atRisk') output.note('quoratectl: waiting for the cluster to confirm the lock');
      await whenHeld(held.grant, { signal: giveUp.signal }).catch(() => giveUp.signal.throwIfAborted());
      if (held.grant.state === 'lost') end = { kind: 'lost' };
    }
    // If the release fails, the lock becomes free when its lease expires.
    await held.release({ timeout: RELEASE_MS }).catch(() => undefined);
    return exitCodeOf(end, command, output);
  } catch (error) {
    if (giveUp.signal.aborted) return signalCode(giveUp.signal.reason as NodeJS.Signals);
    const failure = toFailure(error);
    if (failure.exit === 'usage') throw error;
    output.note(`quoratectl: ${failure.message}`);
    return runExitCodes.ownFailure;
  } finally {
    forget();
    stay();
  }
}

/** Acquires the lock. Returns undefined if another client still holds it when the wait time ends. */
async function acquired(
  call: Call,
  acquirer: Acquirer,
  terms: LeaseGrantOptions,
  signal: AbortSignal,
): Promise<Held | undefined> {
  const { opts, rest } = call;
  const waitMs = opts.has('no-wait') ? 0 : (opts.duration('wait') ?? Infinity);
  const giveUpAt = performance.now() + waitMs;
  const client = await (await call.cluster()).clientWithRetry(signal, giveUpAt);
  // The check must not delay the command, or use up its `--wait`.
  void warnOfOtherKinds(call, client.admin, acquirer.kind);
  const lockDelay = opts.duration('lock-delay') ?? 0;
  const metadata = `${hostname()} ${process.pid}: ${basename(rest[0] ?? '')}`;
  for (;;) {
    const left = giveUpAt - performance.now();
    // The last attempt uses `tryAcquire`, to distinguish a held lock from an unreachable cluster.
    const isLast = left <= 0;
    let lease: Lease | undefined;
    try {
      lease = await client.lease.grant({ ...terms, signal });
      const options = { lease, lockDelay, metadata, signal };
      const holding = isLast
        ? await acquirer.tryAcquire(client, { ...options, timeout: TRY_ACQUIRE_MS })
        : await acquirer.acquire(client, { ...options, timeout: left });
      return holding && { ...holding, lease };
    } catch (error) {
      // The failed request may still hold or await the lock under this lease, which would block a retry.
      lease?.revoke().catch(() => undefined);
      // Retry transient errors. Each attempt gets a new lease, because an outage may have expired the previous one.
      if (isLast || !RETRYABLE_CODES.includes(toFailure(error).code)) throw error;
    }
    if (performance.now() < giveUpAt) await delay(RETRY_MS, undefined, { signal });
  }
}

/** Error codes after which acquiring the lock is retried. */
const RETRYABLE_CODES: readonly string[] = [
  'LEASE_LOST',
  'LEASE_AT_RISK',
  'GRANT_LOST',
  'UNAVAILABLE',
  'DEADLINE_EXCEEDED',
  'NO_LEADER',
  'SESSION_EXPIRED',
  'OUTCOME_UNKNOWN',
  'TIMEOUT',
  'STOPPED',
];
