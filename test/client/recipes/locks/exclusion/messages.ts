/** The messages between a worker process and the test that injects its faults. */
import type { Cycle } from '../../../../verification/checkers/mutual-exclusion.ts';

export interface WorkerConfig {
  readonly name: string;
  readonly endpoints: readonly string[];
  /** The URL of the counters' HTTP server. */
  readonly url: string;
  /** The pause between the worker's read and its write. */
  readonly holdMs: number;
}

export const registers = ['plain', 'fenced', 'guarded'] as const;
export type Register = (typeof registers)[number];

export type FromWorker =
  /** The worker has read the counters and is about to write. */
  | { readonly kind: 'holding'; readonly token: number }
  /** A write is about to be sent. */
  | { readonly kind: 'writing'; readonly register: Register }
  /** The write was acknowledged, or was rejected as stale. */
  | { readonly kind: 'wrote' | 'refused'; readonly register: Register }
  | { readonly kind: 'cycle' }
  /** Sent by etcd-worker.ts after each increment. */
  | { readonly kind: 'criticalSection'; readonly cycle: Cycle }
  | { readonly kind: 'failed'; readonly code: string };
