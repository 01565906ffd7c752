/** `doctor` names an outbox whose relay reports held rows. */
import { describe, expect, it } from 'vitest';
import type { Client } from '../../../../client/index.ts';
import { HeldRowsReport } from '../../../../client/recipes/reports/held-rows.ts';
import { WorkReports } from '../../../../client/recipes/reports/work-reports.ts';
import { startTimedMember } from '../../../console/timed-member.ts';
import { requirePeer } from '../../../harness/etcd.ts';

const FULL = 'the group "acme" is full';
const TERM = { id: 'a1', label: 'orders.public', token: 5 };

/** Returns the reports of a process in the namespace `shop/`, which dies when `closed` aborts. */
function reportsOf({ admin: { rpc }, clock }: Client, instance: string, closed = new AbortController().signal) {
  const namespace = Buffer.from('shop/');
  return new WorkReports({ rpc, clock, closed, instance, namespace, state: () => 'connected', isEnabled: () => true });
}

describe.runIf(requirePeer('quorate'))('the held rows of an outbox', () => {
  it('are reported with the namespace and the error, until they are gone', async () => {
    const { client, clock, findings, metrics, screen } = await startTimedMember();
    const reports = reportsOf(await client('app'), 'app');
    const report = new HeldRowsReport(reports, TERM);
    // A copy of the database has the same name.
    const copy = new HeldRowsReport(reports, { ...TERM, id: 'b2' });
    const long = new HeldRowsReport(reports, { ...TERM, id: 'c3', label: `a${'ü'.repeat(100)}` });
    report.set(3, FULL);
    for (const other of [copy, long]) other.set(1, 'denied');
    await clock.advance(45_000);
    expect(await findings()).toHaveLength(3);
    expect(await metrics()).toContain('quorate_work_stuck{problem="outbox-held"} 3');

    copy.set(0);
    long.end();
    await clock.advance(3_000);
    expect(await findings()).toMatchObject([
      {
        code: 'outbox-held',
        level: 'warning',
        subjects: [{ kind: 'outbox', name: 'shop/quorate-outbox/orders.public' }],
        what: `the outbox shop/quorate-outbox/orders.public has held rows for 48s. Its relay on app cannot apply 3 rows: ${FULL}`,
      },
    ]);
    expect(JSON.stringify(await screen('overview'))).toContain('shop/quorate-outbox/orders.public');
    report.set(0);
    await clock.advance(3_000);
    expect(await findings()).toEqual([]);
  });

  it('are those of the newest relay, and are forgotten after its death', async () => {
    const { client, clock, findings } = await startTimedMember();
    const app = await client('app');
    const death = new AbortController();
    const deposed = new HeldRowsReport(reportsOf(app, 'deposed'), TERM);
    deposed.set(1, 'old');
    await clock.advance(1_000);
    new HeldRowsReport(reportsOf(app, 'successor', death.signal), { ...TERM, token: 6 }).set(2, FULL);
    await clock.advance(1_000);
    deposed.end();
    await clock.advance(3_000);
    expect(await findings()).toMatchObject([{ what: expect.stringContaining('on successor cannot apply 2 rows') }]);
    death.abort();
    await clock.advance(30_000);
    expect(await findings()).toEqual([]);
  });
});
