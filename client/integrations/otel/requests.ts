/** Records one span and one duration per request, covering all retries. Lock acquisitions are traced in grants.ts. */
import type { Attributes, Span } from '@opentelemetry/api';
import type { RequestTrace } from '../../api/tracing.ts';
import { endSpan, errorAttributes, serverAttributes, SYSTEM, formatTraceparent } from './conventions.ts';
import { type Instruments, subscribe } from './instruments.ts';

interface Begun {
  readonly span: Span;
  readonly at: number;
}

/** Request kinds without a span of their own: they wait for other clients and repeat for as long as a lock is held. */
const PARTS_OF_LOCKS: ReadonlySet<string> = new Set(['grantAcquire', 'grantAwait']);
/** The histogram buckets that OpenTelemetry's database conventions recommend, in seconds. */
const SECONDS = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10];

export function instrumentRequests(instruments: Instruments): () => void {
  const { api, tracer, unended, lazyMetric } = instruments;
  const open = new WeakMap<RequestTrace, Begun>();
  const duration = lazyMetric((meter) =>
    meter.createHistogram('db.client.operation.duration', {
      description: 'Duration of requests to the cluster, including retries.',
      unit: 's',
      advice: { explicitBucketBoundaries: SECONDS },
    }),
  );
  const dropped = lazyMetric((meter) =>
    meter.createCounter('quorate.client.calls.dropped', {
      description: 'Calls that an overloaded client rejected without sending them.',
      unit: '{call}',
    }),
  );
  const begin = (request: RequestTrace): void => {
    if (PARTS_OF_LOCKS.has(request.kind)) return;
    const { operation, target, operations } = request;
    const attributes: Attributes = { ...SYSTEM, 'db.operation.name': operation };
    if (operations > 1) attributes['db.operation.batch.size'] = operations;
    const span = tracer.startSpan(`${operation} ${target}`, { kind: api.SpanKind.CLIENT, attributes });
    request.traceparent = formatTraceparent(span, api);
    unended.add(span);
    open.set(request, { span, at: performance.now() });
  };
  const end = (request: RequestTrace & { readonly error?: unknown }): void => {
    const begun = open.get(request);
    if (begun === undefined) return;
    const { operation, attempts, member, revision, outcome, isWrite, error } = request;
    const server = serverAttributes(member);
    const attributes: Attributes = { ...server };
    if (attempts > 1) attributes['quorate.attempts'] = attempts;
    if (revision !== undefined) attributes['quorate.revision'] = revision;
    if (isWrite && error !== undefined) attributes['quorate.outcome'] = outcome;
    begun.span.setAttributes(attributes);
    endSpan(begun.span, error, instruments);
    const seconds = (performance.now() - begun.at) / 1000;
    duration().record(seconds, { ...SYSTEM, 'db.operation.name': operation, ...server, ...errorAttributes(error) });
  };
  const ends = [
    subscribe('tracing:quorate:request:start', begin),
    subscribe('tracing:quorate:request:asyncEnd', end),
    subscribe('quorate:drop', () => dropped().add(1)),
  ];
  return () => {
    for (const stop of ends) stop();
  };
}
