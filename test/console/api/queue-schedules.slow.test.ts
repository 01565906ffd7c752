/** The schedules of a queue and long lists of cron schedules, in `quoratectl`, the console and the metrics. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { put, QuorateError } from '../../../client/index.ts';
import { DELAY_TEXTS } from '../../../common/recipes/schedule-delays.ts';
import { lastText } from '../../../common/recipes/schedule-records.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { hang, inBackground, startTimedMember, tablesOf } from '../timed-member.ts';

const name = 'shop/queue/reports';
const odd = 'é:50% a';
const every = { every: 10_000 };

async function start() {
  const member = await startTimedMember();
  // The tools compare due times with the wall clock.
  const now = vi.spyOn(Date, 'now').mockImplementation(() => member.clock.wallTime());
  onTestFinished(() => now.mockRestore());
  const app = await member.client('app');
  const overdue = async () => (await member.findings()).find(({ code }) => code === 'queue-schedules-overdue');
  return { ...member, app, queue: app.queue('reports'), overdue };
}

describe.runIf(requirePeer('quorate'))('the schedules of a queue', () => {
  it('are reported with the reason for their delay, unless they only wait for their own job', {
    tags: 'expensive',
  }, async () => {
    const { app, queue, clock, json, screen, overdue, metrics } = await start();
    await queue.add('fail', { group: 'blocked' });
    await queue.add('hang', { group: 'full' });
    await queue.schedule('failing', every, 'fail');
    await queue.schedule('blocked', { every: 20_000 }, 'done', { group: 'blocked' });
    await queue.schedule('busy', every, 'hang');
    await queue.schedule('fine', every, 'done');
    await app.queue('reports', { maxGroupDepth: 1 }).schedule('group', every, 'done', { group: 'full' });
    await app.queue('reports', { maxDepth: 1 }).schedule(odd, every, 'done');
    const run = ({ value }: { value: unknown }): unknown =>
      value === 'fail' ? Promise.reject(new Error('bounce')) : value === 'hang' && hang();
    inBackground(queue.process(run, { attempts: 1, concurrency: 4 }));
    await clock.advance(185_000);
    const delays = {
      blocked: 'group-blocked',
      group: 'group-full',
      [odd]: 'queue-full',
    } as const;
    const { items = [] } = (await overdue()) ?? {};
    expect(Object.fromEntries(items.map((item) => [item.name, item.error]))).toEqual(
      Object.fromEntries(Object.entries(delays).map(([id, delay]) => [id, DELAY_TEXTS[delay]])),
    );
    const listed: { id: string; delay?: string }[] = await json('queues', 'schedules', name);
    expect(Object.fromEntries(listed.map(({ id, delay }) => [id, delay]))).toEqual({ ...delays, busy: 'earlier-job' });
    expect(JSON.stringify(await screen('queue', { name, view: 'schedules' }))).toMatch(
      /every 20s.*a dead letter blocks its group/,
    );
    expect(await metrics()).toContain('quorate_work_stuck_items{problem="queue-schedules-overdue"} 3');
  });

  it('are reported without a consumer, but not during a deploy', async () => {
    const { queue, clock, overdue } = await start();
    await queue.schedule('slow', every, 'job');
    const stop = new AbortController();
    inBackground(queue.process(hang, { signal: stop.signal, stopTimeout: 1 }));
    await clock.advance(120_000);
    stop.abort();
    await clock.advance(45_000);
    expect((await queue.stats()).consumers).toBe(0);
    expect(await overdue()).toBeUndefined();
    await clock.advance(30_000);
    expect((await overdue())?.what).toContain('"slow": the queue has no consumer');
  });

  it('are listed page by page, and can be triggered and removed by a user who may write', {
    tags: 'expensive',
  }, async () => {
    const { queue, json, screen, toolsOf, enableAuth } = await start();
    for (let index = 10; index < 62; index += 1) await queue.schedule(`s${index}`, every, 'job');
    expect(await json('queues', 'list')).toMatchObject([{ name, schedules: 52 }]);
    expect(await json('queues', 'schedules', name, '--from', 's60')).toMatchObject([{ id: 's60' }, { id: 's61' }]);
    const [first] = tablesOf(await screen('queue', { name, view: 'schedules' }));
    expect(first).toMatchObject({ rows: { length: 50 }, pages: [{ to: { from: 's60' } }] });
    await enableAuth({ reader: ['read', 'shop/'], writer: ['readwrite', 'shop/'] });
    const [reader, writer] = [await toolsOf('reader'), await toolsOf('writer')];
    expect(JSON.stringify(await reader.screen('queue', { name, view: 'schedules' }))).not.toContain('Run now');
    const act = async (action: string, { call } = writer) =>
      (await call(`action/${action}-queue-schedule`, { name, schedule: 's10' })).status;
    const statuses = [await act('remove', reader)];
    for (const action of ['trigger', 'trigger', 'remove', 'remove', 'trigger']) statuses.push(await act(action));
    expect(statuses).toEqual([403, 200, 409, 200, 404, 404]);
    expect(await writer.json('queues', 'list')).toMatchObject([{ schedules: 51, stats: { ready: 1 } }]);
  });
});

it.runIf(requirePeer('quorate'))('a long list of cron schedules is read in pages that split no schedule', async () => {
  const { app, screen, json } = await start();
  const names = Array.from({ length: 400 }, (_, index) => `a/${1_000 + index}`);
  const spec = JSON.stringify({ every: 5_400_000, since: new Date(0).toISOString() });
  const last = lastText({ slot: 0, claim: 'a', next: 5_400_000 });
  const ops = names.flatMap((one) =>
    Object.entries({ spec, last, own: '' }).map(([key, value]) => put(`cron/${encodeURIComponent(one)}/${key}`, value)),
  );
  while (ops.length > 0)
    await app
      .txn()
      .then(...ops.splice(0, 100))
      .commit();
  expect(await app.schedules.list()).toMatchObject(
    names.map((one) => ({ name: one, every: 5_400_000, next: new Date(5_400_000) })),
  );
  expect(await app.schedules.list({ names: ['none', 'a/1399'] })).toMatchObject([{ name: 'a/1399' }]);
  await expect(app.schedules.list({ names: [''] })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect(await json('cron', 'ls')).toHaveLength(400);
  const [page] = tablesOf(await screen('schedules', { search: 'a/13', from: '50' }));
  expect(page).toMatchObject({
    rows: names.slice(350).map((one) => ({ id: `shop/cron/${one}` })),
    pages: [{ text: 'First page' }],
  });
  expect(JSON.stringify(await screen('schedule', { name: 'shop/cron/a/1399' }))).toMatch(/Run now.*every 90m/);
});

it.runIf(requirePeer('quorate'))(
  'cron schedules are listed one by one if a page exceeds the response limit',
  async () => {
    const { app } = await start();
    for (const one of ['a', 'b']) await app.cron(one, { every: 3_600_000 }, () => undefined);
    await expect.poll(() => app.schedules.list()).toHaveLength(2);
    const list = app.kv.list.bind(app.kv);
    const spy = vi.spyOn(app.kv, 'list').mockImplementationOnce(list);
    spy.mockRejectedValueOnce(new QuorateError('RESPONSE_TOO_LARGE', { detail: 'too large' }));
    expect(await app.schedules.list()).toMatchObject([{ name: 'a' }, { name: 'b' }]);
    expect(spy).toHaveBeenCalledWith({ prefix: 'cron/b/' }, expect.anything());
  },
);
