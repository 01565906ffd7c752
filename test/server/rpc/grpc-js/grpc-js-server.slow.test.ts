/** `--grpc-server=grpc-js` in a cluster whose members use different gRPC servers, with mutual TLS on both ports. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { get } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectHttp2 } from 'node:http2';
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { createConfig } from '../../../../server/config/config.ts';
import type { RunningServer } from '../../../../server/host/running-server.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { startServer } from '../../../../server/server.ts';
import { Authority } from '../../../harness/certificates.ts';
import { memberFlags } from '../../../harness/member-flags.ts';
import { freePort } from '../../../harness/ports.ts';

const SERVERS = { a: 'grpc-js', b: 'builtin', c: 'grpc-js' } as const;
type Name = keyof typeof SERVERS;
const NAMES = Object.keys(SERVERS) as Name[];
/** A round forces no snapshot if the leader trims its log too late, as after an election. The next round waits longer. */
const ROUNDS_MAX = 5;

it('members with the built-in and the grpc-js server replicate, send snapshots and serve clients over mutual TLS', {
  tags: 'expensive',
}, async () => {
  const authority = new Authority();
  const { certFile, keyFile } = authority.issue('member');
  const tls = { ca: readFileSync(authority.certFile), cert: readFileSync(certFile), key: readFileSync(keyFile) };
  const folder = mkdtempSync(join(tmpdir(), 'quorate-grpc-js-'));
  const peerUrls: Record<string, string> = {};
  for (const name of NAMES) peerUrls[name] = `https://127.0.0.1:${await freePort()}`;
  const running = new Map<Name, RunningServer>();
  onTestFinished(async () => {
    await Promise.all([...running.values()].map((server) => server.stop()));
    rmSync(folder, { recursive: true });
  });
  const logged: string[] = [];
  const start = async (name: Name): Promise<void> => {
    const config = createConfig({
      ...memberFlags(name, peerUrls),
      'grpc-server': SERVERS[name],
      'data-dir': join(folder, name),
      'snapshot-count': 10,
      'snapshot-catchup-entries': 0,
      'listen-client-urls': 'https://127.0.0.1:0',
      'cert-file': certFile,
      'key-file': keyFile,
      'trusted-ca-file': authority.certFile,
      'client-cert-auth': true,
      'peer-cert-file': certFile,
      'peer-key-file': keyFile,
      'peer-trusted-ca-file': authority.certFile,
    });
    const logger = { ...silentLogger, info: (message: string) => void logged.push(`${name}: ${message}`) };
    running.set(name, await startServer(config, { logger }));
  };
  const urlOf = (name: Name): string => running.get(name)?.clientUrls[0] ?? '';
  const connectTo = (name: Name) => connect(urlOf(name), { tls, timeout: 60_000, connectTimeout: 60_000 });
  await Promise.all(NAMES.map(start));

  // Each kind of server misses writes that the leader compacts away, and so has to receive a snapshot.
  const writer = await connectTo('a');
  for (const name of ['b', 'c'] as const) {
    const installed = `${name}: snapshot installed`;
    for (let round = 1; round <= ROUNDS_MAX && !logged.includes(installed); round += 1) {
      await running.get(name)?.stop();
      // The leader keeps its log for a follower that was active within the last two election timeouts.
      await delay(round * 1_000);
      // Concurrent puts would share log entries, and could stay below the snapshot count.
      for (let count = 0; count < 20; count += 1) await writer.kv.put('filler', name);
      await writer.kv.put('last', name);
      await start(name);
      const reader = await connectTo(name);
      expect((await reader.kv.get('last'))?.text()).toBe(name);
      await reader.close();
    }
    expect(logged, `after ${ROUNDS_MAX} restarts`).toContain(installed);
  }
  await writer.close();

  // HTTP/1.1 still works on the client port.
  const [response] = await once(get(`${urlOf('a')}/kv/last`, { ...tls, agent: false }), 'response');
  expect(await text(response)).toBe('c');

  // Only grpc-js announces the encodings that it accepts.
  for (const name of NAMES) {
    const session = connectHttp2(urlOf(name), tls);
    const headers = {
      ':method': 'POST',
      ':path': '/etcdserverpb.Maintenance/Status',
      'content-type': 'application/grpc',
    };
    const [received] = await once(session.request(headers).end(Buffer.alloc(5)), 'response');
    session.destroy();
    expect('grpc-accept-encoding' in received, name).toBe(SERVERS[name] === 'grpc-js');
  }
});
