/**
 * Benchmarks client libraries: @quorate/client on three Quorate members, and the etcd3 npm package on three etcd
 * members. Both connect to the leader and use one key per call in flight. Rounds are short and alternate between the
 * programs, so that background load affects both alike. Results are compared round by round.
 */
import { readFile } from 'node:fs/promises';
import { type Spread, spreadOf } from '../e2e/figures.js';
import { Cluster, type Leadership } from '../harness/cluster.js';
import type { Program } from '../harness/etcd.js';
import type { Operation } from './contender.js';
import { keyOf, SdkLoad, type SdkResult } from './sdk-load.js';

export interface SdkOptions {
  readonly programs: readonly Program[];
  readonly operations: readonly Operation[];
  readonly inFlights: readonly number[];
  /** Duration of one round, for each load and program. */
  readonly seconds: number;
  readonly rounds: number;
  /** Node.js flags for Quorate's members and client. */
  readonly nodeArgs: readonly string[];
  /** Called with the results of each load as soon as it finishes, because the whole run can take minutes. */
  readonly onMeasured: (figures: readonly SdkFigure[]) => void;
}

export interface SdkFigure {
  readonly program: Program;
  readonly operation: Operation;
  readonly inFlight: number;
  readonly rounds: readonly SdkRound[];
  readonly perSecond: Spread;
}

export interface SdkRound extends SdkResult {
  /** CPU time of all three members per call. */
  readonly memberMicros: number;
}

/** Enough calls for V8 to optimize every function on the request path, in the client and in the members. */
const warmUpCalls = 20_000;
const warmUpSecondsMax = 45;
/** Long Raft timeouts prevent spurious elections on a busy machine. They do not affect request latency. */
const longRaftTimeouts = ['--heartbeat-interval', '500', '--election-timeout', '5000'];
/** The unit of CPU times in /proc/PID/stat: 1/100 s on every architecture. */
const microsPerTick = 10_000;

export async function runSdk(options: SdkOptions): Promise<readonly SdkFigure[]> {
  const contenders: SdkContender[] = [];
  try {
    for (const program of options.programs) contenders.push(await SdkContender.start(program, options.nodeArgs));
    const figures: SdkFigure[] = [];
    // Run the highest concurrency first, to warm up the members for the other loads.
    for (const inFlight of [...options.inFlights].sort((a, b) => b - a)) {
      for (const operation of options.operations) {
        const measured = await measure(contenders, operation, inFlight, options);
        options.onMeasured(measured);
        figures.push(...measured);
      }
    }
    for (const { program, leaderPid } of contenders) console.log(`process of ${program}'s leader: ${leaderPid}`);
    return figures;
  } finally {
    for (const contender of contenders) await contender.end();
  }
}

async function measure(
  contenders: readonly SdkContender[],
  operation: Operation,
  inFlight: number,
  { seconds, rounds, nodeArgs }: SdkOptions,
): Promise<readonly SdkFigure[]> {
  const measured = [];
  for (const contender of contenders) {
    const run = await contender.load(operation, inFlight, nodeArgs);
    for (let calls = 0, second = 0; calls < warmUpCalls && second < warmUpSecondsMax; second += 1) {
      calls += (await run.measure(1)).calls;
    }
    measured.push({ contender, run, results: new Array<SdkRound>() });
  }
  for (let round = 0; round < rounds; round += 1) {
    // The second program runs on a machine that was just busy, so reverse the order every round.
    const inTurn = round % 2 === 0 ? measured : [...measured].reverse();
    for (const { run, results } of inTurn) results.push(await run.measure(seconds));
  }
  for (const { run } of measured) await run.end();
  return measured.map(({ contender: { program }, results }) => {
    return { program, operation, inFlight, rounds: results, perSecond: spreadOf(results.map((one) => one.perSecond)) };
  });
}

/** A three-member cluster of etcd or Quorate, with checks that each result is valid. */
class SdkContender {
  readonly #cluster: Cluster;
  readonly #leadership: Leadership;

  private constructor(cluster: Cluster, leadership: Leadership) {
    this.#cluster = cluster;
    this.#leadership = leadership;
  }

  static async start(program: Program, nodeArgs: readonly string[]): Promise<SdkContender> {
    const cluster = await Cluster.start({ program, nodeArgs, extraArgs: longRaftTimeouts });
    return new SdkContender(cluster, await cluster.untilSettled());
  }

  get program(): Program {
    return this.#cluster.program;
  }

  get leaderPid(): number {
    return this.#leadership.leader.process.pid;
  }

  async load(operation: Operation, inFlight: number, nodeArgs: readonly string[]) {
    const { program } = this;
    const { endpoint } = this.#leadership.leader.spec;
    const flags = program === 'quorate' ? nodeArgs : [];
    const load = await SdkLoad.start({ program, endpoint, operation, inFlight }, flags);
    return {
      measure: (seconds: number) => this.#measure(load, seconds, operation, inFlight),
      end: () => load.end(),
    };
  }

  /** Measures one round. Rejects if any call failed or the leader changed. */
  async #measure(load: SdkLoad, seconds: number, operation: Operation, inFlight: number): Promise<SdkRound> {
    const writesBefore = await this.#writes(inFlight);
    const microsBefore = await microsOf(this.#cluster);
    const result = await load.run(seconds);
    const memberMicros = ((await microsOf(this.#cluster)) - microsBefore) / result.calls;
    const writes = (await this.#writes(inFlight)) - writesBefore;
    const expected = operation === 'put' ? result.calls : 0;
    if (writes !== expected) throw new Error(`${this.program}: no valid figure: ${writes} writes, not ${expected}`);
    const { leader, term } = await this.#cluster.untilLeadership();
    if (leader !== this.#leadership.leader || term !== this.#leadership.term) {
      throw new Error(`${this.program}: no valid figure: the leader changed`);
    }
    return { ...result, memberMicros };
  }

  /** Returns the total number of writes to the callers' keys. */
  async #writes(inFlight: number): Promise<number> {
    const { kvs } = await this.#leadership.leader.client.range({ key: keyOf(0), rangeEnd: keyOf(inFlight) });
    return kvs.reduce((sum, { version }) => sum + version, 0);
  }

  /** Stops the members gracefully, so that they write their CPU profiles. */
  async end(): Promise<void> {
    await Promise.all(this.#cluster.members.map((member) => member.stop()));
    await this.#cluster.end();
  }
}

/** Returns the total CPU time that the members have used, in microseconds. */
export async function microsOf({ members }: Cluster): Promise<number> {
  const stats = await Promise.all(members.map((member) => readFile(`/proc/${member.process.pid}/stat`, 'latin1')));
  return stats.reduce((sum, stat) => sum + cpuTicksOf(stat) * microsPerTick, 0);
}

/** Returns utime + stime. Fields are counted after the parenthesized program name, which may contain any character. */
function cpuTicksOf(stat: string): number {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return Number(fields[11]) + Number(fields[12]);
}
