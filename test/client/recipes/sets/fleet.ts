/** Workers of one work set or partition set on virtual time, which record every start of an item. */
import { z } from 'zod';
import {
  type Assignment,
  type connect,
  put,
  reportProgress,
  workSet,
  type WorkSetOptions,
} from '../../../../client/index.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { aborted, never, startCluster } from '../../fixture.ts';
import { connectSettings } from '../../fixture-internals.ts';

/** `hang` obeys the item's signal, and `block` ignores it. */
export type Fault = 'throw' | 'hang' | 'block';
export const FAULTS: readonly Fault[] = ['throw', 'hang', 'block'];
export const PROGRESS_TIMEOUT = 20_000;

export interface FleetOptions extends Partial<WorkSetOptions<number>> {
  /** Runs partitions instead. Partition 0 has the key `t1`. */
  readonly isPartitions?: boolean;
  /** The number of workers, which are named `a`, `b`, and so on. Default: 3. */
  readonly workerCount?: number;
  readonly progressTimeout?: number;
  /** Returns how long an item keeps reporting progress until it notices a fault. Default: 0. */
  readonly noticeMsOf?: (index: number) => number;
}

interface JoinOptions extends Pick<FleetOptions, 'value'> {
  /** The `connect` of another release. */
  readonly open?: typeof connect;
}

interface Start {
  readonly key: string;
  readonly worker: string;
  readonly at: number;
}

export async function startFleet(count: number, options: FleetOptions = {}, seed = 1) {
  const { isPartitions, workerCount = 3, progressTimeout = PROGRESS_TIMEOUT, noticeMsOf, ...setOptions } = options;
  const cluster = await startCluster({ seed });
  const settings = { prefix: 'tenants/', value: z.number(), ...setOptions };
  const admin = await cluster.connect('admin', { namespace: 'app/' });
  const starts: Start[] = [];
  /** The worker of each item whose callback has completed a step, and has not ended or met a fault since. */
  const working = new Map<string, Start>();
  const world = { faultOf: (_key: string, _worker: string): Fault | false => false, overlaps: 0, added: 0 };

  const join = async (worker: string, { open, value = settings.value }: JoinOptions = {}) => {
    const clientOptions = { namespace: 'app/', logger: silentLogger };
    const connectWith = async (other: typeof connect) => {
      const { endpoints, ...rest } = await connectSettings(cluster, worker);
      return cluster.advanceUntil(other(endpoints, { ...rest, ...clientOptions }));
    };
    const client = await (open === undefined ? cluster.connect(worker, clientOptions) : connectWith(open));
    const { sleep } = cluster.processOf(open === undefined ? client : admin);
    const body = async (item: Assignment, key: string): Promise<void> => {
      const { signal } = item;
      const start = { key, worker, at: cluster.now };
      const forget = (): void => {
        if (working.get(key) === start) working.delete(key);
      };
      let noticeAt: number | undefined;
      starts.push(start);
      if (working.has(key)) world.overlaps += 1;
      signal.addEventListener('abort', forget);
      while (!signal.aborted) {
        const fault = world.faultOf(key, worker);
        noticeAt = fault === false ? undefined : (noticeAt ?? cluster.now + (noticeMsOf?.(Number(key.slice(1))) ?? 0));
        if (fault === false) working.set(key, start);
        else forget();
        const leftMs = (noticeAt ?? Infinity) - cluster.now;
        if (leftMs <= 0 && fault === 'throw') {
          signal.removeEventListener('abort', forget);
          throw new Error(`${key} is broken`);
        }
        if (leftMs <= 0) return fault === 'hang' ? aborted(signal) : never();
        reportProgress(item);
        await sleep(Math.min(0.4 * progressTimeout, leftMs), signal).catch(() => undefined);
      }
    };
    const stopping = new AbortController();
    const runOptions = { progressTimeout, signal: stopping.signal };
    const { rebalanceDelay = 0 } = settings;
    const running = isPartitions
      ? client
          .partitions('connectors', { count, rebalanceDelay })
          .run((partition) => body(partition, `t${partition.index + 1}`), runOptions)
      : workSet(client, 'connectors', { ...settings, value }).run((item) => body(item, item.key), runOptions);
    const kill = (): void => {
      cluster.kill(client);
      for (const [key, start] of working) if (start.worker === worker) working.delete(key);
    };
    return { client, running, kill, stopping, stop: () => (stopping.abort(), cluster.advanceUntil(running)) };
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

  type Joined = Awaited<ReturnType<typeof join>>;
  const workers = {} as Record<'a' | 'b' | 'c', Joined>;
  for (const name of 'abcdefghij'.slice(0, workerCount)) workers[name as 'a'] = await join(name);
  await cluster.advance(500);
  if (!isPartitions) await add(count);
  await cluster.advance(1_000);
  const set = workSet(admin, 'connectors', settings);
  return { cluster, admin, set, workers, world, working, starts, join, add, startsIn, keysOf, shares };
}
