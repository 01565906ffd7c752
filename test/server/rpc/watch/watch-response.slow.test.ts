import { WatchResponse } from '../../../../proto/gen/etcd/watch.ts';
import { describe, expect, it } from 'vitest';
import type { Message } from '../../../../server/rpc/framing/message-bundle.ts';
import { WatchEncoder } from '../../../../server/rpc/watch/watch-response.ts';
import type { WatchBatch, WatchOutput } from '../../../../server/member/member.ts';
import type { Event } from '../../../../server/state/model/result.ts';
import { spec } from '../../watch/hub-kit.ts';

const kv = (main: number, value: string) => {
  return { key: 'k', value, createRevision: 2, modRevision: main, version: main - 1, lease: 0n };
};
const events = [2, 3, 4].map((main): Event => {
  return {
    type: 'put',
    kv: kv(main, 'new'),
    revision: { main, sub: 0 },
    prevKv: main === 2 ? undefined : kv(main, 'old'),
  };
});
const batch = (watchId: bigint, options: { prevKv?: boolean; fragment?: boolean } = {}): WatchBatch => {
  return { kind: 'events', watchId, spec: spec('k', options), revision: 4, events };
};
let raftTerm = 7;
const headerAt = (revision: number) => ({ clusterId: (1n << 64n) - 1n, memberId: 5n, revision, raftTerm });
const encoder = (fragmentBytes = 1_000_000) => new WatchEncoder({ headerAt, fragmentBytes });
const decoded = (messages: readonly Message[]) => messages.map((parts) => WatchResponse.decode(Buffer.concat(parts)));

describe('WatchEncoder', () => {
  it('encodes events with any 64-bit watch ID and the current response header', () => {
    const shared = encoder();
    for (const watchId of [0n, 1n, 127n, 128n, 1_023n, 1_024n, -2n, (1n << 63n) - 1n, 0n, -2n]) {
      const [message, ...others] = decoded(shared.encode(batch(watchId)));
      expect(others).toEqual([]);
      expect(message).toMatchObject({ watchId, created: false, canceled: false, fragment: false });
      expect(message?.header).toEqual({ clusterId: (1n << 64n) - 1n, memberId: 5n, revision: 4n, raftTerm: 7n });
      expect(message?.events.map((event) => [event.kv?.modRevision, event.prevKv])).toEqual([
        [2n, undefined],
        [3n, undefined],
        [4n, undefined],
      ]);
    }
    raftTerm = 8;
    expect(decoded(shared.encode(batch(0n)))[0]?.header?.raftTerm).toBe(8n);
  });

  it('encodes events once for all watchers with the same options', () => {
    const shared = encoder();
    expect(shared.knows(batch(0n))).toBe(false);
    const bodies = [0n, 1n, 2n].map((watchId) => shared.encode(batch(watchId))[0]?.at(-1));
    expect(new Set(bodies).size).toBe(1);
    expect([shared.knows(batch(3n)), shared.knows(batch(3n, { prevKv: true }))]).toEqual([true, false]);
    const [withPrevKv] = decoded(shared.encode(batch(3n, { prevKv: true })));
    expect(withPrevKv?.events.map(({ prevKv }) => prevKv?.value.toString())).toEqual([undefined, 'old', 'old']);
  });

  it('splits a large response only for a watcher that enabled fragments', () => {
    const shared = encoder(130);
    expect(shared.encode(batch(1n)).length).toBe(1);
    const messages = decoded(shared.encode(batch(1n, { fragment: true })));
    expect(messages.map(({ watchId, fragment, events: { length } }) => [watchId, fragment, length])).toEqual([
      [1n, true, 1],
      [1n, true, 1],
      [1n, false, 1],
    ]);
  });
});

it('WatchEncoder encodes created, rejected, progress and canceled responses as etcd does', () => {
  const outputs: readonly WatchOutput[] = [
    { kind: 'created', watchId: 3n, revision: 2 },
    { kind: 'refused', reason: 'emptyRange', revision: 2 },
    { kind: 'refused', reason: 'USER_EMPTY', revision: 2 },
    { kind: 'progress', watchId: -1n, revision: 2 },
    { kind: 'canceled', watchId: 3n, revision: 2, compactRevision: 5 },
    { kind: 'canceled', watchId: 3n, revision: 2, compactRevision: 0, reason: 'PERMISSION_DENIED', detail: 'why' },
  ];
  expect(outputs.flatMap((output) => decoded(encoder().encode(output)))).toMatchObject([
    { header: { revision: 2n }, watchId: 3n, created: true, canceled: false },
    { watchId: -1n, created: true, canceled: true, cancelReason: 'mvcc: watcher range is empty' },
    { cancelReason: 'rpc error: code = InvalidArgument desc = etcdserver: user name is empty' },
    { watchId: -1n, created: false, canceled: false, events: [] },
    { watchId: 3n, canceled: true, compactRevision: 5n },
    {
      canceled: true,
      cancelReason: 'rpc error: code = PermissionDenied desc = etcdserver: permission denied',
      cancelDetail: 'why',
    },
  ]);
});
