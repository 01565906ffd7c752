/**
 * Runs one script of auth calls against Quorate and etcd. Status codes, error texts and responses must be equal.
 */
import { describe, expect, it } from 'vitest';
import { requirePeer, targetProgram, useMembers } from '../../harness/etcd.ts';
import { RawClient } from '../../harness/raw-client.ts';
import { authScript, type Difference, DIFFERENCES, type Step, type Who } from './auth-script.ts';
import { printable } from './printable.ts';

/** A connection to one member, with the tokens of several users. */
class Session {
  readonly #client: RawClient;
  readonly #tokens = new Map<Who, string>([['liar', 'a.lie']]);

  constructor(endpoint: string) {
    this.#client = new RawClient(endpoint);
  }

  /** Returns the part of the response that must be equal. */
  async ask({ who, path, request, answerType, logsIn }: Step): Promise<string> {
    const answer = await this.#client.call(path, request, 30_000, this.#tokens.get(who));
    if (!answer.ok) return `code ${answer.code}: ${answer.text}`;
    const { header, token, TTL, ...body } = answerType.decode(answer.bytes) as Answer;
    if (token !== undefined && logsIn !== undefined) this.#tokens.set(logsIn, token);
    // The remaining TTL depends on timing.
    const isAlive = TTL !== undefined && TTL > 0n;
    return printable({ ...body, revision: header?.revision, hasToken: token !== undefined, isAlive });
  }

  close(): void {
    this.#client.close();
  }
}

interface Answer {
  readonly header?: { readonly revision: bigint };
  readonly token?: string;
  readonly TTL?: bigint;
}

describe.skipIf(!requirePeer('etcd', targetProgram))('the Auth service', () => {
  const reference = useMembers('etcd', 1, ['--bcrypt-cost=4']);
  const subject = useMembers(targetProgram, 1);

  it('returns the same responses and errors as etcd, except for the listed differences', {
    timeout: 120_000,
  }, async () => {
    const [etcd, quorate] = [reference(), subject()].map(({ endpoints }) => new Session(endpoints[0] ?? ''));
    if (etcd === undefined || quorate === undefined) throw new Error('two members');
    const met = new Set<Difference>();
    for (const step of authScript) {
      const [expected, actual] = await Promise.all([etcd.ask(step), quorate.ask(step)]);
      if (actual === expected) continue;
      const known = DIFFERENCES.find((one) => one.step.test(step.title) && one.ours.test(actual));
      if (known === undefined) expect.soft(actual, step.title).toBe(expected);
      else met.add(known);
    }
    if (targetProgram === 'quorate') expect(DIFFERENCES.filter((one) => !met.has(one))).toEqual([]);
    etcd.close();
    quorate.close();
  });
});
