/** The slowest requests of the last hour, each with what most of its time went to. */
import { type Clock, wallTimeOf } from '../../lib/clock.js';
import type { CallStats, SlowCall } from '../../stats/call-stats.js';
import { RecentSlots } from '../../stats/recent-slots.js';
import type { SlowCause, SlowCauses } from './slow-causes.js';
import type { SlowLog } from './slow-log.js';

export interface SlowRequest {
  /** As in gRPC, /package.Service/Method, or the kind of a session's request. */
  readonly method: string;
  readonly ms: number;
  /** When it ended. */
  readonly wallTimeMs: number;
  readonly caller: string;
  readonly reason: string;
}

interface KeptRequest extends Omit<SlowRequest, 'wallTimeMs'> {
  readonly endedAt: number;
}

export interface SlowRequestsParts {
  readonly calls: Pick<CallStats, 'onSlow'>;
  readonly causes: SlowCauses;
  readonly log: SlowLog;
  readonly clock: Clock;
  /** For how long the disk has not answered. */
  readonly diskCallMs: () => number;
  /** For how long the process has been busy. */
  readonly lateMs: () => number;
  /** Whether a request may have to wait for other members. */
  readonly hasOthers: () => boolean;
}

/** What takes less is nobody's trouble. */
export const SLOW_MS = 100;
export const SLOW_REQUESTS_MAX = 20;
/** Each keeps its own slowest, so that those of the last hour are known when slower ones have aged. */
const SLOT_MS = 300_000;
const SLOTS = 12;
/** A cause that explains less than this share of the time explains nothing. */
const SHARE_MIN = 0.3;
const DIAGNOSIS = '/quorate.v1.Diagnosis/';
const LARGE_BYTES = 1024 * 1024;

const REASONS: Readonly<Record<SlowCause, string>> = {
  leader: 'waited for a leader',
  disk: "waited for this member's disk",
  process: 'waited because the process was busy',
};
/** They take their time for other things than the cluster's agreement. */
const OWN_WORK: ReadonlyMap<string, string> = new Map([
  ['/etcdserverpb.Maintenance/Status', 'asked the disk how much it stores'],
  ['/etcdserverpb.Maintenance/Hash', 'read all data'],
  ['/etcdserverpb.Maintenance/HashKV', 'read all data'],
  ['/etcdserverpb.Auth/Authenticate', 'checked a password'],
  ['/etcdserverpb.Auth/UserAdd', 'hashed a password'],
  ['/etcdserverpb.Auth/UserChangePassword', 'hashed a password'],
]);

export class SlowRequests {
  readonly #parts: SlowRequestsParts;
  /** In each, the slowest first. */
  readonly #slots: RecentSlots<KeptRequest[]>;

  constructor(parts: SlowRequestsParts) {
    this.#parts = parts;
    this.#slots = new RecentSlots({ clock: parts.clock, slotMs: SLOT_MS, slots: SLOTS, make: () => [] });
    parts.calls.onSlow(SLOW_MS, (call) => this.#ended(call));
  }

  /** The slowest first. */
  slowest(): readonly SlowRequest[] {
    return this.#slots.all
      .flat()
      .sort((a, b) => b.ms - a.ms)
      .slice(0, SLOW_REQUESTS_MAX)
      .map(({ endedAt, ...request }) => ({ ...request, wallTimeMs: wallTimeOf(endedAt, this.#parts.clock) }));
  }

  #ended(call: SlowCall): void {
    // Whoever looks for slow requests must not find the look itself.
    if (call.name.startsWith(DIAGNOSIS)) return;
    this.#parts.log.add(call, (slow) => this.#reasonOf(slow));
    const requests = this.#slots.current;
    const fastest = requests[SLOW_REQUESTS_MAX - 1];
    // When everything is slow, most calls end here.
    if (fastest !== undefined && call.ms <= fastest.ms) return;
    const { name: method, ms, origin } = call;
    const endedAt = this.#parts.clock.now();
    requests.push({ method, ms, endedAt, caller: origin.address(), reason: this.#reasonOf(call) });
    requests.sort((a, b) => b.ms - a.ms);
    requests.splice(SLOW_REQUESTS_MAX);
  }

  #reasonOf({ name, ms, responseBytes: answerBytes }: SlowCall): string {
    const { causes, diskCallMs, lateMs, hasOthers } = this.#parts;
    const shares = causes.shares(ms, diskCallMs(), lateMs());
    const [main] = (['leader', 'disk', 'process'] as const).toSorted((a, b) => shares[b] - shares[a]);
    if (main !== undefined && shares[main] >= SHARE_MIN * ms) return REASONS[main];
    const own = OWN_WORK.get(name);
    if (own !== undefined) return own;
    if (answerBytes >= LARGE_BYTES) return 'made a large answer';
    return hasOthers() ? 'waited for a majority of the members' : 'its cause is not known';
  }
}
