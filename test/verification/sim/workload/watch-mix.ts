/** The random parameters of a run's watch clients: watch options, reading speed and action weights. */
import type { Random } from '../../../../server/lib/random.ts';
import type { SimWatchOptions } from '../world/watch-deps.ts';
import { between, chance, pick, type Weighted } from './draw.ts';

/** The kinds of start revision. */
const STARTS = ['present', 'past', 'future', 'beginning', 'compacted'] as const;
/** The kinds of watched key range. */
const SPANS = ['key', 'someKeys', 'keysBetween', 'prefix', 'fromKeyOn', 'everything'] as const;
const ACTS = [
  'create',
  'cancel',
  /** Cancels a watcher and reuses its ID before the response can arrive. */
  'replace',
  'askProgress',
  /** Stops reading from the stream for a while. */
  'stall',
  /** Reconnects to another member. */
  'move',
  /** Sends an invalid create request, or cancels a watcher that does not exist. */
  'askWrongly',
] as const;

type Start = (typeof STARTS)[number];
type SpanName = (typeof SPANS)[number];
export type Act = (typeof ACTS)[number];
type Choice<Name> = readonly (Weighted & { readonly name: Name })[];

export interface WatchMix {
  readonly acts: Choice<Act>;
  readonly starts: Choice<Start>;
  readonly spans: Choice<SpanName>;
  /** The mean pause between two actions of a client, in ms. */
  readonly thinkMs: number;
  /** The maximum number of concurrent watchers per client. */
  readonly watchersMax: number;
  /** The longest time for which a client stops reading. */
  readonly stallMs: number;
  /** The time that a client takes to process each message, in ms. */
  readonly readMs: number;
  /** A client abandons a stream that has been silent for this long. */
  readonly timeoutMs: number;
  /** The percentage of streams that go through the gRPC service. The others call the member directly. */
  readonly wirePercent: number;
  /** The percentage of watchers that resume after their last event, rather than after the last reported revision. */
  readonly byEventsPercent: number;
  readonly filteredPercent: number;
  readonly prevKvPercent: number;
  readonly progressNotifyPercent: number;
  readonly fragmentPercent: number;
  readonly streamOptions: Omit<SimWatchOptions, 'isWire'>;
}

export function drawWatchMix(random: Random): WatchMix {
  return {
    acts: drawChoice(random, ACTS, ['create']),
    starts: drawChoice(random, STARTS, ['present']),
    spans: drawChoice(random, SPANS, ['everything']),
    thinkMs: pick(random, [200, 1000, 4000]),
    watchersMax: between(random, 1, 5),
    stallMs: pick(random, [200, 2000, 20_000]),
    readMs: pick(random, [0, 0, 0, 20, 200]),
    timeoutMs: pick(random, [2000, 10_000]),
    wirePercent: pick(random, [0, 50, 100]),
    byEventsPercent: pick(random, [0, 50, 100]),
    filteredPercent: pick(random, [0, 20, 60]),
    prevKvPercent: pick(random, [0, 50, 100]),
    progressNotifyPercent: pick(random, [0, 50, 100]),
    fragmentPercent: pick(random, [0, 0, 50]),
    streamOptions: {
      window: pick(random, [1, 4, 32]),
      writesMax: pick(random, [1, 16]),
      fragmentBytes: pick(random, [120, 300, 1_000, 1_000_000]),
      progressIntervalMs: pick(random, [100, 1000, 10_000]),
    },
  };
}

/** Draws a random subset of the names (swarm testing), so that the enabled ones interact more often. */
function drawChoice<Name>(random: Random, names: readonly Name[], always: readonly Name[]): Choice<Name> {
  const drawn = names.filter((name) => always.includes(name) || chance(random, 70));
  return drawn.map((name) => ({ name, weight: between(random, 4, 24) }));
}
