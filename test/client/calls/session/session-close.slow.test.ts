import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { createConfig, startServer } from '../../../../server/index.ts';
import { ANY_PORTS } from '../../../harness/ports.ts';

it("client.close ends its session and frees the server's cached replies", async () => {
  const server = await startServer(createConfig({ 'data-dir': ':memory:', ...ANY_PORTS }));
  onTestFinished(() => server.stop());
  const gauges = async (): Promise<unknown> =>
    (await (await fetch(`${server.clientUrls[0]}/metrics`)).text()).match(/^quorate_session(s|_kept_reply_bytes) .*/gm);
  const [first, second] = [await connect(server.clientUrls), await connect(server.clientUrls)];
  await first.kv.put('k', '1');
  await first.close();
  expect(await gauges()).toEqual(['quorate_sessions 1', 'quorate_session_kept_reply_bytes 0']);
  await second.kv.put('k', '2');
  await second.close();
  expect(await gauges()).toEqual(['quorate_sessions 0', 'quorate_session_kept_reply_bytes 0']);
});
