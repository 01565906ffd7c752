import type { Client } from '@grpc/grpc-js';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.ts';
import { compact, del, put, txn } from '../../node/requests.ts';
import type { Member } from '../../../../server/member/member.ts';
import { serveMember, type ServedMember, type ServedOptions } from '../served-member.ts';
import { inWords, WatchClient } from '../watch-client.ts';

let served: ServedMember;

async function start(options: ServedOptions = {}): Promise<Pick<ServedMember, 'kv' | 'leases'> & { client: Client }> {
  served = await serveMember(options);
  return { kv: served.kv, leases: served.leases, client: served.connect() };
}

describe('a watch stream', () => {
  it('confirms a new watcher with the current revision, and then sends its events', async () => {
    const { kv, client } = await start();
    await kv.put(put('a', '1'));
    const watch = new WatchClient(client);
    watch.create('a', { prevKv: true });
    await watch.told(1);
    await kv.put(put('a', '2'));
    await kv.put(put('b', '2'));
    await kv.deleteRange(del('a'));
    expect(await watch.told(3)).toEqual(['created 0 @2', '0 @3 put a=2@3 was 1', '0 @5 delete a@5 by delete was 2']);
    const { header, events } = watch.responses[2] ?? {};
    expect(header).toMatchObject({ clusterId: 0xc1n, memberId: 1n, raftTerm: BigInt(served.node.core.term) });
    expect(events?.[0]?.kv).toMatchObject({ createRevision: 0n, version: 0n, lease: 0n });
  });

  it('responds to requests in order, and stays open after an invalid create request', async () => {
    const { client } = await start();
    const watch = new WatchClient(client);
    watch.create('a', { watchId: 7n });
    watch.create('a', { watchId: 7n });
    watch.create('b', { rangeEnd: 'b' });
    watch.create('b', { startRevision: -1n });
    watch.create('b', { watchId: -3n });
    watch.create('', { rangeEnd: '\0' });
    watch.cancel(7n);
    watch.cancel(99n);
    watch.send(undefined);
    watch.progress();
    expect(await watch.told(8)).toEqual([
      'created 7 @1',
      'created canceled -1 @1 (mvcc: duplicate watch ID provided on the WatchStream)',
      'created canceled -1 @1 (mvcc: watcher range is empty)',
      'created canceled -1 @1 (etcdserver: mvcc: required revision has been compacted)',
      'created -3 @1',
      'created 0 @1',
      'canceled 7 @1',
      'progress -1 @1',
    ]);
  });

  it('replays history from the start revision, and applies the NOPUT and NODELETE filters', async () => {
    const { kv, client } = await start();
    await kv.put(put('a', '1'));
    await kv.txn(txn({ success: [put('c', '1'), put('b', '1'), del('a')] }));
    const watch = new WatchClient(client);
    watch.create('a', { rangeEnd: '\0', startRevision: 1n });
    watch.create('a', { rangeEnd: '\0', startRevision: 3n, filters: [0] });
    watch.create('a', { rangeEnd: '\0', startRevision: 3n, filters: [1] });
    watch.create('a', { rangeEnd: '\0', startRevision: 3n, filters: [0, 1] });
    watch.create('a', { rangeEnd: '\0', startRevision: 5n });
    await watch.told(8);
    await kv.put(put('x', '4'));
    await kv.put(put('x', '5'));
    await watch.until(() => watch.responses.some(({ watchId, events }) => watchId === 4n && events.length > 0));
    const of = (id: bigint): readonly string[] => watch.responses.filter(({ watchId }) => watchId === id).map(String);
    expect(of(3n).length).toBe(1);
    expect((await watch.told(0)).filter((line) => !line.startsWith('created')).sort()).toEqual([
      '0 @3 put a=1@2 put c=1@3 put b=1@3 delete a@3 by txn',
      '0 @4 put x=4@4',
      '0 @5 put x=5@5',
      '1 @3 delete a@3 by txn',
      '2 @3 put c=1@3 put b=1@3',
      '2 @4 put x=4@4',
      '2 @5 put x=5@5',
      '4 @5 put x=5@5',
    ]);
  });

  it('reports why a key was deleted, in live and historical events, with any watch options', async () => {
    const { kv, leases, client } = await start();
    const forms = [{}, { prevKv: true }, { fragment: true }, { prevKv: true, fragment: true }];
    const open = async (startRevision: bigint): Promise<WatchClient> => {
      const watch = new WatchClient(client);
      for (const form of forms) watch.create('a', { rangeEnd: 'z', startRevision, filters: [0], ...form });
      await watch.told(forms.length);
      return watch;
    };
    const live = await open(0n);
    // Freeze the member's time, so that lease 1 cannot expire before the other deletions.
    const frozen = vi.spyOn(systemClock, 'now').mockReturnValue(systemClock.now());
    onTestFinished(() => frozen.mockRestore());
    await leases.grant({ id: 1n, ttl: 1n });
    await leases.grant({ id: 2n, ttl: 1_000n });
    for (const [key, lease] of Object.entries({ a: 0n, b: 0n, c: 1n, d: 2n })) await kv.put(put(key, '1', { lease }));
    await kv.deleteRange(del('a'));
    await kv.txn(txn({ success: [del('b')] }));
    await leases.revoke(2n);
    frozen.mockRestore();
    await live.until(() => live.responses.length >= forms.length * 5);
    const lines = ['delete a@6 by delete', 'delete b@7 by txn', 'delete d@8 by revoke', 'delete c@9 by expiry'];
    for (const watch of [live, await open(1n)]) {
      const events = (id: number): readonly string[] =>
        watch.responses
          .filter(({ watchId, created }) => watchId === BigInt(id) && !created)
          .flatMap((response) => response.events.map((event) => inWords({ ...response, events: [event] })))
          .map((line) => line.replace(/^\d @\d /, ''));
      await watch.until(() => forms.every((_, id) => events(id).length === lines.length));
      for (const [id, { prevKv }] of forms.entries()) {
        expect(events(id)).toEqual(lines.map((line) => (prevKv ? `${line} was 1` : line)));
      }
    }
  });

  it('cancels a watcher that starts before the compact revision, and serves one that starts at it', async () => {
    const { kv, client } = await start();
    for (const command of [put('a', '1'), put('a', '2')]) await kv.put(command);
    await kv.deleteRange(del('a'));
    await kv.put(put('b', '1'));
    await kv.compact(compact(4), true);
    const watch = new WatchClient(client);
    watch.create('a', { startRevision: 3n });
    watch.create('a', { startRevision: 4n });
    const lines = await watch.told(4);
    expect(lines).toContain('canceled 0 @0 compacted 4');
    expect(lines.some((line) => line.startsWith('1 @4 delete a@4 by delete'))).toBe(true);
  });

  it('splits a large response only for a watcher that enabled fragments', async () => {
    const { kv, client } = await start();
    const value = 'x'.repeat(280_000);
    for (let round = 0; round < 4; round += 1) {
      await kv.txn(txn({ success: Array.from({ length: 5 }, (_, at) => put(`k${round * 5 + at}`, value)) }));
    }
    const watch = new WatchClient(client);
    await kv.deleteRange(del('k', 'l'));
    watch.create('k', { rangeEnd: 'l', startRevision: 6n, fragment: true, prevKv: true });
    watch.create('k', { rangeEnd: 'l', startRevision: 6n, prevKv: true });
    await watch.told(6);
    const shape = (id: bigint): unknown =>
      watch.responses
        .filter(({ watchId, events }) => watchId === id && events.length > 0)
        .map(({ fragment, events }) => [fragment, events.length]);
    expect(shape(0n)).toEqual([
      [true, 7],
      [true, 7],
      [false, 6],
    ]);
    expect(shape(1n)).toEqual([[false, 20]]);
  });

  it('sends a revision with 4,800 events in one response, before later events', async () => {
    const { kv, client } = await start();
    for (let round = 0; round < 40; round += 1) {
      await kv.txn(txn({ success: Array.from({ length: 120 }, (_, at) => put(`k${round}/${at}`, 'v')) }));
    }
    const watch = new WatchClient(client);
    watch.create('k', { rangeEnd: 'l', prevKv: true });
    await watch.told(1);
    await kv.deleteRange(del('k', 'l'));
    await kv.put(put('k', 'after'));
    await watch.told(3);
    expect(watch.responses.map(({ events }) => events.length)).toEqual([0, 4_800, 1]);
  });
});

