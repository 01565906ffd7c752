/** Counts how often watches fall behind or lose events. Returns a function that stops counting. */
import type { WatchTrace } from '../../api/tracing.ts';
import { type Instruments, subscribe } from './instruments.ts';

export function instrumentWatches({ lazyMetric }: Pick<Instruments, 'lazyMetric'>): () => void {
  const troubles = lazyMetric((meter) =>
    meter.createCounter('quorate.client.watch.troubles', {
      description: 'Number of times a watch fell behind a slow consumer, or lost events and resynced.',
      unit: '{trouble}',
    }),
  );
  return subscribe('quorate:watch', ({ kind }: WatchTrace) => {
    if (kind !== 'opened') troubles().add(1, { 'quorate.watch.trouble': kind });
  });
}
