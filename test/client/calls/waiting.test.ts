import { getEventListeners } from 'node:events';
import { expect, it, vi } from 'vitest';
import { orAborted } from '../../../client/calls/waiting.ts';

it('orAborted (an abortable wait for a promise) does not leak one promise handler per aborted wait', async () => {
  const pending = new Promise<never>(() => undefined);
  const attach = vi.spyOn(pending, 'then');
  for (let wait = 0; wait < 3; wait += 1)
    await expect(orAborted(pending, AbortSignal.abort())).rejects.toMatchObject({ code: 'CANCELED' });
  expect(attach).toHaveBeenCalledTimes(1);
});

it('orAborted (an abortable wait for a promise) removes its abort listener when the promise resolves', async () => {
  const { signal } = new AbortController();
  expect(await orAborted(Promise.resolve(7), signal)).toBe(7);
  expect(getEventListeners(signal, 'abort')).toEqual([]);
});