describe('the end of a watch stream', () => {
  it('events continue after the client half-closes', async () => {
    const { kv, client } = await start();
    const watch = new WatchClient(client);
    watch.create('a');
    watch.call.end();
    await watch.told(1);
    await kv.put(put('a', '1'));
    expect(await watch.told(2)).toEqual(['created 0 @1', '0 @2 put a=1@2']);
    watch.call.cancel();
  });

  it('a cancellation removes all watchers of the stream', async () => {
    const { kv, client } = await start();
    for (let round = 0; round < 20; round += 1) {
      const watch = new WatchClient(client);
      for (let count = 0; count < 10; count += 1) watch.create(`k${count}`, { rangeEnd: count % 2 === 0 ? '' : 'l' });
      await watch.told(10);
      expect(kv.watchers).toBeGreaterThanOrEqual(10);
      watch.call.cancel();
    }
    await expect.poll(() => kv.watchers).toBe(0);
  });

  it('a malformed message ends the stream with INTERNAL', async () => {
    const { client } = await start();
    const watch = new WatchClient(client);
    watch.call.write(Buffer.from([10, 200]));
    expect(await watch.failure()).toEqual({ code: 13, text: 'grpc: error unmarshalling request: unexpected EOF' });
  });
});

describe('watch progress notifications', () => {
  it('are sent periodically, only to watchers with progress_notify', async () => {
    const { kv, client } = await start({ watchProgressIntervalMs: 100 });
    const watch = new WatchClient(client);
    watch.create('a', { progressNotify: true });
    watch.create('b');
    await watch.told(3);
    await kv.put(put('a', '1'));
    await watch.until(() =>
      watch.responses.some(({ header, events }) => events.length === 0 && header?.revision === 2n),
    );
    const lines = await watch.told(0);
    expect(lines.filter((line) => line.startsWith('progress')).every((line) => line.startsWith('progress 0 @'))).toBe(
      true,
    );
    expect(lines.filter((line) => line.includes('@2')).slice(0, 2)).toEqual(['0 @2 put a=1@2', 'progress 0 @2']);
  });

  it('are sent on request after pending events, but not while a watcher has a future start revision', async () => {
    const { kv, client } = await start();
    const watch = new WatchClient(client);
    watch.progress();
    watch.create('a', { rangeEnd: '\0' });
    await watch.told(1);
    for (let count = 0; count < 50; count += 1) void kv.put(put('a', 'x'));
    await kv.put(put('a', 'y'));
    watch.progress();
    watch.create('b', { startRevision: 1_000n });
    watch.progress();
    watch.cancel(1n);
    watch.progress();
    await watch.until(() => watch.responses.some(({ canceled }) => canceled));
    await watch.until(() => watch.responses.at(-1)?.watchId === -1n);
    const lines = (await watch.told(0)).filter((line) => !line.startsWith('0'));
    expect(lines).toEqual(['created 0 @1', 'progress -1 @52', 'created 1 @52', 'canceled 1 @52', 'progress -1 @52']);
  });
});

