/** Starts an ensemble of three servers from Debian's `zookeeper` package, with ZooKeeper's default durability. */
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { until } from '../../harness/cluster.ts';
import { freePort } from '../../harness/ports.ts';
import { startProcess } from '../../harness/process.ts';
import type { Contender, Detour } from './contender.ts';

const JAR = '/usr/share/java/zookeeper.jar';
const START_MS_MAX = 120_000;

export async function startZooKeeper(detour: Detour = async (endpoint) => endpoint): Promise<Contender> {
  if (!existsSync(JAR)) throw new Error(`${JAR} is missing: install Debian's package zookeeper`);
  const root = await mkdtemp(join(tmpdir(), 'quorate-bench-zookeeper-'));
  const plans: { id: number; port: number; listened: string; dialed: string }[] = [];
  for (const id of [1, 2, 3]) {
    const [port, quorum, election] = [await freePort(), `127.0.0.1:${await freePort()}`, await freePort()];
    plans.push({ id, port, listened: `${quorum}:${election}`, dialed: `${await detour(quorum)}:${election}` });
  }
  const servers = await Promise.all(
    plans.map(async ({ id, port }) => {
      const folder = join(root, String(id));
      const ensemble = plans.map((plan) => `server.${plan.id}=${plan.id === id ? plan.listened : plan.dialed}`);
      const settings = [
        ['tickTime=2000', 'initLimit=10', 'syncLimit=5', 'maxClientCnxns=0', 'admin.enableServer=false'],
        [`dataDir=${folder}`, 'clientPortAddress=127.0.0.1', `clientPort=${port}`, ...ensemble],
      ];
      await mkdir(folder);
      await writeFile(join(folder, 'myid'), String(id));
      await writeFile(join(folder, 'zoo.cfg'), settings.flat().join('\n'));
      const args = ['-Xmx1g', '-cp', JAR, 'org.apache.zookeeper.server.quorum.QuorumPeerMain', join(folder, 'zoo.cfg')];
      const command = { command: 'java', args, logFile: join(folder, 'log') };
      const server = {
        port,
        endpoint: `127.0.0.1:${port}`,
        process: await startProcess(command),
        async restart(): Promise<void> {
          server.process = await startProcess(command);
        },
      };
      return server;
    }),
  );
  const untilLeader = (): Promise<(typeof servers)[number]> =>
    until('ZooKeeper to elect a leader', START_MS_MAX, async () => {
      const modes = await Promise.all(servers.map(({ port }) => modeOf(port)));
      return modes.includes(undefined) ? undefined : servers[modes.indexOf('leader')];
    });
  const leader = await untilLeader();
  return {
    name: 'zookeeper',
    isSubject: false,
    target: { program: 'zookeeper', endpoint: await detour(leader.endpoint) },
    pids: [...new Set([leader, ...servers])].map((server) => server.process.pid),
    servers: async () => [...new Set([await untilLeader(), ...servers])],
    async assertSameLeader() {
      if ((await modeOf(leader.port)) !== 'leader') throw new Error('zookeeper: invalid result: the leader changed');
    },
    async end() {
      await Promise.all(servers.map((server) => server.process.stop()));
      await rm(root, { recursive: true });
    },
  };
}

/** Returns "leader" or "follower", or undefined if the server is not serving. */
async function modeOf(port: number): Promise<string | undefined> {
  const socket = connect(port, '127.0.0.1');
  try {
    await once(socket, 'connect');
    socket.write('srvr');
    return /^Mode: (\w+)/m.exec(await text(socket))?.[1];
  } catch {
    return undefined;
  } finally {
    socket.destroy();
  }
}
