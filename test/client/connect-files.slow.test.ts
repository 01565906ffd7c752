import { AuthenticateRequest } from '../../proto/gen/etcd/auth.ts';
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect, type Transport } from '../../client/index.ts';
import { fileWith } from './auth-fixture.ts';

it.each([
  ['a byte order mark', Buffer.from('\ufeffsecret\n')],
  ['UTF-16', Buffer.from('\ufeffsecret\r\n', 'utf16le')],
  ['a last empty line', Buffer.from('secret\n\n')],
])('connect extracts the exact password from a password file that has %s', async (_, content) => {
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv('QUORATE_ENDPOINTS', 'a:1');
  vi.stubEnv('QUORATE_USER', 'alice');
  vi.stubEnv('QUORATE_PASSWORD_FILE', fileWith(content));
  const passwords: string[] = [];
  const transport: Transport = {
    connect: () => ({
      unary(_method, request, _options, done) {
        passwords.push(AuthenticateRequest.decode(request).password);
        queueMicrotask(() => done({ name: 'PERMISSION_DENIED', text: 'refused', wasSent: true }, undefined));
        return () => undefined;
      },
      stream: () => expect.unreachable('the login was refused'),
      close: () => undefined,
    }),
  };
  await expect(connect(undefined, { transport, connectTimeout: 500 })).rejects.toThrow('refused');
  expect(passwords[0]).toBe('secret');
});

it('connect refuses a CA file without a certificate before it dials', async () => {
  const caFile = fileWith('no certificate');
  const connecting = connect('https://127.0.0.1:1', { tls: { caFile }, connectTimeout: 500 });
  await expect(connecting).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', detail: expect.stringContaining(caFile) });
});
