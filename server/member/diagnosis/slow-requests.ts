/** Keeps the slowest requests of the last hour, each with its main cause. */
import { type Clock, wallTimeOf } from '../../lib/clock.ts';
import type { CallStats, SlowCall } from '../../stats/call-stats.ts';
import { RecentSlots } from '../../stats/recent-slots.ts';
import type { SlowCause, SlowCauses } from './slow-causes.ts';
import type { SlowLog } from './slow-log.ts';

export interface SlowRequest {
  /** The gRPC method path (/package.Service/Method), or the kind of a session request. */
  readonly method: string;
  readonly ms: number;
  /** When the request completed, in Unix milliseconds. */
  readonly wallTimeMs: number;
  readonly caller: string;
  readonly reason: string;
}

interface KeptRequest extends Omit<SlowRequest, 'wallTimeMs'> {
  readonly endedAt: number;
}

export interface SlowRequestsDeps {
  readonly calls: Pick<CallStats, 'onSlow'>;
  readonly causes: SlowCauses;
  readonly log: SlowLog;
  readonly clock: Clock;
  /** Returns how long the current disk operation has been pending. */
  readonly diskCallMs: () => number;
  /** Returns the current event loop delay. */
  readonly lateMs: () => number;
  /** Returns whether the cluster has other voters that a request may wait for. */
  readonly hasOthers: () => boolean;
}

/** Requests that take at least this long count as slow. */
export const SLOW_MS = 100;
export const SLOW_REQUESTS_MAX = 20;
/** Each time slot keeps its own slowest requests, so that they are still known when an older slot expires. */
const SLOT_MS = 300_000;
const SLOTS = 12;
/** A cause of delay is reported for a slow request only if it accounts for at least this fraction of its duration. */
const SHARE_MIN = 0.3;
const DIAGNOSIS = '/quorate.v1.Diagnosis/';
const LARGE_BYTES = 1024 * 1024;

const REASONS: Readonly<Record<SlowCause, string>> = {
  leader: 'waited for a leader',
  disk: "waited for this member's disk",
  process: 'waited because the process was busy',
};
/** Maps the gRPC methods that are slow because of their own work, not consensus, to the cause to report. */
const OWN_WORK: ReadonlyMap<string, string> = new Map([
  ['/etcdserverpb.Maintenance/Status', 'queried the size of the store'],
  ['/etcdserverpb.Maintenance/Hash', 'read all data'],
  ['/etcdserverpb.Maintenance/HashKV', 'read all data'],
  ['/etcdserverpb.Auth/Authenticate', 'checked a password'],
  ['/etcdserverpb.Auth/UserAdd', 'hashed a password'],
  ['/etcdserverpb.Auth/UserChangePassword', 'hashed a password'],
]);

export class SlowRequests {
  readonly #deps: SlowRequestsDeps;
  /** The requests of each time slot, slowest first. */
  readonly #slots: RecentSlots<KeptRequest[]>;

  constructor(deps: SlowRequestsDeps) {
    this.#deps = deps;
    this.#slots = new RecentSlots({ clock: deps.clock, slotMs: SLOT_MS, slots: SLOTS, make: () => [] });
    deps.calls.onSlow(SLOW_MS, (call) => this.#ended(call));
  }

  /** Returns the slowest requests of the last hour, slowest first. */
  slowest(): readonly SlowRequest[] {
    return this.#slots.all
      .flat()
      .sort((a, b) => b.ms - a.ms)
      .slice(0, SLOW_REQUESTS_MAX)
      .map(({ endedAt, ...request }) => ({ ...request, wallTimeMs: wallTimeOf(endedAt, this.#deps.clock) }));
  }

  #ended(call: SlowCall): void {
    // Exclude diagnosis calls, so that an operator's query does not appear in its own results.
    if (call.name.startsWith(DIAGNOSIS)) return;
    this.#deps.log.add(call, (slow) => this.#reasonOf(slow));
    const requests = this.#slots.current;
    const fastest = requests[SLOW_REQUESTS_MAX - 1];
    // Fast exit: under overload, most calls are not among the slowest.
    if (fastest !== undefined && call.ms <= fastest.ms) return;
    const { name: method, ms, origin } = call;
    const endedAt = this.#deps.clock.now();
    requests.push({ method, ms, endedAt, caller: origin.address(), reason: this.#reasonOf(call) });
    requests.sort((a, b) => b.ms - a.ms);
    requests.splice(SLOW_REQUESTS_MAX);
  }

  #reasonOf({ name, ms, responseBytes: answerBytes }: SlowCall): string {
    const { causes, diskCallMs, lateMs, hasOthers } = this.#deps;
    const shares = causes.shares(ms, diskCallMs(), lateMs());
    const [main] = (['leader', 'disk', 'process'] as const).toSorted((a, b) => shares[b] - shares[a]);
    if (main !== undefined && shares[main] >= SHARE_MIN * ms) return REASONS[main];
    const own = OWN_WORK.get(name);
    if (own !== undefined) return own;
    if (answerBytes >= LARGE_BYTES) return 'built a large response';
    return hasOthers() ? 'waited for a majority of the members' : 'the cause is unknown';
  }
}
