/** The messages from a candidate to its parent. Times are milliseconds on the machine's monotonic clock. */
export type FromCandidate =
  | { readonly kind: 'ready' }
  /** The candidate's repeated leadership checks first succeeded at `from` and last succeeded at `to`. */
  | { readonly kind: 'led'; readonly token: number; readonly from: number; readonly to: number }
  | { readonly kind: 'ended'; readonly token: number; readonly how: 'lost' | 'resigned' };

export interface CandidateConfig {
  readonly name: string;
  readonly endpoints: readonly string[];
  readonly election: string;
  readonly ttlMs: number;
  /** The approximate time after which a leader resigns. */
  readonly termMs: number;
}
