import { OUTCOME_TEXT_LENGTH_MAX, type OutcomeKind } from '../../../common/work-outcomes.ts';
import type { ByteString } from '../../lib/bytes.ts';
import { recipeOfLock } from '../../stats/lock-recipes.ts';
import type { Piece } from './piece.ts';
import type { Subject } from './work-state.ts';

/** A fact that a client has reported about its work. `WorkOutcome` in report.proto describes the fields. */
export interface ReportedOutcome {
  readonly kind: OutcomeKind;
  readonly name: ByteString;
  readonly partition: number;
  readonly item?: ByteString | undefined;
  readonly token: number;
  readonly count: number;
  readonly durationMs: number;
  readonly delayMs?: number | undefined;
  readonly error: string;
  readonly client: string;
}

/** Returns the kind of object that `name` names. */
export function subjectOf({ kind }: ReportedOutcome): Subject {
  if (kind.startsWith('partition-')) return 'partition-set';
  if (kind.startsWith('item-')) return 'work-set';
  return kind.startsWith('job-') ? 'queue' : 'lock';
}

/** Returns undefined unless the outcome is about a run of an election or of a set's item. */
export function pieceOf({ kind, name, partition, item = '' }: ReportedOutcome): Piece | undefined {
  if (kind.startsWith('partition-')) return { kind: 'partition', name, item: String(partition) };
  if (kind.startsWith('item-')) return { kind: 'item', name, item };
  const isTerm = kind.startsWith('term-') || (kind === 'lock-stalled' && recipeOfLock(name) === 'election');
  return isTerm ? { kind: 'election', name, item: '' } : undefined;
}

/** Shortens an error or a client's name. It returns a copy, because a slice would keep the whole text in memory. */
export function outcomeText(text: string): string {
  return Buffer.from(text.slice(0, OUTCOME_TEXT_LENGTH_MAX)).toString();
}
