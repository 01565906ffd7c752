/**
 * A child process that holds leases with the built client. It blocks its own event loop on request, and its parent
 * suspends and partitions it. It only records when each lease appeared valid; checker.ts checks the records.
 */
import { channel } from 'node:diagnostics_channel';
import { setTimeout as delay } from 'node:timers/promises';
import { inspect } from 'node:util';
import { connect, type Lease } from '../../../../client/index.ts';
import { monotonicMs } from '../../../harness/monotonic.ts';
import { LeasePolicies, type PolicyName, policyNames } from './lease-policies.ts';
import type { CheckMode, FromHolder, HolderConfig, LeaseReport, RoundReport, ToHolder } from './messages.ts';

/** The delay between grants, so that a fault hits each lease at a different point of its renewal cycle. */
const GRANT_PAUSE_MS = 60;
const TURN_MS = 10;
const CHECK_MS = 2;
/** How many times to check the leases right after a block, before any timer can run. */
const AT_ONCE = 50;

const cell = new Int32Array(new SharedArrayBuffer(4));
/** Blocks the event loop without using CPU. */
const block = (ms: number): void => void Atomics.wait(cell, 0, 0, ms);

class HeldLease {
  readonly policies: LeasePolicies;
  readonly #requestedAt: number;
  readonly #passes = Object.fromEntries(policyNames.map((name) => [name, [] as number[]])) as Record<
    PolicyName,
    number[]
  >;
  #signalledAt: number | undefined;

  constructor(lease: Lease, requestedAt: number) {
    this.policies = new LeasePolicies(lease);
    this.#requestedAt = requestedAt;
    lease.signal.addEventListener('abort', () => {
      this.#signalledAt = monotonicMs();
    });
  }

  /** Checks the lease with every policy. The client's goes last, because its check can abort the lease's signal. */
  check(): void {
    for (const name of policyNames.toReversed()) {
      const began = monotonicMs();
      if (this.policies.isValid(name, began)) this.#passes[name].push(began);
    }
  }

  report(): LeaseReport {
    const { id, ttlMs } = this.policies.lease;
    const passes = Object.fromEntries(policyNames.map((name) => [name, Float64Array.from(this.#passes[name])]));
    return {
      id,
      ttlMs,
      requestedAt: this.#requestedAt,
      passes: passes as LeaseReport['passes'],
      signalledAt: this.#signalledAt,
    };
  }
}

const order = JSON.parse(process.argv[2] ?? '') as HolderConfig;
const report = (message: FromHolder): void => void process.send?.(message);
/** Logs to stderr, which the parent only shows if this process fails. */
const log = (message: string, ...more: readonly unknown[]): void => {
  console.error(Math.round(monotonicMs()), message, inspect(more));
};
const logger = { debug: log, info: log, warn: log, error: log };
/** The timeouts are generous because the test is about leases, and the machine may be busy. */
const client = await connect(order.endpoints, {
  leaseRenewer: order.renewer,
  connectTimeout: 60_000,
  timeout: 120_000,
  logger,
});

let held: HeldLease[] = [];
let checkMode: CheckMode = 'always';
let turns: number[] = [];
setInterval(() => {
  turns.push(monotonicMs());
  if (checkMode !== 'afterwards') checkAll();
}, TURN_MS).unref();

channel('quorate:lease').subscribe((event) => {
  const { kind, lease } = event as { readonly kind: string; readonly lease: string };
  if (kind === 'leaseRenewed') held.find(({ policies }) => policies.lease.id === lease)?.policies.renewed();
});

function checkAll(): void {
  for (const lease of held) lease.check();
}

async function grant(count: number, ttl: number): Promise<void> {
  turns = [];
  held = [];
  for (let left = count; left > 0; left -= 1) {
    const requestedAt = monotonicMs();
    const lease = await client.lease.grant({ ttl });
    held.push(new HeldLease(lease, requestedAt));
    await client.kv.put(`held/${lease.id}`, '', { lease });
    await delay(GRANT_PAUSE_MS);
  }
}

async function round(blockMs: number, roundMs: number): Promise<RoundReport> {
  const end = monotonicMs() + roundMs;
  if (blockMs > 0) {
    const unblockedAt = monotonicMs() + blockMs;
    while (monotonicMs() < unblockedAt) {
      if (checkMode === 'always') {
        block(CHECK_MS);
        checkAll();
      } else block(unblockedAt - monotonicMs());
    }
    if (checkMode !== 'afterwards') for (let left = AT_ONCE; left > 0; left -= 1) checkAll();
  }
  while (monotonicMs() < end) await delay(TURN_MS);
  checkAll();
  return { leases: held.map((lease) => lease.report()), turns: Float64Array.from(turns) };
}

process.on('message', (message: ToHolder) => {
  void (async () => {
    switch (message.kind) {
      case 'grant':
        checkMode = message.checkMode;
        await grant(message.leases, message.ttlMs);
        return report({ kind: 'granted' });
      case 'go':
        return report({ kind: 'told', received: await round(message.blockMs, message.roundMs) });
      case 'release':
        await Promise.all(held.map(({ policies }) => policies.lease.revoke()));
        held = [];
        return report({ kind: 'released' });
      case 'end':
        await client.close();
        process.disconnect?.();
    }
  })();
});
report({ kind: 'ready' });
