/** A start checks its ports before it opens a store on which a member may be running. */
import { once } from 'node:events';
import { readdirSync, rmSync } from 'node:fs';
import { createServer, Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { describe, it, vi } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';
import { startServer } from '../../../server/server.ts';
import { memberFlags } from '../../harness/member-flags.ts';
import { ALONE, machines, read, url, write } from '../../integration/machines.ts';

describe.concurrent('the second start of a running member', () => {
  it('changes no file, even if LOCK was deleted', async (context) => {
    const { expect } = context;
    const site = await machines(context);
    const member = await site.start('a', ALONE);
    await write(member, 'before');
    const flags = { ...memberFlags('a', site.urls), ...ALONE, 'data-dir': join(site.folder, 'a') };
    const second = () => startServer(createConfig(flags));
    await expect(second()).rejects.toMatchObject({
      reason: 'dataDirLocked',
      message: expect.stringMatching(/A running process holds the lock.*Never delete the LOCK file/),
    });
    const folder = join(site.folder, 'a', 'state-db');
    rmSync(join(folder, 'LOCK'));
    const names = readdirSync(folder);
    await expect(second()).rejects.toMatchObject({ reason: 'cannotListen' });
    expect(readdirSync(folder)).toEqual(names);
    await write(member, 'after');
    await site.stop('a');
    expect(await read(await site.start('a', ALONE))).toBe('after');
  });

  it('is recognized by a Unix socket, which a restart may use again', async (context) => {
    const site = await machines(context);
    const own = {
      ...ALONE,
      'listen-peer-urls': 'http://127.0.0.1:0',
      'listen-client-urls': `http://127.0.0.1:0,unix://${join(site.folder, 'socket')}`,
    } as const;
    await site.start('a', own);
    await site.stop('a');
    await site.start('a', own);
    rmSync(join(site.folder, 'a', 'state-db', 'LOCK'));
    const second = startServer(createConfig({ ...own, name: 'a', 'data-dir': join(site.folder, 'a') }));
    await context.expect(second).rejects.toMatchObject({ reason: 'cannotListen' });
  });

  it('is ruled out without opening the client port, for which a script may wait', async (context) => {
    const site = await machines(context);
    const clientUrl = await url();
    const own = { ...ALONE, 'listen-client-urls': clientUrl };
    await site.start('a', own);
    await site.stop('a');
    const listen = vi.spyOn(Server.prototype, 'listen');
    context.onTestFinished(() => listen.mockRestore());
    await site.start('a', own);
    const port = Number(new URL(clientUrl).port);
    context.expect(listen.mock.calls.filter(([address]) => address.port === port)).toHaveLength(1);
  });

  it('is not assumed if another program frees the port soon, and that program gets no reset', async (context) => {
    const site = await machines(context);
    const clientUrl = await url();
    const own = { ...ALONE, 'listen-client-urls': clientUrl };
    await site.start('a', own);
    await site.stop('a');
    const other = createServer().listen(Number(new URL(clientUrl).port), '127.0.0.1');
    await once(other, 'listening');
    const starting = site.start('a', own);
    const [socket] = (await once(other, 'connection')) as [Socket];
    await once(socket, 'close').finally(() => other.close());
    context.expect((await starting).clientUrls).toEqual([clientUrl]);
  });

  it('is not assumed for an empty directory, whose member needs its client port only after it has joined', async (context) => {
    const site = await machines(context);
    const clientUrl = await url();
    const other = createServer().listen(Number(new URL(clientUrl).port), '127.0.0.1');
    await once(other, 'listening');
    const waiting = site.start('a', { 'listen-client-urls': clientUrl });
    await site.logged('a', 'waiting');
    await once(other.close(), 'close');
    const [a] = await Promise.all([waiting, site.start('b'), site.start('c')]);
    context.expect(a.clientUrls).toEqual([clientUrl]);
  });
});
