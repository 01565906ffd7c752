/**
 * Starts a new trace for each cron run, job, feed batch, partition run and term. It also takes the loops that start them
 * out of the trace of their registration, which would otherwise grow for as long as the process lives.
 */
import type { Span } from '@opentelemetry/api';
import { isQuorateError, messageOf } from '../../core/quorate-error.ts';
import type { CallbackEvent, CallbackTrace, WorkerEvent } from '../../recipes/supervision/callback-trace.ts';
import { endSpan, failSpan } from './conventions.ts';
import { type Instruments, subscribe } from './instruments.ts';

export function instrumentCallbacks(instruments: Instruments): () => void {
  const { api, tracer, unended } = instruments;
  const { context, trace, SpanKind } = api;
  const spans = new WeakMap<CallbackTrace, Span>();

  const start = (callback: CallbackTrace): Span => {
    const { target, name, attempt, partition } = callback;
    const attributes = {
      ...(name !== undefined && { 'quorate.name': name }),
      ...(attempt !== undefined && { 'quorate.attempt': attempt }),
      ...(partition !== undefined && { 'quorate.partition': partition }),
    };
    const kind = target === 'job' || target === 'batch' ? SpanKind.CONSUMER : SpanKind.INTERNAL;
    const span = tracer.startSpan(`run ${target}`, { root: true, kind, attributes });
    unended.add(span);
    spans.set(callback, span);
    return span;
  };
  const onCallback = (event: CallbackEvent): void => {
    if (event.kind === 'started') {
      const started = start(event.callback);
      event.wrappers.push((run) => context.with(trace.setSpan(context.active(), started), run));
      return;
    }
    const span = spans.get(event.callback);
    if (span === undefined) return;
    if (event.kind === 'stalled') failSpan(span, { 'error.type': event.option }, api);
    if (event.kind !== 'failed') return endSpan(span, undefined, instruments);
    // The message of a QuorateError may contain keys and lock names.
    if (!isQuorateError(event.error))
      span.recordException(event.error instanceof Error ? event.error : messageOf(event.error));
    // A callback can also throw undefined. `endSpan` would record that as a success, so null replaces it.
    endSpan(span, event.error ?? null, instruments);
  };
  // The other values of the context stay, such as baggage and the suppression of tracing.
  const onWorker = ({ wrappers }: WorkerEvent): void => {
    wrappers.push((run) => context.with(trace.deleteSpan(context.active()), run));
  };

  const ends = [subscribe('quorate:callback', onCallback), subscribe('quorate:worker', onWorker)];
  return () => {
    for (const stop of ends) stop();
  };
}
