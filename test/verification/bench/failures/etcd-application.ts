/** The etcd clients of one route: `etcdctl watch` and `etcdctl lease keep-alive`, which use etcd's Go client. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { type ClusterMember, until } from '../../../harness/cluster.ts';
import { KEEPALIVE_MS } from '../../../harness/held-locks.ts';
import { TTL_SECONDS } from '../contender.ts';
import { GROUP_SIZE, Observation, PROBE_KEY } from './observation.ts';
import type { Route } from './selection.ts';
import { addressOf, type Testbed } from './testbed.ts';

/** Shorter than etcdctl's defaults. gRPC for Go raises the ping interval to its minimum of 10 s. */
const FLAGS = ['--keepalive-time=1s', '--keepalive-timeout=1s', '--write-out=json'];
const RESTART_PAUSE_MS = 50;

/** Starts watchers and lease holders, all on `victim`. */
export async function startEtcdClients(route: Route, testbed: Testbed, victim: ClusterMember): Promise<Observation> {
  const observation = new Observation();
  testbed.defer(() => (observation.isOver = true));
  const { memberId } = await victim.client.status();

  const start = (args: readonly string[]) => {
    const child = spawn('etcdctl', [`--endpoints=${route.endpoints().join()}`, ...FLAGS, ...args], {
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    testbed.defer(() => child.kill('SIGKILL'));
    return { child, lines: createInterface(child.stdout), exited: once(child, 'exit') };
  };
  // With a list, the Go client chooses the member, so the first response must confirm it.
  const startOnVictim = (args: readonly string[]) =>
    until('etcdctl to choose the member', 60_000, async () => {
      const started = start(args);
      const [line] = await Promise.race([once(started.lines, 'line'), started.exited]);
      if (String(line).includes(`"member_id":${memberId},`)) return started;
      return void started.child.kill('SIGKILL');
    });

  const watch = async (): Promise<void> => {
    const progress = observation.track('watches', true);
    const running = [await startOnVictim(['watch', PROBE_KEY])];
    // etcdctl exits if its member has no leader. An application would then watch again.
    void observation.repeat(RESTART_PAUSE_MS, () => {
      const { lines, exited } = running.pop() ?? start(['watch', PROBE_KEY]);
      lines.on('line', (line) => line.includes('"kv":') && progress.record());
      return exited;
    });
  };
  const hold = async (index: number): Promise<void> => {
    await delay((KEEPALIVE_MS * index) / GROUP_SIZE);
    const grant = [`--endpoints=${victim.spec.endpoint}`, 'lease', 'grant', String(TTL_SECONDS)];
    const [, id = ''] = (await promisify(execFile)('etcdctl', grant)).stdout.split(' ');
    const { child } = await startOnVictim(['lease', 'keep-alive', id]);
    observation.locks.push(() => child.exitCode !== null);
  };

  await route.pin(addressOf(victim));
  await Promise.all(Array.from({ length: GROUP_SIZE }, (_, index) => [watch(), hold(index)]).flat());
  await route.pin(undefined);
  return observation;
}
