/**
 * One short test of each kind of disaster recovery.
 * The long tests here, in test/server/bootstrap and in test/server/backup cover the variants.
 */
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it, vi } from 'vitest';
import { StartupPeerPort } from '../../server/bootstrap/cluster-info.ts';
import { createConfig } from '../../server/config/config.ts';
import type { RunningServer } from '../../server/host/running-server.ts';
import { silentLogger } from '../../server/lib/logger.ts';
import { restore } from '../../server/restore.ts';
import { runCtl } from '../ctl/fake-host.ts';
import { ALONE, machines, NAMES, read, write, writeUnderLock } from './machines.ts';
import { callMember, idOf, memberList, untilVoting } from './members-client.ts';
import { backUp } from './restoring.ts';

const POD = { joinsByItself: true };

async function votersAt(server: RunningServer): Promise<readonly string[]> {
  const { members } = await callMember(server, memberList, { linearizable: true });
  return members.flatMap(({ name, isLearner }) => (isLearner ? [] : [name])).sort();
}

async function doctorAt({ clientUrls }: RunningServer, ...flags: readonly string[]): Promise<string> {
  return (await runCtl(['doctor', `--endpoints=${clientUrls[0]}`, '--timeout=60s', ...flags])).output;
}

describe.concurrent('disaster recovery', () => {
  it('members restored from one backup form one cluster with higher revisions and tokens', async (context) => {
    const { expect } = context;
    const site = await machines(context);
    const backup = join(site.folder, 'backup.db');
    const source = await site.start('a', ALONE);
    await write(source, 'saved');
    await writeFile(backup, await backUp(source));
    const lost = await writeUnderLock(source);
    await site.stop('a');
    for (const name of NAMES) await site.restore(name, [site.listed], restore, backup);
    const [a, b] = await Promise.all([site.start('a'), site.start('b'), site.start('c')]);
    await expect.poll(() => votersAt(a)).toEqual(NAMES);
    expect(await read(b)).toBe('saved');
    const next = await writeUnderLock(b);
    expect([next.revision > lost.revision, next.token > lost.token]).toEqual([true, true]);
  });

  it('a corrupt member replaces itself', { tags: 'expensive' }, async (context) => {
    const { expect } = context;
    const site = await machines(context);
    const start = (name: 'a' | 'b' | 'c') => site.start(name, {}, POD);
    const [a, , first] = await Promise.all([start('a'), start('b'), start('c')]);
    await write(first, 'kept');
    const former = await idOf(a, site.urls.c);
    await site.stop('c');
    await read(a);
    await rm(join(site.folder, 'c', 'raft-log'), { recursive: true });
    // The peers may not have noticed yet that the member is down.
    const c = await vi.waitFor(() => start('c'), { timeout: 60_000 });
    await untilVoting(c, a);
    expect(await idOf(a, site.urls.c)).not.toBe(former);
    expect(await read(c)).toBe('kept');
  });

  it('a StatefulSet that shrinks to one pod keeps its data and its quorum', { tags: 'expensive' }, async (context) => {
    const { expect } = context;
    const site = await machines(context);
    let replicas = 3;
    const readScale = () => Promise.resolve({ firstNumber: 0, replicas, isDeleted: false });
    const listed = NAMES.map((name, number) => `q-${number}=${site.urls[name]}`).join();
    const start = (name: 'a' | 'b' | 'c') =>
      site.start(
        name,
        { name: `q-${NAMES.indexOf(name)}`, 'initial-cluster': listed },
        { ...POD, leavesOnScaleDown: true, readScale },
      );
    const [a] = await Promise.all([start('a'), start('b'), start('c')]);
    await write(a, 'kept');
    replicas = 1;
    await site.stop('b', 'c');
    await expect.poll(() => votersAt(a)).toEqual(['q-0']);
    expect(await read(a)).toBe('kept');
  });

  it('a cluster that has lost all disks bootstraps again with higher revisions and tokens', {
    tags: 'expensive',
  }, async (context) => {
    const { expect } = context;
    const site = await machines(context);
    const run = async () => {
      const [a] = await Promise.all([site.start('a', {}, POD), site.start('b', {}, POD), site.start('c', {}, POD)]);
      const numbers = await writeUnderLock(a);
      await site.stop(...NAMES);
      await Promise.all(NAMES.map(site.erase));
      return numbers;
    };
    const lost = await run();
    const next = await run();
    expect([next.revision > lost.revision, next.token > lost.token]).toEqual([true, true]);
  });

  it('a second cluster stops when a member of the first one connects', { tags: 'expensive' }, async (context) => {
    const site = await machines(context);
    await site.add('b', await site.start('a', ALONE));
    await site.stop('a', 'b');
    await site.erase('a');
    const second = await site.start('a', ALONE);
    await site.start('b');
    context.expect(await second.done).toBe('clusterConflict');
  });

  it('doctor tells a member that waits to join from one that is down', { tags: 'expensive' }, async (context) => {
    const { expect } = context;
    const site = await machines(context);
    const [a, , c] = await Promise.all([site.start('a'), site.start('b'), site.start('c')]);
    await write(c, 'kept');
    await site.stop('c');
    await site.erase('c');
    const doctor = () => doctorAt(a);
    site.start('c').catch(() => undefined);
    await expect.poll(doctor).toMatch(/warning: c is running without its data, and waits to join[^]*members replace/);
    // Scripts for earlier releases match this code.
    expect(await doctorAt(a, '-o', 'raw')).toContain('warning member-silent\n');
    await site.stop('c');
    await expect.poll(doctor).toContain('warning: c is unreachable');
  });

  it('doctor advises to start the members that are down, and to mount the data of those that wait', {
    tags: 'expensive',
  }, async (context) => {
    const { expect } = context;
    const site = await machines(context);
    const [a, , c] = await Promise.all([site.start('a'), site.start('b'), site.start('c')]);
    await write(c, 'kept');
    await site.stop('b', 'c');
    await site.erase('c');
    site.start('c').catch(() => undefined);
    await expect
      .poll(() => doctorAt(a))
      .toMatch(/; c \(running without its data\)[^]*do: start b\. Mount the volume of c, and restart it\. If/);
  });

  it('doctor does not take a member that loads its data for one without data', {
    tags: 'expensive',
  }, async (context) => {
    const { expect } = context;
    const site = await machines(context);
    const [a, , c] = await Promise.all([site.start('a'), site.start('b'), site.start('c')]);
    await write(c, 'kept');
    await site.stop('c');
    // A member of a restored cluster opens this port before it loads its data.
    const port = new StartupPeerPort();
    context.onTestFinished(() => port.close());
    const { listenPeerUrls } = createConfig({ 'listen-peer-urls': site.urls.c });
    await new Promise<unknown>((onHello) => {
      void port.open(listenPeerUrls, { certificates: undefined, logger: silentLogger }, () => 'is starting', onHello);
    });
    await expect.poll(() => doctorAt(a, '-o', 'json')).toContain('no member yet');
    expect(await doctorAt(a)).toContain('warning: c is unreachable');
  });
});
