/**
 * Benchmarks online backup and restore of one member: throughput, extra memory, and the effect on put latency.
 * Throughput counts value bytes, because the backup files of etcd and Quorate differ in size. Both programs use the
 * same disk, in alternating rounds. Backups are written to tmpfs, which stands in for another machine: on the member's
 * disk the benchmark would mostly measure that disk.
 */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { setPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { PutRequest } from '../../../proto/gen/etcd/kv.ts';
import { percentile, spreadOf } from '../../integration/e2e/figures.ts';
import { Cluster, ClusterMember, until } from '../../harness/cluster.ts';
import { planMembers, type Program, quorateMain } from '../../harness/etcd.ts';
import { mayRaisePriority, MEASURING_PRIORITY } from '../../harness/priority.ts';
import { RawClient } from '../../harness/raw-client.ts';
import { fill } from '../../harness/fill.ts';
import { memoryOf } from './memory.ts';
import { aligned } from './report.ts';

const VALUE_BYTES = 10_000;
/** A fixed rate gives both programs the same load, whatever their speed. */
const PUTS_A_SECOND = 1_000;
const PUTS_AT_A_TIME = 16;
/** Duration of the baseline put measurement: about as long as a backup takes. */
const PUTS_ALONE_MS = 7_000;
const START_MS_MAX = 300_000;
const TMPFS = '/dev/shm';
const MB = 1_000_000;

export interface BackupOptions {
  readonly programs: readonly Program[];
  readonly rounds: number;
  /** Number of keys, each with a value of 10,000 bytes. */
  readonly keys: number;
  readonly nodeArgs: readonly string[];
}

/** The results of one round. */
interface Figures {
  readonly 'backup, MB/s': number;
  readonly 'extra memory, MB': number;
  readonly 'restore and start, MB/s': number;
}

const ROWS = [
  'backup, MB/s',
  'extra memory, MB',
  'restore and start, MB/s',
] as const satisfies readonly (keyof Figures)[];

/** Put latencies in ms, pooled over all rounds: the few slow puts of a single round mostly reflect the disk. */
interface Puts {
  readonly alone: number[];
  readonly meanwhile: number[];
}

export async function runBackups({ programs, rounds, keys, nodeArgs }: BackupOptions): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-backups-'));
  const backupFolder = await mkdtemp(join(TMPFS, 'quorate-backups-'));
  const clusters: Cluster[] = [];
  try {
    for (const program of programs) {
      const cluster = await Cluster.start({ program, size: 1, nodeArgs });
      clusters.push(cluster);
      await fill((await cluster.untilSettled()).leader.spec.endpoint, keys, VALUE_BYTES);
    }
    const figures = clusters.map((): Figures[] => []);
    const puts = clusters.map((): Puts => ({ alone: [], meanwhile: [] }));
    for (let round = 0; round < rounds; round += 1) {
      const order = [...clusters.keys()];
      for (const place of round % 2 === 0 ? order : order.reverse()) {
        const [cluster, own] = [clusters[place], puts[place]];
        if (cluster === undefined || own === undefined) continue;
        const places = { file: join(backupFolder, 'backup.db'), folder: join(folder, `${place}-${round}`) };
        figures[place]?.push(await measure(cluster, { puts: own, keys, ...places }));
      }
    }
    const header = ['one member', ...programs.flatMap((program) => [program, '(min-max)']), 'quorate/etcd'];
    return aligned([header, ...ROWS.map((row) => rowOf(row, figures)), ...putRows(puts)]);
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.end()));
    for (const each of [folder, backupFolder]) await rm(each, { recursive: true, force: true });
  }
}

interface Round {
  readonly puts: Puts;
  readonly keys: number;
  /** Path of the backup file. */
  readonly file: string;
  /** Directory for the restored member. */
  readonly folder: string;
}

async function measure({ program, members }: Cluster, { puts, keys, file, folder }: Round): Promise<Figures> {
  const [member] = members;
  if (member === undefined) throw new Error('a cluster without members');
  await mkdir(folder);
  const dataMb = (keys * VALUE_BYTES) / MB;
  // Flush the previous round's writes, so that they do not affect this round.
  await run('sync');
  const { endpoint } = member.spec;
  puts.alone.push(...(await putsWhile(endpoint, () => new Promise((done) => setTimeout(done, PUTS_ALONE_MS)))));
  const { pid } = member.process;
  const memory = memoryOf(pid);
  const beganAt = performance.now();
  const save = ['etcdctl', '--endpoints', endpoint, 'snapshot', 'save', file];
  puts.meanwhile.push(...(await putsWhile(endpoint, () => run('nice', '-n', String(-MEASURING_PRIORITY), ...save))));
  const savedMs = performance.now() - beganAt;
  const memoryMb = (memory.peak() - memory.now) / MB;
  const restoredMs = await restoreMs(program, file, folder);
  for (const each of [folder, file]) await rm(each, { recursive: true });
  return {
    'backup, MB/s': dataMb / (savedMs / 1_000),
    'extra memory, MB': memoryMb,
    'restore and start, MB/s': dataMb / (restoredMs / 1_000),
  };
}

