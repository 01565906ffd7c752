/**
 * The workload of a simulated cluster. Clients generated from the seed call the members while faults are injected. All
 * calls are recorded, and the checkers verify the histories at the end of the run.
 */
import { seededRandom } from '../../../../server/lib/random.ts';
import { checkHistory } from '../../checkers/check-history.ts';
import type { FinalHistory } from '../../checkers/final-history.ts';
import { endsFrom } from '../../checkers/lease-ends.ts';
import type { Operation } from '../../checkers/operation.ts';
import { drawFirstNumber } from '../plan/draw-first-number.ts';
import type { Plan } from '../plan/plan-types.ts';
import { userName } from '../world/user-changes.ts';
import type { Finding, MakeWorkload, Target, Workload, WorkloadDeps } from '../world/workload-deps.ts';
import { checkSum } from './bank.ts';
import { Caller } from './caller.ts';
import { Client } from './client.ts';
import { CronClients } from './cron-clients.ts';
import { readFinalHistory } from './final-reads.ts';
import { Findings } from './findings.ts';
import { GrantClients } from './grant-clients.ts';
import { Keys } from './keys.ts';
import { LeaseClients } from './lease-clients.ts';
import { drawMix } from './mix.ts';
import type { RetryArgs } from './retry.ts';
import { afterOlderCluster } from './older-cluster.ts';
import { checkMemberLiveness } from './member-liveness.ts';
import { RevisionGaps } from './revision-gaps.ts';
import { SdkClients } from './sdk-clients.ts';
import { SdkGrantClients } from './sdk-grant-clients.ts';
import { Sightings } from './sightings.ts';
import { Tally } from './tally.ts';
import type { Board } from './action-context.ts';
import { Values } from './values.ts';
import { WatchClients } from './watch-clients.ts';

/** The time limit of the final reads, in ms of simulated real time. */
const FINAL_READS_MS = 60_000;

/** Returns the user that a client logs in as. Only odd-numbered clients have one. */
function userOf({ users }: Plan, client: number): string | undefined {
  return users === 0 || client % 2 === 0 ? undefined : userName((client >> 1) % users);
}

export const makeWorkload: MakeWorkload = (plan, deps) => new ClusterWorkload(plan, deps);

class ClusterWorkload implements Workload {
  readonly #plan: Plan;
  readonly #deps: WorkloadDeps;
  readonly #findings = new Findings();
  readonly #tally = new Tally();
  readonly #board: Board;
  readonly #caller: Caller;
  readonly #leaseClients: LeaseClients;
  readonly #grantClients: GrantClients;
  readonly #sdkClients: SdkClients;
  readonly #sdkGrantClients: SdkGrantClients;
  readonly #cronClients: CronClients;
  #clients: readonly Client[] = [];
  readonly #watchClients: WatchClients;
  /** The next unused client ID. Each additional caller needs its own, because calls of one client must not overlap. */
  #nextClient: number;
  #isProving = true;

