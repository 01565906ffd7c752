/** Loads many keys quickly, in batched transactions. */
import { setTimeout as delay } from 'node:timers/promises';
import { PutRequest, TxnRequest } from '../../proto/gen/etcd/kv.ts';
import { RawClient } from './raw-client.ts';

/** etcd's default limit on operations per transaction. */
const PUTS_A_TXN = 128;
const TXN_BYTES_MAX = 1_000_000;
const TXNS_AT_A_TIME = 16;
const RETRIES_MAX = 1_000;
const RETRY_MS = 50;

export async function fill(endpoint: string, keys: number, valueBytes: number): Promise<void> {
  const client = new RawClient(endpoint);
  const putsATxn = Math.max(1, Math.min(PUTS_A_TXN, Math.floor(TXN_BYTES_MAX / valueBytes)));
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < keys) {
      const from = next;
      next += putsATxn;
      const success = Array.from({ length: Math.min(putsATxn, keys - from) }, (_, place) => {
        const value = PutRequest.fromPartial({ key: keyOf(from + place), value: Buffer.alloc(valueBytes, 'v') });
        return { request: { $case: 'requestPut' as const, value } };
      });
      const request = TxnRequest.encode(TxnRequest.fromPartial({ success })).finish();
      for (let retries = 0; ; retries += 1) {
        const answer = await client.call('/etcdserverpb.KV/Txn', request);
        if (answer.ok) break;
        // A nearly full heap has no room for all transactions at once.
        const isBusy = answer.text.includes('too many requests');
        if (!isBusy || retries === RETRIES_MAX) throw new Error(`${endpoint}: ${answer.text}`);
        await delay(RETRY_MS);
      }
    }
  };
  await Promise.all(Array.from({ length: TXNS_AT_A_TIME }, work));
  client.close();
}

export function keyOf(number: number): Buffer {
  return Buffer.from(`key/${String(number).padStart(9, '0')}`);
}
