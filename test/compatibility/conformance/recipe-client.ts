/**
 * A client of the Lock and Election services. It formats each response as one line of text, on which Quorate and etcd
 * must agree. Only IDs that the server chose are masked.
 */
import { type CallOptions, Client, credentials, Metadata, type ServiceError } from '@grpc/grpc-js';
import { ElectionDefinition, type LeaderKey, LeaderRequest, LeaderResponse } from '../../../proto/gen/etcd/election.ts';
import { KVDefinition, DeleteRangeRequest, PutRequest, RangeRequest } from '../../../proto/gen/etcd/kv.ts';
import { LeaseDefinition } from '../../../proto/gen/etcd/lease.ts';
import { LockDefinition } from '../../../proto/gen/etcd/lock.ts';
import type { KeyValue } from '../../../proto/gen/etcd/mvcc.ts';
import { decodeMessage, encodeMessage } from '../../../server/rpc/framing/codec.ts';
import type { UnaryMethod } from '../../../server/rpc/call/unary-calls.ts';
import { until } from '../../harness/cluster.ts';

const timeoutMs = 20_000;
/** A lease ID with this many digits was chosen by the server. The suites use shorter IDs. */
const chosenIdDigits = 9;
const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');
const text = (of: Uint8Array | undefined): string => Buffer.from(of ?? []).toString('latin1');
const passBytes = (of: Buffer): Buffer => of;

interface Headed {
  readonly header?: { readonly revision: bigint } | undefined;
}

/** A call that may still be pending. `outcome` is set when it ends. */
export class PendingCall {
  outcome: string | undefined;
  #cancel = (): void => undefined;

  constructor(run: (options: { readonly cancelled: (cancel: () => void) => void }) => Promise<string>) {
    const cancelled = (cancel: () => void): void => {
      this.#cancel = cancel;
    };
    void run({ cancelled }).then((outcome) => {
      this.outcome = outcome;
    });
  }

  cancel(): void {
    this.#cancel();
  }

  /** Resolves with the outcome. Rejects if the call is still pending after the suite's timeout. */
  async result(): Promise<string> {
    return until('an answer', timeoutMs, async () => this.outcome);
  }
}

export class RecipeClient {
  readonly #client: Client;

  constructor(endpoint: string) {
    this.#client = new Client(endpoint, credentials.createInsecure());
  }

  close(): void {
    this.#client.close();
  }

  grant(ID: bigint, TTL = 600n): Promise<string> {
    return this.#callAsText(LeaseDefinition, LeaseDefinition.methods.leaseGrant, { ID, TTL }, () => 'granted');
  }

  revoke(ID: bigint): Promise<string> {
    return this.#callAsText(LeaseDefinition, LeaseDefinition.methods.leaseRevoke, { ID }, () => 'revoked');
  }

  put(key: string, value: string, lease = 0n): Promise<string> {
    const request = PutRequest.fromPartial({ key: bytes(key), value: bytes(value), lease });
    return this.#callAsText(KVDefinition, KVDefinition.methods.put, request, () => 'put');
  }

  /** Rewrites a key without changing its value or lease. */
  touch(key: string): Promise<string> {
    const request = PutRequest.fromPartial({ key: bytes(key), ignoreValue: true, ignoreLease: true });
    return this.#callAsText(KVDefinition, KVDefinition.methods.put, request, () => 'touched');
  }

