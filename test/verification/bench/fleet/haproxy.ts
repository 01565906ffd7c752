/**
 * HAProxy as the fleet's TCP proxy, with its default retries and health checks. Without `option redispatch`, it holds a
 * connection to a crashed member for 3 s, and keeps choosing that member for up to 6 s.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type RunningProcess, startProcess } from '../../../harness/process.ts';
import { CONNECTIONS_MAX } from '../failures/proxies.ts';
import type { ProxyRequest } from './proxy-process.ts';

export async function spawnHaproxy({ port, memberPorts }: ProxyRequest, folder: string): Promise<RunningProcess> {
  const file = join(folder, 'haproxy.cfg');
  const config = `
global
  maxconn ${CONNECTIONS_MAX}
defaults
  mode tcp
  timeout connect 5s
  timeout client 1h
  timeout server 1h
listen members
  bind 127.0.0.1:${port}
  balance roundrobin
${memberPorts.map((each) => `  server m${each} 127.0.0.1:${each} check\n`).join('')}`;
  await writeFile(file, config);
  return startProcess({ command: 'haproxy', args: ['-db', '-f', file], logFile: `${file}.log` });
}
