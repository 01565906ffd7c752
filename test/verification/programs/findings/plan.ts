/** A program whose findings are checked, as plain JSON. All times are virtual milliseconds. */

/** `hang` ends when its signal aborts, and `ignore` never ends. `block` pauses the process beyond the TTL. */
export const CALLBACK_FAILURES = ['throw', 'hang', 'ignore'] as const;
export const PROCESS_FAILURES = ['kill', 'block'] as const;

/** Each run of one item fails, until the repair. */
export interface Failure {
  readonly kind: (typeof CALLBACK_FAILURES | typeof PROCESS_FAILURES)[number];
  /** The work is healthy until this time. */
  readonly at: number;
  /** The runs work for these times in turn before they fail. */
  readonly afterMs: readonly number[];
  /** The time until a killed process restarts, or for which a block exceeds the TTL. */
  readonly downMs: number;
  /** The repair follows this long after the alert is due. */
  readonly alertMs: number;
  /** The repaired callback returns at once, instead of running until it is stopped. */
  readonly returns: boolean;
  /** Callbacks that ignore their signal keep hanging after the repair, which adds a process instead of replacing all. */
  readonly keepsHanging: boolean;
}

export interface Options {
  readonly ttl?: number;
  readonly progressTimeout?: number;
  readonly lockDelay?: number;
  readonly rebalanceDelay?: number;
  /** The callback commits a fenced transaction after each step. */
  readonly writes?: boolean;
  readonly [name: string]: unknown;
}

/** A recipe that every process runs. */
export interface Service {
  readonly name: string;
  /** A key of `RECIPES`. */
  readonly recipe: string;
  readonly options: Options;
  readonly failure?: Failure;
}

export const OUTAGES = ['down', 'quorum', 'path'] as const;

export type Fault = { readonly at: number } & (
  | { readonly kind: (typeof OUTAGES)[number] | 'leaderKill'; readonly ms: number }
  /** Forces the release of all running work. */
  | { readonly kind: 'release' }
  /** One step of a deploy. The successor starts `gapMs` after the old process is stopped or killed, or before if negative. */
  | { readonly kind: 'stop' | 'kill'; readonly slot: number; readonly gapMs: number }
);

export interface Plan {
  /** Seeds the cluster's network delays and the clients' jitter. */
  readonly seed: number;
  readonly members: number;
  readonly processes: number;
  readonly services: readonly Service[];
  readonly faults: readonly Fault[];
}

const DEFAULT_TTL_MS = 10_000;

export function ttlOf({ options }: Service): number {
  return options.ttl ?? DEFAULT_TTL_MS;
}

/** How long the recipe may leave work without a holder on purpose. */
export function delayOf({ options }: Service): number {
  return options.lockDelay ?? options.rebalanceDelay ?? 0;
}

export function isStall({ kind }: Pick<Failure, 'kind'>): boolean {
  return kind === 'hang' || kind === 'ignore';
}

export function hasKillingDeploy({ faults }: Plan): boolean {
  return faults.some(({ kind }) => kind === 'kill');
}
