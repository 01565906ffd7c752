/**
 * Checks what the applications observe during one failure and after its repair. Deadlines count from the cluster's own
 * recovery, so that they can be tight although the length of an election is random.
 */
import type { NodeId } from '../../../../server/raft/types.ts';
import type { Report } from '../checks/check-report.ts';
import { type Failure, isOutage } from '../plan/draw-failover.ts';
import type { World } from '../world/world.ts';
import type { Application } from './application.ts';

/** How long a write, an event or an observation may be missing while a healthy majority has a leader. */
const GAP_MS_MAX = { list: 1_500, balancer: 2_000 } as const;
/** The same limit after a failure of all members, during which the clients have backed off. */
const GAP_AFTER_OUTAGE_MS_MAX = 3_000;
/** How long an event or an observation may be missing while `client.state` is `connected`. */
const STALE_MS_MAX = 1_000;
/** Added to these limits for a slow event loop. Its stalls are too short to count as silence, and a call needs several. */
const STALLS_MS = 1_000;
/** How long a client may be `connected` to a cluster that is down. */
const UNAWARE_MS_MAX = 1_500;
/** Split votes can leave a healthy majority without a leader for longer than this, which may cost a lease. */
const ELECTION_MS_MAX = 4_500;
/** Limits for one client, which has up to five long-lived streams. */
const DIALS_MAX = 100;
/** On a slow network, every renewal is overdue and opens streams to the other members. */
const SLOW_NETWORK_DIALS_MAX = 130;
const SETTLED_STREAMS_MAX = 6;

interface CheckedClient {
  readonly app: Application;
  readonly dialsBefore: number;
  readonly openBefore: number;
  disconnectedAtMs: number;
}

export class ApplicationChecks {
  readonly #world: World;
  readonly #failure: Failure;
  readonly #bad: NodeId | undefined;
  readonly #startMs: number;
  readonly #report: Report;
  readonly #isOutage: boolean;
  readonly #clients: readonly CheckedClient[];
  /** The last time at which the clients could not be expected to make progress. */
  #unavailableAtMs: number;
  #ledAtMs: number;
  #isLossExcused: boolean;
  #isRepaired = false;

  constructor(world: World, apps: readonly Application[], failure: Failure, bad: NodeId | undefined, report: Report) {
    this.#world = world;
    this.#failure = failure;
    this.#bad = bad;
    this.#startMs = this.#unavailableAtMs = this.#ledAtMs = world.time.nowMs;
    this.#report = report;
    this.#isOutage = isOutage(failure);
    this.#clients = apps.map((app) => ({
      app,
      dialsBefore: app.balancer.dials,
      openBefore: app.balancer.openStreams,
      disconnectedAtMs: 0,
    }));
    this.#isLossExcused = this.#isOutage;
  }

  /** Reports a lost lease or a failed call, unless the cluster had no leader for too long. */
  failed(check: string, message: string): void {
    if (!this.#isLossExcused) this.#report(check, message);
  }

  repaired(): void {
    this.#isRepaired = true;
  }

  sample(): void {
    this.#sampleCluster();
    const { nowMs } = this.#world.time;
    const slackMs = this.#failure.kind === 'slow event loop' ? STALLS_MS : 0;
    for (const client of this.#clients) {
      const { app } = client;
      if (!app.isConnected) client.disconnectedAtMs = nowMs;
      const usualMs = GAP_MS_MAX[app.route === 'endpoint list' ? 'list' : 'balancer'];
      const gapMsMax = this.#isOutage ? GAP_AFTER_OUTAGE_MS_MAX : usualMs + slackMs;
      for (const [kind, { sinceMs }] of Object.entries(app.backlogs)) {
        if (nowMs - Math.max(sinceMs, this.#unavailableAtMs) > gapMsMax)
          this.#report(kind, `the ${kind} of ${app.name} has stalled for ${gapMsMax} ms in a healthy cluster`);
        const staleMs = nowMs - Math.max(sinceMs, client.disconnectedAtMs);
        if (kind !== 'write' && this.#bad !== undefined && staleMs > STALE_MS_MAX + slackMs)
          this.#report(
            'stale',
            `${app.name} is connected, but its ${kind} has been stale for ${Math.round(staleMs)} ms`,
          );
      }
      if (
        this.#isOutage &&
        !this.#isRepaired &&
        nowMs - Math.max(this.#startMs, client.disconnectedAtMs) > UNAWARE_MS_MAX
      )
        this.#report('stale', `${app.name} is connected to a cluster that is down`);
    }
  }

  /** Checks the totals, once the clients have had time to settle after the repair. */
  finish(): void {
    const { kind } = this.#failure;
    for (const { app, dialsBefore, openBefore } of this.#clients) {
      const dials = app.balancer.dials - dialsBefore;
      const { openStreams } = app.balancer;
      if (dials > (kind === 'slow network' ? SLOW_NETWORK_DIALS_MAX : DIALS_MAX))
        this.#report('dials', `${app.name} has opened ${dials} streams`);
      // A stream that has stayed open is the keepalive stream, which opens at the first renewal.
      if (kind === 'paused clients' && dials > openStreams - openBefore)
        this.#report('blame', `${app.name} has suspected a healthy member`);
      if (!app.isConnected) this.#report('settled', `${app.name} is not connected`);
      if (openStreams > SETTLED_STREAMS_MAX) this.#report('settled', `${app.name} keeps ${openStreams} streams open`);
    }
  }

  #sampleCluster(): void {
    const { leader, running, time } = this.#world;
    const isLed =
      leader !== undefined &&
      running.every(({ running: { node } }) => node.id === this.#bad || node.core.leader === leader.host.id);
    const isBadLeader = isLed && leader.host.id === this.#bad && !this.#isRepaired;
    const isGeneral = this.#bad === undefined && !this.#isRepaired;
    if (!isLed || isBadLeader || isGeneral) this.#unavailableAtMs = time.nowMs;
    if (isLed) this.#ledAtMs = time.nowMs;
    this.#isLossExcused ||= time.nowMs - this.#ledAtMs > ELECTION_MS_MAX;
  }
}
