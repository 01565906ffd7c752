import { expect, it, onTestFinished } from 'vitest';
import { createAdmin } from '../../../../client/index.ts';
import { createConfig, startServer } from '../../../../server/index.ts';
import { Authority } from '../../../harness/certificates.ts';

it.each(['builtin', 'grpc-js'])('a member with --grpc-server=%s reports the waits of new clients', async (kind) => {
  const authority = new Authority();
  const { certFile, keyFile } = authority.issue('member');
  const server = await startServer(
    createConfig({
      'data-dir': ':memory:',
      'grpc-server': kind,
      'listen-client-urls': 'https://127.0.0.1:0',
      'listen-peer-urls': 'http://127.0.0.1:0',
      'listen-metrics-urls': 'http://127.0.0.1:0',
      'cert-file': certFile,
      'key-file': keyFile,
    }),
  );
  onTestFinished(() => server.stop());
  const admin = createAdmin(server.clientUrls, { tls: { caFile: authority.certFile } });
  onTestFinished(() => admin.close());
  // A new password uses the same hashing slots as a login.
  await admin.users.add('alice', 'secret');
  const some = { count: expect.toSatisfy((count: number) => count > 0) };
  expect(await admin.diagnosis.inspect()).toMatchObject({ handshakeWaits: some, loginWaits: some });
  const metrics = await (await fetch(`${server.metricsUrls[0]}/metrics`)).text();
  expect(metrics).toMatch(/^quorate_connect_wait_seconds_count\{kind="handshake"\} [1-9]/m);
  expect(metrics).toMatch(/^quorate_connect_wait_seconds_count\{kind="login"\} [1-9]/m);
});
