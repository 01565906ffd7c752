import { expect, it } from 'vitest';
import { put } from '../../../../client/index.ts';
import { SCHEDULES_MAX } from '../../../../common/recipes/queue-schedules.ts';
import { queueKeys } from '../../../../common/recipes/queue.ts';
import { startWithClients } from '../../fixture.ts';
import { beforeNextWrite } from './before-next-write.ts';

const EACH_MINUTE = { every: 60_000 };

it('counts all new schedules of a transaction against the limit, also after the read', async () => {
  const { client, other } = await startWithClients();
  const queue = client.queue('reports');
  const { schedules } = queueKeys('reports');
  const fillers = Array.from({ length: SCHEDULES_MAX - 3 }, (_, at) => put(schedules + at, ''));
  while (fillers.length > 0)
    await client
      .txn()
      .then(...fillers.splice(-128))
      .commit();
  const commit = async (...ids: string[]) => {
    const ops = await Promise.all(ids.map((id) => queue.scheduleOp(id, EACH_MINUTE, '')));
    return client
      .txn()
      .then(put('saved', ids.join('')), ...ops)
      .commit();
  };
  const full = { code: 'QUEUE_FULL', message: expect.stringContaining(`the limit is ${SCHEDULES_MAX}`) };
  await expect(commit('a', 'b', 'c', 'd')).rejects.toMatchObject(full);
  beforeNextWrite(() => other.queue('reports').schedule('z', EACH_MINUTE, ''));
  await expect(commit('a', 'b', 'c')).rejects.toMatchObject(full);
  expect(await client.kv.get('saved')).toBeNull();
  await commit('a', 'b', 'z');
  expect(await client.kv.count({ prefix: schedules })).toBe(SCHEDULES_MAX);
});
