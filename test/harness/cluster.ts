/**
 * A cluster of real processes for fault tests: members can be killed, paused, stopped and restarted on the same data.
 * It owns the processes, their directories and one connection to each member, and makes no assertions.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { MemberClient, type StatusAnswer } from './cluster-client.ts';
import {
  type Detours,
  etcdCommands,
  type MemberSpec,
  memberArguments,
  planMembers,
  type Program,
  quickStartArgs,
  quorateMain,
} from './etcd.ts';
import { type ProcessExit, type RunningProcess, startProcess } from './process.ts';

const pollPauseMs = 20;
const statusTimeoutMs = 500;
const hashTimeoutMs = 60_000;
export const settleTimeoutMs = 60_000;

/** Calls `poll` until it returns a defined value. After `timeoutMs`, it rejects with an error that names `what`. */
export async function until<T>(what: string, timeoutMs: number, poll: () => Promise<T | undefined>): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const answer = await poll();
    if (answer !== undefined) return answer;
    if (performance.now() > deadline) throw new Error(`timed out after ${timeoutMs} ms waiting for ${what}`);
    await delay(pollPauseMs);
  }
}

export interface ClusterOptions {
  readonly program: Program;
  /** The number of members. Default: 3. */
  readonly size?: number;
  /** Additional flags for every member. */
  readonly extraArgs?: readonly string[];
  /** Additional flags for one member, which override all others. */
  readonly argsOf?: (spec: MemberSpec) => readonly string[];
  /** The entry script of the Quorate release to run. Default: the current build. */
  readonly main?: string;
  /** The Node.js executable for Quorate members. Default: that of this process. */
  readonly node?: string;
  /** Node.js flags for Quorate members. Default: `quickStartArgs` for the current build. */
  readonly nodeArgs?: readonly string[];
  /** Environment variables for Quorate members, in addition to those of this process. */
  readonly env?: Readonly<Record<string, string>>;
  readonly detours?: Detours;
  /** The IP address of each member. Default: loopback. */
  readonly addresses?: readonly string[];
  /** Returns a command that executes the member's command line in the same process, such as `ip netns exec NAME`. */
  readonly launcherOf?: (spec: MemberSpec) => readonly string[];
  /** How long the new cluster may take to elect its first leader. Default: `settleTimeoutMs`. */
  readonly bootstrapTimeoutMs?: number;
}

/** One member, whose data directory persists across restarts of its process. */
export class ClusterMember {
  readonly client: MemberClient;
  readonly #options: ClusterOptions;
  #process: RunningProcess | undefined;
  #isPaused = false;
  readonly spec: MemberSpec;

  constructor(spec: MemberSpec, options: ClusterOptions) {
    this.spec = spec;
    this.#options = options;
    this.client = new MemberClient(spec.endpoint);
  }

  get name(): string {
    return this.spec.name;
  }

  get isRunning(): boolean {
    return this.#process !== undefined && this.#process.exit() === undefined && !this.#isPaused;
  }

