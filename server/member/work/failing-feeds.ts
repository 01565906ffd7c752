/** Remembers the errors that the consumers of feeds report. A consumer holds no lock while it waits for its restart. */
import { cursorKey, decodeCursor } from '../../../common/recipes/feed.ts';
import { FEED_LAYOUT } from '../../../common/recipes/layouts.ts';
import { recoveryMsAfter } from '../../../common/work-outcomes.ts';
import type { ByteString } from '../../lib/bytes.ts';
import { type RecipeObject, recipeObject } from '../recipe-index.ts';
import { FeedCheck } from './feed-check.ts';
import { NamedRecords } from './named-records.ts';
import type { ReportedOutcome } from './outcome.ts';
import { recordOf, STUCK_MS, type StuckWork, type WorkState } from './work-state.ts';

/** The failures of a feed since its cursor last advanced. */
interface Series {
  readonly feed: RecipeObject;
  /** The last revision that was completely processed, or 0 during a snapshot. */
  readonly cursor: number;
  readonly client: string;
  readonly error: string;
  readonly startedAt: number;
  readonly restartAt: number;
  /** Without another failure by this time, the consumer has recovered or stopped. */
  readonly endsAt: number;
}

export class FailingFeeds {
  readonly #state: () => WorkState;
  readonly #series = new NamedRecords<Series>();
  readonly #stalls = new FeedCheck();

  constructor(state: () => WorkState) {
    this.#state = state;
  }

  add({ name, client, error, durationMs, delayMs = 0 }: ReportedOutcome, now: number): void {
    const feed = recipeObject(FEED_LAYOUT.directory, `${name}/`);
    const earlier = this.#series.get(name);
    const startedAt = earlier !== undefined && this.#lasts(earlier, now) ? earlier.startedAt : now;
    const restartAt = now + delayMs;
    const times = { startedAt, restartAt, endsAt: restartAt + recoveryMsAfter(durationMs) };
    this.#series.set(name, { feed, cursor: this.#cursorOf(feed), client, error: error || 'no message', ...times });
  }

  forgetOld(now: number): void {
    for (const [name, { endsAt }] of this.#series) if (now >= endsAt) this.#series.delete(name);
  }

  /** Returns the failing feeds that are stalled, or only the one with this prefix. */
  problems(now: number, only?: ByteString): readonly StuckWork[] {
    return [...this.#series.values()].flatMap((series): readonly StuckWork[] => {
      const { feed, client, error, startedAt, restartAt } = series;
      if ((only !== undefined && feed.prefix !== only) || !this.#lasts(series, now)) return [];
      // The feed may have stalled before its first failure.
      const [stall] = this.#stalls.check(this.#state(), feed);
      const ageMs = Math.max(stall?.ageMs ?? 0, Math.min(now, restartAt) - startedAt);
      return ageMs < STUCK_MS ? [] : [{ ...stall, code: 'feed-stalled', count: 1, ageMs, client, error, ...feed }];
    });
  }

  #lasts({ feed, cursor, endsAt }: Series, now: number): boolean {
    return now < endsAt && this.#cursorOf(feed) <= cursor;
  }

  #cursorOf({ namespace, name }: RecipeObject): number {
    const record = decodeCursor(recordOf(this.#state().machine.keyIndex.live(namespace + cursorKey(name))));
    return record?.synced === true ? record.revision : 0;
  }
}
