/** Counts the requests of the last minute by client, and logs the requests that are refused for a limit or a permission. */
import type { Clock } from '../../lib/clock.ts';
import { LogThrottle } from '../../lib/log-throttle.ts';
import type { Logger } from '../../lib/logger.ts';
import { type Sender, senderLabel } from '../../lib/owners.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import type { Caller } from '../../state/model/caller.ts';
import type { ClientListener } from '../../stats/call-stats.ts';
import { RecentSlots } from '../../stats/recent-slots.ts';

export interface ClientLoad {
  readonly client: string;
  readonly requests: number;
}

interface ClientActivityDeps {
  readonly node: Pick<RaftNode, 'machine'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

const SLOT_MS = 10_000;
const SLOTS = 6;
/** With this many clients in one slot, the less busy half is dropped. */
const CLIENTS_MAX = 256;
const SHOWN_MAX = 20;
/** Beyond this many calls in one slot, only one in SAMPLED is counted. A prime rarely matches a workload's period. */
const COUNTED_ALL = 1_000;
const SAMPLED = 31;
const LOG_INTERVAL_MS = 60_000;
const LOGGED_CODES = /^(NO_SPACE|PERMISSION_DENIED|TOO_MANY_.*)$/;

export class ClientActivity implements ClientListener {
  readonly #deps: ClientActivityDeps;
  readonly #slots: RecentSlots<{ calls: number; counts: Map<string, number> }>;
  readonly #logged: LogThrottle;
  /** The number of calls that the next sample stands for, and how many of them have arrived. */
  #period = 1;
  #seen = 0;

  constructor(deps: ClientActivityDeps) {
    const { clock } = deps;
    this.#deps = deps;
    this.#slots = new RecentSlots({
      clock,
      slotMs: SLOT_MS,
      slots: SLOTS,
      make: () => ({ calls: 0, counts: new Map() }),
    });
    this.#logged = new LogThrottle(clock, LOG_INTERVAL_MS);
  }

  requested(count: number, sender: Sender, caller: Caller): void {
    this.#seen += 1;
    if (this.#seen < this.#period) return;
    const slot = this.#slots.current;
    const client = this.#describe(sender, caller);
    if (slot.counts.size >= CLIENTS_MAX) slot.counts = new Map(highest(slot.counts, CLIENTS_MAX / 2));
    slot.counts.set(client, (slot.counts.get(client) ?? 0) + count * this.#period);
    slot.calls += 1;
    this.#period = slot.calls < COUNTED_ALL ? 1 : SAMPLED;
    this.#seen = 0;
  }

  refused(code: string, detail: string, sender: Sender, caller: Caller): void {
    if (!LOGGED_CODES.test(code)) return;
    const client = this.#describe(sender, caller);
    if (!this.#logged.isDue(`${code} ${client}`)) return;
    // The detail of a denial quotes keys, which do not belong in the log.
    const reason = code !== 'PERMISSION_DENIED' && { reason: detail };
    this.#deps.logger.warn('request refused', { code, client, caller: sender.address(), ...reason });
  }

  /** Returns the clients with the most requests, in descending order. */
  busiest(): readonly ClientLoad[] {
    const sums = new Map<string, number>();
    for (const { counts } of this.#slots.all)
      for (const [client, count] of counts) sums.set(client, (sums.get(client) ?? 0) + count);
    return highest(sums, SHOWN_MAX).map(([client, requests]) => ({ client, requests }));
  }

  #describe(sender: Sender, caller: Caller): string {
    const user = this.#deps.node.machine.auth.userOf(caller);
    return `${senderLabel('', sender)}${user === undefined ? '' : ` (user:${user.name})`}`;
  }
}

function highest(counts: ReadonlyMap<string, number>, max: number): readonly [string, number][] {
  return [...counts].sort((a, b) => b[1] - a[1]).slice(0, max);
}
