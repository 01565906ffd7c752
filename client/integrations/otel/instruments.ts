/** The tracer and metric factory that the OpenTelemetry subscribers share. */
import { channel } from 'node:diagnostics_channel';
import type { Meter, MeterProvider, Span, Tracer } from '@opentelemetry/api';
import type { Api } from './api.ts';

export interface Instruments {
  readonly api: Api;
  readonly tracer: Tracer;
  /** The open spans. They are ended when the instrumentation is disabled, or they would never be exported. */
  readonly unended: Set<Span>;
  readonly lazyMetric: LazyMetric;
}

/** Takes a factory for a metric instrument, and returns a getter that creates the instrument on first use. */
export type LazyMetric = <Instrument>(make: (meter: Meter) => Instrument) => () => Instrument;

/** Recreates instruments when the meter provider changes, as a meter obtained before the SDK starts records nothing. */
export function lazyMetrics(provider: () => MeterProvider, name: string): LazyMetric {
  return <Instrument>(make: (meter: Meter) => Instrument) => {
    let known: { readonly by: MeterProvider; readonly instrument: Instrument } | undefined;
    return () => {
      const by = provider();
      if (known?.by !== by) known = { by, instrument: make(by.getMeter(name)) };
      return known.instrument;
    };
  };
}

/** Subscribes to a diagnostics channel and returns a function that unsubscribes. */
export function subscribe<Message>(name: string, listener: (message: Message) => void): () => void {
  const listen = (message: unknown): void => listener(message as Message);
  channel(name).subscribe(listen);
  return () => {
    channel(name).unsubscribe(listen);
  };
}
