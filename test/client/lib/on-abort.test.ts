import { getEventListeners } from 'node:events';
import { describe, expect, it } from 'vitest';
import { onAbort } from '../../../client/lib/on-abort.ts';

describe('onAbort (registers callbacks on an AbortSignal)', () => {
  it('shares one listener among all callbacks, and removes it with the last callback', () => {
    const received: number[] = [];
    const { signal } = new AbortController();
    const forgets = Array.from({ length: 100 }, (_, place) => onAbort(signal, () => received.push(place)));
    expect(getEventListeners(signal, 'abort')).toHaveLength(1);
    for (const forget of forgets) forget();
    expect(getEventListeners(signal, 'abort')).toHaveLength(0);
    expect(received).toEqual([]);
  });

  it('runs each callback that is still registered once, and at once if already aborted', () => {
    const received: string[] = [];
    const aborter = new AbortController();
    const report = (text: string) => (): void => void received.push(text);
    const same = report('twice');
    onAbort(aborter.signal, same);
    onAbort(aborter.signal, same);
    onAbort(aborter.signal, report('never'))();
    aborter.abort();
    onAbort(aborter.signal, report('late'));
    expect(received).toEqual(['twice', 'twice', 'late']);
  });

  it('throws on every call with an argument that is not an AbortSignal', () => {
    const aborter = new AbortController();
    const wait = (): unknown => onAbort(aborter as unknown as AbortSignal, () => undefined);
    expect(wait).toThrow('signal must be an AbortSignal: pass controller.signal, not the controller');
    expect(wait).toThrow('signal must be an AbortSignal');
  });
});
