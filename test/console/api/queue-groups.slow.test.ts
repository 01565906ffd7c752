/** The groups and the limit of a queue, in `quoratectl`, the console and the metrics. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { encodeConsumer, encodeJob } from '../../../common/recipes/queue.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { ANY_REVISION, hang, inBackground, startTimedMember, tablesOf } from '../timed-member.ts';

const value = z.string();
const name = 'shop/queue/hooks';
const revision = ANY_REVISION;
const odd = "-it's/50%\n\x1b[2Jé";
const stored = (id: string): Buffer => encodeJob({ id, failures: 0, losses: 0, payload: Buffer.from('""') });

/** Stages the blocked groups `odd` and `a`, a group in its backoff, a running group, and one that waits for the limit. */
async function stage() {
  const member = await startTimedMember();
  const queue = (await member.client('sender')).queue('hooks', { value });
  const started: string[] = [];
  const run = (job: { id: string; value: string }): Promise<never> => {
    started.push(job.id);
    return job.value === 'hang' ? hang() : Promise.reject(new Error(job.value));
  };
  const add = async (group: string, prefix: string, count: number, first: string): Promise<void> => {
    for (let index = 0; index < count; index += 1)
      await queue.add(index === 0 ? first : 'hang', { id: prefix + index, group });
    await member.clock.advance(100);
  };
  const options = { attempts: 2, backoff: 600_000, concurrency: 4, globalConcurrency: 1 };
  inBackground(queue.process(run, options));
  await add(odd, 'odd', 3, 'bounce');
  await add('a', 'a', 1, 'timeout');
  await member.clock.advance(1_200_000);
  await add('retrying', 'r', 2, 'busy');
  await add('running', 'run', 5, 'hang');
  await add('limited', 'l', 1, 'hang');
  return { ...member, queue, started };
}

