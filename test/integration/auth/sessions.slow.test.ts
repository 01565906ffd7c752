/** A session and its stored replies belong to one user. Tested on real members with raw session frames. */
import { PutRequest } from '../../../proto/gen/etcd/kv.ts';
import { expect, it } from 'vitest';
import type { Connection } from '../../../client/transport/transport.ts';
import type { AuthChange } from '../../../server/state/model/command.ts';
import { MEMBER } from '../../../server/state/model/caller.ts';
import { SdkCluster } from '../../client/sdk-cluster.ts';
import { Heard, openFrame, request, requestsFrame } from '../../server/rpc/session-client.ts';
import { metadataOf, SESSION } from './member-call.ts';

const OWN = { caller: MEMBER };

class Members {
  readonly cluster = new SdkCluster(1);
  readonly #tokens = new Map<string, string>();

  get #connection(): Connection {
    return this.cluster.quiet.connect('m1:1');
  }

  async start(): Promise<void> {
    await this.cluster.startAll();
    const { auth } = this.cluster.nodes.member(1n);
    for (const name of ['root', 'alice', 'bob']) {
      await this.cluster.run(auth.changePassword({ kind: 'addUser', name, password: name }, OWN));
    }
    await this.change({ kind: 'grantRole', user: 'root', role: 'root' });
  }

  async change(change: AuthChange): Promise<void> {
    await this.cluster.run(this.cluster.nodes.member(1n).auth.change(change, OWN));
  }

  async enableAuth(): Promise<void> {
    await this.change({ kind: 'enable', tokenKey: 'key' });
    for (const name of ['alice', 'bob']) {
      const login = { name, password: name, address: 'h:1' };
      const { token } = await this.cluster.run(this.cluster.nodes.member(1n).auth.authenticate(login));
      this.#tokens.set(name, token);
    }
  }

  /** Opens or resumes a session as `user`. Returns the session ID or the error code. */
  async open(user: string, clientName: string, sessionId = 0n): Promise<bigint | string | undefined> {
    const heard = new Heard();
    const stream = this.#connection.stream(SESSION, metadataOf(this.#tokens.get(user)), {
      onMessage: (bytes) => heard.take(bytes),
      onEnd: () => undefined,
    });
    stream.send(openFrame({ sessionId, clientName }));
    const value = PutRequest.fromPartial({ key: Buffer.from('k'), prevKv: true });
    stream.send(requestsFrame([request(1, { $case: 'put', value }, 1)]));
    await this.cluster.clock.advance(50);
    stream.cancel();
    return heard.welcome?.sessionId ?? heard.goodbye?.failure?.code;
  }
}

it('a client session can be resumed only by the user who opened it', async () => {
  const members = new Members();
  await members.start();
  await members.enableAuth();
  const session = await members.open('alice', 'app 1');
  expect(session).toBeTypeOf('bigint');
  for (const name of ['app 1', '', 'other']) {
    expect(await members.open('bob', name, session as bigint)).toBe('SESSION_EXPIRED');
  }
  expect(await members.open('alice', 'app 1', session as bigint)).toBe(session);
});

it('a client session opened before AuthEnable is bound to the first user who presents its ID and client name', async () => {
  const members = new Members();
  await members.start();
  const [named, unnamed] = [await members.open('', 'app 1'), await members.open('', '')];
  await members.enableAuth();
  expect(await members.open('bob', '', named as bigint)).toBe('SESSION_EXPIRED');
  expect(await members.open('bob', 'app 2', named as bigint)).toBe('SESSION_EXPIRED');
  expect(await members.open('bob', '', unnamed as bigint)).toBe('SESSION_EXPIRED');
  expect(await members.open('alice', 'app 1', named as bigint)).toBe(named);
  // The session now belongs to a user.
  expect(await members.open('bob', 'app 1', named as bigint)).toBe('SESSION_EXPIRED');
});
