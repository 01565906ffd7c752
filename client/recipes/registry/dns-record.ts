/** The record that CoreDNS's etcd plugin reads for a ready instance. */
import type { ChangeSignal } from '../../calls/change-signal.ts';
import type { LeaseId } from '../../core/ids.ts';
import { invalid } from '../../core/numbers.ts';
import { checkOptions } from '../../core/option-names.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import type { FollowedRange, Worker } from '../workers/worker.ts';
import { parseHostAndPort } from './address.ts';

export interface DnsRecord {
  readonly key: string;
  /** Holds the record while another instance has `key`, such as an instance of another service with the same ID. */
  readonly fallbackKey: string;
  readonly value: string;
}

/** The local copy of each followed key. */
export type KeyCopies = ReadonlyMap<string, FollowedRange>;

/** A put, or a delete if `value` is undefined. */
export interface Write {
  readonly key: string;
  readonly value: string | undefined;
}

/** How many seconds a DNS resolver may cache a record. */
const DNS_TTL_S = 5;
const DNS_LABEL = /^[a-z\d_-]{1,63}$/;

/** CoreDNS looks for `ID.api.example.org` under the key `PATH/org/example/api/ID`. */
export function dnsRecordOf(
  id: string,
  { address, owner }: { readonly address: string; readonly owner: string },
  dns: { readonly name: string; readonly path?: string },
): DnsRecord {
  checkOptions('the dns option', dns, { name: true, path: true });
  const { name, path = '/skydns' } = dns;
  if (typeof path !== 'string') throw invalid('dns.path must be a string', path);
  const domain = `${id}.${typeof name === 'string' ? name.replace(/\.$/, '') : ''}`;
  const labels = domain.toLowerCase().split('.');
  if (!labels.every((label) => DNS_LABEL.test(label)))
    throw invalid('the ID and dns.name must form a domain name', domain);
  const target = parseHostAndPort(address);
  if (target === undefined) throw invalid('with dns, address must be HOST:PORT', address);
  const keyOf = (parts: readonly string[]): string => [path.replace(/\/$/, ''), ...parts.toReversed()].join('/');
  return {
    key: keyOf(labels),
    fallbackKey: keyOf(labels.with(0, owner)),
    value: JSON.stringify({ ...target, ttl: DNS_TTL_S }),
  };
}

/** Follows both keys of the record. Follows none if the user may write the record but not read it. */
export async function followDns(worker: Worker, record: DnsRecord, changes: ChangeSignal): Promise<KeyCopies> {
  const keys = [record.key, record.fallbackKey];
  try {
    await Promise.all(keys.map((key) => worker.send((options) => worker.deps.kv.get(key, options))));
  } catch (error) {
    if (!isQuorateError(error, 'PERMISSION_DENIED')) throw error;
    worker.warn(`a lost DNS record cannot be restored without read permission on the directory of ${record.key}`);
    return new Map();
  }
  return new Map(keys.map((key) => [key, worker.follow(key, changes)]));
}

/**
 * Returns the writes after which the instance has one record if it is ready, and none otherwise. They leave the records
 * of other instances alone, except on `replacedLease`: the lease from which the instance takes over its registry key.
 */
export function dnsWrites(
  record: DnsRecord,
  copies: KeyCopies,
  instance: { readonly isReady: boolean; readonly lease: LeaseId; readonly replacedLease: LeaseId | undefined },
): readonly Write[] {
  const { isReady, lease, replacedLease } = instance;
  const holder = copies.get(record.key)?.keys.get(record.key)?.lease;
  const isAvailable = holder === undefined || holder === lease || holder === replacedLease;
  const keys = isAvailable ? [record.key, record.fallbackKey] : [record.fallbackKey];
  return keys.flatMap((key, at) => {
    const kv = copies.get(key)?.keys.get(key);
    const value = isReady && at === 0 ? record.value : undefined;
    const isStored = value === undefined ? kv === undefined : kv?.lease === lease && kv.text() === value;
    return isStored ? [] : [{ key, value }];
  });
}
