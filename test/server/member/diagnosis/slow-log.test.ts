import { expect, it } from 'vitest';
import type { LogFields } from '../../../../server/lib/logger.ts';
import { SLOW_LOG_INTERVAL_MS, SlowLog } from '../../../../server/member/diagnosis/slow-log.ts';
import { VirtualClock } from '../../node/virtual-clock.ts';

const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';

function setup() {
  const clock = new VirtualClock();
  const lines: (LogFields | undefined)[] = [];
  const log = new SlowLog({ clock, logger: { warn: (_message, fields) => void lines.push(fields) } });
  const explained: number[] = [];
  const add = (name: string, ms: number, span?: string): void => {
    const origin = { address: () => `h:${ms}`, traceparent: () => span };
    log.add({ name, status: 0, ms, responseBytes: 0, origin }, (call) => {
      explained.push(call.ms);
      return `because of ${call.ms}`;
    });
  };
  return { clock, lines, log, explained, add };
}

it('the slow request log reports the first slow call of each method at once, with its cause and trace ID', () => {
  const { lines, add } = setup();
  add('put', 120.4, traceparent);
  add('read', 130);
  expect(lines).toEqual([
    {
      method: 'put',
      ms: 120,
      reason: 'because of 120.4',
      caller: 'h:120.4',
      count: 1,
      trace_id: '0af7651916cd43dd8448eb211c80319c',
      span_id: 'b7ad6b7169203331',
    },
    { method: 'read', ms: 130, reason: 'because of 130', caller: 'h:130', count: 1 },
  ]);
});

it('the slow request log summarizes repeated slow calls in one line every 10 s', async () => {
  const { clock, lines, explained, add } = setup();
  for (const ms of [100, 300, 200, 500, 400, 400]) add('put', ms);
  expect(lines).toHaveLength(1);
  await clock.advance(SLOW_LOG_INTERVAL_MS);
  expect(lines.slice(1)).toMatchObject([{ ms: 500, reason: 'because of 500', count: 5 }]);
  expect(explained).toEqual([100, 300, 500]);
  add('put', 150);
  expect(lines).toHaveLength(2);
  await clock.advance(SLOW_LOG_INTERVAL_MS);
  expect(lines.slice(2)).toMatchObject([{ ms: 150, count: 1 }]);
  await clock.advance(SLOW_LOG_INTERVAL_MS);
  expect(clock.pendingTimers).toBe(0);
  add('put', 160);
  expect(lines).toHaveLength(4);
});

it('the slow request log writes its pending summary at shutdown, and nothing afterwards', () => {
  const { clock, lines, log, add } = setup();
  for (const ms of [100, 200]) add('put', ms);
  log.stop();
  add('put', 300);
  expect(lines).toMatchObject([{ ms: 100 }, { ms: 200, count: 1 }]);
  expect(clock.pendingTimers).toBe(0);
});
