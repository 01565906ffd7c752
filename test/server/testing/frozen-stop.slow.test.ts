import { expect, it, onTestFinished, vi } from 'vitest';
import { createConfig, startServer, TestClock } from '../../../server/index.ts';
import { ANY_PORTS, freePort } from '../../harness/ports.ts';

it('a member with a pending read stops although its TestClock never advances', async () => {
  const clock = new TestClock();
  const server = await startServer(createConfig({ 'data-dir': ':memory:', ...ANY_PORTS }), { clock });
  await clock.advance(1_000);
  // Without deferred work, the read of the health check stays pending.
  const defer = vi.spyOn(clock, 'defer').mockImplementation(() => undefined);
  const probe = fetch(`${server.clientUrls[0]}/health`).catch(() => undefined);
  await expect.poll(() => defer).toHaveBeenCalled();
  await server.stop();
  expect(await server.done).toBe('stopped');
  await probe;
});

it('a leader without a successor stops although its TestClock never advances', { tags: 'expensive' }, async () => {
  const clock = new TestClock();
  const urls = [await freePort(), await freePort()].map((port) => `http://127.0.0.1:${port}`);
  const cluster = urls.map((url, index) => `m${index}=${url}`).join();
  const shared = { 'data-dir': ':memory:', 'listen-client-urls': 'http://127.0.0.1:0', 'initial-cluster': cluster };
  const ticking = setInterval(() => void clock.advance(10), 10);
  onTestFinished(() => clearInterval(ticking));
  const servers = await Promise.all(
    urls.map((url, index) => {
      const own = { name: `m${index}`, 'listen-peer-urls': url, 'initial-advertise-peer-urls': url };
      return startServer(createConfig({ ...shared, ...own }), { clock });
    }),
  );
  await expect.poll(async () => (await fetch(`${servers[0]?.clientUrls[0]}/health`)).status).toBe(200);
  clearInterval(ticking);
  await clock.advance(0);
  await Promise.all(servers.map((server) => server.stop()));
  expect(await Promise.all(servers.map(({ done }) => done))).toEqual(['stopped', 'stopped']);
});

it('a pod that cannot leave its cluster stops although its TestClock never advances', async () => {
  const config = { ...createConfig({ 'data-dir': ':memory:', ...ANY_PORTS }), leavesOnScaleDown: true };
  const readScale = () => Promise.reject(new Error('no API server'));
  const server = await startServer(config, { clock: new TestClock(), readScale });
  await server.stop();
  expect(await server.done).toBe('stopped');
});