  constructor(plan: Plan, deps: WorkloadDeps) {
    const mix = drawMix(plan, deps.random);
    const sightings = new Sightings();
    const isKnown = (revision: number): boolean =>
      deps.leaseRecords?.isEnd(revision) === true ||
      deps.sessionRecords.isPut(revision) ||
      deps.grantRecords.isWrite(revision) ||
      deps.held.isGuardedWrite(revision) ||
      deps.cron.revisions.has(revision);
    const gaps = new RevisionGaps(isKnown, drawFirstNumber(plan.seed));
    this.#plan = plan;
    this.#deps = deps;
    this.#nextClient = plan.clients + plan.leaseClients + plan.grantClients;
    this.#board = {
      mix,
      keys: new Keys(mix, plan.clients),
      values: new Values(mix.sizes),
      sightings,
      gaps,
      tally: this.#tally,
      appends: [],
      watchPositions: () => this.#watchClients.positions,
    };
    const onAnswer = (operation: Operation): void => {
      gaps.learn(operation);
      checkSum(operation, mix.accounts, this.#findings);
    };
    this.#caller = new Caller({ deps, findings: this.#findings, tally: this.#tally, sightings, onAnswer });
    this.#watchClients = new WatchClients({ plan, deps, board: this.#board, findings: this.#findings });
    this.#leaseClients = new LeaseClients({
      plan,
      deps,
      board: this.#board,
      caller: this.#caller,
      findings: this.#findings,
      tally: this.#tally,
    });
    this.#grantClients = new GrantClients({
      plan,
      deps,
      board: this.#board,
      caller: this.#caller,
      leaseCaller: this.#leaseClients.leaseCaller,
      findings: this.#findings,
      tally: this.#tally,
    });
    this.#sdkClients = new SdkClients({
      plan,
      deps,
      board: this.#board,
      findings: this.#findings,
      tally: this.#tally,
      onAnswer,
    });
    this.#sdkGrantClients = new SdkGrantClients({
      plan,
      deps,
      board: this.#board,
      findings: this.#findings,
      tally: this.#tally,
    });
    this.#cronClients = new CronClients({ plan, deps, findings: this.#findings, tally: this.#tally });
  }

  get counts(): Readonly<Record<string, number>> {
    return this.#tally.counts;
  }

  start(): void {
    const { random } = this.#deps;
    this.#clients = Array.from(
      { length: this.#plan.clients },
      (_, client) =>
        // Each client has its own random stream, so that one client's events do not change the draws of the others.
        new Client({
          client,
          deps: this.#deps,
          caller: this.#caller,
          board: this.#board,
          random: seededRandom(random.below(0x1_0000_0000)),
          user: userOf(this.#plan, client),
        }),
    );
    for (const client of this.#clients) {
      client.run().catch((error: unknown) => this.#findings.add('workload', String(error)));
    }
    this.#watchClients.start();
    this.#leaseClients.start();
    this.#grantClients.start();
    this.#sdkClients.start();
    this.#sdkGrantClients.start();
    this.#cronClients.start();
  }

  quiet(): void {
    for (const client of this.#clients) client.end();
    this.#watchClients.quiet();
    this.#leaseClients.quiet();
    this.#grantClients.quiet();
    this.#sdkClients.quiet();
    this.#sdkGrantClients.quiet();
    this.#cronClients.quiet();
  }

  async proveLive(targets: readonly Target[]): Promise<void> {
    this.#watchClients.settle(targets);
    const proofs = targets.map((target) => {
      const others = targets.filter((other) => other !== target);
      const isOver = (): boolean => !this.#isProving;
      return checkMemberLiveness(target, others, { ...this.#retryArgs(isOver), values: this.#board.values });
    });
    // Learners reject sessions, so they are of no use to SDK clients.
    const serving = targets.filter(({ kv }) => !kv.isLearner);
    const ofSdk = [
      this.#sdkClients.checkLiveness(serving),
      this.#sdkGrantClients.checkLiveness(serving),
      this.#cronClients.checkLiveness(),
    ];
    await Promise.all([...proofs, ...ofSdk]);
  }

  async judge(target: Target): Promise<readonly Finding[]> {
    this.quiet();
    this.#isProving = false;
    await this.#caller.untilIdle();
    await this.#leaseClients.untilIdle();
    await this.#grantClients.untilIdle();
    await this.#sdkClients.untilIdle();
    const lastLookMs = this.#deps.clock.now();
    const finalHistory = await this.#readFinalHistory(target);
    await this.#watchClients.judge();
    if (this.#caller.openCalls > 0) this.#findings.add('client', `${this.#caller.openCalls} calls without an outcome`);
    this.#sdkClients.judge(finalHistory);
    this.#sdkGrantClients.judge();
    this.#cronClients.judge();
    const revision = finalHistory?.revision ?? 0;
    const { cron, leaseRecords } = this.#deps;
    const history = [
      ...this.#caller.history,
      ...this.#grantClients.writes(),
      ...this.#sdkClients.history(),
      ...this.#sdkGrantClients.writes(),
      ...this.#cronClients.writes(revision),
    ];
    this.#tally.add('operations', history.length);
    for (const [name, count] of Object.entries(this.#deps.rights.counts)) this.#tally.add(name, count);
    const { appends } = this.#board;
    // Ignore leases that expired after the final reads, and those with cron keys.
    const lives = (leaseRecords?.lives ?? []).filter(
      ({ ended }) =>
        ended === undefined ||
        ((ended.atMs < lastLookMs || ended.revision <= revision) && !ended.keys.some(cron.isKey)),
    );
    const all = [...history, ...endsFrom(lives)];
    const context = finalHistory && { finalHistory: this.#cronClients.withOneKey(finalHistory) };
    const firstRevision = drawFirstNumber(this.#plan.seed);
    const violations = checkHistory(afterOlderCluster(all, firstRevision), { appends, firstRevision, ...context });
    return [...this.#findings.all, ...violations, ...this.#leaseClients.judge(history), ...this.#grantClients.judge()];
  }

  async #readFinalHistory(target: Target): Promise<FinalHistory | undefined> {
    const { clock } = this.#deps;
    const endMs = clock.now() + FINAL_READS_MS;
    const isOver = (): boolean => clock.now() >= endMs;
    const finalHistory = await readFinalHistory(target, {
      ...this.#retryArgs(isOver),
      gaps: this.#board.gaps,
      firstRevision: drawFirstNumber(this.#plan.seed),
    });
    if (finalHistory === undefined)
      this.#findings.add('client', `member ${target.id} did not complete the final reads`);
    return finalHistory;
  }

  #retryArgs(isOver: () => boolean): RetryArgs {
    this.#nextClient += 1;
    return { client: this.#nextClient - 1, deps: this.#deps, caller: this.#caller, isOver };
  }
}
