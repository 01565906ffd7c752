/**
 * HAProxy and nginx with the settings of docs/operations/configuration.md. As HTTP/2 proxies, both choose a member for
 * each stream. They then terminate TLS, and open their own TLS connections to the members.
 */
import { once } from 'node:events';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { until } from '../../../harness/cluster.ts';
import { freePort } from '../../../harness/ports.ts';
import type { RunningProcess } from '../../../harness/process.ts';
import type { Route } from './selection.ts';
import { CLIENT_PORT, type Testbed } from './testbed.ts';

export const CONNECTIONS_MAX = 8_000;

export async function startHaproxy(testbed: Testbed, mode: 'http' | 'tcp'): Promise<Route> {
  const { addresses, authority } = testbed;
  const [port, file, pem] = [await freePort(), testbed.pathOf(`haproxy-${mode}`), await writePem(testbed)];
  const http2 = pem === undefined ? 'proto h2' : `ssl crt ${pem} ca-file ${authority?.certFile} alpn h2`;
  const protocol = mode === 'http' ? http2 : '';
  const config = `
global
  maxconn ${CONNECTIONS_MAX}
  stats socket ${file}.sock level admin
defaults
  mode ${mode}
  timeout connect 5s
  timeout client 1h
  timeout server 1h
  option redispatch
frontend clients
  bind 127.0.0.1:${port} ${protocol}
  default_backend members
backend members
  balance roundrobin
${addresses.map((address) => `  server ${address} ${address}:${CLIENT_PORT} ${protocol} check\n`).join('')}`;
  await writeFile(file, config);
  await untilListening(await testbed.spawn('haproxy', '-db', '-f', file), port);
  return {
    endpoints: () => [`127.0.0.1:${port}`],
    async pin(pinned) {
      const commands = addresses.map((each) => `set weight members/${each} ${each === (pinned ?? each) ? 1 : 0}`);
      const response = await text(connect(`${file}.sock`).end(`${commands.join(';')}\n`));
      if (response.trim() !== '') throw new Error(`HAProxy: ${response}`);
    },
  };
}

export async function startNginx(testbed: Testbed): Promise<Route> {
  const { addresses } = testbed;
  const [port, file, pem] = [await freePort(), testbed.pathOf('nginx'), await writePem(testbed)];
  const scheme = pem === undefined ? 'grpc' : 'grpcs';
  const certificates = ['ssl', 'grpc_ssl'].map((side) => `${side}_certificate ${pem}; ${side}_certificate_key ${pem};`);
  // A reload would end or orphan the open connections, so the existence of a file selects the pinned member.
  const pins = addresses.map((each) => `if (-f ${file}.${each}) { grpc_pass ${scheme}://${each}:${CLIENT_PORT}; }`);
  const config = `
daemon off;
master_process off;
pid ${file}.pid;
events { worker_connections ${2 * CONNECTIONS_MAX}; }
http {
  access_log off;
  ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${file}.tmp;`).join(' ')}
  upstream members { ${addresses.map((address) => `server ${address}:${CLIENT_PORT};`).join(' ')} }
  server {
    listen 127.0.0.1:${port} http2 ${pem === undefined ? ';' : `ssl; ${certificates.join(' ')}`}
    client_max_body_size 0;
    http2_max_concurrent_streams 1024;
    location / {
      ${pins.join(' ')}
      grpc_pass ${scheme}://members;
      grpc_read_timeout 1h;
      grpc_send_timeout 1h;
    }
  }
}`;
  await writeFile(file, config);
  await untilListening(await testbed.spawn('nginx', '-e', 'stderr', '-c', file), port);
  return {
    endpoints: () => [`127.0.0.1:${port}`],
    async pin(pinned) {
      for (const address of addresses) await rm(`${file}.${address}`, { force: true });
      if (pinned !== undefined) await writeFile(`${file}.${pinned}`, '');
    },
  };
}

/** Returns a file with the members' certificate and key, or undefined without TLS. */
async function writePem({ authority }: Testbed): Promise<string | undefined> {
  if (authority === undefined) return undefined;
  const parts = await Promise.all(['member.pem', 'member.key'].map((name) => readFile(join(authority.folder, name))));
  const file = join(authority.folder, 'proxy.pem');
  await writeFile(file, parts);
  return file;
}

export async function untilListening(proxy: RunningProcess, port: number): Promise<void> {
  await until('the proxy to listen', 10_000, () => {
    if (proxy.exit() !== undefined) throw new Error(proxy.logTail());
    const socket = connect(port, '127.0.0.1');
    return once(socket, 'connect').then(
      () => socket.destroy(),
      () => undefined,
    );
  });
}
