/** The jobs of a queue, in the console and in `quoratectl queues`. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { requirePeer } from '../../harness/etcd.ts';
import { ANY_REVISION, hang, inBackground, startTimedMember, tablesOf } from '../timed-member.ts';

const value = z.string();
const name = 'shop/queue/mail';
const ACTIONS = [
  'retry-dead-letter',
  'discard-dead-letter',
  'retry-dead-letters',
  'discard-dead-letters',
  'release-job',
];

/** Stages four dead letters, a hung job with a rerun, a ready job and a delayed one. */
async function stage() {
  const member = await startTimedMember();
  const queue = (await member.client('mailer')).queue('mail', { value });
  const started: string[] = [];
  const run = (job: { id: string; value: string }): Promise<never> => {
    started.push(job.id);
    return job.id === 'hung' ? hang() : Promise.reject(new Error(job.value));
  };
  inBackground(queue.process(run, { attempts: 1 }));
  for (const [id, error] of Object.entries({ a: 'bounce', b: 'timeout', c: 'timeout', d: 'timeout' }))
    await queue.add(error, { id });
  for (const text of ['é'.repeat(2_000), 'again']) await queue.add(text, { id: 'hung', rerun: true });
  await queue.add('next', { id: 'next' });
  await queue.add('later', { id: 'later', delay: 3_600_000 });
  await member.clock.advance(30_000);
  return { ...member, queue, started };
}

describe.runIf(requirePeer('quorate'))('the view of a queue', () => {
  it('shows active jobs first, why jobs wait, reruns and dead letters by error', async () => {
    const { json, screen } = await stage();
    const details = await json('queues', 'show', name);
    expect(details).toMatchObject({
      activeJobs: [
        { id: 'hung', consumer: 'mailer', hasRerun: true, payload: `"${'é'.repeat(511)}`, payloadBytes: 4_002 },
      ],
      waitingJobs: [
        { id: 'next', reason: 'all consumers are busy (concurrency 1)', hasRerun: false },
        { id: 'later', reason: 'added with a delay', dueAt: expect.any(String) },
      ],
      errors: [
        { error: 'timeout', count: 3 },
        { error: 'bounce', count: 1 },
      ],
      reruns: ['hung'],
    });
    expect(details.activeJobs[0].ageMs).toBeGreaterThanOrEqual(29_000);
    const tables = tablesOf(await screen('queue', { name }));
    expect(tables.map(({ title, rows }) => `${title} ${rows?.length}`)).toEqual([
      ...[
        'Active jobs 1',
        'Dead letters by error 2',
        'Waiting jobs 2',
        'Pending reruns 1',
        'Consumers 1',
        'Dead letters 4',
      ],
    ]);
    expect(JSON.stringify(tables[0])).toMatch(/"hung".*"\d+s".*"mailer".*ééé.*release-job/);
  });

  it('finds a job in each state by its ID', async () => {
    const { ctl, json, call, screen, queue } = await stage();
    for (let index = 0; index < 120; index += 1) await queue.add('filler', { id: `job${index}` });
    for (const [id, state] of Object.entries({ hung: 'active', job119: 'ready', later: 'delayed', b: 'dead' })) {
      expect(await json('queues', 'find', name, id)).toMatchObject({ id, state });
      expect(JSON.stringify(await screen('queue', { name, search: id }))).toContain(`["State","${state}"]`);
    }
    expect([(await ctl('queues', 'find', name, 'none')).code, (await ctl('queues', 'find', name, 'a/b')).code]).toEqual(
      [3, 2],
    );
    expect((await call('view/queue', { name, search: 'none' })).text).toContain('was found');
  });

  it.each([
    ['finds a job behind 12 MB of others', 'shop/', { code: 0 }],
    // The member indexes no queue with such a long prefix.
    [
      'says so if a search without an index has ended at its limit',
      `${'n'.repeat(512)}/`,
      { code: 1, errors: expect.stringContaining('8 MiB') },
    ],
  ])('%s', { tags: 'expensive' }, async (_, namespace, result) => {
    const { client, ctl } = await startTimedMember();
    const queue = (await client('app', namespace)).queue('mail', { value });
    for (let index = 0; index < 50; index += 1) await queue.add('x'.repeat(250_000), { id: `job${index}` });
    expect(await ctl('queues', 'find', `${namespace}queue/mail`, 'job49')).toMatchObject(result);
  });

  it('retries, discards and releases jobs', async () => {
    const { call, json, queue, started, clock } = await stage();
    const act = async (action: string, args = {}) =>
      (await call(`action/${action}`, { name, revision: ANY_REVISION, ...args })).status;
    expect([await act('discard-dead-letter', { job: 'b' }), await act('discard-dead-letter', { job: 'b' })]).toEqual([
      200, 404,
    ]);
    expect(await json('queues', 'retry', name, '--all', '--error', 'other')).toEqual({ retried: 0, skipped: 0 });
    await act('discard-dead-letters', { error: 'bounce' });
    expect(await queue.stats()).toMatchObject({ dead: 2, ready: 1 });
    await act('retry-dead-letters');
    expect(await queue.stats()).toMatchObject({ dead: 0, ready: 3 });
    expect([await act('release-job', { job: 'next' }), await act('release-job', { job: 'hung' })]).toEqual([404, 200]);
    await clock.advance(1_000);
    expect(started.filter((id) => id === 'hung')).toHaveLength(2);
  });

  it('needs read permission, and its actions need write permission', async () => {
    const member = await stage();
    await member.enableAuth({
      reader: ['read', 'shop/'],
      writer: ['readwrite', 'shop/'],
      outsider: ['readwrite', 'own/'],
    });
    const statuses = async (user: string): Promise<readonly number[]> => {
      const { call } = await member.toolsOf(user);
      const found = [await call('view/queue', { name }), await call('view/queue', { name, search: 'hung' })];
      for (const [index, action] of ACTIONS.entries()) {
        const args = [{ job: 'b' }, { job: 'c' }, { error: 'bounce' }, {}, { job: 'hung' }][index];
        found.push(await call(`action/${action}`, { name, revision: ANY_REVISION, ...args }));
      }
      return found.map(({ status }) => status);
    };
    expect(await statuses('outsider')).toEqual([403, 403, ...ACTIONS.map(() => 403)]);
    expect(await statuses('reader')).toEqual([200, 200, ...ACTIONS.map(() => 403)]);
    expect(await statuses('writer')).toEqual([200, 200, ...ACTIONS.map(() => 200)]);
  });
});
