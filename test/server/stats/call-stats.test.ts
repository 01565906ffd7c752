import { expect, it } from 'vitest';
import { CallStats } from '../../../server/stats/call-stats.ts';

const origin = { address: (): string => '127.0.0.1:4' };

it('CallStats counts RPCs by gRPC status, and excludes RPCs that block by design from the latency histogram', () => {
  const calls = new CallStats();
  const put = calls.method('/etcdserverpb.KV/Put', 'unary');
  put.end(0, 3, false, 0, origin);
  put.end(14, 30_000, true, 0, origin);
  expect(put.ended[0]).toBe(1);
  expect(put.ended[14]).toBe(1);
  expect([put.durations.count, put.durations.sum]).toEqual([1, 0.003]);
  expect(calls.method('/etcdserverpb.KV/Put', 'unary')).toBe(put);
});

it('CallStats.totals reports calls, server errors and total duration per method', () => {
  const calls = new CallStats();
  const put = calls.method('/etcdserverpb.KV/Put', 'unary');
  calls.method('/etcdserverpb.KV/Range', 'unary');
  for (const [status, ms] of [
    [0, 3],
    [3, 1],
    [14, 8_000],
  ] as const)
    put.end(status, ms, false, 0, origin);
  put.end(0, 30_000, true, 0, origin);
  calls.method('/etcdserverpb.Watch/Watch', 'bidi_stream').endStream(1);
  expect(calls.totals()).toEqual([
    { name: '/etcdserverpb.KV/Put', ended: 4, failed: 1, timed: 3, ms: 8_004 },
    { name: '/etcdserverpb.Watch/Watch', ended: 1, failed: 0, timed: 0, ms: 0 },
  ]);
});

it("CallStats.onSlow notifies a listener of each RPC that takes at least that listener's latency threshold", () => {
  const calls = new CallStats();
  const reported: string[] = [];
  calls.onSlow(100, (call) => reported.push(`${call.name} ${call.ms} ${call.origin.address()}`));
  calls.onSlow(1_000, ({ name }) => reported.push(`very slow: ${name}`));
  const read = calls.request('read');
  read.end(0, 99, false, 0, origin);
  read.end(0, 100, false, 0, origin);
  read.end(0, 1_000, false, 0, origin);
  read.end(0, 5_000, true, 0, origin);
  expect(reported).toEqual(['read 100 127.0.0.1:4', 'read 1000 127.0.0.1:4', 'very slow: read']);
});
