/** The user and target that the audit log records. */
import { AuthDefinition, AuthUserChangePasswordRequest } from '../../../../proto/gen/etcd/auth.ts';
import { expect, it } from 'vitest';
import { type LogFields, silentLogger } from '../../../../server/lib/logger.ts';
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import { auditTargetOf } from '../../../../server/rpc/call/audit-target.ts';
import { TestServer } from '../test-server.ts';
import { header } from '../fake-member.ts';
import { openAuth } from '../open-auth.ts';

const LOGIN = 7;

it.each([
  ['whose password change invalidates their own token', true, 'done'],
  ['whose password change is denied', false, 'etcdserver: permission denied'],
])('the audit log records the name of a user %s', async (_name, isAllowed, outcome) => {
  const audited: (LogFields | undefined)[] = [];
  const info = (message: string, fields?: LogFields): void => {
    if (message === 'audit') audited.push(fields);
  };
  let login = LOGIN;
  const auth = {
    ...openAuth,
    callerOf: () => LOGIN,
    nameOf: (caller: number) => (caller === login ? 'root' : ''),
    allow: () => (isAllowed ? Promise.resolve() : Promise.reject(new QuorateError('PERMISSION_DENIED'))),
    changePassword: () => {
      login += 1;
      return Promise.resolve({ header });
    },
  };
  const fixture = await TestServer.open({ auth }, { ...silentLogger, info });
  const { userChangePassword } = AuthDefinition.methods;
  const request = AuthUserChangePasswordRequest.fromPartial({ name: 'root', password: 'new' });
  await fixture.call(AuthDefinition, userChangePassword, request).catch(() => undefined);
  await fixture.close();
  expect(audited).toMatchObject([
    { call: '/etcdserverpb.Auth/UserChangePassword', user: 'root', target: 'name="root"', outcome },
  ]);
});

it.each([
  [{ name: 'alice', password: 'secret', hashedPassword: 'secret' }, 'name="alice"'],
  [{ user: 'alice', role: 'a" role="b' }, 'user="alice" role="a\\" role=\\"b"'],
  [{ name: 'reader', perm: { key: Buffer.from('a'), rangeEnd: Buffer.alloc(0) } }, 'name="reader" key="a"'],
  [{ ID: 0xabn, peerURLs: ['http://a:2380'] }, 'ID="ab" peerURLs="http://a:2380"'],
  [{ name: Buffer.from('mutex/a'), token: 7n }, 'name="mutex/a"'],
  [{ name: 'a'.repeat(1_000) }, `name="${'a'.repeat(256)}"`],
  [{}, undefined],
])('the audit target has only the identifying fields of a request (%#)', (request, target) => {
  expect(auditTargetOf(request)).toBe(target);
});
