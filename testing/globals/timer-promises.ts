/** The functions of `node:timers/promises` on virtual time. */
import type { TimerOptions } from 'node:timers';
import { onAbort } from '../../client/lib/on-abort.ts';
import type { Instance } from './instance.ts';
import { VirtualTimer } from './virtual-timer.ts';

export function wait(
  instance: Instance,
  kind: 'timeout' | 'immediate',
  delay: unknown,
  value: unknown,
  { signal }: TimerOptions = {},
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const timer = new VirtualTimer(instance, kind, delay, () => {
      forget();
      resolve(value);
    });
    const forget = onAbort(signal, () => {
      timer.close();
      reject(abortError(signal));
    });
  });
}

/** Yields `value` once per interval. As in Node.js, intervals that pass while the consumer is busy are not lost. */
export async function* ticks(
  instance: Instance,
  delay: unknown,
  value: unknown,
  { signal }: TimerOptions = {},
): AsyncGenerator {
  let due = 0;
  let wake = (): void => undefined;
  const timer = new VirtualTimer(instance, 'interval', delay, () => {
    due += 1;
    wake();
  });
  const forget = onAbort(signal, () => {
    timer.close();
    wake();
  });
  try {
    while (!signal?.aborted) {
      if (due === 0) await new Promise<void>((resolve) => (wake = resolve));
      for (; due > 0; due -= 1) yield value;
    }
    throw abortError(signal);
  } finally {
    timer.close();
    forget();
  }
}

function abortError(signal: AbortSignal | undefined): Error {
  const error = new Error('The operation was aborted', { cause: signal?.reason });
  return Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' });
}