  get process(): RunningProcess {
    if (this.#process === undefined) throw new Error(`${this.name} was never started`);
    return this.#process;
  }

  /**
   * Starts the process on the member's existing data, optionally with another release. It does not wait for readiness.
   */
  async start(main = this.#options.main ?? quorateMain): Promise<void> {
    const { program, extraArgs = [], argsOf, launcherOf, env, node = process.execPath } = this.#options;
    const nodeArgs = this.#options.nodeArgs ?? (main === quorateMain ? quickStartArgs : []);
    const flags = [...memberArguments(this.spec), ...extraArgs, ...(argsOf?.(this.spec) ?? [])];
    const { logFile } = this.spec;
    const executable = program === 'quorate' ? [node, ...nodeArgs, main] : [etcdCommands[program]];
    const [command = '', ...args] = [...(launcherOf?.(this.spec) ?? []), ...executable, ...flags];
    // With NODE_EXTRA_CA_CERTS, Node.js parses all root certificates at startup, in 0.1 s of CPU time.
    const nodeEnv = { UV_THREADPOOL_SIZE: '16', ...process.env, NODE_EXTRA_CA_CERTS: undefined, ...env };
    this.#process = await startProcess({ command, args, logFile, env: program === 'quorate' ? nodeEnv : {} });
  }

  /** Sends SIGKILL without waiting for the exit. Returns `performance.now()` from just before the signal. */
  kill(): number {
    const now = performance.now();
    this.process.signal('SIGKILL');
    return now;
  }

  exited(): Promise<ProcessExit> {
    return this.process.exited;
  }

  pause(): void {
    this.process.signal('SIGSTOP');
    this.#isPaused = true;
  }

  resume(): void {
    this.process.signal('SIGCONT');
    this.#isPaused = false;
  }

  /** Sends SIGTERM and resolves when the process has exited, or immediately if it was never started. */
  async stop(): Promise<ProcessExit | undefined> {
    if (this.#isPaused) this.resume();
    return this.#process?.stop();
  }

  /** Closes the client and kills the process. The data directory remains. */
  async destroy(): Promise<void> {
    this.client.close();
    this.#process?.signal('SIGKILL');
    await this.#process?.exited;
  }

  logTail(lines: number): string {
    return this.#process?.logTail(lines) ?? 'never started';
  }

  /** Returns the member's status, or undefined if it does not respond. */
  status(): Promise<StatusAnswer | undefined> {
    return this.client.status(statusTimeoutMs).catch(() => undefined);
  }
}

export interface Leadership {
  readonly leader: ClusterMember;
  readonly followers: readonly ClusterMember[];
  readonly term: number;
}

export class Cluster {
  readonly program: Program;
  readonly members: readonly ClusterMember[];
  readonly #root: string;

  private constructor(options: ClusterOptions, specs: readonly MemberSpec[], root: string) {
    this.program = options.program;
    this.members = specs.map((spec) => new ClusterMember(spec, options));
    this.#root = root;
  }

  /** Bootstraps a cluster and waits until its members agree on a leader and have caught up. */
  static async start(options: ClusterOptions): Promise<Cluster> {
    const root = await mkdtemp(join(tmpdir(), `quorate-cluster-${options.program}-`));
    const specs = await planMembers(options.size ?? 3, root, options.detours, options.addresses);
    const cluster = new Cluster(options, specs, root);
    try {
      await Promise.all(cluster.members.map((member) => member.start()));
      await Promise.race([cluster.untilSettled(options.bootstrapTimeoutMs), ...cluster.members.map(refuseToEnd)]);
    } catch (error) {
      console.error(cluster.logTails());
      await cluster.end({ keep: true });
      throw error;
    }
    return cluster;
  }

  get running(): readonly ClusterMember[] {
    return this.members.filter((member) => member.isRunning);
  }

  /** Returns the leader and its term, or undefined unless all running members agree on a running leader. */
  async leadership(): Promise<Leadership | undefined> {
    const { running } = this;
    const statuses = await Promise.all(running.map((member) => member.status()));
    const [first] = statuses;
    if (first === undefined || first.leader === 0n) return undefined;
    if (!statuses.every((status) => status?.leader === first.leader && status.term === first.term)) return undefined;
    const leader = running[statuses.findIndex((status) => status?.memberId === first.leader)];
    if (leader === undefined) return undefined;
    return { leader, followers: running.filter((member) => member !== leader), term: first.term };
  }

  untilLeadership(timeoutMs = settleTimeoutMs): Promise<Leadership> {
    return until('one leader', timeoutMs, () => this.leadership());
  }

  /** Waits until all members are running, agree on a leader, and have reached the highest revision among them. */
  async untilSettled(timeoutMs = settleTimeoutMs): Promise<Leadership> {
    const deadline = performance.now() + timeoutMs;
    const leadership = await until('all members to agree on a leader', timeoutMs, async () =>
      this.running.length === this.members.length ? this.leadership() : undefined,
    );
    await this.untilRevision(await this.lastRevision(), deadline - performance.now());
    return leadership;
  }

  /** Returns the highest revision that any running member has applied. */
  async lastRevision(): Promise<number> {
    const statuses = await Promise.all(this.running.map((member) => member.status()));
    return Math.max(0, ...statuses.map((status) => status?.revision ?? 0));
  }

  /** Waits until every running member has applied `revision`. */
  async untilRevision(revision: number, timeoutMs = settleTimeoutMs): Promise<void> {
    await until(`revision ${revision} on every member`, timeoutMs, async () => {
      const statuses = await Promise.all(this.running.map((member) => member.status()));
      return statuses.every((status) => status !== undefined && status.revision >= revision) ? true : undefined;
    });
  }

  /** Returns each running member's HashKV, by name, at the highest revision at the time of the call. */
  async hashes(): Promise<{ readonly revision: number; readonly hashes: Readonly<Record<string, number>> }> {
    const revision = await this.lastRevision();
    await this.untilRevision(revision);
    const pairs = await Promise.all(
      this.running.map(async ({ name, client }) => [name, await client.hashKv(revision, hashTimeoutMs)] as const),
    );
    return { revision, hashes: Object.fromEntries(pairs) };
  }

  logTails(lines = 40): string {
    return this.members.map((member) => `--- log of ${member.name}\n${member.logTail(lines)}`).join('\n');
  }

  /** Kills all processes and removes their data. With `keep`, the data remains and its path is printed to stderr. */
  async end(options: { readonly keep: boolean } = { keep: false }): Promise<void> {
    await Promise.all(this.members.map((member) => member.destroy()));
    if (options.keep) console.error(`data and logs kept in ${this.#root}`);
    else await rm(this.#root, { recursive: true, force: true });
  }
}

/** Rejects when the member's process exits, so that a wait for it fails early. */
async function refuseToEnd(member: ClusterMember): Promise<never> {
  const { code, signal } = await member.exited();
  throw new Error(`${member.name} ended with ${code ?? signal}`);
}

/** Runs `use` on a new cluster and then shuts it down. If `use` throws, the logs are printed and the data is kept. */
export async function withCluster<T>(options: ClusterOptions, use: (cluster: Cluster) => Promise<T>): Promise<T> {
  const cluster = await Cluster.start(options);
  let isDone = false;
  try {
    const result = await use(cluster);
    isDone = true;
    return result;
  } finally {
    if (!isDone) console.error(cluster.logTails());
    await cluster.end({ keep: !isDone });
  }
}
