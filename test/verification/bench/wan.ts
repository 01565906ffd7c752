/**
 * Benchmarks large transfers over a simulated inter-region link: a proxy adds 40 ms to each round trip and does not
 * limit bandwidth. Any extra transfer time is spent waiting for round trips and HTTP/2 flow control.
 */
import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { type Client, connect } from 'quorate';
import { spreadOf } from '../../integration/e2e/figures.ts';
import { Cluster, type ClusterMember, until } from '../../harness/cluster.ts';
import { DelayedLinks } from '../../harness/delayed-links.ts';
import { aligned } from './report.ts';

export const ROUND_TRIP_MS = 40;
const MEBIBYTE = 1024 * 1024;
const VALUES = 8;
/** Peers drop the connection to a paused member after 4 s. After this delay, no new entries are in flight to it. */
const LOST_MS = 6_000;
const CATCH_UP_MS = 60_000;
const SNAPSHOT_COUNT = 64;
const FLAGS = [
  // The log retains the entries of all large values, but not the many small entries that force a snapshot.
  ...['--snapshot-count', String(SNAPSHOT_COUNT), '--snapshot-catchup-entries', String(4 * VALUES)],
  // Long Raft timeouts prevent spurious elections on a busy machine.
  ...['--heartbeat-interval', '500', '--election-timeout', '5000'],
];

interface Transfer {
  readonly name: string;
  /** Runs the transfer with `delayMs` of added latency, and returns its duration in ms. */
  run(delayMs: number): Promise<number>;
}

export async function runWan(rounds: number): Promise<string> {
  const links = new DelayedLinks();
  const forPeers = (endpoint: string): Promise<string> => links.open(endpoint);
  const cluster = await Cluster.start({ program: 'quorate', extraArgs: FLAGS, detours: { forPeers } });
  const { leader, followers } = await cluster.untilSettled();
  const [laggard] = followers;
  if (laggard === undefined) throw new Error('a cluster of three has followers');
  const near = await connect(leader.spec.endpoint, { timeout: CATCH_UP_MS });
  const far = await connect(await links.open(leader.spec.endpoint), { timeout: CATCH_UP_MS });
  const ofClient = (name: string, work: () => Promise<unknown>): Transfer => ({
    name,
    run(delayMs) {
      links.delay(cluster.members.length, delayMs);
      return timed(work);
    },
  });
  const ofFollower = (name: string, miss: () => Promise<unknown>, snapshots: number): Transfer => ({
    name,
    async run(delayMs) {
      const before = await snapshotsOf(laggard);
      laggard.pause();
      await delay(LOST_MS);
      await miss();
      links.delay(cluster.members.indexOf(laggard), delayMs);
      const tookMs = await timed(() => resumeAndCatchUp(laggard, near.stats().seenRevision));
      const count = (await snapshotsOf(laggard)) - before;
      if (count !== snapshots) throw new Error(`invalid result: ${count} snapshots instead of ${snapshots}`);
      return tookMs;
    },
  });
  try {
    // Warm up V8 before measuring.
    await writeValues(far);
    await readValues(far);
    return await tableOf(rounds, [
      ofClient('a client writes', () => writeValues(far)),
      ofClient('a client reads', () => readValues(far)),
      ofFollower('a follower catches up by entries', () => writeValues(near), 0),
      ofFollower('a follower catches up by snapshot', () => outgrowLog(near), 1),
    ]);
  } finally {
    await Promise.all([near.close(), far.close()]);
    await cluster.end();
    await links.end();
  }
}

async function tableOf(rounds: number, transfers: readonly Transfer[]): Promise<string> {
  const rows = [];
  for (const transfer of transfers) {
    const [near, far]: [number[], number[]] = [[], []];
    for (let round = 0; round < rounds; round += 1) {
      near.push(await transfer.run(0));
      far.push(await transfer.run(ROUND_TRIP_MS));
    }
    const [nearMs, farMs] = [spreadOf(near).median, spreadOf(far).median];
    rows.push([transfer.name, nearMs.toFixed(0), farMs.toFixed(0), (farMs / nearMs).toFixed(2)]);
  }
  return aligned([[`${VALUES} MiB`, 'ms without delay', `ms with ${ROUND_TRIP_MS} ms`, 'ratio'], ...rows]);
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const from = performance.now();
  await work();
  return performance.now() - from;
}

const keys = Array.from({ length: VALUES }, (_, place) => `wan/${place}`);

/** Writes random values, which are incompressible. */
function writeValues(client: Client): Promise<unknown> {
  return Promise.all(keys.map((key) => client.kv.put(key, randomBytes(MEBIBYTE))));
}

function readValues(client: Client): Promise<unknown> {
  return Promise.all(keys.map((key) => client.kv.get(key)));
}

/**
 * Writes enough entries to force a snapshot, sequentially because concurrent puts share a log entry. Then compacts, so
 * that the snapshot holds one version of each value.
 */
async function outgrowLog(client: Client): Promise<void> {
  for (let count = 0; count < 4 * SNAPSHOT_COUNT; count += 1) await client.kv.put('small', String(count));
  const { revision } = await client.kv.put('small', 'last');
  await client.kv.compact(revision);
}

/** Resumes a paused member, and resolves once it has applied `revision`. */
function resumeAndCatchUp(member: ClusterMember, revision: number): Promise<true> {
  member.resume();
  return until('the follower to catch up', CATCH_UP_MS, async () =>
    ((await member.status())?.revision ?? 0) >= revision ? true : undefined,
  );
}

/** Returns the number of snapshots that the member has installed, according to its log file. */
async function snapshotsOf({ spec }: ClusterMember): Promise<number> {
  return (await readFile(spec.logFile, 'utf8')).split('snapshot installed').length - 1;
}
