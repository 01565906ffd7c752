/** The entry point of `@quorate/client/otel`. */
import { checkMethod } from '../../core/argument-types.ts';
import { checkOptions } from '../../core/option-names.ts';
import type { MeterProvider, Span, TracerProvider } from '@opentelemetry/api';
import { loadApi } from './api.ts';
import { instrumentCallbacks } from './callbacks.ts';
import { instrumentGrants } from './grants.ts';
import { lazyMetrics } from './instruments.ts';
import { instrumentRequests } from './requests.ts';
import { instrumentWatches } from './watches.ts';
import { instrumentWork } from './work.ts';

/** Options of {@link instrument}. */
export interface InstrumentOptions {
  /** Creates the spans. Default: the global tracer provider. */
  readonly tracerProvider?: TracerProvider;
  /** Creates the metrics. Default: the global meter provider. */
  readonly meterProvider?: MeterProvider;
}

const NAME = '@quorate/client';

/** Resolves with the function that disables the active instrumentation. Undefined while there is none. */
let ending: Promise<() => void> | undefined;

/**
 * Enables OpenTelemetry spans and metrics for all clients in this process, and propagates the trace context to the
 * members. Resolves with a function that disables them; until then, further calls return the same function. Rejects
 * with UNSUPPORTED if `@opentelemetry/api` is missing or older than 1.9, and with INVALID_ARGUMENT for an invalid option.
 */
export async function instrument(options: InstrumentOptions = {}): Promise<() => void> {
  checkOptions('instrument', options, { tracerProvider: true, meterProvider: true });
  ending ??= begin(options).catch((error: unknown) => {
    ending = undefined;
    throw error;
  });
  return ending;
}

async function begin({ tracerProvider, meterProvider }: InstrumentOptions): Promise<() => void> {
  const api = await loadApi();
  checkMethod('tracerProvider must be a TracerProvider', tracerProvider ?? api.trace, 'getTracer');
  checkMethod('meterProvider must be a MeterProvider', meterProvider ?? api.metrics, 'getMeter');
  const tracer = (tracerProvider ?? api.trace).getTracer(NAME);
  const lazyMetric = lazyMetrics(() => meterProvider ?? api.metrics.getMeterProvider(), NAME);
  const unended = new Set<Span>();
  const instruments = { api, tracer, unended, lazyMetric };
  const parts = [instrumentRequests, instrumentGrants, instrumentCallbacks, instrumentWatches, instrumentWork];
  const ends = parts.map((start) => start(instruments));
  return () => {
    // A repeated call must do nothing, because a newer instrumentation may be active by now.
    if (ends.length === 0) return;
    for (const end of ends.splice(0)) end();
    for (const span of unended) span.end();
    ending = undefined;
  };
}
