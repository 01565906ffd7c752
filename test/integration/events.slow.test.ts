/** `quoratectl events`, the Events screen and the charts against three real members with authentication. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect } from '../../client/index.ts';
import type { Sample, Table, ViewReply } from '../../console/protocol.ts';
import { createConfig, type RunningServer, startServer } from '../../server/index.ts';
import { runCtl } from '../ctl/fake-host.ts';
import { requirePeer } from '../harness/etcd.ts';
import { freePort } from '../harness/ports.ts';

describe.runIf(requirePeer('quorate'))('the history of a cluster', () => {
  let servers: RunningServer[];
  let clients: Client[];
  let url: string;
  const warnings: unknown[] = [];

  const ctl = (user: string, ...args: string[]) =>
    runCtl([...args, `--endpoints=${url}`, `--user=${user}`], { environment: { QUORATE_PASSWORD: 'secret' } });
  const lockEvents = async (user: string): Promise<Record<string, unknown>[]> =>
    JSON.parse((await ctl(user, 'events', '--since=1h', '-o', 'json')).output).filter(({ kind }: { kind: string }) =>
      kind.startsWith('grant'),
    );

  async function blocksOf(user: string, screen: string, params = {}): Promise<readonly unknown[]> {
    const post = (path: string, body: object, cookie = '') =>
      fetch(`${url}/console/api/${path}`, {
        method: 'POST',
        headers: { 'quorate-console': '1', cookie },
        body: JSON.stringify(body),
      });
    const login = await post('login', { user, password: 'secret' });
    const response = await post(`view/${screen}`, params, login.headers.get('set-cookie')?.split(';')[0]);
    return ((await response.json()) as ViewReply).screen?.blocks ?? [];
  }

  beforeAll(async () => {
    const address = async (): Promise<string> => `http://127.0.0.1:${await freePort()}`;
    const places = await Promise.all(
      ['a', 'b', 'c'].map(async (name) => ({ name, peer: await address(), own: await address() })),
    );
    const ignore = (): void => undefined;
    const warn = (message: string, fields = {}): void => {
      if (message === 'lock lost') warnings.push(fields);
    };
    const start = ({ name, peer, own }: (typeof places)[number]): Promise<RunningServer> => {
      const config = createConfig({
        name,
        'data-dir': ':memory:',
        'listen-peer-urls': peer,
        'initial-advertise-peer-urls': peer,
        'listen-client-urls': own,
        'advertise-client-urls': own,
        'initial-cluster': places.map((place) => `${place.name}=${place.peer}`).join(),
      });
      return startServer(config, { logger: { debug: ignore, info: ignore, warn, error: ignore } });
    };
    servers = await Promise.all(places.map(start));
    url = places[0]?.own ?? '';
    const setup = await connect(url);
    for (const name of ['root', 'ann']) {
      await setup.admin.users.add(name, 'secret');
      await setup.admin.roles.add(name);
      await setup.admin.users.grantRole(name, name);
    }
    await setup.admin.roles.grantPermission('ann', 'readwrite', { prefix: 'own/' });
    await setup.admin.auth.enable();
    await setup.close();
    clients = [];
    for (const name of ['own', 'hidden']) {
      const client = await connect(url, {
        name: `${name}-worker`,
        namespace: `${name}/`,
        auth: { user: 'root', password: 'secret' },
      });
      clients.push(client);
      const { token } = await client.mutex('db').acquire();
      expect(
        await ctl('root', 'locks', 'force', `${name}/mutex/db`, `--token=${token}`, '--reason=test'),
      ).toMatchObject({ code: 0 });
    }
  });

  afterAll(async () => {
    await Promise.all(clients.map((client) => client.close()));
    await Promise.all(servers.map((server) => server.stop()));
  });

  it('lists a forced lock once, with its client and user', async () => {
    await expect.poll(() => warnings).toHaveLength(6);
    const common = { kind: 'grant-forced', members: ['a', 'b', 'c'], user: 'root', time: expect.stringMatching(/Z$/) };
    expect(await lockEvents('root')).toMatchObject([
      { ...common, lock: 'own/mutex/db', client: expect.stringContaining('own-worker') },
      { ...common, lock: 'hidden/mutex/db' },
    ]);
    expect(warnings[0]).toMatchObject({ lock: 'own/mutex/db', cause: 'forced', user: 'root' });
    expect((await ctl('root', 'events')).output).toMatch(
      /^TIME \(UTC\).*grant-forced +a,b,c .*"own\/mutex\/db".*by "root"/s,
    );
  });

  it('selects events by --since, and rejects an invalid period', async () => {
    expect((await ctl('root', 'events', '--since=1ms', '-o', 'raw')).output).not.toContain('grant-forced');
    expect(await ctl('root', 'events', '--since=yesterday')).toMatchObject({ code: 2 });
  });

  it('links the lock of an event in the console', async () => {
    const [table] = (await blocksOf('root', 'events', { search: 'hidden-worker' })) as Table[];
    expect(table?.rows).toHaveLength(1);
    expect(table?.rows[0]?.cells).toContainEqual(
      expect.objectContaining({ to: { screen: 'lock', name: 'hidden/mutex/db' } }),
    );
  });

  it('shows a user only the names of readable locks, and no users', async () => {
    const seen = [await lockEvents('ann'), await blocksOf('ann', 'events')].map((events) => JSON.stringify(events));
    for (const text of seen) {
      expect(text).toMatch(/own\/mutex\/db.*own-worker/);
      expect(text).not.toMatch(/hidden|root/);
    }
    const ann = await connect(url, { auth: { user: 'ann', password: 'secret' } });
    clients.push(ann);
    const events = (await ann.admin.diagnosis.collect({ events: 500 })).flatMap((member) => member.events);
    const names = events.map(
      ({ names, lock, client, user }) => `${names}${Buffer.from(lock).toString()}${client}${user}`,
    );
    expect(names.filter((text) => text !== '')).toEqual(
      Array(3).fill(expect.stringMatching(/^own\/mutex\/dbown-worker/)),
    );
  });

  it('has the chart data of all members in the first response of the Overview', async () => {
    const charts = async () => ((await blocksOf('ann', 'overview')) as Sample[]).find(({ kind }) => kind === 'charts');
    await expect
      .poll(charts, { interval: 500, timeout: 20_000 })
      .toMatchObject({ isPartial: false, requests: expect.arrayContaining([expect.any(Number)]) });
  });

  it('keeps the events when a member stops, and names that member', async () => {
    await servers.pop()?.stop();
    await expect
      .poll(() => lockEvents('root'), { interval: 500, timeout: 20_000 })
      .toMatchObject(Array(2).fill({ members: ['a', 'b'] }));
    expect((await ctl('root', 'events')).errors).toContain('The events of c are missing: no response.');
  });
});
