/** Tests barriers and latches against an in-process member. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect } from '../../../../client/index.ts';
import { type RunningServer, startServer } from '../../../../server/index.ts';
import { codeOf } from '../../../harness/error-codes.ts';

let server: RunningServer;
let clients: readonly Client[];
const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

beforeAll(async () => {
  server = await startServer({ dataDir: ':memory:' });
  clients = await Promise.all([1, 2, 3].map(() => connect(server, { timeout: 15_000 })));
});
afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()));
  await server.stop();
});

describe('a barrier', () => {
  it('blocks enter() until all have entered and leave() until all have left, and is reusable', async () => {
    for (let round = 0; round < 3; round += 1) {
      const log: string[] = [];
      await Promise.all(
        clients.map(async (client, place) => {
          await pause(place * 15);
          log.push('comes');
          const presence = await client.barrier('b').enter({ count: 3 });
          log.push('works');
          await pause(place * 15);
          log.push('leaves');
          await presence.leave();
          log.push('goes');
        }),
      );
      expect(log.slice(0, 3)).toEqual(['comes', 'comes', 'comes']);
      expect(log.lastIndexOf('leaves')).toBeLessThan(log.indexOf('goes'));
      expect(log).toHaveLength(12);
    }
  });

  it('removes a participant that times out, and rejects an extra one with BARRIER_FULL', async () => {
    const [one, two, three] = clients as [Client, Client, Client];
    expect(await codeOf(one.barrier('f').enter({ count: 2, timeout: 40 }))).toBe('DEADLINE_EXCEEDED');
    while ((await one.kv.count({ prefix: 'barrier/f/' })) > 0) await pause(5);
    const both = await Promise.all([one, two].map((client) => client.barrier('f').enter({ count: 2 })));
    expect(await codeOf(three.barrier('f').enter({ count: 2 }))).toBe('BARRIER_FULL');
    await Promise.all(both.map((presence) => presence.leave()));
    expect(await one.kv.count({ prefix: 'barrier/f/' })).toBe(0);
  });
});

describe('a barrier participant whose leave() timed out', () => {
  it('can call leave() again to wait for the others', async () => {
    const [one, two] = clients as [Client, Client, Client];
    const [quick, slow] = await Promise.all([one, two].map((client) => client.barrier('h').enter({ count: 2 })));
    expect(await codeOf(quick?.leave({ timeout: 40 }) ?? Promise.resolve())).toBe('DEADLINE_EXCEEDED');
    const again = codeOf(quick?.leave() ?? Promise.resolve());
    await slow?.leave();
    expect(await again).toBe('ok');
    expect(await codeOf(quick?.leave() ?? Promise.resolve())).toBe('ok');
    expect(await one.kv.count({ prefix: 'barrier/h/' })).toBe(0);
  });
});

describe('a barrier participant whose leave() is aborted', () => {
  it('is still removed from the barrier', async () => {
    const [one] = clients as [Client];
    const presence = await one.barrier('g').enter({ count: 1 });
    expect(await codeOf(presence.leave({ signal: AbortSignal.abort() }))).toBe('CANCELED');
    await expect.poll(() => one.kv.count({ prefix: 'barrier/g/member/' })).toBe(0);
  });
});

describe('a countdown latch', () => {
  it('opens when every participant has counted down, and ignores a repeated countDown', async () => {
    const ids = ['a', 'b', 'c'];
    const [one, two, three] = clients as [Client, Client, Client];
    let isOpen = false;
    const waiting = one
      .latch('l', ids)
      .wait()
      .then(() => {
        isOpen = true;
      });
    expect(await two.latch('l', ids).countDown('a')).toBe(true);
    expect(await three.latch('l', ids.toReversed()).countDown('a')).toBe(false);
    expect(await two.latch('l', ids).countDown('b')).toBe(true);
    await pause(30);
    expect(isOpen).toBe(false);
    expect(await three.latch('l', ids).countDown('c')).toBe(true);
    await waiting;
    await three.latch('l', ids).wait({ timeout: 60_000 });
  });

  it('stays open until it is removed, after which its name can be reused', async () => {
    const [one, two] = clients as [Client, Client, Client];
    expect(await one.latch('r', ['a']).countDown('a')).toBe(true);
    await two.latch('r', ['a']).wait();
    await two.latch('r', ['a']).remove();
    expect(await codeOf(two.latch('r', ['b']).wait({ timeout: 40 }))).toBe('DEADLINE_EXCEEDED');
    expect(await one.latch('r', ['b']).countDown('b')).toBe(true);
    await two.latch('r', ['b']).remove();
    await two.latch('r', ['b']).remove();
    expect(await one.kv.count({ prefix: 'latch/r' })).toBe(0);
  });

  it('is independent of a latch whose name is nested under its own', async () => {
    const [one, two] = clients as [Client, Client, Client];
    await two.latch('s/2', ['a', 'b']).countDown('a');
    await one.latch('s', ['a']).countDown('a');
    await one.latch('s', ['a']).wait({ timeout: 60_000 });
  });

  it('rejects an unknown participant, and a different or empty participant list', async () => {
    const [one] = clients as [Client];
    await one.latch('m', ['a']).countDown('a');
    expect(await codeOf(one.latch('m', ['a']).countDown('z'))).toBe('INVALID_ARGUMENT');
    expect(await codeOf(one.latch('m', ['a', 'b']).countDown('b'))).toBe('INVALID_ARGUMENT');
    expect(() => one.latch('m', [])).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }));
  });
});
