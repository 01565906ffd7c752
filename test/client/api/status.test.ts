import { describe, expect, it } from 'vitest';
import { type Status, StatusEmitter } from '../../../client/api/status.js';

const connected = (member: string): Status => ({ kind: 'connected', member });

describe('StatusEmitter', () => {
  it('delivers each later status to every listener until it is closed', async () => {
    const board = new StatusEmitter();
    board.emit(connected('early'));
    const first = board.listen(undefined);
    const second = board.listen(undefined);
    const heard = [first.next(), second.next()];
    board.emit(connected('a'));
    for (const next of await Promise.all(heard)) expect(next.value).toEqual(connected('a'));
    board.emit(connected('b'));
    board.close();
    const rest: Status[] = [];
    for await (const status of first) rest.push(status);
    expect(rest).toEqual([connected('b'), { kind: 'closed' }]);
    board.emit(connected('late'));
    for await (const _status of board.listen(undefined)) throw new Error('a closed board tells nothing');
  });

  it('ends the iterator of a listener that aborts or returns', async () => {
    const board = new StatusEmitter();
    const controller = new AbortController();
    const listener = board.listen(controller.signal);
    const next = listener.next();
    controller.abort();
    expect((await next).done).toBe(true);
    const other = board.listen(undefined);
    const waiting = other.next();
    await other.return?.();
    expect((await waiting).done).toBe(true);
  });

  it('bounds the buffer of a slow listener, and reports the number of dropped statuses', async () => {
    const board = new StatusEmitter();
    const listener = board.listen(undefined);
    const first = listener.next();
    for (let count = 0; count < 300; count += 1) board.emit(connected(String(count)));
    expect((await first).value).toEqual({ kind: 'missed', count: 44 });
    expect((await listener.next()).value).toEqual(connected('44'));
  });
});
