import { describe, expect, it } from 'vitest';
import { itemId } from '../../../../common/platform/item-id.ts';
import { OUTCOMES_MAX } from '../../../../common/work-outcomes.ts';
import { WorkOutcome } from '../../../../proto/gen/quorate/v1/report.ts';
import { FailingWork, ITEMS_MAX } from '../../../../server/member/work/failing-work.ts';
import { RECORDS_MAX } from '../../../../server/member/work/named-records.ts';
import type { ReportedOutcome } from '../../../../server/member/work/outcome.ts';
import { FORWARDED_MAX, ReportedWork } from '../../../../server/member/work/reported-work.ts';
import { outcomesFromRequest, outcomeToWire } from '../../../../server/rpc/admin/work-outcomes.ts';
import { MEMBER } from '../../../../server/state/model/caller.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { TestClock } from '../../../../server/testing/test-clock.ts';

const TERM: ReportedOutcome = {
  kind: 'term-failed',
  name: 'election/e',
  partition: 0,
  token: 1,
  count: 0,
  durationMs: 0,
  error: 'full',
  client: 'a',
};
const RUN = { kind: 'partition-failed', name: 'partitions/p', count: 3 } as const;

function startMember() {
  const clock = new TestClock();
  const members = [1n, 2n].map((id) => ({ id, name: `m${id}`, peerUrls: [], clientUrls: [] }));
  const forwarded: ReportedOutcome[] = [];
  const machine = StateMachine.create({ members });
  const state = () => ({ machine, ageOf: () => 0, itemId, heldMs: () => 0 });
  const failing = new FailingWork(state);
  const work = new ReportedWork({
    node: { id: 1n, machine },
    clock,
    state,
    failing,
    expiries: { check: () => undefined },
    blockedLocks: { timedOutLocally: () => undefined },
    onStall: () => undefined,
    send: async (_, outcomes) => {
      forwarded.push(...outcomes);
      throw new Error('the peer has not responded');
    },
  });
  work.start();
  const report = (...outcomes: readonly Partial<ReportedOutcome>[]): void =>
    work.fromClient(
      outcomes.map((one) => ({ ...TERM, ...one })),
      MEMBER,
    );
  return { clock, work, failing, report, forwarded };
}

