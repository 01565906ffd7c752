/**
 * Makes two things coincide, which random faults rarely do. First, an instance stands still after one of its first reads,
 * while the others write. Then a lock's holder fails, and the other instances restart shortly before they can take over.
 */
import type { Random } from '../../server/lib/random.ts';
import type { FaultTrigger } from '../api.ts';
import type { ClientEvent } from '../session-events.ts';
import { between, chance, pick, streamOf } from '../virtual/draws.ts';
import type { Kind, PlannedFault } from './faults.ts';
import type { Coverage } from './coverage.ts';
import type { ClientStep, Injector } from './injector.ts';

/** This many reads of a process count as its start. */
const FIRST_READS = 2;
/** A reader resumes when the others have not written for one of these times. A later write could hide the missed one. */
const QUIET_MS = [6_000, 0, 2_000] as const;
const HOLD_MS_MAX = 30_000;
const POLL_MS = 100;
/** When the other instances restart, as shares of the TTL. A lease has two thirds or more of its TTL left. */
const RESTART_SHARES = [0.6, 1.05] as const;
/** A holder that stops gracefully hands its lock over within about this time. */
const HANDOVER_MS = 200;
/** The holder stays away for this long after the others have restarted. */
const TAKEOVER_MS = 3_000;
const RESTARTED_MAX = 3;
/** The chance that a holder fails at one of its steps or writes, so that seeds try different ones. */
const TAKEOVER_CHANCE = 0.3;
/** Without a holder for this long, the seed continues with random faults. */
const PATIENCE_MS = 5_000;

export class Coincidences {
  readonly #injector: Injector;
  readonly #kinds: readonly Kind[];
  readonly #random: Random;
  readonly #quietMs: number;
  /** The read after which a process is paused. Undefined once that has happened. */
  #read: string | undefined;
  #writtenAt: number | undefined;
  #hasTakeover = false;
  #busyUntil = 0;

  constructor(injector: Injector, kinds: readonly Kind[], coverage: Coverage) {
    const { firstReads } = coverage;
    const turn = coverage.coincidences++;
    this.#injector = injector;
    this.#kinds = kinds;
    this.#random = streamOf(injector.cluster.seed, 'coincidences');
    this.#read = kinds.includes('pauseClient') ? [...firstReads].sort()[turn % firstReads.size] : undefined;
    this.#quietMs = QUIET_MS[Math.floor(turn / firstReads.size) % QUIET_MS.length] ?? 0;
  }

  get allowsRandomFaults(): boolean {
    return this.#injector.cluster.now >= this.#busyUntil + (this.#hasTakeover ? 0 : PATIENCE_MS);
  }

  atEvent(at: FaultTrigger, event: ClientEvent, read: string | undefined): readonly PlannedFault[] | undefined {
    const { cluster } = this.#injector;
    if (event.isWritten === true) this.#writtenAt = cluster.now;
    const isDue = read !== undefined && read === this.#read && cluster.now >= this.#busyUntil;
    if (isDue && this.#injector.isApplicable('pauseClient', at.client)) return [this.#hold(at)];
    const takeover = event.event === 'grant' || event.isWritten === true ? this.#takeover(at.client) : undefined;
    return takeover && [{ ...takeover, targets: [at.client], at }];
  }

  atStep(step: ClientStep): void {
    // A call may be synchronous, and then cannot be interrupted.
    if (step.kind === 'call') return;
    if (step.kind === 'result') this.#writtenAt = this.#injector.cluster.now;
    const takeover = this.#takeover(step.client);
    if (takeover !== undefined) this.#injector.injectAtStep(takeover.kind, step, takeover.duration);
  }

  #hold(at: FaultTrigger): PlannedFault {
    const injector = this.#injector;
    const { cluster } = injector;
    const fault: PlannedFault = { kind: 'pauseClient', targets: [at.client], duration: Infinity, at };
    const resume = injector.leaveOpen(fault);
    const endsAt = cluster.now + HOLD_MS_MAX;
    const poll = (): void => {
      const isQuiet = cluster.now >= (this.#writtenAt ?? Infinity) + this.#quietMs;
      if (!isQuiet && cluster.now < endsAt) return injector.at(cluster.now + POLL_MS, poll);
      resume();
      this.#busyUntil = cluster.now + POLL_MS;
    };
    [this.#read, this.#writtenAt, this.#busyUntil] = [undefined, undefined, Infinity];
    poll();
    return fault;
  }

  /** Restarts the other instances if `holder` is to fail now, and returns its fault. */
  #takeover(holder: string): Pick<PlannedFault, 'kind' | 'duration'> | undefined {
    const injector = this.#injector;
    const { cluster, leaseTtlMs } = injector;
    const isFree = !this.#hasTakeover && cluster.now >= this.#busyUntil && this.#kinds.includes('killClient');
    if (!isFree || !cluster.instances.has(holder) || !cluster.events.isHolder(holder)) return undefined;
    if (!chance(this.#random, TAKEOVER_CHANCE)) return undefined;
    const kinds = (['killClient', 'pauseClient', 'stopClient'] as const).filter(
      (kind) => this.#kinds.includes(kind) && injector.isApplicable(kind, holder),
    );
    if (kinds.length === 0) return undefined;
    const kind = pick(this.#random, kinds);
    const downMs =
      kind === 'stopClient' ? this.#random.below(HANDOVER_MS) : leaseTtlMs * between(this.#random, ...RESTART_SHARES);
    const [at, duration] = [Math.floor(cluster.now) + 1, Math.round(downMs)];
    for (const name of [...cluster.instances.keys()].filter((other) => other !== holder).slice(0, RESTARTED_MAX))
      injector.at(at, () => injector.inject({ kind: 'killClient', targets: [name], duration, at }));
    this.#hasTakeover = true;
    this.#busyUntil = at + duration + TAKEOVER_MS;
    return { kind, duration: duration + TAKEOVER_MS };
  }
}

/** Names the first reads of each process, such as `1 a`. */
export class FirstReads {
  readonly #counts = new WeakMap<object, number>();

  nameOf({ cluster }: Injector, { client, event, subject }: ClientEvent): string | undefined {
    const process = cluster.clients.get(client);
    if (event !== 'reply' || subject !== 'read' || process === undefined || !cluster.instances.has(client))
      return undefined;
    const count = (this.#counts.get(process) ?? 0) + 1;
    this.#counts.set(process, count);
    return count <= FIRST_READS ? `${count} ${client}` : undefined;
  }
}
