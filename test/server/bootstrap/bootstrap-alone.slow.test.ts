/** A member that bootstrapped a cluster alone loses its disk. Only the members that joined later know that cluster. */
import { afterEach, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { createConfig } from '../../../server/config/config.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { freePort } from '../../harness/ports.ts';
import { changeMembership, idOf, memberAdd, memberRemove, untilVoting } from '../../integration/members-client.ts';

const running = new Map<string, Promise<RunningServer>>();
const lines: string[] = [];

afterEach(async () => {
  await Promise.all([...running.values()].map(async (server) => (await server).stop()));
  running.clear();
});

/** Starts an in-memory member, so every start is like one after disk loss. */
function start(name: string, url: string, others: readonly string[]): Promise<RunningServer> {
  const config = createConfig({
    name,
    'data-dir': ':memory:',
    'heartbeat-interval': 50,
    'election-timeout': 500,
    'listen-client-urls': 'http://127.0.0.1:0',
    'listen-peer-urls': url,
    'initial-cluster': [...others, `${name}=${url}`].join(),
    'initial-cluster-state': others.length > 0 ? 'existing' : 'new',
  });
  const log = (text: string): number => lines.push(`${name}: ${text}`);
  const server = startServer(config, { logger: { ...silentLogger, info: log, warn: log, error: log } });
  running.set(name, server);
  return server;
}

it('the first member of a cluster that has since grown does not bootstrap a second cluster after losing its disk', {
  tags: 'expensive',
}, async () => {
  const urlOf = async (): Promise<string> => `http://127.0.0.1:${await freePort()}`;
  const [a, b, c] = [await urlOf(), await urlOf(), await urlOf()];
  const first = await start('a', a, []);
  const join = async (name: string, url: string): Promise<RunningServer> => {
    await changeMembership(first, memberAdd, { peerURLs: [url], isLearner: false });
    const member = await start(name, url, [`a=${a}`]);
    await untilVoting(member, first);
    return member;
  };
  const second = await join('b', b);
  await join('c', c);
  const client = await connect(second, { timeout: 30_000 });
  await client.kv.put('k', 'kept');
  await first.stop();
  const emptied = start('a', a, []);
  await expect.poll(() => lines.some((line) => line.startsWith('a: the cluster knows this member'))).toBe(true);
  expect(await Promise.race([emptied, Promise.resolve('it waits')])).toBe('it waits');
  // Follow the advice in the member's log: remove the member and add it again.
  await changeMembership(second, memberRemove, { ID: await idOf(second, a) });
  await changeMembership(second, memberAdd, { peerURLs: [a], isLearner: false });
  const replaced = await connect(await emptied, { timeout: 30_000 });
  expect((await replaced.kv.get('k'))?.text()).toBe('kept');
  await Promise.all([client.close(), replaced.close()]);
});
