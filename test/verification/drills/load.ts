/** The client workload that runs during a drill, and the checks on its history. */
import { join } from 'node:path';
import { seededRandom } from '../../../server/lib/random.ts';
import { until } from '../../harness/cluster.ts';
import { History, isAcknowledged } from '../../integration/e2e/history.ts';
import { violationsOf } from '../../integration/e2e/history-checks.ts';
import { checkCycles } from '../checkers/mutual-exclusion.ts';
import { readTimeline } from '../../integration/e2e/timeline.ts';
import { Writers } from '../../integration/e2e/writers.ts';
import { LockUsers } from './lock-users.ts';
import { clusterAt } from './membership.ts';
import type { Pod } from './pods/pod.ts';
import { longestSilence } from './silence.ts';

const WRITERS = 3;
/** Endpoints by pod name. Two lock clients use them; the third connects through the client Service. */
const PODS = 'quorate-0.quorate-headless:2379,quorate-1.quorate-headless:2379,quorate-2.quorate-headless:2379';
const LOCK_USERS = ['quorate:2379', PODS, PODS];
const SETTLE_MS = 60_000;
const WRITE_MS = 60_000;
const SHOWN_MAX = 8;

export interface LoadReport {
  /** Longest time without a successful write. */
  readonly outageMs: number;
  readonly writes: number;
  readonly lockCycles: number;
  /** Error messages of the failed @quorate/client calls. */
  readonly failures: readonly string[];
  readonly longestCallMs: number;
  /** Descriptions of the violated safety properties. */
  readonly violations: readonly string[];
}

export class Load {
  readonly #history: History;
  readonly #writers: Writers;
  readonly #lockUsers: LockUsers;
  readonly #firstRevision: number;
  readonly #startMs = performance.now();

  private constructor(history: History, writers: Writers, lockUsers: LockUsers, firstRevision: number) {
    this.#firstRevision = firstRevision;
    this.#history = history;
    this.#writers = writers;
    this.#lockUsers = lockUsers;
  }

  /** Starts the workload on an empty cluster. `ready` is a live list of the ready pods. */
  static async start(ready: readonly Pod[], folder: string, seed: number): Promise<Load> {
    const run = { type: 'run', program: 'quorate', seed, startedAt: new Date().toISOString() } as const;
    const history = new History(run, join(folder, 'history.jsonl'));
    const random = seededRandom(seed);
    const firstRevision = await newestRevision(ready);
    const lockUsers = await LockUsers.start({ endpoints: LOCK_USERS, firstClient: WRITERS, history, random });
    const writers = new Writers({ count: WRITERS, members: ready, history, random, firstRevision });
    return new Load(history, writers, lockUsers, firstRevision);
  }

  /** Resolves when a write that starts after this call is acknowledged. */
  async untilWritten(timeoutMs = WRITE_MS): Promise<void> {
    await this.#history.untilAcknowledged(performance.now(), timeoutMs);
  }

  /** Stops the workload without checking its history. */
  async abandon(): Promise<void> {
    await Promise.all([this.#writers.stop(), this.#lockUsers.abandon()]);
    await this.#history.close();
  }

  /** Stops the workload and checks its history against the data of every pod in `pods`. */
  async stop(pods: readonly Pod[]): Promise<LoadReport> {
    const { operations, appends } = this.#history;
    const [isLockFree] = await Promise.all([this.#lockUsers.stop(), this.#writers.stop()]);
    const endMs = performance.now();
    await this.#history.close();
    const members = await timelinesOf(pods);
    const written = operations.filter(isAcknowledged);
    const { cycles, register, failures, longestCallMs } = this.#lockUsers;
    const { lost, overlaps, tokens } = checkCycles(cycles, register);
    return {
      outageMs: longestSilence(
        written.map((operation) => operation.endMs),
        this.#startMs,
        endMs,
      ),
      writes: written.length,
      lockCycles: cycles.length,
      failures,
      longestCallMs,
      violations: [
        ...violationsOf({ operations, appends, members, firstRevision: this.#firstRevision }).slice(0, SHOWN_MAX),
        ...(isLockFree ? [] : ['lock: a client is still waiting although the lock has no holder']),
        ...(lost === 0 ? [] : [`lock: ${lost} protected updates were lost`]),
        ...overlaps.slice(0, SHOWN_MAX).map((overlap) => `lock: two holders: ${overlap}`),
        ...tokens.slice(0, SHOWN_MAX).map((pair) => `lock: fencing tokens do not increase: ${pair}`),
        ...(await clusterMismatches(pods)),
      ],
    };
  }
}

async function newestRevision(pods: readonly Pod[]): Promise<number> {
  return Math.max(...(await Promise.all(pods.map(async ({ client }) => (await client.status()).revision))));
}

async function timelinesOf(pods: readonly Pod[]) {
  const revision = await newestRevision(pods);
  return Object.fromEntries(
    await Promise.all(
      pods.map(async ({ name, client }) => {
        await until(`revision ${revision} at ${name}`, SETTLE_MS, async () => {
          const status = await client.status().catch(() => undefined);
          return status !== undefined && status.revision >= revision ? true : undefined;
        });
        return [name, await readTimeline(client, revision)] as const;
      }),
    ),
  );
}

/** Returns one violation for each pod whose cluster ID or member list differs from the first pod's. */
async function clusterMismatches(pods: readonly Pod[]): Promise<readonly string[]> {
  const [first, ...others] = await Promise.all(pods.map(clusterAt));
  return others
    .filter(({ text }) => text !== first?.text)
    .map(({ name, text }) => `members: ${name} is in ${text}, ${first?.name} in ${first?.text}`);
}
