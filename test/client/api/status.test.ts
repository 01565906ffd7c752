import { describe, expect, it } from 'vitest';
import { type Status, StatusEmitter } from '../../../client/api/status.ts';

const connected = (member: string): Status => ({ kind: 'connected', member });

describe('StatusEmitter (the source of client.status() events)', () => {
  it('sends each listener the events emitted after it subscribed, and ends with `closed`', async () => {
    const emitter = new StatusEmitter();
    emitter.emit(connected('early'));
    const first = emitter.listen(undefined);
    const second = emitter.listen(undefined);
    const published = [first.next(), second.next()];
    emitter.emit(connected('a'));
    for (const next of await Promise.all(published)) expect(next.value).toEqual(connected('a'));
    emitter.emit(connected('b'));
    emitter.close();
    const rest: Status[] = [];
    for await (const status of first) rest.push(status);
    expect(rest).toEqual([connected('b'), { kind: 'closed' }]);
    emitter.emit(connected('late'));
    for await (const _status of emitter.listen(undefined)) throw new Error('a closed board tells nothing');
  });

  it('ends the iterator of a listener that aborts or returns', async () => {
    const emitter = new StatusEmitter();
    const controller = new AbortController();
    const listener = emitter.listen(controller.signal);
    const next = listener.next();
    controller.abort();
    expect((await next).done).toBe(true);
    const other = emitter.listen(undefined);
    const waiting = other.next();
    await other.return?.();
    expect((await waiting).done).toBe(true);
  });

  it('bounds the buffer of a slow listener, and reports the number of dropped statuses', async () => {
    const emitter = new StatusEmitter();
    const listener = emitter.listen(undefined);
    const first = listener.next();
    for (let count = 0; count < 300; count += 1) emitter.emit(connected(String(count)));
    expect((await first).value).toEqual({ kind: 'missed', count: 44 });
    expect((await listener.next()).value).toEqual(connected('44'));
  });
});
