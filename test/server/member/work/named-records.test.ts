import { describe, expect, it } from 'vitest';
import type { ByteString } from '../../../../server/lib/bytes.ts';
import { NamedRecords, RECORDS_MAX } from '../../../../server/member/work/named-records.ts';

type Insert = (records: NamedRecords<number>, name: ByteString, item: number) => number;

describe('NamedRecords', () => {
  it.each<[string, Insert]>([
    ['getOrInsert', (records, name, item) => records.getOrInsert(name, item)],
    ['getOrInsertComputed', (records, name, item) => records.getOrInsertComputed(name, () => item)],
  ])('stays within its limit and keeps a rare name when %s adds many similar names', (_method, insert) => {
    const records = new NamedRecords<number>().set('rare', 0);
    for (let item = 1; item <= RECORDS_MAX; item += 1) expect(insert(records, `order-${item}`, item)).toBe(item);
    expect(records.size).toBeLessThanOrEqual(RECORDS_MAX);
    expect(records.get('rare')).toBe(0);
    expect(records.get(`order-${RECORDS_MAX}`)).toBe(RECORDS_MAX);
  });
});