describe.runIf(requirePeer('quorate'))('the groups of a queue', () => {
  it('are listed by depth, with the error of a blocking job and escaped names', { tags: 'expensive' }, async () => {
    const { ctl, json, screen, findings, metrics } = await stage();
    expect(await json('queues', 'show', name)).toMatchObject({
      globalConcurrency: 1,
      groups: {
        count: 5,
        blockedCount: 2,
        blocked: [
          { name: odd, waiting: 2, head: { id: 'odd0', reason: 'bounce', blocksGroup: true, payload: '"bounce"' } },
          { name: 'a', waiting: 0, head: { id: 'a0', reason: 'timeout' } },
        ],
        deepest: [
          { name: 'running', waiting: 4 },
          { name: 'retrying', waiting: 1, head: { id: 'r0', state: 'delayed', dueAt: expect.any(String) } },
        ],
      },
    });
    const texts = [
      ['queues', 'show', name],
      ['queues', 'dead', name],
      ['queues', 'find', name, 'odd1'],
    ];
    for (const args of [...texts, ['queues', 'group', '--', name, odd]])
      expect((await ctl(...args)).output).toContain("-it's/50%\\n\\x1b[2Jé");
    const [blocked, deepest] = tablesOf(await screen('queue', { name }));
    expect(JSON.stringify(blocked)).toMatch(/Blocked groups.*odd0.*bounce.*retry-dead-letter.*cancel-group.*"typed"/);
    expect(deepest).toMatchObject({ title: 'Deepest groups', rows: [{ id: 'running' }, { id: 'retrying' }] });
    expect((await findings()).find(({ code }) => code === 'groups-blocked')).toMatchObject({
      what: expect.stringContaining(`${JSON.stringify(odd)}: bounce; "a": timeout`),
      items: [{ name: odd, failures: 2 }, { name: 'a' }],
    });
    const text = await metrics();
    expect(text).toContain('quorate_work_stuck_items{problem="groups-blocked"} 2');
    expect(text).toContain('quorate_work_jobs{state="ready"} 8');
    expect(text).not.toContain('retrying');
  });

  it('explain why a job waits', { tags: 'expensive' }, async () => {
    const { ctl, json, screen } = await stage();
    for (const [id, group, state, reason] of [
      ['odd2', odd, 'waiting', 'its group is blocked by the dead letter "odd0"'],
      ['r1', 'retrying', 'waiting', 'behind a job of its group that waits for a retry'],
      ['run4', 'running', 'waiting', 'behind an earlier job of its group'],
      ['l0', 'limited', 'ready', 'the queue is at its limit (globalConcurrency 1)'],
    ] as const) {
      expect(await json('queues', 'find', name, id)).toMatchObject({ group, state, reason });
      expect(JSON.stringify(await screen('queue', { name, search: id, group }))).toContain(JSON.stringify(reason));
    }
    for (const [group, id] of Object.entries({ a: 'a0', retrying: 'r0', running: 'run0', limited: 'l0' }))
      expect(await json('queues', 'group', name, group)).toMatchObject({ head: { id } });
    expect(tablesOf(await screen('queue', { name, group: odd }))[0]?.rows).toHaveLength(3);
    const find = async (group: string) => (await ctl('queues', 'find', name, 'run4', '--group', group)).code;
    expect([await find('running'), await find('a'), await find('')]).toEqual([0, 3, 2]);
  });

  it('continue after the blocking job is retried or discarded, and can be emptied one by one', {
    tags: 'expensive',
  }, async () => {
    const { ctl, json, call, queue, started, clock, findings } = await stage();
    const before = await queue.stats();
    const cancel = async (group: string) => (await ctl('queues', 'cancel-group', name, group)).code;
    expect([await cancel(''), await cancel('x'.repeat(257)), await cancel('run')]).toEqual([2, 2, 3]);
    expect((await call('action/cancel-group', { name, group: '', revision })).status).toBe(400);
    expect(await queue.stats()).toEqual(before);
    await ctl('queues', 'retry', name, 'a0');
    await ctl('queues', 'discard', name, 'odd0');
    expect((await call('action/cancel-group', { name, group: 'limited', revision })).status).toBe(200);
    started.length = 0;
    expect(await json('queues', 'cancel-group', name, 'running')).toEqual({ group: 'running', canceled: 5 });
    const { activeJobs } = await json('queues', 'show', name);
    expect(activeJobs).toMatchObject([{ group: 'running', reason: 'canceled, but its function has not returned' }]);
    await clock.advance(31_000);
    expect(started).toEqual(['a0', 'odd1']);
    expect(await findings()).toEqual([]);
  });

  it.each([
    ['an old job with a generated ID', undefined, 1, false, 1],
    ['an old job with its own ID', 'own', 1, true, 1],
    ['a new job with a generated ID', undefined, 2, false, 0],
    ['a new job that reuses an ID', 'own', 2, false, 0],
    ['a job of unknown age', undefined, 1, true, 0],
  ])('are emptied as offered if the head has become %s', async (_, id, finished, isCompacted, deleted) => {
    const { client, clock, call, screen } = await startTimedMember();
    const app = await client('app');
    const queue = app.queue('hooks', { value });
    const named = { group: 'a', ...(id !== undefined && { id }) };
    await queue.add('', { group: 'a' });
    await queue.add('', named);
    const { actions } = JSON.parse(JSON.stringify(await screen('queue', { name, group: 'a' })));
    let left = finished;
    inBackground(queue.process(() => (left -= 1) < 0 && hang()));
    await clock.advance(1_000);
    await queue.add('', finished === 2 ? named : { group: 'a' });
    await clock.advance(1_000);
    if (isCompacted) await app.kv.compact((await app.kv.put('other', '')).revision);
    const { text } = await call('action/cancel-group', actions[0].args);
    expect(text).toContain(`Deleted ${deleted} job`);
  });

  it('can be emptied only with write permission', { tags: 'expensive' }, async () => {
    const member = await stage();
    await member.enableAuth({ reader: ['read', 'shop/'], writer: ['readwrite', 'shop/'] });
    for (const [user, status] of Object.entries({ reader: 403, writer: 200 })) {
      const { call, screen } = await member.toolsOf(user);
      expect(JSON.stringify(await screen('queue', { name })).includes('cancel-group')).toBe(user === 'writer');
      expect((await call('action/cancel-group', { name, group: odd, revision })).status).toBe(status);
    }
  });

  it('without a consumer are a finding, and a backlog is a hint', async () => {
    const { client, clock, json, findings, screen } = await startTimedMember();
    const app = await client('app');
    const queue = app.queue('hooks', { value });
    await Promise.all(Array.from({ length: 1_001 }, (_, index) => queue.add('', { id: `j${index}`, group: "it's" })));
    await clock.advance(90_000);
    expect(await findings()).toMatchObject([
      { code: 'no-consumer', what: expect.stringMatching(/1001 jobs/) },
      { code: 'group-backlog', level: 'hint', advice: expect.stringContaining(`queues group ${name} 'it'\\''s'`) },
    ]);
    expect((await json('queues', 'find', name, 'j0')).reason).toBe('the queue has no consumer');
    expect(JSON.stringify(await screen('queue', { name }))).toContain('["Consumers",{"text":"none"');
  });
});

