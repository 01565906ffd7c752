/**
 * Names, types and labels of what is shown. Values are read from where they are measured, and only when somebody asks, so any
 * number of scrapers sees the same. prom-client keeps the metrics apart and writes the text.
 */
import { type Metric, Registry } from 'prom-client';
import type { Distribution } from '../stats/histogram.js';

type Labels = Readonly<Record<string, string>>;
/** One value for each set of labels. */
type Series = Iterable<readonly [labels: Labels, value: number]>;
type Type = 'counter' | 'gauge' | 'histogram';

interface Sample {
  readonly metricName?: string;
  readonly labels: Labels;
  readonly value: number;
}

/** What cannot be known now is left out, and not shown as 0. */
type Value = number | undefined;

const NO_LABELS: Labels = {};
const SLICE_MS = 2;

export class MetricSet {
  readonly #registry = new Registry();

  /** What goes up and down. */
  gauge(name: string, help: string, read: () => Value | Promise<Value>): void {
    this.#add(name, help, 'gauge', async () => samplesOf(await read()));
  }

  gauges(name: string, help: string, read: () => Series): void {
    this.#add(name, help, 'gauge', () => [...read()].map(([labels, value]) => ({ labels, value })));
  }

  /** What only ever grows, and begins anew with the process. */
  counter(name: string, help: string, read: () => Value): void {
    this.#add(name, help, 'counter', () => samplesOf(read()));
  }

  counters(name: string, help: string, read: () => Series): void {
    this.#add(name, help, 'counter', () => [...read()].map(([labels, value]) => ({ labels, value })));
  }

  histogram(name: string, help: string, distribution: Distribution): void {
    this.histograms(name, help, () => [[NO_LABELS, distribution]]);
  }

  histograms(name: string, help: string, read: () => Iterable<readonly [labels: Labels, values: Distribution]>): void {
    this.#add(name, help, 'histogram', () =>
      [...read()].flatMap(([labels, distribution]) => classesOf(name, labels, distribution)),
    );
  }

  get contentType(): string {
    return this.#registry.contentType;
  }

  get names(): readonly string[] {
    return this.#registry.getMetricsAsArray().map(({ name }) => name);
  }

  /** Everything as text. In between the loop is free for others. */
  async text(): Promise<string> {
    const parts: string[] = [];
    let begunAt = performance.now();
    for (const name of this.names) {
      parts.push(await this.#registry.getSingleMetricAsString(name));
      if (performance.now() - begunAt < SLICE_MS) continue;
      await new Promise((resolve) => setImmediate(resolve));
      begunAt = performance.now();
    }
    return parts.map((part) => `${part}\n`).join('');
  }

  #add(name: string, help: string, type: Type, read: () => readonly Sample[] | Promise<readonly Sample[]>): void {
    // Its own metrics count for themselves; all that the registry asks of one is this.
    const metric = { name, help, type, get: async () => ({ name, help, type, values: await read() }) };
    this.#registry.registerMetric(metric as unknown as Metric);
  }
}

function samplesOf(value: Value): readonly Sample[] {
  return value === undefined ? [] : [{ labels: NO_LABELS, value }];
}

function classesOf(name: string, labels: Labels, { bounds, counts, count, sum }: Distribution): readonly Sample[] {
  let upTo = 0;
  const classes = [...bounds, Infinity].map((bound, place) => {
    upTo += counts[place] ?? 0;
    const le = bound === Infinity ? '+Inf' : String(bound);
    return { metricName: `${name}_bucket`, labels: { ...labels, le }, value: upTo };
  });
  return [
    ...classes,
    { metricName: `${name}_sum`, labels, value: sum },
    { metricName: `${name}_count`, labels, value: count },
  ];
}
