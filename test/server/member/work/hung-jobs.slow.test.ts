/** A consumer warns of a job that hangs while others wait, and `doctor` names the job. */
import { describe, expect, it } from 'vitest';
import {
  type Client,
  connect,
  type Job,
  type ProcessOptions,
  type Queue,
  reportProgress,
} from '../../../../client/index.ts';
import type { Clock } from '../../../../client/lib/clock.ts';
import { hang, inBackground, startTimedMember } from '../../../console/timed-member.ts';
import { requirePeer } from '../../../harness/etcd.ts';

const MINUTE = 60_000;
const EACH_MINUTE = { every: MINUTE };
const IN_HALF_A_YEAR = { rule: `0 0 1 ${((new Date().getMonth() + 6) % 12) + 1} *`, timezone: 'UTC' };

/** Each case fills a queue of its name. A job with the value `hangs` never ends, and any other ends at once. */
type Case = readonly [add: (queue: Queue<string>, app: Client) => Promise<unknown>, options?: ProcessOptions];

const twoJobs: Case[0] = (queue) => Promise.all([queue.add('hangs', { id: 'ü 100%' }), queue.add('waits')]);
const inGroups = (second: string) => (queue: Queue<string>) =>
  Promise.all([queue.add('hangs', { group: 'a/b' }), queue.add('waits', { group: second })]);
const triggered = (id: string, timing: Parameters<Queue<string>['schedule']>[1]) => (queue: Queue<string>) =>
  queue.schedule(id, timing, 'hangs').then(() => queue.trigger(id));
/** A consumer never runs two such jobs together. */
async function putPrimeSuspects({ kv }: Client): Promise<void> {
  for (const [place, id] of Object.entries({ 'ready/0': 'hangs', 'ready/1': 'waits' }))
    await kv.put(`queue/prime-suspect/${place}`, `${JSON.stringify({ id, failures: 0, losses: 5 })}\n"${id}"`);
}

const REPORTED: Readonly<Record<string, Case>> = {
  'full-consumer': [twoJobs],
  'full-queue': [twoJobs, { concurrency: 2, globalConcurrency: 1 }],
  group: [inGroups('a/b'), { concurrency: 2 }],
  rerun: [(queue) => queue.add('hangs', { id: 'a' }).then(() => queue.add('waits', { id: 'a', rerun: true }))],
  schedule: [triggered('report', EACH_MINUTE)],
  'schedule-with-digest': [triggered('tenant-1:report', EACH_MINUTE)],
  'late-progress': [twoJobs],
  acknowledged: [twoJobs],
  'prime-suspect': [(_, app) => putPrimeSuspects(app), { concurrency: 2 }],
};
const UNREPORTED: Readonly<Record<string, Case>> = {
  alone: [(queue) => queue.add('hangs')],
  'free-slot': [twoJobs, { concurrency: 2 }],
  'other-group': [inGroups('a'), { concurrency: 2 }],
  'schedule-not-due': [triggered('report', IN_HALF_A_YEAR)],
  progress: [twoJobs],
  'job-timeout': [twoJobs, { jobTimeout: 300 * MINUTE }],
  'progress-timeout': [twoJobs, { progressTimeout: 300 * MINUTE }],
};

describe.runIf(requirePeer('quorate'))('a hung job', () => {
  it('is reported after an hour without progress, if other jobs wait behind it and the consumer has no limit', {
    tags: 'expensive',
  }, async () => {
    const { server, clock, findings } = await startTimedMember();
    const warnings: string[] = [];
    const warn = (text: string): unknown => text.startsWith('the consumer') && warnings.push(text);
    const logger = { debug() {}, info() {}, warn, error() {} };
    // The client skips most of the hour, because an hour of a member's timers takes seconds.
    let skippedMs = 0;
    const skipping: Clock = {
      now: () => clock.now() + skippedMs,
      wallTime: () => clock.wallTime() + skippedMs,
      defer: (callback) => clock.defer(callback),
      setTimer: (callback, ms) => clock.setTimer(callback, ms),
    };
    const app = await connect(server, { name: 'app', clock: skipping, logger });
    await using _ = { [Symbol.asyncDispose]: () => app.close({ timeout: 0 }) };
    const hung = new Map<string, Job<string>>();
    for (const [name, [add, options]] of Object.entries({ ...REPORTED, ...UNREPORTED })) {
      const queue = app.queue<string>(name);
      await add(queue, app);
      const run = async (job: Job<string>): Promise<void> => {
        if (job.value !== 'hangs') return;
        hung.set(name, job);
        if (name === 'acknowledged') await app.txn().then(job.ackOp()).commit();
        await hang();
      };
      inBackground(queue.process(run, { ttl: 600 * MINUTE, ...options }));
    }
    const reported = async () => (await findings()).filter(({ code }) => code === 'job-hung');
    const reportedQueues = async () => (await reported()).map(({ subjects }) => subjects?.[0]?.name ?? '').sort();

    await clock.advance(1.5 * MINUTE);
    skippedMs = 58 * MINUTE;
    await clock.advance(MINUTE);
    expect([await reported(), warnings]).toEqual([[], []]);
    reportProgress(hung.get('progress') as Job<string>);
    await clock.advance(MINUTE);
    const names = Object.keys(REPORTED).sort();
    expect(await reportedQueues()).toEqual(names);
    expect(warnings.map((text) => /queue "(.*?)"/.exec(text)?.[1] ?? '').sort()).toEqual(names);
    expect(warnings[0]).toContain('job "ü 100%" has neither ended nor reported progress for 60 minutes');
    expect((await reported()).find(({ subjects }) => subjects?.[0]?.name === 'full-consumer')).toMatchObject({
      level: 'hint',
      what: expect.stringMatching(/^the job "ü 100%" of the queue full-consumer has neither .* for 1h.* on app$/),
    });
    expect([...hung].filter(([, job]) => job.signal.aborted)).toEqual([]);

    reportProgress(hung.get('late-progress') as Job<string>);
    await app.queue('full-consumer').cancel('ü 100%');
    await clock.advance(2 * MINUTE);
    expect(await reportedQueues()).toEqual(names.filter((name) => !['late-progress', 'full-consumer'].includes(name)));
    expect(warnings).toHaveLength(names.length);
  });
});
