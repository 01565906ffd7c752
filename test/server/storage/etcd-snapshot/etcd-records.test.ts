/**
 * Tests that the fast and the generic conversion to etcd's records produce the same bytes, and that they round-trip.
 */
import { expect, it } from 'vitest';
import {
  packedElement,
  revisionElement,
  revisionFrom,
  revisionKey,
} from '../../../../server/storage/etcd-snapshot/etcd-records.ts';
import { WireWriter } from '../../../../server/lib/wire-writer.ts';
import type { StoredRevision } from '../../../../server/storage/member-store.ts';
import { CRC_BYTES } from '../../../../server/storage/codec/record.ts';
import { revisionSizeMax, writeRevision } from '../../../../server/storage/codec/revision-codec.ts';

const revision = { main: 300, sub: 2 };
const kv = { key: 'a\xff', value: 'v'.repeat(200), createRevision: 7, modRevision: 300, version: 3, lease: -5n };
const gone = { ...kv, value: '', createRevision: 0, version: 0, lease: 0n };

it.each<readonly [string, StoredRevision]>([
  ['put', { revision, tombstone: false, kv }],
  ['put without value and lease', { revision, tombstone: false, kv: { ...kv, value: '', lease: 0n } }],
  ['deletion', { revision, tombstone: true, kv: gone }],
  ['deletion with its cause', { revision, tombstone: true, kv: gone, cause: 'leaseExpired' }],
])('a backup converts a stored %s to the same etcd record from its raw bytes as from its decoded form', (_, stored) => {
  const writer = new WireWriter();
  const write = { kind: 'putRevision', ...stored } as const;
  writer.begin(revisionSizeMax(write));
  writeRevision(writer, write);
  const packed = { revision, record: Buffer.concat([Buffer.alloc(CRC_BYTES), writer.take()]) };
  const element = revisionElement(stored);
  const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
  expect(hex(packedElement(packed, false).value)).toBe(hex(element.value));
  expect(packedElement(packed, true).value).toHaveLength(element.value.length);
  const read = { key: Buffer.from(element.key), value: Buffer.from(element.value) };
  expect(revisionFrom(read)).toEqual({ revision, stored });
});

it('revisionFrom rejects an etcd record with an invalid or mismatched revision key', () => {
  const put = revisionElement({ revision, tombstone: false, kv });
  const value = Buffer.from(put.value);
  expect(() => revisionFrom({ key: Buffer.from('short'), value })).toThrow('its key is not a revision');
  expect(() => revisionFrom({ key: revisionKey({ main: 300, sub: 2 ** 32 }), value })).toThrow(
    'its key is not a revision',
  );
  expect(() => revisionFrom({ key: revisionKey({ main: 5, sub: 0 }), value })).toThrow(
    'its value has mod revision 300',
  );
});
