/** The `work-sets` commands against running workers, and the findings of a work set on three members. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { connect, put, type WorkItem, workSet } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { DiagnosisDefinition } from '../../../proto/gen/quorate/v1/diagnosis.ts';
import { requirePeer, useMembers } from '../../harness/etcd.ts';
import { runCtl } from '../fake-host.ts';

const PATIENT = { timeout: 90_000, interval: 500 };

async function startSet(endpoints: readonly string[], namespace: string, body: (item: WorkItem<number>) => unknown) {
  const client = await connect(endpoints, { name: 'alpha', namespace, timeout: 60_000, logger: silentLogger });
  onTestFinished(() => client.close({ timeout: 0 }));
  const set = workSet(client, 'hub', { prefix: 't/', value: z.number() });
  set.run(body, { ttl: 120_000 }).catch(() => undefined);
  const ctl = (...args: string[]) => runCtl(args, { environment: { QUORATE_ENDPOINTS: endpoints.join() } });
  const json = async (...args: string[]) => JSON.parse((await ctl(...args, '-o', 'json')).output || 'null');
  const add = async (count: number): Promise<void> => {
    const puts = Array.from({ length: count }, (_, place) => put(`t/k${place}`, '1'));
    while (puts.length > 0)
      await client
        .txn()
        .then(...puts.splice(0, 100))
        .commit();
  };
  return { client, ctl, json, add };
}

describe.each(['quorate', 'etcd'] as const)('quoratectl work-sets on %s', (program) => {
  if (!requirePeer(program)) return;
  const cluster = useMembers(program, 1);

  // Completion returns nothing if it times out, so the test polls, and runs before the store has large keys.
  it('completes the names of sets, and their keys', async () => {
    const { client, ctl } = await startSet(cluster().endpoints, 'own/', () => undefined);
    const name = 'own/work-sets/hub';
    for (const key of ['eu/acme', 'us/hooli']) await client.kv.put(`t/${key}`, '1');
    const complete = async (...words: string[]) => (await ctl('__complete', 'work-sets', ...words)).output;
    await expect.poll(() => complete('show', 'o'), PATIENT).toBe(`${name}\tt/\n`);
    await expect.poll(() => complete('release', name, 'e'), PATIENT).toBe('eu/acme\t\n');
  });

  it('shows and releases items whose keys have slashes, control characters, other bytes or 1.4 MiB', async () => {
    const started: WorkItem<number>[] = [];
    const { client, ctl, json } = await startSet(cluster().endpoints, 'odd/', (item) => void started.push(item));
    const long = ['a', 'b', 'c', 'd'].map((end) => 'k'.repeat(1_400 * 1024) + end);
    for (const key of ['eu/acme', '\x1b[2J\0', '100%', ...long]) await client.kv.put(`t/${key}`, '1');
    await client.kv.put(Buffer.from('t/\xff', 'latin1'), '1');
    await expect.poll(() => json('work-sets', 'list'), PATIENT).toMatchObject([{ items: 8, failing: 1, unowned: 0 }]);
    const name = 'odd/work-sets/hub';
    const { output } = await ctl('work-sets', 'show', name);
    expect(output.length).toBeLessThan(3_000);
    expect(output).toContain('\\x1b[2J\\x00');
    const { items } = await json('work-sets', 'show', 'hub', '--namespace=odd/');
    expect(items[0]).toMatchObject({ key: { base64: '/w==' }, state: 'invalid' });
    expect(items.at(-1).key === long.at(-1)).toBe(true);
    for (const { id, token } of items) expect(await json('work-sets', 'show', name, id)).toMatchObject({ id, token });

    await expect.poll(() => started.length, PATIENT).toBe(7);
    for (const key of ['eu/acme', '100%', long[0] ?? '']) {
      const old = started.find((item) => item.key === key);
      expect((await json('work-sets', 'release', name, key)).token).toBe(old?.token);
      await expect.poll(() => started.at(-1)?.key === key && old?.signal.aborted, PATIENT).toBe(true);
    }
  });

  it('shows all of 12,000 items', async () => {
    const { json, add } = await startSet(cluster().endpoints, 'large/', () => undefined);
    await add(12_000);
    await expect
      .poll(() => json('work-sets', 'list', '--namespace=large/'), PATIENT)
      .toMatchObject([{ items: 12_000, unowned: 0 }]);
    const { items, workers, gap } = await json('work-sets', 'show', 'large/work-sets/hub');
    expect([items.length, workers[0].items, gap]).toEqual([12_000, 12_000, undefined]);
  });
});

describe.runIf(requirePeer('quorate'))('a work set on three members', () => {
  const cluster = useMembers('quorate', 3);

  it('has its 300 failing items named by each member, and once in the merged events', async () => {
    const { endpoints } = cluster();
    const { ctl, add } = await startSet(endpoints, 'shop/', ({ key }) => Promise.reject(new Error(`${key} is down`)));
    await add(300);
    const named = async () => (await ctl('events')).output.match(/"k\d+"/g)?.length;
    await expect.poll(named, PATIENT).toBe(300);
    for (const endpoint of endpoints) {
      const client = await connect(endpoint, { logger: silentLogger });
      onTestFinished(() => client.close());
      const read = () => client.admin.rpc.read(DiagnosisDefinition, 'stuck', {}, { endpoint });
      await expect.poll(async () => (await read()).response.work[0]?.items.length, PATIENT).toBe(300);
    }
    expect(await named()).toBe(300);
    expect((await ctl('doctor')).output.match(/300 items of .*/)?.[0]).toMatch(/^.{100,400}; and 295 more$/);
  });
});
