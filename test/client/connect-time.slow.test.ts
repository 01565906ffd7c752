/** Tests the timeout error of `connect` on a virtual clock. */
import { expect, it } from 'vitest';
import { connect, type Connection, type Transport } from '../../client/index.ts';
import { VirtualClock } from '../server/node/virtual-clock.ts';

const ignore = (): void => undefined;

it('the timeout error of connect states the full connectTimeout, even if the login used most of it', async () => {
  const clock = new VirtualClock();
  const unary: Connection['unary'] = (_method, _request, _options, done) => {
    const status = {
      name: 'FAILED_PRECONDITION',
      text: 'etcdserver: authentication is not enabled',
      wasSent: true,
    } as const;
    const timer = clock.setTimer(() => done(status, undefined), 900);
    return () => timer.cancel();
  };
  const silent = { send: ignore, pause: ignore, resume: ignore, cancel: ignore };
  const transport: Transport = { connect: () => ({ unary, stream: () => silent, close: ignore }) };
  const auth = { user: 'u', password: 'p' };
  const connecting = connect('a:1', { transport, clock, auth, connectTimeout: 1_000 }).catch(String);
  await clock.advance(1_000);
  expect(await connecting).toContain('no member answered within 1000 ms');
});
