/**
 * A registry of metrics whose values are read from their source at scrape time. Scraping changes no state, so any
 * number of scrapers see the same values. The registry rejects duplicate names and formats the text.
 */
import { type Metric, Registry } from '@prometheus-io/client';
import type { Histogram } from '../stats/histogram.ts';

type Labels = Readonly<Record<string, string>>;
/** One value for each combination of labels. */
type Series = Iterable<readonly [labels: Labels, value: number]>;
type Type = 'counter' | 'gauge' | 'histogram';

interface Sample {
  readonly metricName?: string;
  readonly labels: Labels;
  readonly value: number;
}

/** A metric's value. If it is undefined, /metrics has no sample for the metric, instead of 0. */
type Value = number | undefined;

const NO_LABELS: Labels = {};
const SLICE_MS = 2;

export class MetricSet {
  readonly #registry = new Registry();

  gauge(name: string, help: string, read: () => Value | Promise<Value>): void {
    this.#add(name, help, 'gauge', async () => samplesOf(await read()));
  }

  gauges(name: string, help: string, read: () => Series | Promise<Series>): void {
    this.#add(name, help, 'gauge', async () => [...(await read())].map(([labels, value]) => ({ labels, value })));
  }

  counter(name: string, help: string, read: () => Value): void {
    this.#add(name, help, 'counter', () => samplesOf(read()));
  }

  counters(name: string, help: string, read: () => Series): void {
    this.#add(name, help, 'counter', () => [...read()].map(([labels, value]) => ({ labels, value })));
  }

  histogram(name: string, help: string, distribution: Histogram): void {
    this.histograms(name, help, () => [[NO_LABELS, distribution]]);
  }

  histograms(name: string, help: string, read: () => Iterable<readonly [labels: Labels, values: Histogram]>): void {
    this.#add(name, help, 'histogram', () =>
      [...read()].flatMap(([labels, distribution]) => bucketsOf(name, labels, distribution)),
    );
  }

  get contentType(): string {
    return this.#registry.contentType;
  }

  get names(): readonly string[] {
    return this.#registry.getMetricsAsArray().map(({ name }) => name);
  }

  /** Renders all metrics in the Prometheus text format, yielding to the event loop every SLICE_MS. */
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
    // The library's metric classes keep their own counts. Its registry needs only this subset of their interface.
    const metric = { name, help, type, get: async () => ({ name, help, type, values: await read() }) };
    this.#registry.registerMetric(metric as unknown as Metric);
  }
}

/** Returns one series for each property of `values`, with the property's name as the value of `label`. */
export function byLabel<T>(label: string, values: Readonly<Record<string, T>>): readonly (readonly [Labels, T])[] {
  return Object.entries(values).map(([name, value]) => [{ [label]: name }, value]);
}

function samplesOf(value: Value): readonly Sample[] {
  return value === undefined ? [] : [{ labels: NO_LABELS, value }];
}

function bucketsOf(name: string, labels: Labels, { bounds, counts, count, sum }: Histogram): readonly Sample[] {
  let upTo = 0;
  const buckets = [...bounds, Infinity].map((bound, place) => {
    upTo += counts[place] ?? 0;
    const le = bound === Infinity ? '+Inf' : String(bound);
    return { metricName: `${name}_bucket`, labels: { ...labels, le }, value: upTo };
  });
  return [
    ...buckets,
    { metricName: `${name}_sum`, labels, value: sum },
    { metricName: `${name}_count`, labels, value: count },
  ];
}
