import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { AdminRpc } from '../../../../client/admin/rpc.ts';
import type { ClientState } from '../../../../client/calls/caller.ts';
import {
  BACKLOG_INTERVAL_MS,
  EARLY_REQUESTS_MAX,
  REPORT_INTERVAL_MS,
} from '../../../../client/recipes/reports/report-sender.ts';
import {
  type CallbackReport,
  hasFakeTimers,
  UNSENT_MAX,
  WorkReports,
} from '../../../../client/recipes/reports/work-reports.ts';
import { OUTCOMES_MAX } from '../../../../common/work-outcomes.ts';
import { ReportRequest } from '../../../../proto/gen/quorate/v1/report.ts';
import { TestClock } from '../../../../server/testing/test-clock.ts';

const FAILED = { kind: 'partition-failed', name: 'partitions/p', token: 2 ** 50 } as const;

function startReports() {
  const clock = new TestClock();
  const closing = new AbortController();
  const cluster = { state: 'connected' as ClientState, isEnabled: true, error: undefined as Error | undefined };
  const requests: ReportRequest['outcomes'][] = [];
  const write = async (_service: unknown, _method: unknown, request: ReportRequest): Promise<void> => {
    requests.push(ReportRequest.decode(ReportRequest.encode(request).finish()).outcomes);
    if (cluster.error !== undefined) throw cluster.error;
  };
  const reports = new WorkReports({
    rpc: { write: write as unknown as AdminRpc['write'] },
    clock,
    instance: 'worker-1',
    namespace: Buffer.from('shop/'),
    closed: closing.signal,
    state: () => cluster.state,
    isEnabled: () => cluster.isEnabled,
  });
  return { clock, closing, cluster, requests, reports };
}

describe('WorkReports', () => {
  it('sends the first outcome at once, within the limits of its fields', async () => {
    const { clock, reports, requests } = startReports();
    reports.add({ ...FAILED, partition: 7, count: 3, durationMs: 2 ** 40, error: new Error('é'.repeat(500)) });
    await clock.advance(0);
    const names = { name: Buffer.from('shop/partitions/p'), client: 'worker-1', error: 'é'.repeat(200) };
    const numbers = { token: 2n ** 50n, partition: 7, count: 3, durationMs: 2 ** 32 - 1 };
    expect(requests).toEqual([[{ kind: 'partition-failed', ...names, ...numbers }]]);
  });

  it('sends a bounded backlog in bounded requests, with room for other work, and none when idle', async () => {
    const { clock, reports, requests } = startReports();
    reports.add(FAILED);
    await clock.advance(0);
    for (let partition = 0; partition < 4_096; partition += 1) reports.add({ ...FAILED, partition });
    reports.add({ kind: 'lock-stalled', name: 'm', token: 1 });
    await clock.advance(REPORT_INTERVAL_MS + BACKLOG_INTERVAL_MS);
    expect(requests.map(({ length }) => length)).toEqual([1, OUTCOMES_MAX, OUTCOMES_MAX]);
    expect(requests[1]?.map(({ kind }) => kind)).toContain('lock-stalled');
    for (let index = 0; index < 4_096; index += 1) reports.add({ kind: 'lock-stalled', name: `m/${index}`, token: 1 });
    await clock.advance(10 * REPORT_INTERVAL_MS);
    const sent = requests.flat();
    expect(sent.filter(({ kind }) => kind === FAILED.kind)).toHaveLength(1 + UNSENT_MAX.perName);
    expect(sent).toHaveLength(1 + 2 * OUTCOMES_MAX + UNSENT_MAX.total);
  });

  it('keeps the longest of repeated failures', async () => {
    const { clock, reports, requests } = startReports();
    for (const durationMs of [30_000, 0]) reports.add({ ...FAILED, durationMs });
    await clock.advance(0);
    expect(requests).toMatchObject([[{ durationMs: 30_000 }]]);
  });

  it('repeats a lasting condition once a minute, until it has ended', async () => {
    const { clock, reports, requests } = startReports();
    const timer = reports.repeat({ kind: 'term-hanging', name: 'election/e', token: 1 });
    await clock.advance(150_000);
    timer?.cancel();
    await clock.advance(150_000);
    expect(requests).toHaveLength(2);
  });

  it('waits for the end of an outage, and then sends the newest count', async () => {
    const { clock, cluster, reports, requests } = startReports();
    cluster.state = 'reconnecting';
    for (const count of [1, 2, 3]) reports.add({ ...FAILED, count });
    await clock.advance(60_000);
    expect(requests).toEqual([]);
    cluster.state = 'connected';
    await clock.advance(REPORT_INTERVAL_MS);
    expect(requests).toMatchObject([[{ count: 3 }]]);
  });

  it('sends nothing to etcd, or after close', async () => {
    const { clock, closing, cluster, reports, requests } = startReports();
    cluster.isEnabled = false;
    reports.add(FAILED);
    await clock.advance(0);
    expect(requests).toEqual([]);
    cluster.isEnabled = true;
    for (const count of [1, 2]) {
      reports.add({ ...FAILED, count });
      await clock.advance(1);
    }
    closing.abort();
    await clock.advance(60_000);
    expect(requests).toMatchObject([[{ count: 1 }]]);
  });
});

