/**
 * Waits until a lock request is granted, wanted or lost. The member subscribes the session to the event and sends a
 * notice, so a wait occupies no request.
 */
import type { Caller, CallOptions } from '../../calls/caller.ts';
import type { GrantNotices } from '../../calls/session/grant-notices.ts';
import type { FailureSource } from '../../calls/timeout-errors.ts';
import { timeLeft, withTimeout } from '../../calls/waiting.ts';
import { isQuorateError, QuorateError } from '../../core/quorate-error.ts';
import { type AwaitFields, type AwaitResponse, grantAwait, type PendingNotice } from '../../wire/grant-wire.ts';
import { isUnavailableOrBusy, type RetryDeps, withRetries } from '../runtime/retry.ts';
import { type GrantTracer, withSpan } from './grant-trace.ts';

export interface EventDeps extends RetryDeps, FailureSource {
  readonly caller: Caller;
  readonly notices: GrantNotices;
}

export interface EventOptions extends CallOptions {
  /** The notice to which the acquire request has already subscribed. */
  readonly notice?: PendingNotice | undefined;
  readonly tracer?: GrantTracer | undefined;
}

/**
 * Resolves with the state of the request once it is granted or wanted, as `fields.until` selects, or rolled back. Resolves
 * with undefined once the cluster no longer has the request. Continues through outages. Rejects with DEADLINE_EXCEEDED,
 * CANCELED, or a permanent error such as CLOSED or PERMISSION_DENIED.
 */
export async function awaitEvent(
  deps: EventDeps,
  fields: AwaitFields,
  options: EventOptions,
): Promise<AwaitResponse | undefined> {
  const { attempt, until } = fields;
  const left = timeLeft(deps.clock, options);
  let pending = options.notice;
  for (;;) {
    const notice = pending === undefined ? undefined : await withTimeout(deps.clock, left(), pending);
    if (notice?.isLost === true) return undefined;
    if (notice?.state !== undefined) return notice.state;
    const { timeout = Infinity, signal } = left();
    if (timeout <= 0) throw new QuorateError('DEADLINE_EXCEEDED', { outcome: 'notApplied' });
    // A notice without a result means that the member cannot keep the subscription. A long poll bridges that time.
    const subscribe = notice === undefined ? (): PendingNotice => deps.notices.expect(attempt, until) : undefined;
    try {
      const state = await withRetries(deps, { timeout, signal, retryIf: isUnavailableOrBusy }, (callOptions) =>
        // A request in a variable would keep its block of the Buffer pool for the whole wait.
        deps.caller.call(withSpan(options.tracer, grantAwait(fields, subscribe)), callOptions),
      );
      if (state.isRolledBack === true) return state;
      if (until === 'granted' ? state.token > 0 : until === 'wanted' && state.isWanted) return state;
      options.tracer?.waitsFor(state.holder);
      pending = state.notice;
    } catch (error) {
      if (isQuorateError(error, 'GRANT_NOT_FOUND')) return undefined;
      throw error;
    }
  }
}
