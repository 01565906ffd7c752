/**
 * Runs a scripted workload on a cluster with a power failure at a chosen point: around a write of the log or a flush,
 * or before a batch of the state, keeping any prefix of the unflushed batches. The crashed members restart and the
 * script continues. At the end, every member must hold each acknowledged write exactly once and in order.
 */
import { QuorateError } from '../../../server/lib/quorate-error.ts';
import type { KvMember } from '../../../server/member/kv-member.ts';
import type { Command } from '../../../server/state/model/command.ts';
import { StateMachine } from '../../../server/state/state-machine.ts';
import { type ClusterOptions, NodeCluster, type RunningMember } from './node-cluster.ts';
import { compact, del, get, getAll, put, txn } from './requests.ts';

export type Step =
  /** Concurrent requests, so that they share log entries, batches and syncs. */
  | { readonly kind: 'requests'; readonly commands: readonly Command[] }
  /** Isolates a follower, so that it later needs a snapshot. */
  | { readonly kind: 'cutOff' }
  | { readonly kind: 'heal' };

export interface CutPoint {
  /** The number of the disk operation at which power fails, counting the writes and syncs of all members. */
  readonly moment: number;
  /** How many of the unflushed batches survive. */
  readonly keep: number;
  /** Whether only the member that performs the disk operation loses power, or all members. */
  readonly scope: 'one' | 'all';
}

export interface RunResult {
  /** The violations found. Empty if the run was correct. */
  readonly problems: readonly string[];
  /** For each disk operation, the number of unflushed batches that a power failure there could lose. */
  readonly unflushed: readonly number[];
  readonly trims: number;
  readonly installed: number;
  readonly acknowledged: number;
  readonly hash: string;
}

export interface PowerCutOptions extends Pick<ClusterOptions, 'wrapDisk'> {
  readonly members: number;
  readonly script: readonly Step[];
}

const burst = (...commands: readonly Command[]): Step => ({ kind: 'requests', commands });

/** Returns a conditional increment of a key's version, which exposes both duplicated and skipped writes. */
function counted(key: string, expected: number): Command {
  return txn({
    compares: [{ key, rangeEnd: '', result: 'equal', target: 'version', operand: expected }],
    success: [put(key, `after ${expected}`)],
    failure: [put(`wrong/${key}/${expected}`, 'it was not')],
  });
}

const opening: readonly Step[] = [
  burst(put('a', '1'), put('b', '1')),
  burst(counted('n', 0), counted('n', 1), counted('n', 2)),
  // Every member rejects the first two puts, which change nothing but the applied index.
  burst(put('', 'no key'), put('c', '1', { lease: 99n }), put('a', '2')),
  burst(del('b')),
  burst(put('b', '2'), del('\0', 'b'), put('a', '3')),
];

/** Returns a round of writes and compactions. Its revisions depend only on the script, not on when power fails. */
function busy(round: string, revision: number): readonly Step[] {
  return [
    burst(counted(round, 0), put(`d${round}`, 'x'.repeat(200)), counted(round, 1)),
    burst(compact(revision)),
    burst(put(`e${round}`, '1'), compact(revision + 3), put(`e${round}`, '2')),
    ...Array.from({ length: 6 }, (_, i) => burst(counted(`m${round}`, i), put(`k${i}`, round))),
  ];
}

const ending: readonly Step[] = [burst(compact(15), counted('n', 3)), burst(del('k0', 'k4')), burst(counted('n', 4))];

/** The script for one member: puts, transactions, deletes, rejected writes, compactions and log trims. */
export const singleMemberScript: readonly Step[] = [...opening, ...busy('x', 6), ...ending, ...busy('y', 30)];
/** The script for several members. It also makes a follower catch up by snapshot twice. */
export const clusterScript: readonly Step[] = [
  ...opening,
  { kind: 'cutOff' },
  ...busy('x', 6),
  { kind: 'heal' },
  ...ending,
  { kind: 'cutOff' },
  ...busy('y', 30),
  { kind: 'heal' },
];

/** Error codes that guarantee that a proposal is not in the log. Other definite errors come from the state machine. */
const NOT_PROPOSED = new Set(['PROPOSAL_DROPPED', 'DEADLINE_EXCEEDED', 'STOPPED', 'TOO_MANY_REQUESTS']);

interface Request {
  readonly command: Command;
  outcome: 'open' | 'acknowledged' | 'notProposed' | 'unknown';
}

export async function powerCutRun(options: PowerCutOptions, cut?: CutPoint): Promise<RunResult> {
  return new PowerCutRun(options, cut).run();
}

