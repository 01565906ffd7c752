import { expect, it } from 'vitest';
import type { AcquireRequest } from '../../../../server/state/model/grant-entry.ts';
import { GrantQueue } from '../../../../server/state/grant/grant-queue.ts';

const request: AcquireRequest = {
  attempt: '',
  names: ['r'],
  owner: '',
  lease: 1n,
  mode: 'shared',
  weight: 1,
  capacity: 0,
  priority: 0,
  lockDelayMs: 0,
  tokens: 1,
  metadata: '',
  value: '',
};

it("a lock's queue lists its holders in fencing token order, even after a holder's value is updated", () => {
  const queue = new GrantQueue();
  const held = [3, 5, 9].map((token) => ({
    ...request,
    attempt: `a${token}`,
    place: token,
    token,
    isFirst: false,
    cameMs: 0,
    grantedMs: 0,
    slots: [],
    barsUntilMs: 0,
  }));
  for (const entry of held) queue.add(entry);
  const [first] = held;
  if (first === undefined) throw new Error('nobody holds');
  queue.remove(first);
  queue.add({ ...first, value: 'new' });
  expect(queue.granted.map(({ token }) => token)).toEqual([3, 5, 9]);
});
