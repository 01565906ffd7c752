import { expect, it } from 'vitest';
import { TxnReleases } from '../../../client/api/txn-releases.js';
import type { Request } from '../../../client/wire/request.js';
import { VirtualClock } from '../../server/node/virtual-clock.js';

it('a releaseOp transaction does not become a barrier again after a restored cluster rejects the operation', async () => {
  const releases = new TxnReleases({ caller: undefined as never, clock: new VirtualClock(), timeoutMs: 1_000 });
  const txn = { guards: undefined, success: [], failure: [] };
  const encode = () => ({ kind: 'txn', isWrite: true, body: Buffer.alloc(0), decode: () => undefined }) as const;
  const sent: Request<unknown>[] = [];
  for (const _ of [1, 2, 3]) await releases.commit(txn, {}, encode, async (build) => void sent.push(build(txn)));
  const [accepted, rejected, pending] = sent;
  expect(pending?.fallback?.isBarrier()).toBe(true);
  accepted?.decode(undefined as never);
  expect(pending?.fallback?.isBarrier()).toBe(false);
  rejected?.fallback?.build().decode(undefined as never);
  expect(pending?.fallback?.isBarrier()).toBe(false);
});
