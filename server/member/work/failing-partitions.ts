/**
 * Finds the partitions whose runs keep ending with an error. A worker starts a failed partition again within a second,
 * so a partition whose failures have stopped is running, or has lost its owner, which `checkPartitions` reports.
 */
import { PARTITIONS_LAYOUT } from '#common/recipes/layouts.js';
import { SERIES_GAP_MS } from '#common/work-outcomes.js';
import type { ByteString } from '../../lib/bytes.js';
import { recipeObject } from '../recipe-index.js';
import { FailureSeries } from './failure-series.js';
import { NamedRecords } from './named-records.js';
import type { Outcome } from './outcome.js';
import type { StuckWork } from './work-state.js';

export class FailingPartitions {
  readonly #partitions = new NamedRecords<FailureSeries>();

  failed(outcome: Outcome, now: number): void {
    const { name, partition, token, count, durationMs } = outcome;
    const key = `${name}/${partition}`;
    const failures = this.#partitions.get(key) ?? new FailureSeries(outcome, now);
    const runStartedAt = now - durationMs;
    const hadRecovered = runStartedAt - failures.lastAt >= failures.recoveryMs || durationMs >= SERIES_GAP_MS;
    if (hadRecovered) failures.endAt(token - 1);
    failures.add(outcome, count, now);
    this.#partitions.set(key, failures);
  }

  forgetOld(now: number): void {
    for (const [key, { lastAt }] of this.#partitions) if (now - lastAt >= SERIES_GAP_MS) this.#partitions.delete(key);
  }

  /** Returns one problem for each set, with the error that was reported last. */
  problems(now: number): readonly StuckWork[] {
    const sets = new Map<ByteString, StuckWork>();
    for (const { keepsFailing, startedAt, lastAt, recoveryMs, newest } of this.#partitions.values()) {
      if (!keepsFailing || now - lastAt >= recoveryMs) continue;
      const { name, partition, client, error } = newest;
      const { count = 0, ageMs = 0 } = sets.get(name) ?? {};
      sets.set(name, {
        code: 'partitions-failing',
        count: count + 1,
        ageMs: Math.max(ageMs, now - startedAt),
        client,
        error: `partition ${partition}: ${error}`,
        ...recipeObject(PARTITIONS_LAYOUT.directory, `${name}/`),
      });
    }
    return [...sets.values()];
  }
}
