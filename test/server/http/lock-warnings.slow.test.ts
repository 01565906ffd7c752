/** REST requests that may select another lock than their sender intends. */
import { expect, it } from 'vitest';
import { silentLogger } from '../../../server/lib/logger.js';
import { serveMember } from '../rpc/served-member.js';

const json = '{"namespace":"orders/"}';

it.each([
  ['POST /locks/a', json, 200, 'body is ignored'],
  ['POST /locks/a', 'ttl=600', 200, 'body is ignored'],
  ['PUT /locks/a/renew?lease=1', json, 404, 'body is ignored'],
  ['DELETE /locks/a?lease=1', json, 404, 'body is ignored'],
  ['GET /locks/a', json, 200, 'body is ignored'],
  ['GET /elections/a', json, 404, 'body is ignored'],
  ['POST /locks/a?namespace=x/&namespace=y/', '', 200, 'several values'],
  ['POST /locks/mutex/a?namespace=orders/', '', 200, 'full name'],
  ['GET /elections/orders/election/a', '', 404, 'full name'],
  ['POST /locks/a/', '', 200, 'trailing slash'],
  ['POST /locks/a/renew', '', 200, 'only PUT'],
  ['POST /locks/a?ttl=5&ttl=5', '{}', 200, undefined],
  ['POST /locks/selection/a', '', 200, undefined],
  ['POST /locks/cron/backup', '', 200, undefined],
  ['PUT /locks/a/renew?lease=1', '', 404, undefined],
])('%s with the body "%s" has status %i and the warning: %s', async (line, body, status, warning) => {
  const [method = '', path = ''] = line.split(' ');
  const member = await serveMember();
  const response = await member.http(path, { method, body, headers: { 'content-length': `${body.length}` } });
  expect(response.status).toBe(status);
  expect(response.headers['quorate-warning']).toEqual(warning && expect.stringContaining(warning));
});

it('a request with an ignored body acquires the lock of its URL, and the member logs one warning', async () => {
  const logged: string[] = [];
  const member = await serveMember({ logger: { ...silentLogger, warn: (message) => void logged.push(message) } });
  for (const [body, status] of [
    [json, 200],
    [json, 409],
    ['', 409],
  ] as const)
    expect(await member.http('/locks/a', { method: 'POST', body })).toMatchObject({ status });
  expect(logged.filter((message) => message.includes('wrong lock'))).toHaveLength(1);
});
