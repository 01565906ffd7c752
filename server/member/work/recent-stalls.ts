/** Remembers the stalls of each lock, queue and partition set for some minutes, so that `doctor` and an alert show them. */
import { PARTITIONS_LAYOUT, QUEUE_LAYOUT } from '#common/recipes/layouts.js';
import { SERIES_GAP_MS } from '#common/work-outcomes.js';
import { type RecipeObject, recipeObject } from '../recipe-index.js';
import { NamedRecords } from './named-records.js';
import type { Outcome } from './outcome.js';
import { lockObject, type Problem, type StuckWork } from './work-state.js';

interface Stalls {
  readonly count: number;
  readonly startedAt: number;
  readonly lastAt: number;
  readonly newest: Outcome;
}

export class RecentStalls {
  readonly #stalls = new NamedRecords<Stalls>();

  add(outcome: Outcome, now: number): void {
    const { count = 0, startedAt = now } = this.#stalls.get(outcome.name) ?? {};
    this.#stalls.set(outcome.name, { count: count + 1, startedAt, lastAt: now, newest: outcome });
  }

  forgetOld(now: number): void {
    for (const [name, { lastAt }] of this.#stalls) if (now - lastAt >= SERIES_GAP_MS) this.#stalls.delete(name);
  }

  problems(now: number): readonly StuckWork[] {
    return [...this.#stalls.values()].map(({ count, startedAt, newest }) => ({
      code: 'work-stalled',
      count,
      ageMs: now - startedAt,
      client: newest.client,
      ...objectOf(newest),
    }));
  }
}

function objectOf({ kind, name }: Outcome): RecipeObject & Pick<Problem, 'subject'> {
  if (kind === 'job-stalled') return { subject: 'queue', ...recipeObject(QUEUE_LAYOUT.directory, `${name}/`) };
  if (kind === 'partition-stalled')
    return { subject: 'partition-set', ...recipeObject(PARTITIONS_LAYOUT.directory, `${name}/`) };
  return { subject: 'lock', ...lockObject(name) };
}
