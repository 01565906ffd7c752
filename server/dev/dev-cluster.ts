/**
 * Runs the member processes of `quorate dev`, and prints their logs. It never restarts a member: an in-memory member has
 * lost its log and its vote, and must not return under its old ID.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { type ExitReason, exitCodes } from '../host/exit-codes.ts';
import type { Clock } from '../lib/clock.ts';
import { holdsMember } from '../storage/data-dir/data-directory.ts';
import { DEV_HOST, type DevMember, type DevPlan } from './dev-plan.ts';

/** The IPC message that a member sends whenever it learns of a leader. */
export interface LeaderReport {
  readonly isLeader: boolean;
  readonly term: number;
}

export interface DevClusterDeps {
  /** The arguments of Node.js that start a member, before the member's flags. */
  readonly command: readonly string[];
  /** Members that still run this long after `stop` are killed. */
  readonly killAfterMs: number;
  readonly clock: Clock;
  printOut(text: string): void;
  printError(text: string): void;
}

export class DevCluster {
  readonly #plan: DevPlan;
  readonly #deps: DevClusterDeps;
  readonly #running = new Map<DevMember, ChildProcess>();
  /** The members that have reported a leader. */
  readonly #serving = new Set<DevMember>();
  readonly #ended = Promise.withResolvers<ExitReason>();
  /** Whether the cluster has yet to bootstrap, which needs all members. */
  readonly #isNew: boolean;
  #state: 'starting' | 'ready' | 'stopping' = 'starting';
  #reason: ExitReason = 'stopped';
  #highestTerm = 0;

  constructor(plan: DevPlan, deps: DevClusterDeps) {
    const { dataDir, members } = plan;
    this.#plan = plan;
    this.#deps = deps;
    this.#isNew = dataDir === undefined || !members.some(({ name }) => holdsMember(join(dataDir, name)));
  }

  /** Starts the members. Resolves when all have exited, with `stopped` or the reason of the first failure. */
  run(): Promise<ExitReason> {
    for (const member of this.#plan.members) this.#start(member);
    return this.#ended.promise;
  }

  /** Stops the members gracefully. Repeated calls have no effect, because npm forwards Ctrl-C as a second signal. */
  stop(): void {
    if (this.#state === 'stopping') return;
    this.#state = 'stopping';
    // Windows has no signal for a graceful stop. Sending fails only if the member is already exiting.
    for (const child of this.#running.values()) child.send('stop', () => undefined);
    this.#deps.clock.setTimer(() => this.#running.forEach((child) => child.kill('SIGKILL')), this.#deps.killAfterMs);
  }

  #start(member: DevMember): void {
    const deps = this.#deps;
    const child = spawn(process.execPath, [...deps.command, ...member.args], {
      env: this.#plan.environment,
      // A separate process group keeps Ctrl-C from the members, so that each gets a single request to stop.
      detached: true,
      windowsHide: true,
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    });
    this.#running.set(member, child);
    const copyLines = (input: NodeJS.ReadableStream | null, print: (text: string) => void): void => {
      if (input) createInterface({ input }).on('line', (line) => print(`${member.name} | ${line}\n`));
    };
    copyLines(child.stdout, (text) => deps.printOut(text));
    copyLines(child.stderr, (text) => deps.printError(text));
    child.on('spawn', () => this.#print(member, `starting on ${endpointOf(member)}, pid ${child.pid}`));
    child.on('error', (error) => deps.printError(`${member.name} | ${error.message}\n`));
    child.on('message', (report: LeaderReport) => this.#onLeader(member, report));
    child.on('close', (code, signal) => this.#onExit(member, code, signal));
  }

  #onLeader(member: DevMember, { isLeader, term }: LeaderReport): void {
    // Reports of different members arrive in any order, so a deposed leader's report can come last.
    this.#highestTerm = Math.max(this.#highestTerm, term);
    const isCurrent = isLeader && term === this.#highestTerm;
    if (isCurrent && this.#state !== 'stopping' && this.#plan.members.length > 1) this.#print(member, 'is the leader');
    this.#serving.add(member);
    this.#announceIfReady();
  }

  #onExit(member: DevMember, code: number | null, signal: string | null): void {
    this.#running.delete(member);
    this.#print(member, code === 0 ? 'stopped' : `ended: ${signal ?? `exit code ${code}`}`);
    if (this.#reason === 'stopped') this.#reason = exitReasonForCode(code);
    if (this.#running.size === 0) this.#ended.resolve(this.#reason);
    else if (this.#state === 'starting' && this.#isNew) this.stop();
    else this.#announceIfReady();
  }

  #announceIfReady(): void {
    if (this.#state !== 'starting' || !this.#running.keys().every((member) => this.#serving.has(member))) return;
    this.#state = 'ready';
    this.#deps.printOut(readyText(this.#plan));
  }

  #print({ name }: DevMember, text: string): void {
    this.#deps.printOut(`${name} | ${text}\n`);
  }
}

function endpointOf({ clientPort }: DevMember): string {
  return `${DEV_HOST}:${clientPort}`;
}

function exitReasonForCode(code: number | null): ExitReason {
  return (Object.keys(exitCodes) as ExitReason[]).find((reason) => exitCodes[reason] === code) ?? 'unexpected';
}

function readyText({ members, dataDir, hasConsole }: DevPlan): string {
  const endpoints = members.map(endpointOf).join(',');
  return `
Quorate is ready. Press Ctrl-C to stop it.

  Endpoints:  ${endpoints}
  Console:    ${hasConsole ? `http://${members.map(endpointOf)[0]}/console/` : 'off'}
  Data:       ${dataDir ?? 'in memory, lost on exit (keep it with --data-dir)'}
  Status:     npx quoratectl status --endpoints ${endpoints}

Save this program as hello.mjs, and run it with \`node hello.mjs\`:

  import { connect } from 'quorate';

  const client = await connect('${endpoints}');
  await client.kv.put('greeting', 'hello');
  console.log((await client.kv.get('greeting'))?.text());
  await client.close();

`;
}
