/** Three servers of one system with default timeouts, and the processes that an outage kills. */
import { dirname } from 'node:path';
import { freePort } from '../../../harness/ports.ts';
import type { RunningProcess } from '../../../harness/process.ts';
import type { Server } from '../contender.ts';
import { untilListening } from '../failures/proxies.ts';
import { spawnHaproxy } from '../fleet/haproxy.ts';
import { startCluster } from '../lineup.ts';
import { startZooKeeper } from '../zookeeper.ts';

export type Victims = 'members' | 'followers' | 'balancer';

export interface Deployment {
  readonly endpoints: readonly string[];
  /** Kills the victims, runs `during`, restarts them, and waits until they serve clients. */
  interrupt(during: () => Promise<void>): Promise<void>;
  end(): Promise<void>;
}

export async function deploy(program: 'quorate' | 'etcd' | 'zookeeper', victims: Victims): Promise<Deployment> {
  const port = await freePort();
  // Quorate's SDK would bypass the balancer if the members advertised their own addresses.
  const extraArgs = victims === 'balancer' ? [`--advertise-client-urls=http://127.0.0.1:${port}`] : [];
  const contender = await (program === 'zookeeper'
    ? startZooKeeper()
    : startCluster(program, false, { program, extraArgs }));
  const servers = async (): Promise<readonly Server[]> => (await contender.servers?.()) ?? [];
  const balancer = victims === 'balancer' ? await startBalancer(port, await servers()) : undefined;
  const entrances = async (): Promise<readonly Server[]> => (balancer === undefined ? servers() : [balancer]);
  return {
    endpoints: (await entrances()).map(({ endpoint }) => endpoint),
    async interrupt(during) {
      const killed = (await entrances()).slice(victims === 'followers' ? 1 : 0);
      for (const server of killed) server.process.signal('SIGKILL');
      await during();
      await Promise.all(killed.map((server) => server.restart()));
      await entrances();
    },
    async end() {
      await balancer?.process.stop();
      await contender.end();
    },
  };
}

async function startBalancer(port: number, servers: readonly Server[]): Promise<Server> {
  const memberPorts = servers.map(({ endpoint }) => Number(endpoint.split(':')[1]));
  const folder = dirname((servers[0] as Server).process.logFile);
  const start = async (): Promise<RunningProcess> => {
    const started = await spawnHaproxy({ kind: 'restart', port, memberPorts }, folder);
    await untilListening(started, port);
    return started;
  };
  const balancer = {
    endpoint: `127.0.0.1:${port}`,
    process: await start(),
    async restart(): Promise<void> {
      balancer.process = await start();
    },
  };
  return balancer;
}
