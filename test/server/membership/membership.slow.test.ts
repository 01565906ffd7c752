/** Tests adding, replacing and removing members of a running cluster. */
import { afterEach, describe, expect, it } from 'vitest';
import { connect, type Client as Sdk } from '../../../client/index.ts';
import { createConfig, type ServerConfig } from '../../../server/config/config.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { freePort } from '../../harness/ports.ts';
import {
  callMember,
  changeMembership,
  idOf,
  memberAdd,
  memberList,
  memberPromote,
  memberRemove,
  memberUpdate,
  untilVoting,
} from '../../integration/members-client.ts';

interface MemberSpec {
  readonly name: string;
  readonly peerUrl: string;
}

const running = new Map<string, RunningServer>();
const clients: Sdk[] = [];

afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close({ timeout: 1_000 })));
  await Promise.all([...running.values()].map((server) => server.stop()));
  running.clear();
});

async function planMember(name: string): Promise<MemberSpec> {
  return { name, peerUrl: `http://127.0.0.1:${await freePort()}` };
}

async function start(
  { name, peerUrl }: MemberSpec,
  cluster: readonly MemberSpec[],
  state = 'existing',
  change: (config: ServerConfig) => ServerConfig = (config) => config,
): Promise<RunningServer> {
  const config = createConfig({
    name,
    'data-dir': ':memory:',
    'heartbeat-interval': 50,
    'election-timeout': 500,
    'listen-client-urls': 'http://127.0.0.1:0',
    'listen-peer-urls': peerUrl,
    'initial-advertise-peer-urls': peerUrl,
    'initial-cluster': cluster.map((member) => `${member.name}=${member.peerUrl}`).join(),
    'initial-cluster-state': state,
  });
  const server = await startServer(change(config));
  running.set(name, server);
  return server;
}

async function sdkOf(server: RunningServer): Promise<Sdk> {
  const client = await connect(server, { timeout: 30_000, connectTimeout: 30_000 });
  clients.push(client);
  return client;
}

async function namesAt(server: RunningServer): Promise<readonly string[]> {
  const { members } = await callMember(server, memberList, { linearizable: true });
  return members.map(({ name, isLearner }) => `${name}${isLearner ? ' (learner)' : ''}`).sort();
}

async function startCluster(count: number): Promise<readonly [readonly MemberSpec[], readonly RunningServer[]]> {
  const places = await Promise.all(['a', 'b', 'c', 'd', 'e'].slice(0, count).map(planMember));
  return [places, await Promise.all(places.map((place) => start(place, places, 'new')))];
}

const refusalOf = (work: Promise<unknown>): Promise<unknown> =>
  work.then(
    () => 'done',
    (error: { readonly details: string }) => error.details,
  );

describe('a single-member cluster', () => {
  it('grows to three members, and keeps serving after the first member stops', async () => {
    const [[a], [first]] = (await startCluster(1)) as [[MemberSpec], [RunningServer]];
    const client = await sdkOf(first);
    await client.kv.put('k', 'before');
    const places = [a, await planMember('b'), await planMember('c')];
    const joined: RunningServer[] = [];
    for (const place of places.slice(1)) {
      const { member } = await changeMembership(first, memberAdd, { peerURLs: [place.peerUrl], isLearner: false });
      expect(member).toMatchObject({ name: '', isLearner: false, peerURLs: [place.peerUrl] });
      const server = await start(place, places);
      await untilVoting(server, first);
      joined.push(server);
    }
    expect(await namesAt(first)).toEqual(['a', 'b', 'c']);
    await first.stop();
    running.delete('a');
    const others = await Promise.all(joined.map(sdkOf));
    await others[0]?.kv.put('k', 'after');
    expect((await others[1]?.kv.get('k'))?.text()).toBe('after');
  });
});

