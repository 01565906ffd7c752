/** Draws the scenario of a lock drill: one fault at one step in the life of a lock. */
import { pick, streamOf } from '../../../../testing/virtual/draws.ts';

export const LOCK_DRILL_SEEDS = { from: 4_291_000_000, to: 4_292_000_000 } as const;
/** From this seed on, the faults are those of TAKEOVERS, and the subject may use `releaseOnDisconnect`. */
export const TAKEOVER_SEEDS_FROM = 4_291_500_000;

/** A step that names a frame is reached while that frame is in transit. */
const STEPS = [
  'lease request',
  'lease reply',
  'acquire request',
  'acquire reply',
  'grant notice',
  'grant received',
  'callback start',
  'loss subscription',
  'callback end',
  'release request',
  'release reply',
] as const;
const FAULTS = [
  'close',
  'abort',
  'crash',
  'pause',
  'broken stream',
  'lagging member',
  'isolation',
  'lost renewal replies',
  'outage',
  'own revocation',
  'revocation',
  'forced release',
  'steal',
] as const;
/** Faults that can pass the lock on before its TTL ends, while the holder's client is unaware of the loss. */
const TAKEOVERS = [
  'steal',
  'steal and broken stream',
  'steal and pause',
  'disconnect',
  'disconnect and pause',
  'disconnect and isolation',
] as const;
const GRACES_MS = [100, 500, 1_000] as const;
const FORMS = ['exclusive', 'shared', 'steal', 'mutex', 'multiLock', 'election'] as const;
/**
 * The fault for the first notice of each event: `lost` breaks the stream instead, and `dropped` ends the subscription,
 * as a member with a full heap does. With `unsupported`, the members answer with long polls.
 */
const NOTICES = ['delivered', 'delivered', 'lost', 'dropped', 'unsupported'] as const;

export type Step = (typeof STEPS)[number];
/** The first three forms use `client.locks`. */
export type Form = (typeof FORMS)[number];

export interface Scenario {
  readonly step: Step;
  readonly fault: (typeof FAULTS | typeof TAKEOVERS)[number];
  readonly form: Form;
  readonly notices: (typeof NOTICES)[number];
  readonly hasLockDelay: boolean;
  /** A `brief` callback ends before it subscribes to its loss, and a `stubborn` one ignores its signals. */
  readonly callback: 'brief' | 'cooperative' | 'stubborn';
  /** The grace period of the subject's `releaseOnDisconnect`, or undefined without that option. */
  readonly graceMs: number | undefined;
}

/** This many consecutive seeds place every fault at every step. */
export const LOCK_DRILL_CYCLE = STEPS.length * FAULTS.length;
/** This many consecutive seeds place every takeover at every step. */
export const TAKEOVER_CYCLE = STEPS.length * TAKEOVERS.length;

export function isLockDrillSeed(seed: number): boolean {
  return seed >= LOCK_DRILL_SEEDS.from && seed < LOCK_DRILL_SEEDS.to;
}

export function drawScenario(seed: number): Scenario {
  const random = streamOf(seed, 'lock drill');
  const isTakeover = seed >= TAKEOVER_SEEDS_FROM;
  const faults = isTakeover ? TAKEOVERS : FAULTS;
  const offset = seed - (isTakeover ? TAKEOVER_SEEDS_FROM : LOCK_DRILL_SEEDS.from);
  const step = STEPS[Math.floor(offset / faults.length) % STEPS.length] as Step;
  const callback = pick(random, ['brief', 'cooperative', 'stubborn'] as const);
  const fault = faults[offset % faults.length] as Scenario['fault'];
  const form = pick(random, FORMS);
  // A steal takes no signal, and a leadership cannot be stolen.
  const isImpossible = (fault === 'abort' && form === 'steal') || (fault.startsWith('steal') && form === 'election');
  return {
    step,
    fault,
    form: isImpossible ? 'mutex' : form,
    notices: pick(random, NOTICES),
    hasLockDelay: random.below(2) === 0,
    callback: step === 'loss subscription' && callback === 'brief' ? 'stubborn' : callback,
    graceMs:
      isTakeover && (fault.startsWith('disconnect') || random.below(2) === 0) ? pick(random, GRACES_MS) : undefined,
  };
}
