/** Tests that `session` reads include everything the client has seen through a lock, a watch or an election. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { leaseIdFrom } from '../../../../client/core/ids.ts';
import { type Client, connect } from '../../../../client/index.ts';
import type { Grant } from '../../../../client/recipes/locks/grant.ts';
import { type RunningServer, startServer } from '../../../../server/index.ts';

let server: RunningServer;
let first: Client;
let second: Client;
let lock: Grant;

beforeAll(async () => {
  server = await startServer({ dataDir: ':memory:' });
  [first, second] = [await connect(server), await connect(server)];
  lock = await second.mutex('held').acquire();
});
afterAll(async () => {
  await Promise.all([first.close(), second.close()]);
  await server.stop();
});

it("acquiring a lock advances the client's revision, so reads see the previous holder's writes", async () => {
  const held = await first.mutex('m').acquire();
  const waiting = second.mutex('m').acquire();
  // Writes are applied in call order, so the acquire request is queued once these have completed.
  for (const value of ['1', '2', '3']) await second.kv.put('other', value);
  const { revision } = await first.kv.put('balance', '100');
  await held.release();
  const lock = await waiting;
  expect(second.stats().seenRevision).toBeGreaterThanOrEqual(revision);
  await lock.release();
});

describe('seenRevision (the highest revision that the client has seen)', () => {
  const missing = (error: unknown): void => expect(error).toMatchObject({ code: 'KEY_NOT_FOUND' });

  it.each<[string, () => Promise<unknown>]>([
    ['a rejected write', () => second.kv.put('missing', '', { keepLease: true }).catch(missing)],
    ['timeToLive of an unknown lease', () => second.lease.timeToLive(leaseIdFrom(1n))],
    ['a lock release', () => lock.release()],
  ])('advances to the current revision after %s', async (_name, call) => {
    const { revision } = await first.kv.put('before', '');
    expect(second.stats().seenRevision).toBeLessThan(revision);
    await call();
    expect(second.stats().seenRevision).toBeGreaterThanOrEqual(revision);
  });
});

it("a watch event raises the client's last seen revision to the revision of the event", async () => {
  for await (const batch of second.watch('watched', { initial: true })) {
    if (batch.kind === 'synced') await first.kv.put('watched', 'new');
    if (batch.kind !== 'events') continue;
    expect(second.stats().seenRevision).toBeGreaterThanOrEqual(batch.revision);
    break;
  }
});

it("observing an election leader advances the client's revision, so reads see that leader's earlier writes", async () => {
  await first.election('e').lead(async (term) => {
    const { revision } = await first.kv.put('address', 'here');
    await term.proclaim(String(revision));
    for await (const now of second.election('e').observe()) {
      if (now === null || now.leader.value.length === 0) continue;
      expect(second.stats().seenRevision).toBeGreaterThanOrEqual(revision);
      return;
    }
  });
});