describe('three members', () => {
  it('replace a dead member, and the new member receives all data', async () => {
    const [places, servers] = await startCluster(3);
    const [first, , third] = servers as [RunningServer, RunningServer, RunningServer];
    await (await sdkOf(first)).kv.put('k', 'v');
    const [, , dead] = places as [MemberSpec, MemberSpec, MemberSpec];
    const id = await idOf(first, dead.peerUrl);
    await third.stop();
    running.delete('c');
    await expect.poll(() => refusalOf(callMember(first, memberRemove, { ID: id }))).toMatch(/done|member not found/);
    const place = await planMember('d');
    await changeMembership(first, memberAdd, { peerURLs: [place.peerUrl], isLearner: false });
    const newcomer = await start(place, [...places.slice(0, 2), place]);
    await untilVoting(newcomer, first);
    expect(await namesAt(first)).toEqual(['a', 'b', 'd']);
    expect((await (await sdkOf(newcomer)).kv.get('k', { consistency: 'serializable' }))?.text()).toBe('v');
  });

  it('let a new or wiped member add itself to the cluster if it is configured to join automatically', {
    tags: 'expensive',
  }, async () => {
    const [places, servers] = await startCluster(3);
    const [first, second] = servers as [RunningServer, RunningServer];
    const [, b] = places as [MemberSpec, MemberSpec];
    const byItself = (config: ServerConfig): ServerConfig => ({ ...config, joinsByItself: true });
    const newcomer = await planMember('d');
    await untilVoting(await start(newcomer, [...places, newcomer], 'existing', byItself), first);
    const former = await idOf(first, b.peerUrl);
    await second.stop();
    // The member restarts empty, because its data was in memory.
    await untilVoting(await start(b, places, 'new', byItself), first);
    expect(await idOf(first, b.peerUrl)).not.toBe(former);
    expect(await namesAt(first)).toEqual(['a', 'b', 'c', 'd']);
  });

  it('are replaced one by one while a client keeps writing and discovers the new endpoints', {
    tags: 'expensive',
  }, async () => {
    const [places, servers] = await startCluster(3);
    const endpoints = servers.flatMap(({ clientUrls }) => clientUrls);
    const client = await connect(endpoints, { timeout: 60_000 });
    clients.push(client);
    let isMoving = true;
    const writes = (async () => {
      let count = 0;
      for (; isMoving; count += 1) await client.kv.put('count', String(count));
      return count;
    })();
    let all = [...places];
    for (const [at, old] of places.entries()) {
      const place = await planMember(`new-${at}`);
      all = [...all, place];
      const leader = [...running.values()].at(-1) as RunningServer;
      await changeMembership(leader, memberAdd, { peerURLs: [place.peerUrl], isLearner: false });
      const server = await start(place, all);
      await untilVoting(server, leader);
      const left = running.get(old.name) as RunningServer;
      await changeMembership(server, memberRemove, { ID: await idOf(server, old.peerUrl) });
      expect(await left.done).toBe('removed');
      running.delete(old.name);
      all = all.filter((one) => one !== old);
    }
    const before = await client.kv.get('count');
    await client.kv.put('after', 'v');
    isMoving = false;
    const count = await writes;
    expect(count).toBeGreaterThan(10);
    expect(Number((await client.kv.get('count'))?.text())).toBe(count - 1);
    expect(Number(before?.text())).toBeGreaterThan(0);
    const [last] = [...running.values()];
    expect(await namesAt(last as RunningServer)).toEqual(['new-0', 'new-1', 'new-2']);
  });

  it('notify a removed member, which then stops', async () => {
    const [places, servers] = await startCluster(3);
    const [first, second, third] = servers as [RunningServer, RunningServer, RunningServer];
    for (const [server, place] of [
      [third, places[2]],
      [first, places[0]],
    ] as const) {
      await changeMembership(second, memberRemove, { ID: await idOf(second, (place as MemberSpec).peerUrl) });
      expect(await server.done).toBe('removed');
    }
    expect(await namesAt(second)).toEqual(['b']);
    await (await sdkOf(second)).kv.put('k', 'alone');
  });

  it('send the MemberRemove response even if the request removes the member that handles it', {
    tags: 'expensive',
  }, async () => {
    const [places, servers] = await startCluster(3);
    const [first, second] = servers as [RunningServer, RunningServer, RunningServer];
    for (const [at, server] of [first, second].entries()) {
      const id = await idOf(server, (places[at] as MemberSpec).peerUrl);
      const { members } = await changeMembership(server, memberRemove, { ID: id });
      expect(members.map(({ name }) => name)).toEqual(expect.not.arrayContaining([(places[at] as MemberSpec).name]));
      expect(members).toHaveLength(2 - at);
      expect(await server.done).toBe('removed');
    }
  });

  it("reject invalid changes and changes that would lose quorum, with etcd's errors", async () => {
    const [places, servers] = await startCluster(3);
    const [first, , third] = servers as [RunningServer, RunningServer, RunningServer];
    const [a, b, c] = places as [MemberSpec, MemberSpec, MemberSpec];
    const add = (urls: readonly string[], isLearner = false): Promise<unknown> =>
      refusalOf(callMember(first, memberAdd, { peerURLs: [...urls], isLearner }));
    await expect.poll(() => add([a.peerUrl])).toBe('etcdserver: Peer URLs already exists');
    expect(await add([])).toBe('etcdserver: given member URLs are invalid');
    expect(await add(['nonsense'])).toBe('etcdserver: given member URLs are invalid');
    expect(await refusalOf(callMember(first, memberRemove, { ID: 1n }))).toBe('etcdserver: member not found');
    const voter = await idOf(first, b.peerUrl);
    expect(await refusalOf(callMember(first, memberPromote, { ID: voter }))).toBe(
      'etcdserver: can only promote a learner member',
    );
    const taken = { ID: voter, peerURLs: [a.peerUrl] };
    expect(await refusalOf(callMember(first, memberUpdate, taken))).toBe('etcdserver: Peer URLs already exists');
    expect(await add(['http://127.0.0.1:1'], true)).toBe('done');
    expect(await add(['http://127.0.0.1:2'], true)).toBe('etcdserver: too many learner members in cluster');
    const learner = await idOf(first, 'http://127.0.0.1:1');
    expect(await refusalOf(callMember(first, memberPromote, { ID: learner }))).toBe(
      'etcdserver: can only promote a learner member which is in sync with leader',
    );
    expect(await refusalOf(callMember(first, memberRemove, { ID: learner }))).toBe('done');
    await third.stop();
    running.delete('c');
    // With two of three members up, only the member that is down may be removed.
    await expect
      .poll(() => refusalOf(callMember(first, memberRemove, { ID: voter })))
      .toBe('etcdserver: unhealthy cluster');
    expect(await refusalOf(callMember(first, memberRemove, { ID: await idOf(first, c.peerUrl) }))).toBe('done');
  });
});
