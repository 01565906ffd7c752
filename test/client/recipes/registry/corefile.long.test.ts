/** Runs CoreDNS with the Corefile of the guide. Only the addresses differ. */
import { Resolver } from 'node:dns/promises';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { requirePeer, useMembers } from '../../../harness/etcd.ts';
import { freePort } from '../../../harness/ports.ts';
import { runCoreDns } from './coredns.ts';

const GUIDE = join(import.meta.dirname, '../../../../docs/guides/service-registry.md');
const DOMAIN = 'api.example.org';
const HOSTS = ['127.0.0.2', '127.0.0.3'];

describe.runIf(requirePeer('quorate', 'coredns'))("the guide's Corefile", () => {
  const members = useMembers('quorate', 2);

  it('rotates the ready instances, and keeps returning them without a quorum and without any member', async () => {
    const { endpoint = '', logFile = '' } = members().members[0]?.spec ?? {};
    const client = await connect(endpoint, { timeout: 60_000 });
    onTestFinished(() => client.close({ timeout: 1 }));
    // The instances have the same ID, so all but the first use a fallback key.
    const register = (host: string) =>
      client.registry(host).register({ id: 'a', address: `${host}:80`, dns: { name: DOMAIN }, ttl: 600_000 });
    const first = await register('127.0.0.4');
    await Promise.all(HOSTS.map(register));

    const port = await freePort();
    const text = (/```text\n(example\.org \{[^`]+)```/.exec(await readFile(GUIDE, 'utf8'))?.[1] ?? '')
      .replaceAll(':1053', `:${await freePort()}`)
      .replace('http://127.0.0.1:2379', `http://${endpoint}`)
      .replace('example.org {', `example.org:${port} {\nbind 127.0.0.1`);
    const coredns = await runCoreDns(join(dirname(logFile), 'Corefile'), text);
    const resolver = new Resolver();
    resolver.setServers([`127.0.0.1:${port}`]);
    const hosts = async (): Promise<string[]> => (await resolver.resolve4(DOMAIN)).sort();

    await expect.poll(hosts).toEqual([...HOSTS, '127.0.0.4']);
    expect(await resolver.resolveSrv(DOMAIN)).toHaveLength(3);
    await first.drain();
    await expect.poll(hosts).toEqual(HOSTS);
    for (const host of HOSTS) await expect.poll(async () => (await resolver.resolve4(DOMAIN))[0]).toBe(host);

    const failedRefreshes = async (): Promise<number> =>
      (await readFile(coredns.logFile, 'utf8')).split('[ERROR] plugin/errors').length;
    for (const { process } of members().members.toReversed()) {
      process.signal('SIGKILL');
      await process.exited;
      // About 60 refreshes are pending at a time, so 100 failures include refreshes that began after the kill.
      const enough = (await failedRefreshes()) + 100;
      while ((await failedRefreshes()) < enough) {
        expect(await hosts()).toEqual(HOSTS);
        await sleep(250);
      }
    }
  });
});
