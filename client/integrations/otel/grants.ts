/**
 * Creates a span for each lock acquisition, with links to the holders that it waited for. Wait and hold times have
 * their own histograms, because they depend on the application and not on the cluster's latency.
 */
import type { Attributes, Span } from '@opentelemetry/api';
import type { GrantEvent, GrantTrace } from '../../recipes/locks/grant-trace.ts';
import { endSpan, errorAttributes, parseTraceparent, SYSTEM, formatTraceparent } from './conventions.ts';
import { type Instruments, subscribe } from './instruments.ts';

interface Phase {
  readonly span: Span;
  /** When the lock was requested (while waiting for it), or when it was acquired (while holding it). */
  readonly since: number;
}

/** Histogram buckets in seconds, from 1 ms to about 17 minutes. */
const SECONDS = Array.from({ length: 11 }, (_, power) => 4 ** power / 1000);

export function instrumentGrants(instruments: Instruments): () => void {
  const { api, tracer, unended, lazyMetric } = instruments;
  const phases = new WeakMap<GrantTrace, Phase>();
  const advice = { explicitBucketBoundaries: SECONDS };
  const waits = lazyMetric((meter) =>
    meter.createHistogram('quorate.client.lock.wait.duration', {
      description: 'Time spent waiting for a lock, semaphore permit or election term.',
      unit: 's',
      advice,
    }),
  );
  const holds = lazyMetric((meter) =>
    meter.createHistogram('quorate.client.lock.hold.duration', {
      description: 'Time for which a lock, semaphore permit or election term was held.',
      unit: 's',
      advice,
    }),
  );

  const request = (grant: GrantTrace): void => {
    const attributes = {
      ...SYSTEM,
      'db.operation.name': 'acquire',
      ...kindAttributes(grant),
      'quorate.lock.mode': grant.mode,
    };
    const span = tracer.startSpan(`acquire ${grant.target}`, { kind: api.SpanKind.CLIENT, attributes });
    grant.traceparent = formatTraceparent(span, api);
    unended.add(span);
    phases.set(grant, { span, since: performance.now() });
  };
  const answer = (grant: GrantTrace, { span, since }: Phase): void => {
    const { token, error, waitedFor } = grant;
    for (const holder of waitedFor) span.addLink({ context: parseTraceparent(holder) });
    span.setAttribute('quorate.lock.granted', token !== undefined);
    if (token !== undefined) span.setAttribute('quorate.lock.token', token);
    endSpan(span, error, instruments);
    const now = performance.now();
    const outcome = { 'quorate.lock.granted': token !== undefined, ...errorAttributes(error) };
    waits().record((now - since) / 1000, { ...kindAttributes(grant), ...outcome });
    phases.set(grant, { span, since: now });
  };

  return subscribe('quorate:grant', ({ kind, grant }: GrantEvent) => {
    if (kind === 'requested') return request(grant);
    const phase = phases.get(grant);
    if (phase === undefined) return;
    if (kind === 'granted' || kind === 'refused') return answer(grant, phase);
    holds().record((performance.now() - phase.since) / 1000, { ...kindAttributes(grant), 'quorate.lock.end': kind });
  });
}

function kindAttributes({ target }: GrantTrace): Attributes {
  return { 'quorate.lock.kind': target };
}
