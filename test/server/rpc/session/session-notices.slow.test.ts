import { expect, it, onTestFinished } from 'vitest';
import { RangeResponse } from '../../../../proto/gen/etcd/kv.ts';
import { HeapAccount } from '../../../../server/lib/heap-account.ts';
import { SessionNotices } from '../../../../server/rpc/session/session-notices.ts';
import type { PendingReply } from '../../../../server/rpc/session/session-replies.ts';
import { NOBODY } from '../../../../server/state/model/caller.ts';
import { NodeCluster } from '../../node/node-cluster.ts';
import { acquire, release } from '../../state/grant-commands.ts';

/** Starts a member on which request `a` holds the lock `n`, and request `b` waits for it. */
async function start() {
  const cluster = new NodeCluster(1);
  onTestFinished(() => cluster.stopAll());
  await cluster.startAll();
  const { leases, grants } = await cluster.untilLeader();
  await cluster.run(leases.grant({ id: 1n, ttl: 60n }));
  await cluster.run(grants.acquire(acquire('a', 1n)));
  const { change } = await cluster.run(grants.acquire(acquire('b', 1n)));
  const heap = new HeapAccount(64 * 2 ** 20);
  const queued: PendingReply[] = [];
  const notices = new SessionNotices({ grants, heap, caller: NOBODY, replies: { add: (reply) => queued.push(reply) } });
  return {
    heap,
    notices,
    queued,
    waiter: { attempt: 'b', name: 'n', change, until: 'granted', keys: [] } as const,
    release: (attempt: string) => cluster.run(grants.release(release(attempt))),
    sent: () => queued.map(({ content }) => content.kind === 'small' && content.reply().value),
  };
}

it('a repeated subscription gets one notice, whose heap is counted until it is written', async () => {
  const { notices, waiter, heap, queued, ...member } = await start();
  const before = heap.retainedBytes;
  notices.subscribe(waiter);
  notices.subscribe(waiter);
  await member.release('a');
  await member.release('b');
  expect(member.sent()).toMatchObject([{ attempt: 'b', lost: false, state: { token: 2n, holder: 'a' } }]);
  expect(heap.retainedBytes).toBeGreaterThan(before);
  queued[0]?.written();
  expect(heap.retainedBytes).toBe(before);
});

it('a closed stream gets no notice and keeps no heap', async () => {
  const { notices, waiter, heap, queued, ...member } = await start();
  const before = heap.retainedBytes;
  notices.subscribe(waiter);
  notices.subscribe({ ...waiter, attempt: 'gone' });
  notices.close();
  queued[0]?.written();
  await member.release('a');
  expect(member.sent()).toMatchObject([{ attempt: 'gone', lost: true }]);
  expect(heap.retainedBytes).toBe(before);
});

it('a member that has not applied the acquire request does not report it as lost', async () => {
  const { notices, waiter, sent } = await start();
  notices.subscribe({ ...waiter, attempt: 'later', change: waiter.change + 1 });
  expect(sent()).toMatchObject([{ lost: false, state: undefined }]);
});

it('a member whose heap is near the alarm drops a subscription', async () => {
  const { notices, waiter, heap, sent } = await start();
  heap.track(() => ({ heapBytes: heap.limitBytes * 0.7 - heap.budget.baseBytes, deletableKeys: 0 }));
  notices.subscribe(waiter);
  expect(sent()).toMatchObject([{ lost: false, state: undefined }]);
});

it('a subscription counts its keys, and its notice has no values once the lock is gone', async () => {
  const { notices, waiter, heap, queued, ...member } = await start();
  const before = heap.retainedBytes;
  notices.subscribe({ ...waiter, keys: ['k'.repeat(100_000)] });
  expect(heap.retainedBytes - before).toBeGreaterThan(100_000);
  const written = () => {
    const content = queued[0]?.content.kind === 'deferred' ? queued[0].content.build() : undefined;
    return content?.kind === 'small' && content.reply().value;
  };
  await member.release('a');
  const { state } = written() as { readonly state: { readonly token: bigint; readonly values: Buffer } };
  expect([state.token, RangeResponse.decode(state.values).kvs]).toEqual([2n, []]);
  await member.release('b');
  expect(written()).toMatchObject({ state: { token: 2n, values: undefined } });
});
