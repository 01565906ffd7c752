import { tracingChannel } from 'node:diagnostics_channel';
import type { RequestTrace } from '../../client/index.ts';

/** Resolves after the next request of this kind in this process has completed and its caller has resumed. */
export function nextResponse(kind: RequestTrace['kind']): Promise<void> {
  const { asyncEnd } = tracingChannel('quorate:request');
  return new Promise((resolve) => {
    const listen = (message: unknown): void => {
      if ((message as RequestTrace).kind !== kind) return;
      asyncEnd.unsubscribe(listen);
      setImmediate(resolve);
    };
    asyncEnd.subscribe(listen);
  });
}
