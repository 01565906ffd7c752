/** Tests a member's systemd readiness notification on a real socket. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { fetchDescription } from '../../../server/rpc/peer/describe.ts';
import { quorateMain, requirePeer } from '../../harness/etcd.ts';
import { freePort } from '../../harness/ports.ts';
import { needs } from '../../harness/requirements.ts';

/** A Python stand-in for systemd that prints "listening", and then each notification that it receives. */
const RECEIVER = `
import socket, sys
receiver = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
receiver.bind(sys.argv[1])
print('listening', flush=True)
while True: print(receiver.recv(4096).decode(), flush=True)
`;

let folder: string;
let children: ChildProcess[];

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-notify-'));
  children = [];
});
afterEach(async () => {
  for (const child of children) {
    const ended = once(child, 'exit');
    child.kill();
    await ended;
  }
  rmSync(folder, { recursive: true });
});

function hasTools(): boolean {
  try {
    execFileSync('python3', ['--version']);
    execFileSync('systemd-notify', ['--version']);
    return true;
  } catch {
    return false;
  }
}

function run(command: string, args: readonly string[], environment: NodeJS.ProcessEnv = {}): () => string {
  const child = spawn(command, args, { env: { ...process.env, ...environment }, stdio: ['ignore', 'pipe', 'inherit'] });
  children.push(child);
  let output = '';
  child.stdout.on('data', (bytes: Buffer) => (output += bytes.toString()));
  return () => output;
}

it.runIf(needs('systemd-notify and Python', hasTools()) && requirePeer('quorate'))(
  'a member sends READY=1 to systemd once it serves, and not while it waits for peers',
  async () => {
    const socket = join(folder, 'notify');
    const notifications = run('python3', ['-c', RECEIVER, socket]);
    await expect.poll(notifications, { timeout: 60_000 }).toBe('listening\n');
    const [client, ...peers] = await Promise.all([1, 2, 3].map(() => freePort()));
    const cluster = peers.map((port, place) => `m${place}=http://127.0.0.1:${port}`).join();
    const start = (place: number, environment: NodeJS.ProcessEnv): void => {
      const flags = {
        name: `m${place}`,
        'data-dir': join(folder, `m${place}`),
        'listen-client-urls': `http://127.0.0.1:${place === 0 ? client : 0}`,
        'listen-peer-urls': `http://127.0.0.1:${peers[place]}`,
        'initial-cluster': cluster,
        'log-level': 'error',
      };
      const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
      run(process.execPath, [quorateMain, ...args], environment);
    };
    start(0, { NOTIFY_SOCKET: socket });
    // Wait until the first member has started and is waiting for its peer.
    const isThere = (): Promise<boolean> =>
      fetchDescription({ url: `http://127.0.0.1:${peers[0]}`, certificates: undefined }).then(
        () => true,
        () => false,
      );
    await expect.poll(isThere, { timeout: 60_000 }).toBe(true);
    expect(notifications()).toBe('listening\n');
    start(1, {});
    await expect.poll(notifications, { timeout: 60_000 }).toContain('READY=1');
    const sdk = await connect(`127.0.0.1:${client}`, { timeout: 60_000 });
    await sdk.kv.put('k', 'v');
    await sdk.close();
  },
);
