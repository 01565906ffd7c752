import { expect, it, vi } from 'vitest';
import { put } from '../../state/commands.ts';
import { serveMember } from '../../rpc/served-member.ts';

it('GET /kv/?list loads only the values of the requested page, at the current and at an old revision', {
  tags: 'expensive',
}, async () => {
  const member = await serveMember();
  const keys = Array.from({ length: 9 }, (_, place) => `k${place}`);
  for (const key of keys) await member.kv.put(put(key, 'v'.repeat(1024 * 1024)));
  const { revision } = member.node.machine;
  const reads = vi.spyOn(member.kv, 'range');
  const list = async (query: string): Promise<unknown> => {
    const { next, entries } = JSON.parse((await member.http(`/kv/k?list${query}`)).body) as {
      next?: string;
      entries: unknown[];
    };
    return [entries.length, next];
  };
  expect(await list('')).toEqual([4, 'k3']);
  expect(await list('&after=k4')).toEqual([4, undefined]);
  expect(await list('&keys=only')).toEqual([9, undefined]);
  for (const key of keys) await member.kv.put(put(key, ''));
  expect(await list(`&rev=${revision}`)).toEqual([4, 'k3']);
  expect(await list(`&rev=${revision}&limit=2`)).toEqual([2, 'k1']);
  expect(reads.mock.settledResults.map((read) => read.type === 'fulfilled' && read.value.kvs.length)).toEqual([
    4, 4, 9, 4, 2,
  ]);
});
