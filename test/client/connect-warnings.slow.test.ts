/** Tests that `connect` warns about ineffective or suspicious options, but still works. No socket is opened. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect, type Logger } from '../../client/index.js';
import { MemoryTransport } from '../../client/transport/memory-transport.js';
import { type RunningServer, startServer } from '../../server/index.js';

const ignore = (): void => undefined;
let server: RunningServer;

beforeAll(async () => {
  server = await startServer({ dataDir: ':memory:' });
});
afterAll(() => server.stop());

async function warningsOf(
  endpoint: string,
  options: object,
  use: (client: Client) => Promise<unknown> = async () => undefined,
): Promise<readonly string[]> {
  const warnings: string[] = [];
  const logger: Logger = { debug: ignore, info: ignore, warn: (text) => void warnings.push(text), error: ignore };
  const transport = new MemoryTransport(new Map([['a:1', server.inProcess]]));
  const client = await connect(endpoint, { ...options, logger, transport });
  await use(client);
  await client.close();
  return warnings;
}

const file = '/etc/some.pem';

describe('connect', () => {
  it.each([
    ['a misspelt option', 'a:1', { timeOut: 5 }, ['connect ignores "timeOut": its options are namespace, tls']],
    [
      'credentials outside the auth option',
      'a:1',
      { username: 'u', password: 'p' },
      ['connect ignores "username"', 'connect ignores "password"'],
    ],
    [
      'an unsupported Node.js TLS option',
      'a:1',
      { tls: { rejectUnauthorized: false } },
      ['tls ignores "rejectUnauthorized"'],
    ],
    [
      'a client certificate without a key',
      'a:1',
      { tls: { certFile: file } },
      ['tls needs both the client certificate and its key'],
    ],
    ['tls: false with https endpoints', 'https://a:1', { tls: false }, ['the endpoints use https, but tls is false']],
    ['tls: true with http endpoints', 'http://a:1', { tls: true }, ['the endpoints use http, but tls is set']],
    [
      'nothing for valid options',
      'https://a:1',
      { tls: { caFile: file }, timeout: 500, name: undefined, of: undefined },
      [],
    ],
    ['nothing without options', 'http://a:1', {}, []],
  ])(
    'warns about ignored or inconsistent options, and not about valid ones (%s)',
    async (_name, endpoint, options, expected) => {
      expect(await warningsOf(endpoint, options)).toEqual(expected.map((text) => expect.stringContaining(text)));
    },
  );
});

it('a client warns only once about an option that does not apply to the called method', async () => {
  const warnings = await warningsOf('a:1', {}, async (client) => {
    const shared = { consistency: 'session', timeout: 5_000, ttl: undefined, requestId: undefined } as const;
    for (let call = 0; call < 3; call += 1) await client.kv.put('k', 'v', shared);
    await client.kv.get('k', shared);
    const lock = { keepFor: 100, ttl: 5_000 };
    for (let call = 0; call < 3; call += 1) await client.mutex('m', lock).run(ignore, lock);
    await client.election('e').lead(ignore, { value: 'v', stopTimeout: 1_000, priority: 1, ttl: 5_000 });
    await client.cron('c', { rule: '0 3 * * *', timezone: 'UTC', ...{ timeZone: 'UTC' } }, ignore);
  });
  const ignored = [
    'client.kv.put ignores "consistency": its options are prevKv, lease',
    'client.mutex ignores "ttl"',
    'the mutex ignores "keepFor"',
    'client.cron ignores "timeZone"',
  ];
  expect(warnings).toEqual(ignored.map((text) => expect.stringContaining(text)));
});
