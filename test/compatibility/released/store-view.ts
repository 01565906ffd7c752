/** Reads a member's keys, leases and grants, in the format of the responses recorded from earlier releases. */
import { RangeRequest, RangeResponse } from '../../../proto/gen/etcd/kv.ts';
import type { KeyValue } from '../../../proto/gen/etcd/mvcc.ts';
import { LeaseLeasesRequest, LeaseLeasesResponse } from '../../../proto/gen/etcd/lease.ts';
import { LeaseTimeToLiveRequest, LeaseTimeToLiveResponse } from '../../../proto/gen/etcd/lease.ts';
import { HashKVRequest, HashKVResponse } from '../../../proto/gen/etcd/maintenance.ts';
import {
  GrantDescribeRequest,
  GrantDescribeResponse,
  GrantReleaseRequest,
  GrantReleaseResponse,
} from '../../../proto/gen/quorate/v1/coordination.ts';
import { RawClient } from '../../harness/raw-client.ts';
import type { RecordedKey, RecordedStore } from './released-data.ts';

interface Codec<Request, Response> {
  readonly request: { encode(message: Request): { finish(): Uint8Array } };
  readonly response: { decode(bytes: Uint8Array): Response };
}

/** etcd's notation for the range of all keys. */
const everything = { key: Buffer.from('\0'), rangeEnd: Buffer.from('\0') };

export class StoreView {
  readonly #client: RawClient;

  constructor(endpoint: string) {
    this.#client = new RawClient(endpoint);
  }

  async store(revision: number): Promise<RecordedStore> {
    const range = { request: RangeRequest, response: RangeResponse };
    const { header, kvs } = await this.#call('/etcdserverpb.KV/Range', range, RangeRequest.fromPartial(everything));
    const hash = { request: HashKVRequest, response: HashKVResponse };
    const hashed = await this.#call('/etcdserverpb.Maintenance/HashKV', hash, { revision: BigInt(revision) });
    return {
      revision: Number(header?.revision),
      keys: kvs.map(recorded),
      hash: hashed.hash,
      compactRevision: Number(hashed.compactRevision),
    };
  }

  /** Returns the granted TTL and the attached keys of every lease. */
  async leases(): Promise<readonly { readonly grantedTtl: number; readonly keys: readonly string[] }[]> {
    const all = { request: LeaseLeasesRequest, response: LeaseLeasesResponse };
    const one = { request: LeaseTimeToLiveRequest, response: LeaseTimeToLiveResponse };
    const { leases } = await this.#call('/etcdserverpb.Lease/LeaseLeases', all, {});
    return Promise.all(
      leases.map(async ({ ID }) => {
        const lease = await this.#call('/etcdserverpb.Lease/LeaseTimeToLive', one, { ID, keys: true });
        return { grantedTtl: Number(lease.grantedTTL), keys: lease.keys.map(String) };
      }),
    );
  }

  /** Returns the holders and waiters of every lock and semaphore. */
  async grants() {
    const describe = { request: GrantDescribeRequest, response: GrantDescribeResponse };
    const request = GrantDescribeRequest.fromPartial({ rangeEnd: Buffer.from('\0') });
    const { queues } = await this.#call('/quorate.v1.Coordination/Describe', describe, request);
    return queues.map(({ name, granted, waiting }) => ({
      name: name.toString(),
      granted: granted.map(({ attempt, token, weight, capacity }) => ({
        attempt,
        token: Number(token),
        weight,
        capacity,
      })),
      waiting: waiting.map(({ attempt }) => attempt),
    }));
  }

  async release(attempt: string): Promise<void> {
    const release = { request: GrantReleaseRequest, response: GrantReleaseResponse };
    const request = GrantReleaseRequest.fromPartial({ attempt });
    await this.#call('/quorate.v1.Coordination/Release', release, request);
  }

  close(): void {
    this.#client.close();
  }

  async #call<Request, Response>(method: string, codec: Codec<Request, Response>, message: Request): Promise<Response> {
    const answer = await this.#client.call(method, codec.request.encode(message).finish());
    if (!answer.ok) throw new Error(`${method}: ${answer.text}`);
    return codec.response.decode(answer.bytes);
  }
}

function recorded({ key, value, createRevision, modRevision, version, lease }: KeyValue): RecordedKey {
  return {
    key: key.toString('base64'),
    value: value.toString('base64'),
    createRevision: String(createRevision),
    modRevision: String(modRevision),
    version: String(version),
    lease: String(lease),
  };
}
