/** The add operation: atomic arithmetic on a key that holds an integer as decimal text. */
import type { AddOp } from '../model/command.ts';
import { singleKeyRange } from '../model/key-range.ts';
import { type Refusal, refuse } from '../model/refusal.ts';
import { checkKey, checkLease, type OpKind, type OpView } from './op-kind.ts';

/** The only accepted form of an integer, which is also the form that an addition writes. */
const INTEGER = /^(?:0|-?[1-9]\d*)$/;
/** The length of Number.MIN_SAFE_INTEGER as text. */
const VALUE_BYTES_MAX = 17;
const SAFE_RANGE = `${Number.MIN_SAFE_INTEGER} to ${Number.MAX_SAFE_INTEGER}`;

export const ADD: OpKind<AddOp> = {
  level: 5,
  needsSpace: true,
  putsKey: true,
  range: ({ key }) => singleKeyRange(key),
  rights: () => 'readWrite',
  check: ({ key, delta, min = 0, max = 0 }) =>
    checkKey(key, 'add') ??
    ([delta, min, max].every(Number.isSafeInteger)
      ? undefined
      : refuse('INTEGER_OVERFLOW', `delta ${delta}, min and max must be from ${SAFE_RANGE}`)),
  validate,
  measure: ({ key, lease }, size) => size.addWrite(key.length + VALUE_BYTES_MAX) ?? size.attachIfNew(key, lease),
  execute(op, writer) {
    const current = writer.live(op.key);
    const value = Number(current?.value ?? 0);
    const sum = value + op.delta;
    const applied = isWithinBounds(op, sum);
    if (applied) writer.set(op.key, String(sum), current?.lease ?? op.lease);
    return { kind: 'add', revision: writer.headerRevision, value: applied ? sum : value, applied };
  },
};

function validate(op: AddOp, view: OpView): Refusal | undefined {
  const current = view.live(op.key);
  const text = current?.value ?? '0';
  // The length comes first, so that a large value is not scanned.
  if (text.length > VALUE_BYTES_MAX || !INTEGER.test(text)) {
    return refuse(
      'NOT_AN_INTEGER',
      `the key holds ${text.length} bytes that are not a decimal integer of at most 16 digits`,
    );
  }
  const value = Number(text);
  const sum = value + op.delta;
  if (!Number.isSafeInteger(value) || !Number.isSafeInteger(sum)) {
    return refuse('INTEGER_OVERFLOW', `${value} + ${op.delta} is outside ${SAFE_RANGE}`);
  }
  if (isWithinBounds(op, sum)) return current === undefined ? checkLease(view.store, op) : undefined;
  const bounds = `min ${op.min ?? 'none'}, max ${op.max ?? 'none'}`;
  return op.reportBounds ? undefined : refuse('OUT_OF_BOUNDS', `${value} + ${op.delta} is beyond ${bounds}`);
}

function isWithinBounds({ min = -Infinity, max = Infinity }: AddOp, sum: number): boolean {
  return sum >= min && sum <= max;
}
