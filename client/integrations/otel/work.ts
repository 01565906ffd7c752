/** Records the metrics of registries, partitions, queues and feeds. Returns a function that stops recording. */
import type { WorkTrace } from '../../api/tracing.ts';
import { type Instruments, subscribe } from './instruments.ts';

const METRICS: Readonly<
  Record<WorkTrace['metric'], readonly ['counter' | 'gauge', unit: string, description: string]>
> = {
  'registry.instances': ['gauge', '{instance}', 'Ready instances of a service that this process observes.'],
  'partitions.owned': ['gauge', '{partition}', 'Partitions that this process owns.'],
  'queue.jobs': ['counter', '{job}', 'Jobs that this process has added or ended, by outcome.'],
  'queue.depth': ['gauge', '{job}', 'Jobs in the queue when this process last added or completed one.'],
  'feed.events': ['counter', '{event}', 'Events that this process has consumed.'],
  'feed.snapshots': ['counter', '{snapshot}', 'Snapshots that this process has consumed.'],
  'feed.lag': ['gauge', '{revision}', 'Revisions between the cursor and the store when the cursor was last stored.'],
};

export function instrumentWork({ lazyMetric }: Pick<Instruments, 'lazyMetric'>): () => void {
  const instruments = new Map(
    Object.entries(METRICS).map(([metric, [kind, unit, description]]) => {
      const name = `quorate.client.${metric}`;
      const options = { unit, description };
      return [
        metric,
        lazyMetric((meter) =>
          kind === 'gauge' ? meter.createGauge(name, options) : meter.createCounter(name, options),
        ),
      ];
    }),
  );
  return subscribe('quorate:work', ({ metric, name, value, outcome }: WorkTrace) => {
    const instrument = instruments.get(metric)?.();
    const attributes = { 'quorate.name': name, ...(outcome !== undefined && { 'quorate.job.outcome': outcome }) };
    if (instrument !== undefined && 'add' in instrument) instrument.add(value, attributes);
    else instrument?.record(value, attributes);
  });
}