describe.runIf(requirePeer('quorate'))('a group whose head keeps failing', () => {
  /** Stages the groups `a`, `b` and `c` after four errors each. The fifth occurs after 15 s, and the sixth after 31 s. */
  async function stageOutage() {
    const member = await startTimedMember();
    const queue = (await member.client('sender')).queue('hooks', { value });
    for (const id of ['a0', 'a1', 'b0', 'c0']) await queue.add(id, { id, group: id.charAt(0) });
    const dependency = { call: (id: string): unknown => Promise.reject(new Error(`${id} was refused`)) };
    inBackground(queue.process(({ id }) => dependency.call(id)));
    await member.clock.advance(10_000);
    return { ...member, queue, dependency };
  }

  it('is reported with its error from the fifth error, whether its job is delayed, ready or active', async () => {
    const { clock, dependency, ctl, json, screen, findings, metrics } = await stageOutage();
    expect([await findings(), (await json('queues', 'show', name)).groups.blockedCount]).toEqual([[], 0]);
    for (const states of [
      ['delayed', 'delayed', 'delayed'],
      ['active', 'ready', 'ready'],
    ]) {
      await clock.advance(15_000);
      dependency.call = hang;
      expect(await findings()).toMatchObject([
        { code: 'groups-blocked', what: expect.stringContaining('"a": a0 was refused; "b": b0 was refused') },
      ]);
      expect(await metrics()).toContain('quorate_work_stuck_items{problem="groups-blocked"} 3');
      const blocked = states.map((state) => ({ head: { state, blocksGroup: true } }));
      expect((await json('queues', 'show', name)).groups).toMatchObject({ blockedCount: 3, blocked, deepest: [] });
      expect((await ctl('queues', 'show', name)).output).toMatch(/NEXT ATTEMPT +ERROR\na +1 +a0 .* a0 was refused/);
      const table = JSON.stringify(tablesOf(await screen('queue', { name }))[0]);
      expect(table).toMatch(/Blocked groups.*a0 was refused.*discard-dead-letter/);
      expect(table.includes('retry-dead-letter')).toBe(states[0] === 'delayed');
    }
  });

  it('is reported with the time since its fifth error', async () => {
    const { clock, findings } = await stageOutage();
    await clock.advance(600_000);
    expect(await findings()).toMatchObject([{ what: expect.stringMatching(/for up to 9m/) }]);
  });

  it('continues after its job is retried or discarded, but survives discard --all', async () => {
    const { clock, queue, dependency, json, call, screen, findings } = await stageOutage();
    await clock.advance(10_000);
    const done: string[] = [];
    dependency.call = (id) => done.push(id);
    expect(await json('queues', 'discard', name, '--all')).toEqual({ discarded: 0, skipped: 0 });
    expect(await screen('queue', { name })).toMatchObject({ actions: [{ name: 'retry-dead-letters' }] });
    expect(await json('queues', 'discard', name, 'a0')).toEqual({ discarded: 1, skipped: 0 });
    expect((await call('action/retry-dead-letter', { name, job: 'b0' })).status).toBe(200);
    expect(await json('queues', 'retry', name, '--all', '--error', 'other')).toEqual({ retried: 0, skipped: 0 });
    expect(await json('queues', 'retry', name, '--all')).toEqual({ retried: 1, skipped: 0 });
    await clock.advance(100);
    expect([done, await findings(), (await queue.stats()).delayed]).toEqual([['a1', 'b0', 'c0'], [], 0]);
  });
});

it.runIf(requirePeer('quorate'))(
  'a job that is claimed ahead is marked, and adds nothing to the concurrency',
  async () => {
    const { client, json, screen } = await startTimedMember();
    const { kv, lease: leases } = await client('app');
    const lease = await leases.grant({ ttl: 900_000 });
    const consumer = encodeConsumer({ name: 'app', concurrency: 1, stopping: false });
    await kv.put(`queue/hooks/consumers/${lease.id}`, consumer, { lease });
    await kv.put(`queue/hooks/active/${lease.id}/0000`, stored('running'));
    await kv.put(`queue/hooks/active/${lease.id}/1000`, stored('ahead'));
    await kv.put('queue/hooks/ready/1', stored('next'));
    const { activeJobs, waitingJobs } = await json('queues', 'show', name);
    expect(activeJobs.map((job: { isClaimedAhead?: true }) => job.isClaimedAhead)).toEqual([undefined, true]);
    expect(waitingJobs).toMatchObject([{ reason: 'all consumers are busy (concurrency 1)' }]);
    expect(JSON.stringify(await screen('queue', { name }))).toContain('may not have started');
  },
);
