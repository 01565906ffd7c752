/** Draws random watch requests, based on the keys and revisions that the clients have seen. */
import type { Random } from '../../../../server/lib/random.ts';
import type { WatchSpec } from '../../../../server/member/member.ts';
import { between, chance, pickWeighted } from './draw.ts';
import { ALL_KEYS, endOfPrefix, type Keys, MANY_KEYS, type Span } from './keys.ts';
import type { Sightings } from './sightings.ts';
import type { WatchMix } from './watch-mix.ts';

export interface SpecDeps {
  readonly random: Random;
  readonly mix: WatchMix;
  readonly clients: number;
  readonly historyDepth: number;
  readonly keys: Keys;
  readonly sightings: Sightings;
  /** The highest compacted revision. */
  readonly compactedRevision: number;
}

export function drawSpec(deps: SpecDeps): WatchSpec {
  const { random, mix } = deps;
  const isFiltered = chance(random, mix.filteredPercent);
  const noPut = isFiltered && chance(random, 55);
  return {
    ...drawSpan(deps),
    startRevision: drawStart(deps),
    noPut,
    // Sometimes both filters are set, so that the watcher receives only progress notifications.
    noDelete: isFiltered && (!noPut || chance(random, 10)),
    prevKv: chance(random, mix.prevKvPercent),
    progressNotify: chance(random, mix.progressNotifyPercent),
    fragment: chance(random, mix.fragmentPercent),
  };
}

/** Draws a start revision. 0 means the current revision. */
function drawStart({ random, mix, sightings, historyDepth, compactedRevision }: SpecDeps): number {
  switch (pickWeighted(random, mix.starts).name) {
    case 'present':
      return 0;
    case 'past':
      return Math.max(1, sightings.revision - random.below(historyDepth));
    case 'future':
      return sightings.revision + 1 + random.below(30);
    case 'beginning':
      return 1;
    case 'compacted':
      return Math.max(1, compactedRevision + between(random, -1, 1));
  }
}

function drawSpan(deps: SpecDeps): Span {
  const { random, mix, keys } = deps;
  switch (pickWeighted(random, mix.spans).name) {
    case 'key':
      return { key: drawKey(deps), rangeEnd: '' };
    case 'someKeys': {
      const span = keys.span(random);
      return span.rangeEnd > span.key ? span : MANY_KEYS;
    }
    case 'keysBetween': {
      const [one, other] = [drawKey(deps), drawKey(deps)];
      if (one === other) return { key: one, rangeEnd: '' };
      return one < other ? { key: one, rangeEnd: other } : { key: other, rangeEnd: one };
    }
    case 'prefix': {
      const key = drawKey(deps);
      // Trailing 0xff bytes are removed, because they cannot be incremented to form the range end.
      const prefix = key.slice(0, between(random, 1, key.length)).replace(/\xff+$/, '');
      return { key: prefix, rangeEnd: endOfPrefix(prefix) };
    }
    case 'fromKeyOn':
      return { key: drawKey(deps), rangeEnd: '\0' };
    case 'everything':
      return chance(random, 50) ? ALL_KEYS : { key: '\0', rangeEnd: '\0' };
  }
}

function drawKey({ random, keys, clients }: SpecDeps): string {
  return keys.any(random.below(clients), random);
}
