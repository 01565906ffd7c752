/** Workers of one work set on virtual time, which record every start of an item. */
import { z } from 'zod';
import {
  put,
  reportProgress,
  type WorkItem,
  workSet,
  type WorkSetOptions,
  type WorkSetRunOptions,
} from '../../../../client/index.js';
import { aborted, never, startCluster } from '../../fixture.js';

/** `hang` obeys the item's signal, and `block` ignores it. */
export type Fault = 'throw' | 'hang' | 'block';
export const FAULTS: readonly Fault[] = ['throw', 'hang', 'block'];
export const PROGRESS_TIMEOUT = 20_000;
const STEP_MS = 8_000;
const quiet = { debug() {}, info() {}, warn() {}, error() {} };

interface Start {
  readonly key: string;
  readonly worker: string;
  readonly at: number;
  readonly item: WorkItem<number>;
}

export async function startFleet(count: number, options: Partial<WorkSetOptions<number>> = {}, seed = 1) {
  const cluster = await startCluster({ seed });
  const settings = { prefix: 'tenants/', value: z.number(), ...options };
  const admin = await cluster.connect('admin', { namespace: 'app/' });
  const starts: Start[] = [];
  /** The worker of each item whose callback has completed a step, and has not ended or met a fault since. */
  const working = new Map<string, Start>();
  const world = { faultOf: (_key: string, _worker: string): Fault | false => false, overlaps: 0, added: 0 };
  const killed = new Set<string>();

  const join = async (worker: string, runOptions: WorkSetRunOptions = {}) => {
    const client = await cluster.connect(worker, { namespace: 'app/', logger: quiet });
    const { sleep } = cluster.processOf(client);
    const body = async (item: WorkItem<number>): Promise<void> => {
      const { key, signal } = item;
      const start = { key, worker, at: cluster.now, item };
      const forget = (): void => void (working.get(key) === start && working.delete(key));
      starts.push(start);
      if (working.has(key)) world.overlaps += 1;
      signal.addEventListener('abort', forget);
      while (!signal.aborted) {
        const fault = world.faultOf(key, worker);
        if (fault !== false) forget();
        if (fault === 'throw') throw new Error(`${key} is broken`);
        if (fault !== false) return fault === 'hang' ? aborted(signal) : never();
        working.set(key, start);
        reportProgress(item);
        await sleep(STEP_MS, signal).catch(() => undefined);
      }
    };
    const stopping = new AbortController();
    const all = { progressTimeout: PROGRESS_TIMEOUT, signal: stopping.signal, ...runOptions };
    const running = workSet(client, 'connectors', settings).run(body, all);
    const kill = (): void => {
      cluster.kill(client);
      killed.add(worker);
      for (const [key, start] of working) if (start.worker === worker) working.delete(key);
    };
    return { client, running, kill, stop: () => (stopping.abort(), cluster.advanceUntil(running)) };
  };
  const add = async (more: number): Promise<void> => {
    const puts = Array.from({ length: more }, () => put(`tenants/t${(world.added += 1)}`, '1'));
    while (puts.length > 0) {
      const batch = puts.splice(0, 100);
      await admin
        .txn()
        .then(...batch)
        .commit();
    }
  };
  /** Returns the starts during `ms` after `action`. */
  const startsIn = async (ms: number, action?: () => unknown): Promise<readonly Start[]> => {
    const before = starts.length;
    await action?.();
    await cluster.advance(ms);
    return starts.slice(before);
  };
  const keysOf = (worker: string): string[] =>
    [...working.values()].flatMap((one) => (one.worker === worker ? one.key : []));
  /** Returns the numbers of working items of the workers that have any, ascending. */
  const shares = (): number[] =>
    [...new Set([...working.values()].map(({ worker }) => worker))]
      .map((worker) => keysOf(worker).length)
      .sort((a, b) => a - b);

  const workers = { a: await join('a'), b: await join('b'), c: await join('c') };
  await cluster.advance(500);
  await add(count);
  await cluster.advance(1_000);
  const set = workSet(admin, 'connectors', settings);
  return { cluster, admin, set, workers, world, working, join, add, startsIn, keysOf, shares };
}