describe('WorkReports of terms that returned', () => {
  const term = (kind: 'term-failed' | 'term-returned', election: string, token: number): CallbackReport => ({
    kind,
    name: `election/${election}`,
    token,
  });

  async function startWithBusyElection() {
    const started = startReports();
    for (let token = 1; token <= 10; token += 1) {
      started.reports.add(term('term-returned', 'busy', token));
      await started.clock.advance(1);
    }
    return started;
  }

  it('sends a few per interval at once, and then only the newest of an election', async () => {
    const { clock, requests } = await startWithBusyElection();
    expect(requests).toHaveLength(1 + EARLY_REQUESTS_MAX);
    await clock.advance(REPORT_INTERVAL_MS);
    expect(requests.slice(1 + EARLY_REQUESTS_MAX)).toMatchObject([[{ token: 10n }]]);
  });

  it('sends those of many elections in full requests, and drops none', async () => {
    const { clock, reports, requests } = startReports();
    const count = 2 * UNSENT_MAX.total;
    for (let token = 1; token <= count; token += 1) reports.add(term('term-returned', `e${token}`, token));
    expect(count - requests.flat().length).toBeLessThan(OUTCOMES_MAX);
    await clock.advance(0);
    expect(requests.flat()).toHaveLength(count);
    expect(requests.length).toBeLessThanOrEqual(1 + EARLY_REQUESTS_MAX + count / OUTCOMES_MAX);
  });

  it('leaves the queue to failures, and keeps one request of returned terms while it cannot send', async () => {
    const { clock, cluster, reports, requests } = startReports();
    cluster.state = 'reconnecting';
    for (let token = 1; token <= UNSENT_MAX.total; token += 1) reports.add(term('term-returned', `e${token}`, token));
    reports.add(FAILED);
    await clock.advance(0);
    cluster.state = 'connected';
    await clock.advance(10 * REPORT_INTERVAL_MS);
    expect(requests.flat().map(({ kind }) => kind)).toContain(FAILED.kind);
    expect(requests.flat()).toHaveLength(OUTCOMES_MAX + 1);
  });

  it('does not delay the first failure of other work, whose process may exit next', async () => {
    const { clock, reports, requests } = await startWithBusyElection();
    reports.add(FAILED);
    await clock.advance(0);
    expect(requests.flat().map(({ kind }) => kind)).toContain(FAILED.kind);
  });

  it('does not speed up a backlog of failures beyond the rate at which a member forwards them', async () => {
    const { clock, reports, requests } = startReports();
    for (let partition = 0; partition < UNSENT_MAX.perName; partition += 1) reports.add({ ...FAILED, partition });
    for (let token = 1; token <= 10; token += 1) reports.add(term('term-returned', 'busy', token));
    await clock.advance(0);
    expect(requests.flat().filter(({ kind }) => kind === FAILED.kind)).toHaveLength(OUTCOMES_MAX);
  });

  it('sends the recovery of an election at once, also beside a busy election', async () => {
    const { clock, reports, requests } = await startWithBusyElection();
    reports.add(term('term-failed', 'migrate', 11));
    await clock.advance(0);
    reports.add(term('term-returned', 'migrate', 12));
    expect(requests.at(-1)?.at(-1)).toMatchObject({ kind: 'term-returned', token: 12n });
  });

  it('sends no earlier failure after a returned term, but a later one', async () => {
    const { clock, reports, requests } = startReports();
    for (const token of [1, 2, 3, 5]) reports.add(term('term-failed', 'e', token));
    reports.add(term('term-returned', 'e', 4));
    await clock.advance(REPORT_INTERVAL_MS);
    expect(requests.flat().map(({ token }) => token)).toEqual([4n, 5n]);
  });

  it('sends a returned term before the next failure of its election, which must not extend the old series', async () => {
    const { clock, reports, requests } = await startWithBusyElection();
    reports.add(term('term-failed', 'busy', 11));
    await clock.advance(0);
    expect(requests.flat().slice(-2)).toMatchObject([{ token: 10n }, { token: 11n }]);
  });
});

it("hasFakeTimers detects a setTimeout that is a mock function, as under Jest's legacy fake timers", () => {
  expect(hasFakeTimers()).toBe(false);
  const spy = vi.spyOn(globalThis, 'setTimeout');
  onTestFinished(() => spy.mockRestore());
  expect(hasFakeTimers()).toBe(true);
});