  remove(key: string): Promise<string> {
    const request = DeleteRangeRequest.fromPartial({ key: bytes(key) });
    return this.#callAsText(
      KVDefinition,
      KVDefinition.methods.deleteRange,
      request,
      ({ deleted }) => `removed ${deleted}`,
    );
  }

  /** Returns all keys in the store. */
  async store(): Promise<readonly string[]> {
    const everything = RangeRequest.fromPartial({ key: bytes('\0'), rangeEnd: bytes('\0') });
    const answer = await this.#call(KVDefinition, KVDefinition.methods.range, everything);
    if ('error' in answer) throw new Error(answer.error);
    return answer.message.kvs.map(formatKeyValue);
  }

  /** Resolves once the store has `count` keys, which means that the pending calls have joined the queue. */
  async until(count: number): Promise<void> {
    await until(`${count} keys`, timeoutMs, async () => (await this.store()).length === count || undefined);
  }

  lock(name: string, lease: bigint, deadlineMs = timeoutMs): PendingCall {
    const { lock } = LockDefinition.methods;
    return new PendingCall(({ cancelled }) =>
      this.#callAsText(
        LockDefinition,
        lock,
        { name: bytes(name), lease },
        ({ key }) => `locked ${masked(text(key))}`,
        deadlineMs,
        cancelled,
      ),
    );
  }

  unlock(key: string): Promise<string> {
    return this.#callAsText(LockDefinition, LockDefinition.methods.unlock, { key: bytes(key) }, () => 'unlocked');
  }

  campaign(name: string, lease: bigint, value: string, deadlineMs = timeoutMs): PendingCall {
    const { campaign } = ElectionDefinition.methods;
    return new PendingCall(({ cancelled }) =>
      this.#callAsText(
        ElectionDefinition,
        campaign,
        { name: bytes(name), lease, value: bytes(value) },
        ({ leader }) =>
          `elected ${text(leader?.name)} ${masked(text(leader?.key))} rev ${leader?.rev} lease ${maskedId(leader?.lease)}`,
        deadlineMs,
        cancelled,
      ),
    );
  }

  proclaim(leader: LeaderKeyFields | undefined, value: string): Promise<string> {
    const request = { leader: leaderKey(leader), value: bytes(value) };
    return this.#callAsText(ElectionDefinition, ElectionDefinition.methods.proclaim, request, () => 'proclaimed');
  }

  resign(leader: LeaderKeyFields | undefined): Promise<string> {
    const request = { leader: leaderKey(leader) };
    return this.#callAsText(ElectionDefinition, ElectionDefinition.methods.resign, request, () => 'resigned');
  }

  leader(name: string): Promise<string> {
    const request = { name: bytes(name) };
    return this.#callAsText(ElectionDefinition, ElectionDefinition.methods.leader, request, ({ kv }) =>
      formatKeyValue(kv),
    );
  }

  /** Observes an election, and records each response and the end of the stream in order. */
  observe(name: string): { readonly responses: readonly string[]; cancel(): void } {
    const path = `/${ElectionDefinition.fullName}/${ElectionDefinition.methods.observe.name}`;
    const request = encodeMessage(LeaderRequest, { name: bytes(name) });
    const call = this.#client.makeServerStreamRequest(path, passBytes, passBytes, request, new Metadata());
    const responses: string[] = [];
    call.on('data', (answer: Buffer) => {
      const { kv, header } = decodeMessage(LeaderResponse, answer);
      responses.push(`${formatKeyValue(kv)} @${header?.revision}`);
    });
    call.on('error', ({ code, details }: ServiceError) => responses.push(`code ${code}: ${details}`));
    return { responses, cancel: () => call.cancel() };
  }

  async #callAsText<Request, Response extends Headed>(
    service: { readonly fullName: string },
    method: UnaryMethod<Request, Response>,
    request: Request,
    format: (response: Response) => string,
    deadlineMs = timeoutMs,
    cancelled: (cancel: () => void) => void = () => undefined,
  ): Promise<string> {
    const answer = await this.#call(service, method, request, { deadline: Date.now() + deadlineMs }, cancelled);
    return 'error' in answer ? answer.error : `${format(answer.message)} @${answer.message.header?.revision}`;
  }

  #call<Request, Response>(
    service: { readonly fullName: string },
    method: UnaryMethod<Request, Response>,
    request: Request,
    options: CallOptions = { deadline: Date.now() + timeoutMs },
    cancelled: (cancel: () => void) => void = () => undefined,
  ): Promise<{ readonly message: Response } | { readonly error: string }> {
    const path = `/${service.fullName}/${method.name}`;
    const message = encodeMessage(method.requestType, request);
    return new Promise((resolve) => {
      const call = this.#client.makeUnaryRequest(
        path,
        passBytes,
        passBytes,
        message,
        new Metadata(),
        options,
        (error, answer) => {
          if (answer !== undefined) resolve({ message: decodeMessage(method.responseType, answer) });
          else resolve({ error: `code ${error?.code}: ${error?.code === 4 ? 'too late' : error?.details}` });
        },
      );
      cancelled(() => call.cancel());
    });
  }
}

export interface LeaderKeyFields {
  readonly key: string;
  readonly rev: bigint;
  readonly lease: bigint;
}

function leaderKey(proof: LeaderKeyFields | undefined): LeaderKey | undefined {
  if (proof === undefined) return undefined;
  const [name = ''] = proof.key.split('/');
  return { name: bytes(name), key: bytes(proof.key), rev: proof.rev, lease: proof.lease };
}

function formatKeyValue(kv: KeyValue | undefined): string {
  if (kv === undefined) return 'nothing';
  const { key, value, createRevision, modRevision, version, lease } = kv;
  return `${masked(text(key))}=${text(value)} created ${createRevision} mod ${modRevision} version ${version} lease ${maskedId(lease)}`;
}

function masked(key: string): string {
  return key.replace(new RegExp(`/[0-9a-f]{${chosenIdDigits},}$`), '/<id>');
}

function maskedId(id: bigint | undefined): string {
  return String(id).length > chosenIdDigits ? '<id>' : String(id);
}
