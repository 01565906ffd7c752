/** The screens of keys, through the console's API. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect } from '../../../client/index.ts';
import type { ActionReply, Block, Route, Screen, Text, ViewReply } from '../../../console/protocol.ts';
import { createConfig, type RunningServer, startServer } from '../../../server/index.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { ANY_PORTS } from '../../harness/ports.ts';

describe.runIf(requirePeer('quorate'))('the Keys screen', () => {
  let server: RunningServer;
  let client: Client;
  let cookie = '';
  const call = (path: string, body: object) =>
    fetch(`${server.clientUrls[0]}/console/api/${path}`, {
      method: 'POST',
      headers: { 'quorate-console': '1', cookie },
      body: JSON.stringify(body),
    });
  const reply = async ({ screen, ...params }: Route) =>
    (await (await call(`view/${screen}`, params)).json()) as ViewReply;
  const open = async (route: Route): Promise<Screen> => {
    const { screen, error } = await reply(route);
    if (screen === undefined) throw new Error(error);
    return screen;
  };
  const blockOf = <Kind extends Block['kind']>({ blocks }: Screen, kind: Kind) =>
    blocks.find((block): block is Extract<Block, { kind: Kind }> => block.kind === kind);
  const names = (screen: Screen) =>
    blockOf(screen, 'table')?.rows.map(({ cells }) => cells[0] as Text & { to: Route }) ?? [];
  const follow = async (screen: Screen) => open(names(screen)[0]?.to ?? { screen: '' });

  beforeAll(async () => {
    server = await startServer(createConfig({ 'data-dir': ':memory:', 'log-level': 'error', ...ANY_PORTS }));
    client = await connect(server, { timeout: 60_000 });
  });
  afterAll(async () => {
    await client.close();
    await server.stop();
  });

  it('leads from the size of the store to the key with the largest history, and scans once a minute', async () => {
    for (let count = 0; count < 60; count += 1) await client.kv.put(`many/${count}`, 'v');
    for (let count = 0; count < 3; count += 1) await client.kv.put('reports/daily', 'v'.repeat(10_000));
    const store = await open({ screen: 'keys', view: 'size' });
    expect([names(store).map(({ text }) => text), store.refreshMs]).toEqual([['reports/', 'many/'], 60_000]);
    expect(blockOf(store, 'table')?.rows[0]?.cells.slice(1)).toEqual(['29.5 KiB', '90%', '9.8 KiB', 1, '19.7 KiB', 2]);
    expect(names(await follow(store))[0]?.to).toEqual({ screen: 'key', key: 'reports/daily', tab: 'history' });
    expect(names(await open({ screen: 'keys', view: 'size', search: 'many/' })).at(-1)).toBe('All others');
  });

  it('pages through a folder', async () => {
    const first = await open({ screen: 'keys', search: 'many/' });
    const second = await open(blockOf(first, 'table')?.pages[0]?.to ?? { screen: '' });
    expect(new Set([...names(first), ...names(second)].map(({ text }) => text)).size).toBe(60);
  });

  it('finds a key as the program spells it, and follows links to any folder', async () => {
    await client.kv.put('routes/%2Fcart', 'x');
    expect((await follow(await open({ screen: 'keys', search: 'routes/%2Fcart' }))).title).toBe('routes/%2Fcart');
    for (const [place, folder] of ['%41', '\n', '\xff'].entries()) {
      await client.kv.put(Buffer.from(`odd${place}/${folder}/k`, 'latin1'), '');
      expect(names(await follow(await open({ screen: 'keys', search: `odd${place}/` })))).toMatchObject([
        { text: 'k' },
      ]);
    }
  });

  it('indents JSON without changing its numbers, escapes, duplicate keys or order', async () => {
    await client.kv.put('json', '\uFEFF{"b":12345678901234567890,"2":[1.0,1e400,{}],"1":"\\u0041\\" ,","b":-0}');
    expect(blockOf(await open({ screen: 'key', key: 'json', format: 'json' }), 'value')?.content).toBe(
      '{\n  "b": 12345678901234567890,\n  "2": [\n    1.0,\n    1e400,\n    {}\n  ],\n  "1": "\\u0041\\" ,",\n  "b": -0\n}',
    );
  });

  it.each([
    ['a\r\nb\r\n', 'a\nb\n', 'has CRLF line endings, and ends with a line break'],
    ['\uFEFFa\r\nb', 'a\nb', 'starts with a byte order mark, and has CRLF'],
    ['\uFEFF a ', ' a ', 'starts with whitespace, and ends with whitespace'],
    ['a\r\nb\n', '61 0d 0a 62 0a', 'has both LF and CRLF'],
    ['a\x1b', '61 1b', 'has control characters'],
  ])('describes the invisible parts of %j, and keeps them through an edit', async (value, content, note) => {
    await client.kv.put('text', value);
    const screen = await open({ screen: 'key', key: 'text' });
    expect(blockOf(screen, 'notice')?.title).toContain(note);
    const [edit] = screen.actions ?? [];
    expect(edit?.content).toBe(content);
    await call('action/edit-key', {
      ...edit?.args,
      value: content.replace(/^61|a/, (old) => (old === 'a' ? 'c' : '63')),
    });
    expect(Buffer.from((await client.kv.get('text'))?.value ?? [])).toEqual(Buffer.from(value.replace('a', 'c')));
  });

  it.each([
    ['text', 'old', 'new\r\n', 'new\n', 'a\nb', 'a\r\nb'],
    ['text over a binary value', 'old', '\x00', '\\x00', 'mine', 'mine'],
    ['hex over a text', '\x00', 'new', '6e 65 77', '01', '\x01'],
    ['text over a deleted key', 'old', undefined, '', 'mine', 'mine'],
  ])('offers to save %s again after a conflict', async (_, old, newer, content, value, saved) => {
    await client.kv.put('contested', old);
    const [edit] = (await open({ screen: 'key', key: 'contested' })).actions ?? [];
    await (newer === undefined ? client.kv.delete('contested') : client.kv.put('contested', newer));
    const { retry } = (await (await call('action/edit-key', { ...edit?.args, value })).json()) as ActionReply;
    expect(retry?.content).toBe(content);
    expect((await client.kv.get('contested'))?.text()).toBe(newer);
    await call('action/edit-key', { ...retry?.args, value });
    expect((await client.kv.get('contested'))?.text()).toBe(saved);
  });

  it('shows a change of the line endings in the history', async () => {
    for (const value of ['a\nb', '\uFEFFa\r\nb']) await client.kv.put('endings', value);
    expect(blockOf(await open({ screen: 'key', key: 'endings', tab: 'history' }), 'diff')).toMatchObject({
      before: 'a\nb',
      content: '\\ufeffa\\r\nb',
    });
  });

  it('shows a user with one prefix only the size of that prefix', async () => {
    const { users, roles, auth } = client.admin;
    for (const name of ['root', 'tenant']) {
      await users.add(name, 'secret');
      await roles.add(name);
      await users.grantRole(name, name);
    }
    await roles.grantPermission('tenant', 'read', { prefix: 'many/' });
    await auth.enable();
    cookie =
      (await call('login', { user: 'tenant', password: 'secret' })).headers.get('set-cookie')?.split(';')[0] ?? '';
    const store = await open({ screen: 'keys', view: 'size' });
    expect(blockOf(store, 'table')?.rows).toMatchObject([{ cells: { 0: { text: 'many/' }, 2: '100%' } }]);
    expect(await reply({ screen: 'keys', view: 'size', search: 'reports/' })).toMatchObject({
      error: expect.stringMatching(/permission/i),
      suggestions: [{ text: 'All keys that you may read', to: { screen: 'keys' } }],
    });
  });
});