describe('a watch stream with hasleader=true', () => {
  it('is rejected without a leader, while other watch streams are served', async () => {
    const { client } = await start({ voters: 3 });
    const requiringLeader = new WatchClient(client, { hasleader: 'true' });
    expect(await requiringLeader.failure()).toEqual({ code: 14, text: 'etcdserver: no leader' });
    const ordinary = new WatchClient(client);
    ordinary.create('a');
    expect(await ordinary.told(1)).toEqual(['created 0 @1']);
  });

  it('stays open for three election timeouts after the leader is lost, and then fails', async () => {
    const listeners: (() => void)[] = [];
    let isServing = true;
    const setReady = (isReady: boolean): void => {
      isServing = isReady;
      for (const listener of listeners) listener();
    };
    const member = await serveMember();
    const server = await serveMember({
      member: Object.create(member.kv, {
        isLearner: { value: false },
        isReady: { value: true },
        expectsLeader: { value: true },
        onReadyChange: { value: () => undefined },
        servingState: { get: () => (isServing ? 'serving' : 'leaderless') },
        onServingChange: { value: (listener: () => void) => listeners.push(listener) },
      }) as Member,
      watches: member.kv,
    });
    const client = server.connect();
    const [requiringLeader, ordinary] = [new WatchClient(client, { hasleader: 'true' }), new WatchClient(client)];
    for (const watch of [requiringLeader, ordinary]) watch.create('a');
    await Promise.all([requiringLeader.told(1), ordinary.told(1)]);
    setReady(false);
    setReady(true);
    const lostAt = performance.now();
    setReady(false);
    expect(await requiringLeader.failure()).toEqual({ code: 14, text: 'etcdserver: no leader' });
    expect(performance.now() - lostAt).toBeGreaterThan(590);
    expect(ordinary.error).toBeUndefined();
  });
});

describe('member shutdown', () => {
  it('ends watch streams with UNAVAILABLE, so that clients fail over', async () => {
    const { client } = await start();
    const watch = new WatchClient(client);
    watch.create('a');
    await watch.told(1);
    const stopped = served.server.stop(5_000);
    expect(await watch.failure()).toEqual({ code: 14, text: 'etcdserver: server stopped' });
    await stopped;
  });
});

describe('a paused watch client', () => {
  it('does not delay other clients, and receives every event when it resumes', async () => {
    const { kv, client } = await start();
    const [slow, quick] = [new WatchClient(client), new WatchClient(served.connect())];
    for (const watch of [slow, quick]) watch.create('a');
    await Promise.all([slow.told(1), quick.told(1)]);
    const eventsOf = (watch: WatchClient): readonly number[] =>
      watch.responses.flatMap(({ events }) => events.map(({ kv: now }) => Number(now?.modRevision)));
    slow.call.pause();
    const value = 'x'.repeat(100_000);
    for (let count = 0; count < 80; count += 1) await kv.put(put('a', value));
    await quick.until(() => eventsOf(quick).length === 80);
    expect(eventsOf(slow).length).toBeLessThan(50);
    slow.call.resume();
    await slow.until(() => eventsOf(slow).length === 80);
    for (const watch of [slow, quick]) expect(eventsOf(watch)).toEqual(Array.from({ length: 80 }, (_, at) => at + 2));
  });
});
