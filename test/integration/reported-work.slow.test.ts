import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../client/index.ts';
import { createConfig, startServer } from '../../server/index.ts';
import { silentLogger as logger } from '../../server/lib/logger.ts';
import { runCtl } from '../ctl/fake-host.ts';
import { requirePeer } from '../harness/etcd.ts';
import { freePort } from '../harness/ports.ts';

const PATIENCE = { timeout: 60_000, interval: 250 };

it.runIf(requirePeer('quorate'))(
  'three failed terms in clients of different members reach doctor and the metrics, also after the leader has stopped',
  { tags: 'expensive' },
  async () => {
    const address = async (): Promise<string> => `http://127.0.0.1:${await freePort()}`;
    const places = await Promise.all(
      ['a', 'b', 'c'].map(async (name) => ({ name, peer: await address(), url: await address() })),
    );
    const start = async ({ name, peer, url }: (typeof places)[number]) => {
      const config = createConfig({
        name,
        'data-dir': ':memory:',
        'listen-peer-urls': peer,
        'initial-advertise-peer-urls': peer,
        'listen-client-urls': url,
        'advertise-client-urls': url,
        'initial-cluster': places.map((place) => `${place.name}=${place.peer}`).join(),
      });
      return { name, url, server: await startServer(config, { logger }) };
    };
    let members = await Promise.all(places.map(start));
    onTestFinished(async () => {
      await Promise.all(members.map(({ server }) => server.stop()));
    });

    for (const { name, url } of members) {
      const client = await connect(url, { name: `client-${name}`, connectTimeout: 60_000, logger });
      onTestFinished(() => client.close({ timeout: 0 }));
      await expect(client.election('indexer').lead(() => Promise.reject(new Error('disk full')))).rejects.toThrow(
        'disk full',
      );
    }

    const reporters = async () => {
      const pages = await Promise.all(members.map(async ({ url }) => (await fetch(`${url}/metrics`)).text()));
      return members.filter((_, place) => pages[place]?.includes('stuck_items{problem="election-failing"} 3\n'));
    };
    const text = '3 recent terms ended with an error, most recently on client-c: disk full';
    const expectReported = async (): Promise<void> => {
      await expect.poll(reporters, PATIENCE).toHaveLength(1);
      for (const { url } of members) {
        for (const command of [['doctor'], ['elections', 'ls']])
          await expect
            .poll(async () => (await runCtl([...command, `--endpoints=${url}`])).output, PATIENCE)
            .toContain(text);
      }
    };
    await expectReported();
    const [leader] = await reporters();
    members = members.filter((member) => member !== leader);
    await leader?.server.stop();
    await expectReported();
  },
);
