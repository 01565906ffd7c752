/**
 * Kubernetes on three members: its API server keeps every object in etcd, reads consistently from a cache that it fills by watching, and
 * compacts by itself. QUORATE_TARGET=etcd runs the same against etcd.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ApiServer, type KubeEvent, type KubeObject } from '../../harness/api-server.ts';
import { Cluster, until } from '../../harness/cluster.ts';
import { requirePeer, targetProgram } from '../../harness/etcd.ts';

const MAPS = '/api/v1/namespaces/default/configmaps';
const TIMEOUT_MS = 120_000;

function configMap(name: string, data: Readonly<Record<string, string>>): KubeObject {
  return { metadata: { name, labels: { made: 'here' } }, data };
}

describe.skipIf(!requirePeer(targetProgram, 'kube-apiserver'))(`kube-apiserver on ${targetProgram}`, () => {
  let cluster: Cluster;
  let folder: string;
  let server: ApiServer;
  const endpoints = (): readonly string[] => cluster.members.map(({ spec }) => spec.endpoint);

  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-kubernetes-'));
    cluster = await Cluster.start({ program: targetProgram });
    server = await ApiServer.start(endpoints(), folder);
  }, TIMEOUT_MS);
  afterAll(async () => {
    await server?.stop();
    await cluster?.end();
    await rm(folder, { recursive: true, force: true });
  }, TIMEOUT_MS);

  /** Retries the request while the API server fails during a leader election. */
  const sendWithRetry = (method: string, path: string, body?: KubeObject): Promise<number> =>
    until(`${method} ${path}`, TIMEOUT_MS, async () => {
      const { status } = await server.ask(method, path, body);
      return status < 500 ? status : undefined;
    });

  it(
    'creates, paginates, updates and deletes objects',
    async () => {
      const names = Array.from({ length: 25 }, (_, number) => `page-${String(number).padStart(2, '0')}`);
      for (const name of names) expect(await sendWithRetry('POST', MAPS, configMap(name, { at: name }))).toBe(201);
      expect(await sendWithRetry('POST', MAPS, configMap('page-00', {}))).toBe(409);

      const listed: string[] = [];
      const pages: number[] = [];
      for (let next: string | undefined = ''; next !== undefined;) {
        const { body } = await server.ask('GET', `${MAPS}?labelSelector=made%3Dhere&limit=10&continue=${next}`);
        const page = body.items ?? [];
        pages.push(page.length);
        listed.push(...page.map(({ metadata }) => metadata.name));
        next = body.metadata?.continue;
      }
      expect(listed).toEqual(names);
      expect(pages).toEqual([10, 10, 5]);

      const stale = (await server.ask('GET', `${MAPS}/page-00`)).body as KubeObject;
      expect(await sendWithRetry('PUT', `${MAPS}/page-00`, { ...stale, data: { at: 'first' } })).toBe(200);
      expect(await sendWithRetry('PUT', `${MAPS}/page-00`, { ...stale, data: { at: 'second' } })).toBe(409);
      expect((await server.ask('GET', `${MAPS}/page-00`)).body).toMatchObject({ data: { at: 'first' } });
      for (const name of names) expect(await sendWithRetry('DELETE', `${MAPS}/${name}`)).toBe(200);
      expect((await server.ask('GET', `${MAPS}?labelSelector=made%3Dhere`)).body.items).toEqual([]);
    },
    TIMEOUT_MS,
  );

  it(
    'delivers each watch event once and in order while the Raft leader is killed',
    async () => {
      const { body } = await server.ask('GET', MAPS);
      const events: KubeEvent[] = [];
      const watching = (async () => {
        const from = body.metadata?.resourceVersion;
        for await (const event of server.watch(`${MAPS}?watch=1&labelSelector=made%3Dhere&resourceVersion=${from}`)) {
          events.push(event);
          if (event.object.metadata.name === 'last') return;
        }
      })();
      const { leader } = await cluster.untilSettled();
      expect(await sendWithRetry('POST', MAPS, configMap('counter', { at: '0' }))).toBe(201);
      for (let at = 1; at <= 60; at += 1) {
        if (at === 20) leader.kill();
        if (at === 40) await leader.start();
        expect(await sendWithRetry('PUT', `${MAPS}/counter`, configMap('counter', { at: String(at) }))).toBe(200);
      }
      expect(await sendWithRetry('POST', MAPS, configMap('last', {}))).toBe(201);
      await watching;

      const delivered = events.filter(({ object }) => object.metadata.name === 'counter').map(({ object }) => object);
      // An update with an unknown outcome may be retried. The retry changes nothing.
      expect(delivered.map(({ data }) => Number(data?.['at']))).toEqual(Array.from({ length: 61 }, (_, at) => at));
      const revisions = events.map(({ object }) => Number(object.metadata.resourceVersion));
      expect(revisions).toEqual([...new Set(revisions)].toSorted((a, b) => a - b));
    },
    TIMEOUT_MS,
  );

  it(
    'shares its objects with a second API server, which compacts old revisions',
    async () => {
      const listOf = async (apiServer: ApiServer): Promise<unknown> => {
        const { items = [] } = (await apiServer.ask('GET', '/api/v1/namespaces')).body;
        return items.map(({ metadata }) => [metadata.name, metadata.resourceVersion]);
      };
      const { body } = await server.ask('GET', MAPS);
      const old = `${MAPS}?resourceVersionMatch=Exact&limit=1&resourceVersion=${body.metadata?.resourceVersion}`;
      expect((await server.ask('GET', old)).status).toBe(200);
      const second = await ApiServer.start(endpoints().toReversed(), folder, ['--etcd-compaction-interval=1s']);
      try {
        expect(await listOf(second)).toEqual(await listOf(server));
        await until('the compaction', TIMEOUT_MS, async () => {
          expect(await sendWithRetry('PUT', `${MAPS}/last`, configMap('last', { at: String(performance.now()) }))).toBe(
            200,
          );
          return (await server.ask('GET', old)).status === 410 ? true : undefined;
        });
      } finally {
        await second.stop();
      }
    },
    TIMEOUT_MS,
  );
});
