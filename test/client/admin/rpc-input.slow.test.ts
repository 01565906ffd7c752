import { KVDefinition } from '../../../proto/gen/etcd/kv.ts';
import { WatchDefinition } from '../../../proto/gen/etcd/watch.ts';
import { expect, it } from 'vitest';
import type { Client } from '../../../client/index.ts';
import { startCluster } from '../fixture.ts';

it.each<[string, (rpc: Client['admin']['rpc']) => Promise<unknown>]>([
  ['must be one of range, ', (rpc) => rpc.read(KVDefinition, 'Range' as 'range', {})],
  ['must be a definition', (rpc) => rpc.read(undefined as unknown as typeof KVDefinition, 'range', {})],
  ['Range request has the wrong type', (rpc) => rpc.read(KVDefinition, 'range', { key: 'a' as never })],
  ['watch is a streaming method', (rpc) => rpc.read(WatchDefinition, 'watch', {})],
  ['start must be a function', (rpc) => rpc.stream(WatchDefinition, 'watch', {} as never, undefined as never).next()],
  ['DeleteRange has no field "range_end"', (rpc) => rpc.write(KVDefinition, 'deleteRange', { range_end: '' } as never)],
])('admin.rpc rejects bad input: %s', async (message, call) => {
  const { admin } = await (await startCluster()).connect('a');
  const expected = { code: 'INVALID_ARGUMENT', message: expect.stringContaining(message) };
  await expect(call(admin.rpc)).rejects.toMatchObject(expected);
});
