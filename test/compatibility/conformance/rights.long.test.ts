/**
 * Sends random key requests from random users. Quorate must allow the same ones as etcd, except where etcd omits a
 * check.
 */
import { KVDefinition } from '../../../proto/gen/etcd/kv.ts';
import { LeaseDefinition } from '../../../proto/gen/etcd/lease.ts';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { bytesFrom } from '../../../server/lib/bytes.ts';
import { type Method, pathOf } from '../../integration/auth/call-rules.ts';
import { type Accounts, randomAccounts } from '../../integration/auth/accounts.ts';
import { callOf, setupCalls, type EncodedCall, loginCall, tokenIn } from '../../integration/auth/account-calls.ts';
import { ArgumentGenerator } from '../../integration/auth/argument-generator.ts';
import { OPEN_END, type Span } from '../../integration/auth/key-space.ts';
import * as kv from '../../integration/auth/kv-requests.ts';
import { requirePeer, targetProgram, useMembers } from '../../harness/etcd.ts';
import { RawClient } from '../../harness/raw-client.ts';
import { firstSeed, runs } from '../../harness/seed.ts';
import { pick, streamOf } from '../../../testing/virtual/draws.ts';
import { printable } from './printable.ts';

const KV = KVDefinition.methods;

/** Generates only requests that both servers support. */
class EtcdArgumentGenerator extends ArgumentGenerator {
  /** A range that ends before it begins has no keys to protect, and etcd's rule for it is an accident. */
  override span(): Span {
    for (;;) {
      const span = super.span();
      if (span.rangeEnd === '' || span.rangeEnd === OPEN_END || span.rangeEnd > span.key) return span;
    }
  }
}

interface Request extends EncodedCall {
  readonly text: string;
}

const requests: readonly ((generator: ArgumentGenerator) => Request)[] = [
  (generator) => requestOf(KV.range, kv.range(generator)),
  (generator) => requestOf(KV.put, kv.put(generator)),
  (generator) => requestOf(KV.deleteRange, kv.deletion(generator)),
  (generator) => requestOf(KV.txn, kv.txn(generator)),
];

function requestOf<Message>(method: Method<Message>, message: Message): Request {
  const request = method.requestType.encode(message).finish();
  return { path: pathOf(KVDefinition, method), request, text: `${method.name} ${printable(message)}` };
}

/** Fences and comparisons of grants are Quorate's own. */
const OWN_WORDS = /request(?:Fence|Add|Append|Enqueue|GroupEnqueue|Dispatch|Claim)|target: 100[01]/;
/** In a transaction, etcd checks only the outermost operations, and only the key of a put. */
const FORGOTTEN = /requestTxn|requestPut.*(prevKv: true|lease: )/;

class Member {
  readonly #client: RawClient;
  readonly #tokens = new Map<string, string>();

  constructor(endpoint = '') {
    this.#client = new RawClient(endpoint);
  }

  async set(accounts: Accounts): Promise<void> {
    for (const call of setupCalls(accounts)) await this.#done('', call);
    for (const user of accounts.users) {
      if (user.login === 'valid') this.#tokens.set(user.name, tokenIn(await this.#done('', loginCall(user))));
    }
  }

  /** Creates the leases that the request refers to, and returns whether the request is denied. */
  async isDenied({ user, leases }: ArgumentGenerator, { path, request }: EncodedCall): Promise<boolean> {
    for (const [ID, { keys }] of leases) {
      await this.#done('root', callOf(LeaseDefinition, LeaseDefinition.methods.leaseGrant, { ID, TTL: 1_000n }));
      for (const key of keys)
        await this.#done('root', callOf(KVDefinition, KV.put, { key: bytesFrom(key), lease: ID }));
    }
    const answer = await this.#client.call(path, request, 30_000, this.#tokens.get(user.name));
    return !answer.ok && answer.code === 7 && answer.text === 'etcdserver: permission denied';
  }

  close(): void {
    this.#client.close();
  }

  async #done(who: string, { path, request }: EncodedCall): Promise<Buffer> {
    const answer = await this.#client.call(path, request, 30_000, this.#tokens.get(who));
    if (!answer.ok) throw new Error(`${path}: ${answer.text}`);
    return answer.bytes;
  }
}

describe.skipIf(!requirePeer('etcd', targetProgram))('key permissions', () => {
  const random = streamOf(firstSeed(), 'rights');
  const accounts = randomAccounts(random);
  const reference = useMembers('etcd', 1, ['--bcrypt-cost=4']);
  const subject = useMembers(targetProgram, 1);
  let members: readonly Member[] = [];

  beforeAll(async () => {
    members = [reference(), subject()].map(({ endpoints }) => new Member(endpoints[0]));
    for (const member of members) await member.set(accounts);
  });
  afterAll(() => members.forEach((member) => member.close()));

  it('allow and deny the same random requests as in etcd, except where etcd omits a check', {
    timeout: 600_000,
  }, async () => {
    const users = accounts.users.filter(({ login }) => login === 'valid');
    const counts = { allowed: 0, denied: 0, forgotten: 0 };
    for (let number = 0; number < runs({ always: 2_000, nightly: 20_000 }); number += 1) {
      const generator = new EtcdArgumentGenerator(random, pick(random, users), number);
      const request = generator.pick(requests)(generator);
      if (OWN_WORDS.test(request.text) || [...generator.leases.values()].some(({ names }) => names.length > 0))
        continue;
      const [expected, actual] = await Promise.all(members.map((member) => member.isDenied(generator, request)));
      if (actual === true && expected === false && FORGOTTEN.test(request.text)) counts.forgotten += 1;
      else expect(actual, `${generator.user.name} asks for ${request.text}`).toBe(expected);
      counts[actual === true ? 'denied' : 'allowed'] += 1;
    }
    for (const count of Object.values(counts)) expect(count).toBeGreaterThan(50);
  });
});
