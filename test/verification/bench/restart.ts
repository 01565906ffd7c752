/**
 * Benchmarks restarts: the time until a member with many keys serves a linearizable read, and until a cluster whose
 * members were all killed accepts a write. Both programs use the same disk, in alternating rounds.
 */
import { join } from 'node:path';
import { PutRequest, RangeRequest } from '../../../proto/gen/etcd/kv.ts';
import { spreadOf } from '../../integration/e2e/figures.ts';
import { Cluster, until } from '../../harness/cluster.ts';
import type { Program } from '../../harness/etcd.ts';
import { RawClient } from '../../harness/raw-client.ts';
import { fill, keyOf } from '../../harness/fill.ts';
import { aligned } from './report.ts';

/** The bundled command, as the package installs it. */
const COMMAND = join(import.meta.dirname, '../../../dist/server/quorate.cjs');
const VALUE_BYTES = 100;
const CALL_MS = 1_000;
const START_MS_MAX = 120_000;
const CLUSTER_KEYS = 100_000;

type Ending = 'SIGTERM' | 'SIGKILL';

export interface RestartOptions {
  readonly programs: readonly Program[];
  readonly rounds: number;
  /** The store sizes at which the single member is measured. */
  readonly keyCounts: readonly number[];
  readonly nodeArgs: readonly string[];
}

export async function runRestarts({ programs, rounds, keyCounts, nodeArgs }: RestartOptions): Promise<string> {
  const rows: string[][] = [];
  for (const keys of keyCounts) {
    const clusters = await startFilledClusters(programs, 1, keys, nodeArgs);
    for (const ending of ['SIGTERM', 'SIGKILL'] as const) {
      rows.push(rowOf(`first read, ${keys} keys, ${ending}`, await measureRestarts(clusters, rounds, ending, READ)));
    }
    await Promise.all(clusters.map((cluster) => cluster.end()));
  }
  const clusters = await startFilledClusters(programs, 3, CLUSTER_KEYS, nodeArgs);
  rows.push(rowOf(`three members, first write, SIGKILL`, await measureRestarts(clusters, rounds, 'SIGKILL', WRITE)));
  await Promise.all(clusters.map((cluster) => cluster.end()));
  const header = ['restart', ...programs.flatMap((program) => [`${program} ms`, '(min-max)']), 'quorate/etcd'];
  return aligned([header, ...rows]);
}

async function startFilledClusters(
  programs: readonly Program[],
  size: number,
  keys: number,
  nodeArgs: readonly string[],
): Promise<readonly Cluster[]> {
  const clusters: Cluster[] = [];
  for (const program of programs) {
    const cluster = await Cluster.start({ program, size, nodeArgs, main: COMMAND });
    await fill((await cluster.untilSettled()).leader.spec.endpoint, keys, VALUE_BYTES);
    await cluster.untilSettled();
    clusters.push(cluster);
  }
  return clusters;
}

interface FirstCall {
  readonly method: string;
  readonly message: Uint8Array;
}

const READ: FirstCall = {
  method: '/etcdserverpb.KV/Range',
  message: RangeRequest.encode(RangeRequest.fromPartial({ key: keyOf(7) })).finish(),
};
const WRITE: FirstCall = {
  method: '/etcdserverpb.KV/Put',
  message: PutRequest.encode(PutRequest.fromPartial({ key: Buffer.from('after') })).finish(),
};

/** Returns each cluster's restart times in ms, one per round. The order of the clusters is reversed every round. */
async function measureRestarts(
  clusters: readonly Cluster[],
  rounds: number,
  ending: Ending,
  call: FirstCall,
): Promise<readonly (readonly number[])[]> {
  const times = clusters.map((): number[] => []);
  for (let round = 0; round < rounds; round += 1) {
    const order = [...clusters.keys()];
    for (const place of round % 2 === 0 ? order : order.reverse()) {
      const cluster = clusters[place];
      if (cluster !== undefined) times[place]?.push(await restartMs(cluster, ending, call));
    }
  }
  return times;
}

async function restartMs({ members, program }: Cluster, ending: Ending, call: FirstCall): Promise<number> {
  for (const member of members) member.process.signal(ending);
  await Promise.all(members.map((member) => member.exited()));
  const startedAt = performance.now();
  await Promise.all(members.map((member) => member.start()));
  const clients = members.map(({ spec }) => new RawClient(spec.endpoint));
  const first = clients.map((client) =>
    until(`${program} to answer`, START_MS_MAX, async () =>
      (await client.call(call.method, call.message, CALL_MS)).ok ? performance.now() - startedAt : undefined,
    ),
  );
  const ms = await Promise.race(first);
  await Promise.all(first);
  for (const client of clients) client.close();
  return ms;
}

function rowOf(name: string, times: readonly (readonly number[])[]): string[] {
  const spreads = times.map(spreadOf);
  const cells = spreads.flatMap(({ median, min, max }) => [median.toFixed(0), `${min.toFixed(0)}-${max.toFixed(0)}`]);
  const [first, second] = spreads;
  const ratio = first === undefined || second === undefined ? '' : (second.median / first.median).toFixed(2);
  return [name, ...cells, ratio];
}
