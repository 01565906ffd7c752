/** `quoratectl check`: the verdict must match the measurements, however fast the test machine is. */
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { applyLoad } from '../../../ctl/probe/load.ts';
import { summarizeLatencies, timesText } from '../../../ctl/probe/times.ts';
import { createConfig } from '../../../server/config/config.ts';
import { startServer } from '../../../server/server.ts';
import { runCtl } from '../fake-host.ts';

const never = new AbortController().signal;

describe('quoratectl check load', () => {
  it('writes for the given time, reports whether the cluster kept up, and deletes its keys', async () => {
    const config = { 'data-dir': ':memory:', 'listen-client-urls': 'http://127.0.0.1:0' };
    const server = await startServer(createConfig({ ...config, 'listen-peer-urls': 'http://127.0.0.1:0' }));
    try {
      const environment = { QUORATE_ENDPOINTS: server.clientUrls[0] ?? '' };
      const args = ['check', 'perf', '--time', '1s', '--folder', '/probe', '-o', 'json'];
      const { output, code, errors } = await runCtl(args, { environment });
      expect(errors).toBe('');
      const report = JSON.parse(output);
      expect(report).toMatchObject({ load: 's', asked: 150, failed: 0 });
      expect(report.written).toBeGreaterThan(0);
      expect(report.written).toBeLessThanOrEqual(150);
      const isFastEnough = report.perSecond >= 135 && report.maxMs <= 500;
      expect([report.passed, code]).toEqual(isFastEnough ? [true, 0] : [false, 1]);
      const client = await connect(server);
      expect((await client.kv.list('/probe/')).entries).toEqual([]);
      await client.close();
    } finally {
      await server.stop();
    }
  });

  it('reports the achieved rate and the latency when the writers cannot keep up', async () => {
    const slow = (): Promise<unknown> => delay(50);
    const result = await applyLoad({ perSecond: 1_000, writers: 2, ms: 300 }, slow, never);
    expect(result.perSecond).toBeLessThan(45);
    expect(result.written).toBeGreaterThanOrEqual(2);
    expect(result.maxMs).toBeGreaterThanOrEqual(50);
  });

  it('counts failed writes, and throws if the run is aborted', async () => {
    const fails = (number: number): Promise<void> =>
      number % 2 === 0 ? Promise.resolve() : Promise.reject(new Error());
    // Each writer starts one write immediately, so a pause of this process cannot change the count.
    const load = { perSecond: 100, writers: 10, ms: 100 };
    expect(await applyLoad(load, fails, never)).toMatchObject({ failed: 5 });
    const ended = AbortSignal.abort();
    await expect(applyLoad(load, fails, ended)).rejects.toThrow('aborted');
  });

  it('reports the p50, p99 and maximum latency', () => {
    const times = summarizeLatencies(Array.from({ length: 200 }, (_, place) => 200 - place));
    expect(times).toEqual({ p50Ms: 100, p99Ms: 198, maxMs: 200 });
    expect(timesText(times)).toBe('p50 100ms, p99 198ms, max 200ms');
  });
});

describe('quoratectl check disk', () => {
  it('reports whether fsync in a directory is fast enough, and deletes its files', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-disk-'));
    try {
      const { output, code } = await runCtl(['check', 'disk', folder, '--time', '1s', '-o', 'json']);
      const report = JSON.parse(output);
      expect(report.syncs).toBeGreaterThan(0);
      expect([report.passed, code]).toEqual(report.p99Ms <= 10 ? [true, 0] : [false, 1]);
      expect(await readdir(folder)).toEqual([]);
    } finally {
      await rm(folder, { recursive: true });
    }
  });

  it('exits with 1 and prints the path if it cannot write to the directory', async () => {
    const { errors, code } = await runCtl(['check', 'disk', '/nonexistent']);
    expect([errors, code]).toEqual([expect.stringContaining("'/nonexistent/"), 1]);
  });
});