/** Returns every point at which power can fail in a run, with every possible number of surviving batches. */
export function cutPoints({ unflushed }: RunResult, scope: CutPoint['scope']): readonly CutPoint[] {
  return unflushed.flatMap((batches, moment) =>
    Array.from({ length: batches + 1 }, (_, keep) => ({ moment, keep, scope })),
  );
}

class PowerCutRun {
  readonly #script: readonly Step[];
  readonly #cut: CutPoint | undefined;
  readonly #cluster: NodeCluster;
  readonly #requests: Request[] = [];
  readonly #unflushed: number[] = [];
  readonly #problems: string[] = [];
  #installed = 0;
  #trims = 0;
  #isOver = false;

  constructor({ members, script, ...broken }: PowerCutOptions, cut: CutPoint | undefined) {
    this.#script = script;
    this.#cut = cut;
    this.#cluster = new NodeCluster(members, { snapshotCount: 8, snapshotCatchUpEntries: 2, ...broken });
    this.#cluster.onRebuild = () => {
      this.#installed += 1;
    };
    for (const id of this.#cluster.ids) this.#cluster.disk(id).onStep = () => this.#moment(id);
  }

  async run(): Promise<RunResult> {
    try {
      for (const step of this.#script) await this.#step(step);
      this.#cluster.heal();
      await this.#untilLeader();
      // Let background work finish: compaction slices, and the followers' delayed state writes.
      await this.#cluster.quiet();
      await this.#cluster.clock.advance(500);
      await this.#startMissing();
      await this.#cluster.quiet();
      this.#isOver = true;
      const hash = await this.#checkEnd();
      return this.#result(hash);
    } catch (error) {
      this.#problems.push(`the run broke: ${String(error)}`);
      return this.#result('');
    }
  }

  #result(hash: string): RunResult {
    return {
      problems: this.#problems,
      unflushed: this.#unflushed,
      trims: this.#trims,
      installed: this.#installed,
      acknowledged: this.#requests.filter(({ outcome }) => outcome === 'acknowledged').length,
      hash,
    };
  }

  #moment(id: bigint): Promise<void> | void {
    if (this.#isOver) return;
    const moment = this.#unflushed.length;
    this.#unflushed.push(this.#cluster.disk(id).unflushedBatches);
    if (this.#cut?.moment !== moment) return;
    const { keep, scope } = this.#cut;
    for (const member of this.#cluster.ids) {
      if (member === id) this.#cluster.crash(member, keep);
      // The other members alternate between losing all of their unflushed batches and none.
      else if (scope === 'all') this.#cluster.crash(member, moment % 2 === 0 ? 0 : Infinity);
    }
    return new Promise<never>(() => undefined);
  }

  async #step(step: Step): Promise<void> {
    const cluster = this.#cluster;
    switch (step.kind) {
      case 'requests':
        return this.#request(step.commands);
      case 'heal':
        cluster.heal();
        await cluster.clock.advance(1500);
        return;
      case 'cutOff': {
        const [follower] = cluster.followers();
        if (follower !== undefined) cluster.isolate(follower.node.id);
        await cluster.clock.advance(2500);
      }
    }
  }

