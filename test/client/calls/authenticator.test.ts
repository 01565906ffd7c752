import { AuthenticateResponse } from '../../../proto/gen/etcd/auth.ts';
import { expect, it } from 'vitest';
import { Authenticator } from '../../../client/calls/authenticator.ts';
import { CredentialSource, type Credentials } from '../../../client/calls/credentials.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { ConnectionManager } from '../../../client/calls/failover/connection-manager.ts';
import { MemberRotation } from '../../../client/core/member-rotation.ts';
import type { CallStatus, Connection } from '../../../client/transport/transport.ts';
import { VirtualClock } from '../../server/node/virtual-clock.ts';

const OK: CallStatus = { name: 'OK', text: '', wasSent: true };

/** Returns an Authenticator whose members always respond as given in `answers`. */
function authenticator(credentials: Credentials, answers: ReadonlyMap<string, readonly [CallStatus, Buffer?]>) {
  const connectionTo = (member: string): Connection => ({
    unary: (_method, _request, _options, done) => {
      const [status, answer] = answers.get(member) ?? [OK];
      queueMicrotask(() => done(status, answer));
      return () => undefined;
    },
    stream: () => {
      throw new Error('no streams here');
    },
    close: () => undefined,
  });
  const [clock, random] = [new VirtualClock(), { below: () => 0 }];
  const rotation = new MemberRotation([...answers.keys()], random);
  return new Authenticator(
    new CredentialSource(credentials, () => '', clock, silentLogger),
    new ConnectionManager({ transport: { connect: connectionTo }, rotation, clock, random }),
    clock,
  );
}

it("the SDK's login tries the next member after a malformed response", async () => {
  const token = Buffer.from(AuthenticateResponse.encode(AuthenticateResponse.fromPartial({ token: 'good' })).finish());
  const answers = new Map([
    ['a:1', [OK, Buffer.from([10, 9])] as const],
    ['b:1', [OK, token] as const],
  ]);
  const tokens = authenticator({ user: 'u', password: 'p' }, answers);
  await tokens.refresh();
  expect(tokens.metadata()).toEqual({ token: 'good' });
});

it.each([{}, { user: 'u' }, { username: 'u', password: 'p' }])(
  "the SDK's login rejects the incomplete credentials %j only if authentication is enabled",
  async (given) => {
    const requested = (text: string): Promise<void> => {
      const status: CallStatus = { name: 'INVALID_ARGUMENT', text, wasSent: true };
      return authenticator(given as Credentials, new Map([['a:1', [status]]])).refresh();
    };
    await requested('etcdserver: authentication is not enabled');
    await expect(requested('etcdserver: authentication failed, invalid user ID or password')).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining('auth.user and auth.password must be strings'),
    });
  },
);

it("the renewer thread keeps its own newer password while the main thread's login is unchanged", async () => {
  const token = Buffer.from(AuthenticateResponse.encode(AuthenticateResponse.fromPartial({ token: 'new' })).finish());
  const tokens = authenticator({ user: 'u', password: 'new' }, new Map([['a:1', [OK, token] as const]]));
  const login = { metadata: { token: 'old' }, accepted: { user: 'u', password: 'old' } };
  tokens.adopt(login);
  await tokens.refresh();
  tokens.adopt(structuredClone(login));
  expect(tokens.lastLogin.accepted?.password).toBe('new');
});
