/**
 * Benchmarks watches on three members of Quorate and of etcd, in alternating rounds: one writer, and 1,000 watchers of
 * its key on 50 streams. Both programs get the same writer and watch client, which share the machine with the members.
 * The maximum rate of the watch client alone is printed first.
 */
import { readFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { PutRequest, PutResponse } from '../../../proto/gen/etcd/kv.ts';
import { percentile, spreadOf } from '../../integration/e2e/figures.ts';
import { Cluster } from '../../harness/cluster.ts';
import type { Program } from '../../harness/etcd.ts';
import { RawClient } from '../../harness/raw-client.ts';
import { CannedMember } from './canned-member.ts';
import { RemoteAudience } from './remote-audience.ts';
import { nowMs } from './watch-audience.ts';

export interface WatchOptions {
  readonly programs: readonly Program[];
  readonly rounds: number;
  /** Node.js flags for Quorate's members. */
  readonly nodeArgs: readonly string[];
}

/** Medians over all rounds. */
export interface WatchFigure {
  readonly program: Program;
  readonly bursts: readonly BurstFigure[];
  /** Delay from a put's response to the arrival of its event, at a low write rate. Negative if the event came first. */
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** Growth of the member's resident memory per idle watcher. */
  readonly idleWatcherBytes: number;
  /** Latency of sequential puts without idle watchers. `putBesideIdleMs` is the latency with them. */
  readonly putMs: number;
  readonly putBesideIdleMs: number;
}

/** Results with the writer at full speed. */
export interface BurstFigure {
  /** Number of concurrent puts. */
  readonly inFlight: number;
  /** Event throughput, measured from the first put to the last event. */
  readonly eventsPerSecond: number;
  readonly eventsPerSecondMin: number;
  readonly eventsPerSecondMax: number;
  readonly eventsPerMessage: number;
}

interface Burst {
  readonly inFlight: number;
  readonly eventsPerSecond: number;
  readonly eventsPerMessage: number;
}

interface Delays {
  readonly p50Ms: number;
  readonly p99Ms: number;
}

interface Idle {
  readonly bytesPerWatcher: number;
  readonly putMs: number;
  readonly putBesideIdleMs: number;
}

const connections = 10;
const streams = 50;
const watchersPerStream = 20;
const watchers = streams * watchersPerStream;
const valueBytes = 256;
const burstPuts = 1_000;
/**
 * The writer sends puts concurrently; otherwise the benchmark would measure put latency. With many puts in flight,
 * event delivery is the bottleneck.
 */
const burstsInFlight = [8, 64] as const;
const warmUpPuts = 100;
const pacedPuts = 100;
const pacedIntervalMs = 60;
const idleWatchers = 10_000;
const timedPuts = 300;
const putPath = '/etcdserverpb.KV/Put';

/** Returns the maximum events per second of the watch client, measured against a fake member. */
export async function measureAudience(): Promise<number> {
  const streamsPerConnection = streams / connections;
  const canned = await CannedMember.start({
    streamsPerConnection,
    watchersPerStream,
    revisions: burstPuts,
    valueBytes,
  });
  const audience = await audienceOf(canned.endpoint, () => 'hot');
  const startedAt = nowMs();
  canned.play();
  const { atMs } = await audience.received(burstPuts * watchers);
  audience.end();
  canned.end();
  return (burstPuts * watchers * 1_000) / (atMs - startedAt);
}

export async function runWatch({ programs, rounds, nodeArgs }: WatchOptions): Promise<readonly WatchFigure[]> {
  const subjects: Subject[] = [];
  try {
    for (const program of programs) subjects.push(await Subject.start(program, nodeArgs));
    // Measure memory first, before other loads have grown the heap.
    for (let round = 0; round < rounds; round += 1) for (const subject of subjects) await subject.measureIdle();
    for (const subject of subjects) await subject.gatherAudience();
    for (const inFlight of burstsInFlight) {
      for (let round = 0; round < rounds; round += 1) {
        for (const subject of subjects) await subject.measureBurst(inFlight);
      }
    }
    for (let round = 0; round < rounds; round += 1) for (const subject of subjects) await subject.measureDelays();
    return subjects.map((subject) => subject.figure());
  } finally {
    for (const subject of subjects) await subject.end();
  }
}

/** A cluster of etcd or Quorate, and the measurements taken on it. */
class Subject {
  readonly #cluster: Cluster;
  readonly #endpoint: string;
  readonly #pid: number;
  readonly #writer: RawClient;
  readonly #bursts: Burst[] = [];
  readonly #delays: Delays[] = [];
  readonly #idle: Idle[] = [];
  #audience: RemoteAudience | undefined;
  #expectedEvents = 0;
  #messages = 0;

  private constructor(cluster: Cluster, endpoint: string, pid: number) {
    this.#cluster = cluster;
    this.#endpoint = endpoint;
    this.#pid = pid;
    this.#writer = new RawClient(endpoint);
  }

  static async start(program: Program, nodeArgs: readonly string[]): Promise<Subject> {
    const cluster = await Cluster.start({ program, nodeArgs });
    const { leader } = await cluster.untilSettled();
    console.log(`process of ${program}'s leader: ${leader.process.pid}`);
    const subject = new Subject(cluster, leader.spec.endpoint, leader.process.pid);
    await subject.#put('cold', warmUpPuts, 1);
    return subject;
  }

  async gatherAudience(): Promise<void> {
    this.#audience = await audienceOf(this.#endpoint, () => 'hot');
    await this.#burst(this.#audience, warmUpPuts, burstsInFlight[0]);
  }

  async measureBurst(inFlight: number): Promise<void> {
    if (this.#audience !== undefined) this.#bursts.push(await this.#burst(this.#audience, burstPuts, inFlight));
  }

  async measureDelays(): Promise<void> {
    const audience = this.#audience;
    if (audience === undefined) return;
    const acknowledgedAtMs = new Map<number, number>();
    await audience.recordArrivals();
    for (let count = 0; count < pacedPuts; count += 1) {
      const revision = await this.#putOnce('hot');
      acknowledgedAtMs.set(revision, nowMs());
      await delay(pacedIntervalMs);
    }
    await this.#untilReceived(audience, pacedPuts);
    const delays: number[] = [];
    for (const [revision, times] of await audience.takeArrivals()) {
      const since = acknowledgedAtMs.get(revision) ?? Number.NaN;
      for (const atMs of times) delays.push(atMs - since);
    }
    this.#delays.push({ p50Ms: percentile(delays, 0.5), p99Ms: percentile(delays, 0.99) });
  }

  async measureIdle(): Promise<void> {
    const alone = await this.#timePuts(timedPuts / 2);
    const before = await residentBytes(this.#pid);
    const idle = await audienceOf(this.#endpoint, (stream, n) => `idle/${stream}/${n}`, idleWatchers / streams);
    const after = await residentBytes(this.#pid);
    const beside = await this.#timePuts(timedPuts);
    idle.end();
    // Measure the baseline before and after, to cancel out drift in the machine's speed.
    alone.push(...(await this.#timePuts(timedPuts / 2)));
    this.#idle.push({
      bytesPerWatcher: (after - before) / idleWatchers,
      putMs: spreadOf(alone).median,
      putBesideIdleMs: spreadOf(beside).median,
    });
  }

  figure(): WatchFigure {
    return {
      program: this.#cluster.program,
      bursts: burstsInFlight.map((inFlight) => this.#burstFigure(inFlight)),
      p50Ms: spreadOf(this.#delays.map(({ p50Ms }) => p50Ms)).median,
      p99Ms: spreadOf(this.#delays.map(({ p99Ms }) => p99Ms)).median,
      // Only the first round grows the memory; later rounds reuse what was freed.
      idleWatcherBytes: this.#idle[0]?.bytesPerWatcher ?? Number.NaN,
      putMs: spreadOf(this.#idle.map(({ putMs }) => putMs)).median,
      putBesideIdleMs: spreadOf(this.#idle.map(({ putBesideIdleMs }) => putBesideIdleMs)).median,
    };
  }

  /** Stops the members gracefully, so that they write their CPU profiles. */
  async end(): Promise<void> {
    this.#audience?.end();
    this.#writer.close();
    await Promise.all(this.#cluster.members.map((member) => member.stop()));
    await this.#cluster.end();
  }

  #burstFigure(inFlight: number): BurstFigure {
    const bursts = this.#bursts.filter((burst) => burst.inFlight === inFlight);
    const perSecond = spreadOf(bursts.map(({ eventsPerSecond }) => eventsPerSecond));
    return {
      inFlight,
      eventsPerSecond: perSecond.median,
      eventsPerSecondMin: perSecond.min,
      eventsPerSecondMax: perSecond.max,
      eventsPerMessage: spreadOf(bursts.map(({ eventsPerMessage }) => eventsPerMessage)).median,
    };
  }

  async #burst(audience: RemoteAudience, puts: number, inFlight: number): Promise<Burst> {
    const messagesBefore = this.#messages;
    const startedAt = nowMs();
    await this.#put('hot', puts, inFlight);
    const endedAt = await this.#untilReceived(audience, puts);
    const events = puts * watchers;
    return {
      inFlight,
      eventsPerSecond: (events * 1_000) / (endedAt - startedAt),
      eventsPerMessage: events / (this.#messages - messagesBefore),
    };
  }

  /** Waits for the events of `puts` more puts, and returns the arrival time of the last event. */
  async #untilReceived(audience: RemoteAudience, puts: number): Promise<number> {
    this.#expectedEvents += puts * watchers;
    const { messages, atMs } = await audience.received(this.#expectedEvents);
    this.#messages = messages;
    return atMs;
  }

  async #put(key: string, puts: number, inFlight: number): Promise<void> {
    let left = puts;
    const work = async (): Promise<void> => {
      while (left > 0) {
        left -= 1;
        await this.#putOnce(key);
      }
    };
    await Promise.all(Array.from({ length: inFlight }, work));
  }

  async #putOnce(key: string): Promise<number> {
    const request = PutRequest.fromPartial({ key: Buffer.from(key), value: Buffer.alloc(valueBytes, 'v') });
    const answer = await this.#writer.call(putPath, PutRequest.encode(request).finish());
    if (!answer.ok) throw new Error(answer.text);
    return Number(PutResponse.decode(answer.bytes).header?.revision);
  }

  /** Sends sequential puts and returns their latencies in ms. */
  async #timePuts(puts: number): Promise<number[]> {
    const times: number[] = [];
    for (let count = 0; count < puts; count += 1) {
      const startedAt = nowMs();
      await this.#putOnce('cold');
      times.push(nowMs() - startedAt);
    }
    return times;
  }
}

function audienceOf(
  endpoint: string,
  keyOf: (stream: number, watcher: number) => string,
  perStream = watchersPerStream,
): Promise<RemoteAudience> {
  const keys = Array.from({ length: streams }, (_, stream) =>
    Array.from({ length: perStream }, (__, watcher) => keyOf(stream, watcher)),
  );
  return RemoteAudience.start({ endpoint, connections, keys });
}

/** Returns the lowest RSS seen in two seconds, to reduce the noise from uncollected garbage. */
async function residentBytes(pid: number): Promise<number> {
  let lowest = Infinity;
  for (let count = 0; count < 4; count += 1) {
    await delay(500);
    const status = await readFile(`/proc/${pid}/status`, 'latin1');
    lowest = Math.min(lowest, Number(/VmRSS:\s+(\d+) kB/.exec(status)?.[1] ?? 0) * 1024);
  }
  return lowest;
}