describe('ReportedWork', () => {
  it('ignores an item whose name is not that of a work set', () => {
    const { work, report } = startMember();
    const failed = { kind: 'item-stalled', item: 'acme' } as const;
    report({ ...failed, name: 'shop/mine/hub' }, { ...failed, name: 'shop/work-sets/hub' });
    expect(work.problems()).toMatchObject([{ code: 'work-stalled', prefix: 'shop/work-sets/hub/' }]);
  });

  it('counts each failed term once, in any order, and names the newest', () => {
    const { work, report } = startMember();
    report({ token: 9, client: 'b' }, { token: 5 }, { token: 5 });
    expect(work.problems()).toEqual([]);
    report({ token: 7 });
    expect(work.problems()).toMatchObject([{ code: 'election-failing', count: 3, client: 'b' }]);
  });

  it('ends a series of failures at a term that returned, or that lasted for ten minutes', () => {
    const { work, report } = startMember();
    report({ token: 1 }, { token: 3 }, { token: 4 }, { kind: 'term-returned', token: 2 }, { token: 1 });
    expect(work.problems()).toEqual([]);
    report({ token: 5, durationMs: 600_000 }, { token: 6 });
    expect(work.problems()).toEqual([]);
    report({ token: 7 });
    expect(work.problems()).toMatchObject([{ count: 3 }]);
  });

  it('sums the failures of successive owners of a partition, and names the failing partitions', () => {
    const { work, report } = startMember();
    report({ ...RUN, token: 1, count: 2 }, { ...RUN, token: 1, count: 2, partition: 1 });
    report({ ...RUN, token: 2, count: 1, partition: 1 });
    expect(work.problems()).toMatchObject([
      { code: 'partitions-failing', name: 'p', count: 1, items: [{ item: '1', failures: 3, error: 'full' }] },
    ]);
  });

  it('keeps failing work for a day without a run, and other failures for ten minutes', async () => {
    const { clock, work, failing, report } = startMember();
    const reportedAt = clock.now();
    report(RUN, { token: 1 }, { token: 2 });
    await clock.advance(601_000);
    report({ token: 3 });
    failing.observe(reportedAt + 24 * 3_600_000 - 1);
    expect(work.problems()).toMatchObject([{ code: 'partitions-failing' }]);
    failing.observe(reportedAt + 24 * 3_600_000);
    expect(work.problems()).toEqual([]);
  });

  it('keeps a limited number of partitions, and still records another set', () => {
    const { work, report } = startMember();
    for (const name of ['a', 'b', 'c', 'd'])
      for (let partition = 0; partition <= ITEMS_MAX.perSet; partition += 1)
        report({ ...RUN, name: `partitions/${name}`, partition });
    expect(work.problems().map(({ count }) => count)).toEqual([2_000, 2_000, 2_000, 1]);
  });

  it('reports stalls until ten minutes after the last one', async () => {
    const { clock, work, report } = startMember();
    for (let stalls = 0; stalls < 3; stalls += 1) {
      report({ kind: 'lock-stalled', name: 'mutex/m' });
      await clock.advance(599_000);
    }
    expect(work.problems()).toMatchObject([{ code: 'work-stalled', count: 3, ageMs: 3 * 599_000 }]);
  });

  it('keeps and forwards a rare name among many similar ones, within its limits', async () => {
    const { clock, work, report, forwarded } = startMember();
    report({ kind: 'lock-stalled', name: 'mutex/rare' });
    for (let index = 0; index < 3 * RECORDS_MAX; index += 1) report({ kind: 'lock-stalled', name: `mutex/o-${index}` });
    await clock.advance(1_000);
    expect(work.problems().length).toBeLessThanOrEqual(RECORDS_MAX);
    expect(forwarded.length).toBeLessThanOrEqual(FORWARDED_MAX);
    for (const kept of [work.problems(), forwarded]) expect(kept.map(({ name }) => name)).toContain('mutex/rare');
  });

  it('forwards all failures and recoveries beside the returned terms of many healthy elections', async () => {
    const { clock, report, forwarded } = startMember();
    report({ name: 'election/tenant-0' }, { kind: 'term-returned', name: 'election/tenant-0', token: 2 });
    for (let partition = 0; partition < OUTCOMES_MAX; partition += 1) report({ ...RUN, partition });
    for (let index = 1; index <= 3 * FORWARDED_MAX; index += 1)
      report({ kind: 'term-returned', name: `election/tenant-${index}` });
    await clock.advance(1_000);
    expect(forwarded.filter(({ kind }) => kind === RUN.kind)).toHaveLength(OUTCOMES_MAX);
    expect(forwarded.filter(({ name }) => name === 'election/tenant-0')).toHaveLength(2);
    expect(forwarded).toHaveLength(FORWARDED_MAX);
  });

  it('does not forward the outcomes of a peer, and forgets a stall after ten minutes', async () => {
    const { clock, work, forwarded } = startMember();
    work.fromPeer([{ ...TERM, kind: 'job-stalled', name: 'shop/queue/mail' }]);
    await clock.advance(599_000);
    expect(work.problems()).toMatchObject([
      { code: 'work-stalled', subject: 'queue', namespace: 'shop/', name: 'mail' },
    ]);
    await clock.advance(1_000);
    expect([work.problems(), forwarded]).toEqual([[], []]);
  });

  it('ignores a name that does not fit the kind', () => {
    const { work, report } = startMember();
    report({ kind: 'job-stalled', name: 'shop/other/mail' }, { ...RUN, name: 'p' });
    expect(work.problems()).toEqual([]);
  });
});

describe('the request of Diagnosis.Report', () => {
  const outcome = WorkOutcome.create({ kind: 'term-failed', name: Buffer.from('e'), error: 'x'.repeat(9_000) });

  it('is rejected beyond its limits', () => {
    const outcomes = Array.from({ length: OUTCOMES_MAX + 1 }, () => outcome);
    expect(() => outcomesFromRequest({ outcomes })).toThrow('257 outcomes, at most 256');
    const long = { ...outcome, name: Buffer.alloc(1_025) };
    expect(() => outcomesFromRequest({ outcomes: [long] })).toThrow('a name of 1025 bytes, from 1 to 1024');
    for (const item of ['', 'ü'.repeat(65)]) {
      const outcomes = [{ ...outcome, kind: 'item-failed', item }];
      expect(() => outcomesFromRequest({ outcomes })).toThrow(`an item of ${2 * item.length} bytes, from 1 to 128`);
    }
  });

  it('keeps its item when it is forwarded', () => {
    const received = outcomesFromRequest({ outcomes: [{ ...outcome, kind: 'item-failed', item: 'büro' }] });
    expect(received.map(outcomeToWire)).toMatchObject([{ item: 'büro' }]);
  });

  it('loses long texts and unknown kinds', () => {
    const outcomes = [outcome, { ...outcome, kind: 'later' }];
    expect(outcomesFromRequest({ outcomes })).toMatchObject([{ error: 'x'.repeat(200) }]);
  });
});