/** Sends puts at a fixed rate while `work` runs. Returns their latencies in ms, from the scheduled send time. */
async function putsWhile(endpoint: string, work: () => Promise<unknown>): Promise<readonly number[]> {
  const client = new RawClient(endpoint);
  const times: number[] = [];
  let isOver = false;
  const putting = Array.from({ length: PUTS_AT_A_TIME }, async (_, place) => {
    const message = PutRequest.encode(
      PutRequest.fromPartial({ key: Buffer.from(`put/${place}`), value: Buffer.alloc(256) }),
    ).finish();
    const everyMs = (PUTS_AT_A_TIME / PUTS_A_SECOND) * 1_000;
    let dueAt = performance.now() + (place / PUTS_A_SECOND) * 1_000;
    for (; !isOver; dueAt += everyMs) {
      await new Promise((due) => setTimeout(due, dueAt - performance.now()));
      const answer = await client.call('/etcdserverpb.KV/Put', message);
      if (!answer.ok) throw new Error(`${endpoint}: ${answer.text}`);
      times.push(performance.now() - dueAt);
    }
  });
  const mayGoFirst = mayRaisePriority();
  if (mayGoFirst) setPriority(MEASURING_PRIORITY);
  await work().finally(() => {
    isOver = true;
  });
  await Promise.all(putting);
  if (mayGoFirst) setPriority(0);
  client.close();
  return times;
}

/** Returns the time in ms to restore the backup and start a member, until that member reports a leader. */
async function restoreMs(program: Program, file: string, folder: string): Promise<number> {
  const [spec] = await planMembers(1, folder);
  if (spec === undefined) throw new Error('no member was planned');
  const places = { 'data-dir': spec.dataDir, name: spec.name, 'initial-cluster': spec.initialCluster };
  const flags = Object.entries({ ...places, 'initial-advertise-peer-urls': spec.peerUrl }).map(
    (flag) => `--${flag.join('=')}`,
  );
  const beganAt = performance.now();
  if (program === 'etcd') await run('etcdctl', 'snapshot', 'restore', file, ...flags);
  else await run(process.execPath, quorateMain, 'restore', file, ...flags);
  const member = new ClusterMember(spec, { program });
  try {
    await member.start();
    await until(`${program} to serve`, START_MS_MAX, async () => ((await member.status())?.leader ?? 0n) || undefined);
    return performance.now() - beganAt;
  } finally {
    await member.destroy();
  }
}

async function run(command: string, ...args: readonly string[]): Promise<void> {
  await promisify(execFile)(command, args, { env: { ...process.env, ETCDCTL_API: '3' }, maxBuffer: 64 * MB });
}

function putRows(puts: readonly Puts[]): readonly string[][] {
  const p99 = puts.map(({ alone, meanwhile }) => [percentile(alone, 0.99), percentile(meanwhile, 0.99)] as const);
  const row = (name: string, values: readonly number[]): string[] => [
    name,
    ...values.flatMap((value) => [shown(value), '']),
  ];
  return [
    row(
      'put p99 before backup, ms',
      p99.map(([alone]) => alone),
    ),
    row(
      'put p99 during backup, ms',
      p99.map(([, meanwhile]) => meanwhile),
    ),
    row(
      'put p99, during/before',
      p99.map(([alone, meanwhile]) => meanwhile / alone),
    ),
  ];
}

function shown(value: number): string {
  return value.toFixed(value < 10 ? 2 : 0);
}

function rowOf(row: keyof Figures, figures: readonly (readonly Figures[])[]): string[] {
  const spreads = figures.map((rounds) => spreadOf(rounds.map((each) => each[row])));
  const cells = spreads.flatMap(({ median, min, max }) => [shown(median), `${shown(min)}-${shown(max)}`]);
  const [first, second] = spreads;
  return [row, ...cells, first === undefined || second === undefined ? '' : (second.median / first.median).toFixed(2)];
}
