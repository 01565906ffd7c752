import { afterAll, beforeAll, expect, it } from 'vitest';
import { z } from 'zod';
import { type Client, connect } from '../../../client/index.js';
import { type RunningServer, startServer } from '../../../server/index.js';

let server: RunningServer;
let client: Client;

beforeAll(async () => {
  server = await startServer({ dataDir: ':memory:' });
  client = await connect(server);
});
afterAll(async () => {
  await client.close();
  await server.stop();
});

it('reads return the state at the revision option, and refuse two different revisions', async () => {
  const { revision } = await client.kv.put('r/a', 'old');
  await client.kv.put('r/a', 'new');
  const { revision: later } = await client.kv.put('r/b', 'new');
  expect((await client.kv.get('r/a', { revision }))?.text()).toBe('old');
  expect((await client.kv.list({ prefix: 'r/' }, { revision })).count).toBe(1);
  expect(await client.kv.count({ prefix: 'r/' }, { revision })).toBe(1);
  expect((await client.kv.scan({ prefix: 'r/' }, { revision }).next()).value?.text()).toBe('old');
  await expect(client.kv.get('r/a', { revision, consistency: { revision: later } })).rejects.toThrow(
    'consistency.revision',
  );
});

it('keyspace.list with keysOnly returns keys without values, and keyspace.scan refuses the option', async () => {
  await client.kv.put('n/a', 'not a number');
  const numbers = client.keyspace('n/', { value: z.number() });
  expect((await numbers.list({ keysOnly: true })).entries).toMatchObject([{ key: 'a', value: undefined }]);
  await expect(numbers.scan({ keysOnly: true } as object).next()).rejects.toThrow('does not support keysOnly');
});
