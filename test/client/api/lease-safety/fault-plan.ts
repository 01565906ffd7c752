/** The faults to inject into a lease holder in one round. Times are in milliseconds from the start of the round. */
import type { Random } from '../../../../server/lib/random.ts';
import type { CheckMode } from './messages.ts';

export interface Span {
  readonly from: number;
  readonly ms: number;
}

export interface Cut extends Span {
  /** The `stall` variants delay bytes in one or both directions. `refuse` closes existing and new connections. */
  readonly how: 'stallRequests' | 'stallReplies' | 'stall' | 'refuse';
  /** If true, one of the two proxies to the member keeps working. */
  readonly isPartial: boolean;
}

export interface FaultPlan {
  readonly checkMode: CheckMode;
  /** How long the leases run without faults before the round starts. */
  readonly settleMs: number;
  /** How long to block the event loop at the start of the round, or 0. */
  readonly blockMs: number;
  readonly stop: Span | undefined;
  readonly cut: Cut | undefined;
}

const checkModes = ['always', 'whileRunning', 'afterwards'] as const;
const hows = ['stallRequests', 'stallReplies', 'stall', 'refuse'] as const;
/** The number of non-empty combinations of the three faults: block, stop and cut. */
const KINDS = 7;

/** Returns the faults of round `place`. The combinations rotate, and each fault lasts a random 0.5 to 1.8 TTLs. */
export function drawFaultPlan(place: number, ttlMs: number, random: Random): FaultPlan {
  const kinds = 1 + (place % KINDS);
  const lengthMs = (): number => ttlMs / 2 + random.below(ttlMs * 1.3);
  const span = (): Span => ({ from: random.below(ttlMs / 2), ms: lengthMs() });
  return {
    checkMode: checkModes[random.below(checkModes.length)] ?? 'always',
    settleMs: random.below(ttlMs),
    blockMs: (kinds & 1) === 0 ? 0 : lengthMs(),
    stop: (kinds & 2) === 0 ? undefined : span(),
    cut:
      (kinds & 4) === 0
        ? undefined
        : { ...span(), how: hows[random.below(hows.length)] ?? 'refuse', isPartial: random.below(4) === 0 },
  };
}

/** Returns when the last fault of the round ends. */
export function planDurationMs({ blockMs, stop, cut }: FaultPlan): number {
  const endOf = (span: Span | undefined): number => (span === undefined ? 0 : span.from + span.ms);
  return Math.max(blockMs + (stop?.ms ?? 0), endOf(stop), endOf(cut));
}
