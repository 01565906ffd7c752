import { describe, expect, it } from 'vitest';
import { Connections } from '../../../client/transport/connections.js';
import type { Connection } from '../../../client/transport/transport.js';
import { VirtualClock } from '../../server/node/virtual-clock.js';
import { ScriptedMembers } from '../scripted-streams.js';

const IGNORE = { onMessage: () => undefined, onEnd: () => undefined };

/** Returns a pool whose unary calls time out, and the numbers of the connections that it has closed. */
function createPool(isResolving = false) {
  const clock = new VirtualClock();
  const closed: number[] = [];
  let count = 0;
  const connect = (address: string): Connection => {
    const number = (count += 1);
    return {
      ...new ScriptedMembers().connectionTo(address),
      isResolving,
      unary: (_method, _request, { timeoutMs }, done) => {
        clock.setTimer(() => done({ name: 'DEADLINE_EXCEEDED', text: '', wasSent: true }, undefined), timeoutMs);
        return () => undefined;
      },
      close: () => closed.push(number),
    };
  };
  return { clock, closed, pool: new Connections({ connect }, clock) };
}

describe('Connections', () => {
  it('replaces a retired connection, and closes it after its last stream', () => {
    const { pool, closed } = createPool();
    const first = pool.to('a:1');
    const stream = first.stream('', {}, IGNORE);
    first.retire();
    expect([pool.to('a:1') === first, closed]).toEqual([false, []]);
    stream.cancel();
    expect(closed).toEqual([1]);
  });

  it('returns to a preferred connection, and closes its replacement', () => {
    const { pool, closed } = createPool();
    const first = pool.to('a:1');
    first.stream('', {}, IGNORE);
    first.retire();
    pool.to('a:1');
    first.prefer();
    expect([pool.to('a:1') === first, closed]).toEqual([true, [2]]);
  });

  it('keeps a connection that waits for DNS', () => {
    const { pool } = createPool(true);
    const first = pool.to('a:1');
    first.retire();
    expect(pool.to('a:1')).toBe(first);
  });

  it.each([
    [100, []],
    [1_000, [1]],
  ])('after a unary timeout of %i ms, closes the connections %j', async (timeoutMs, expected) => {
    const { pool, clock, closed } = createPool();
    pool.to('a:1').unary('', new Uint8Array(), { timeoutMs }, () => undefined);
    await clock.advance(timeoutMs);
    expect(closed).toEqual(expected);
  });
});