  async #request(commands: readonly Command[]): Promise<void> {
    const leader = await this.#untilLeader();
    const requests = commands.map((command): Request => ({ command, outcome: 'open' }));
    this.#requests.push(...requests);
    for (const request of requests) {
      submit(leader.kv, request.command).then(
        () => {
          request.outcome = 'acknowledged';
        },
        (error: unknown) => {
          request.outcome = outcomeOf(error);
        },
      );
    }
    const isOver = (): boolean =>
      requests.every(({ outcome }) => outcome !== 'open') || !this.#cluster.running.includes(leader);
    await this.#cluster.until(isOver);
    // Responses sent just before the power failure count as acknowledged too.
    await this.#cluster.clock.settle();
    for (const request of requests) if (request.outcome === 'open') request.outcome = 'unknown';
    this.#trims = Math.max(this.#trims, leader.node.status().startIndex);
  }

  /** Waits for a leader, restarting any member that loses power meanwhile. */
  async #untilLeader(): Promise<RunningMember> {
    for (let waited = 0; waited < 20_000; waited += 5) {
      await this.#startMissing();
      const leader = this.#cluster.leader();
      if (leader !== undefined && leader.node.status().commitIndex > 0) return leader;
      await this.#cluster.clock.advance(5);
    }
    throw new Error('no leader');
  }

  async #startMissing(): Promise<void> {
    const cluster = this.#cluster;
    for (;;) {
      const missing = cluster.ids.find((id) => !cluster.running.some(({ node }) => node.id === id));
      if (missing === undefined) return;
      // If power fails during startup, that start never completes, and the loop starts the member again.
      const started = cluster.start(missing).then(async (member) => {
        await this.#checkStart(member);
        return true;
      });
      const before = this.#unflushed.length;
      const isCutHere = (): boolean =>
        this.#cut !== undefined && before <= this.#cut.moment && this.#unflushed.length > this.#cut.moment;
      let isOver = false;
      started.then(
        () => {
          isOver = true;
        },
        () => {
          isOver = true;
        },
      );
      await cluster.until(() => isOver || isCutHere());
      if (isOver) await started;
    }
  }

  /** Checks that a restarted member's state is the result of some prefix of the requests. */
  async #checkStart(member: RunningMember): Promise<void> {
    const dump = await dumpOf(member);
    const known = prefixes(this.#requests).map(dumpAfter);
    if (!known.includes(dump)) this.#problems.push(`member ${member.node.id} starts with a state of no time: ${dump}`);
  }

  async #checkEnd(): Promise<string> {
    const hashes = new Set<string>();
    const possible = outcomes(this.#requests).map(dumpAfter);
    for (const member of this.#cluster.running) {
      const { id } = member.node;
      const { appliedIndex, commitIndex, lastIndex } = member.node.status();
      if (appliedIndex !== commitIndex || appliedIndex !== lastIndex) this.#problems.push(`member ${id} is behind`);
      const dump = await dumpOf(member);
      if (!possible.includes(dump)) this.#problems.push(`member ${id} lost or doubled something: ${dump}`);
      const { hash, hashRevision } = await this.#cluster.run(member.kv.admin.hashKv(0));
      hashes.add(`${hashRevision} ${hash}`);
    }
    for (const { id, error } of this.#cluster.fatals) this.#problems.push(`member ${id} stopped: ${String(error)}`);
    if (hashes.size !== 1) this.#problems.push(`the members' histories differ: ${[...hashes].join(', ')}`);
    await this.#checkAlive();
    return [...hashes].join();
  }

  async #checkAlive(): Promise<void> {
    const leader = await this.#untilLeader();
    await this.#cluster.run(leader.kv.put(put('alive', 'yes')));
    const { count } = await this.#cluster.run(leader.kv.range(get('alive')));
    if (count !== 1) this.#problems.push('a write after all of it is not there');
  }
}

function outcomeOf(error: unknown): Request['outcome'] {
  if (!(error instanceof QuorateError)) throw error;
  if (error.code === 'OUTCOME_UNKNOWN') return 'unknown';
  return NOT_PROPOSED.has(error.code) ? 'notProposed' : 'acknowledged';
}

function submit(kv: KvMember, command: Command): Promise<unknown> {
  switch (command.kind) {
    case 'put':
      return kv.put(command);
    case 'deleteRange':
      return kv.deleteRange(command);
    case 'txn':
      return kv.txn(command);
    case 'compact':
      return kv.compact(command, false);
    default:
      throw new Error(`no request makes a ${command.kind}`);
  }
}

/** Returns every prefix of the commands that may have been proposed. */
function prefixes(requests: readonly Request[]): readonly (readonly Command[])[] {
  const commands = requests.filter(({ outcome }) => outcome !== 'notProposed').map(({ command }) => command);
  return Array.from({ length: commands.length + 1 }, (_, count) => commands.slice(0, count));
}

/** Returns the valid final histories: all acknowledged commands, plus any prefix of those with an unknown outcome. */
function outcomes(requests: readonly Request[]): readonly (readonly Command[])[] {
  const unknown = requests.filter(({ outcome }) => outcome === 'unknown');
  return Array.from({ length: unknown.length + 1 }, (_, count) => {
    const applied = new Set(unknown.slice(0, count));
    return requests
      .filter((request) => request.outcome === 'acknowledged' || applied.has(request))
      .map(({ command }) => command);
  });
}

/** Returns the expected state after `commands`, from a state machine without a disk or crashes. */
function dumpAfter(commands: readonly Command[]): string {
  const machine = StateMachine.create({ members: [] });
  for (const command of commands) machine.apply(command);
  const opened = machine.openRange(getAll());
  if (!opened.ok) throw new Error('the model cannot be read');
  return dump(machine, opened.cursor.result().kvs);
}

async function dumpOf(member: RunningMember): Promise<string> {
  const { machine } = member.node;
  const { kvs } = await member.kv.range(getAll({ serializable: true }));
  return dump(machine, kvs);
}

function dump(machine: StateMachine, kvs: readonly object[]): string {
  const content = kvs.map((kv) => Object.values(kv).map(String).join(' ')).join('; ');
  return `revision ${machine.revision}, compacted ${machine.compactedRevision}: ${content}`;
}
