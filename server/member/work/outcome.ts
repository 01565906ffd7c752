import type { OutcomeKind } from '#common/work-outcomes.js';
import type { ByteString } from '../../lib/bytes.js';

/** A fact that a client has reported about its work. `WorkOutcome` in report.proto describes the fields. */
export interface Outcome {
  readonly kind: OutcomeKind;
  readonly name: ByteString;
  readonly partition: number;
  readonly token: number;
  readonly count: number;
  readonly durationMs: number;
  readonly error: string;
  readonly client: string;
}
