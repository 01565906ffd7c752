import { expect, it } from 'vitest';
import { checkedTraceparent, traceparentOf, tracedAttempt } from '../../../client/core/trace-context.ts';
import { ATTEMPT_LENGTH_MAX } from '../../../server/state/grant/grant-limits.ts';

const trace = '0af7651916cd43dd8448eb211c80319c';
const span = 'b7ad6b7169203331';
const recorded = `00-${trace}-${span}-01`;
const id = '0123456789abcdef0123456789abcdef';

it.each([undefined, 7, '', 'x', `${recorded} `, `01-${trace}-${span}-01`, `00-${'0'.repeat(32)}-${span}-01`])(
  'the validation of a W3C traceparent returns undefined for the invalid value %j',
  (text) => {
    expect(checkedTraceparent(text)).toBeUndefined();
  },
);

it('a lock request carries the W3C trace context in its ID, without exceeding the maximum ID length', () => {
  const attempt = tracedAttempt(id, recorded);
  expect(attempt).toBe(`0123456789abcd-${trace}-${span}`);
  expect(attempt).toHaveLength(ATTEMPT_LENGTH_MAX);
  expect(traceparentOf(attempt)).toBe(recorded);
});

it('a lock request carries no trace context in its ID if the trace is not sampled', () => {
  expect(tracedAttempt(id, `00-${trace}-${span}-00`)).toBe(id);
  for (const other of [id, '', 'my own name', `${id}${id}`]) expect(traceparentOf(other)).toBeUndefined();
});
