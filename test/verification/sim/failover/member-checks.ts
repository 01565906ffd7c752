/** Checks how the members react to one failure: a bad member steps aside, and the others carry on. */
import type { Report } from '../checks/check-report.ts';
import { type Failure, isOutage } from '../plan/draw-failover.ts';
import type { Incarnation } from '../world/host.ts';
import type { World } from '../world/world.ts';

/** How long a bad member may lead, report that it is ready, or keep the watch of an etcd client. */
const STEP_ASIDE_MS_MAX = 10_000;
/** How long two slow members in a row may lead. The second one waits for the end of its probation. */
const TWO_HANDOVERS_MS_MAX = 25_000;
/** A healthy member stays ready for at least this long after its leader fails. */
const READY_MS_MIN = 3_000;
const nothing = (): void => undefined;

export class MemberChecks {
  readonly #world: World;
  readonly #failure: Failure;
  readonly #bad: Incarnation | undefined;
  readonly #report: Report;
  readonly #electionsBefore: number;
  #hasEtcdWatch = true;

  constructor(world: World, failure: Failure, bad: Incarnation | undefined, report: Report) {
    this.#world = world;
    this.#failure = failure;
    this.#bad = bad;
    this.#report = report;
    this.#electionsBefore = world.checks.elections;
    // Like a watch of etcd's clients, this stream requests neither heartbeats nor a leader.
    const outlet = { write: () => true, pause: nothing, resume: nothing, end: () => (this.#hasEtcdWatch = false) };
    bad?.running?.sessions.open('/etcdserverpb.Watch/Watch', {}, outlet);
  }

  /** Checks the members when the failure has lasted for `elapsedMs`. */
  sample(elapsedMs: number): void {
    const { kind } = this.#failure;
    if (kind === 'two slow leaders' && elapsedMs > TWO_HANDOVERS_MS_MAX && this.#elections < 2)
      this.#report('handover', 'a slow member still leads');
    if (this.#bad === undefined) return;
    const unready = this.#world.running.find((one) => one !== this.#bad && !one.running.kv.isReady);
    if (unready !== undefined && (!this.#needsElection || elapsedMs < READY_MS_MIN))
      this.#report('ready', `the healthy member m${unready.host.id} is not ready`);
    if (kind.endsWith('hung disk') && this.#bad.running?.node.core.role === 'candidate')
      this.#report('campaign', 'the bad member has raised its term, although it cannot request votes');
    if (elapsedMs < STEP_ASIDE_MS_MAX) return;
    const hasBadDisk = kind.endsWith('disk');
    if (this.#world.leader === undefined) this.#report('election', 'the healthy majority has no leader');
    if (this.#world.leader === this.#bad) this.#report('handover', 'the bad member still leads');
    if ((hasBadDisk || kind.endsWith('cut')) && this.#bad.running?.kv.isReady === true)
      this.#report('ready', 'the bad member is still ready');
    if (kind === 'slow event loop' && this.#bad.running?.kv.servingState === 'serving')
      this.#report('serving', 'the bad member still reports that it is serving');
    if (hasBadDisk && this.#hasEtcdWatch) this.#report('etcd-watch', 'the bad member has not ended its watch streams');
  }

  get #needsElection(): boolean {
    return this.#failure.role === 'leader' || this.#failure.kind === 'election beside a hung disk';
  }

  get #elections(): number {
    return this.#world.checks.elections - this.#electionsBefore;
  }

  finish(): void {
    const { kind } = this.#failure;
    const elections = this.#elections;
    // A late candidate can depose the first successor of a bad leader.
    const electionsMax = this.#needsElection || kind === 'two slow leaders' ? 2 : Number(kind === 'overload');
    if (!isOutage(this.#failure) && elections > electionsMax)
      this.#report('leader-circles', `the leader has changed ${elections} times`);
  }
}
