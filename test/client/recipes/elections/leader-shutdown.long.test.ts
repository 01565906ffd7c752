/** Runs a leader and a standby in real processes, and ends them with SIGTERM. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { useMembers } from '../../../harness/etcd.ts';
import { writeExample } from '../../run-examples.ts';

const code = `
import { setTimeout as delay } from 'node:timers/promises';
import { connect, isQuorateError } from 'quorate';

const client = await connect('127.0.0.1:2379');
process.once('SIGTERM', () => client.close({ timeout: 60_000 }));
try {
  await client.election('indexer').lead(async (term) => {
    while (!term.stopSignal.aborted) {
      console.log('batch started');
      await delay(500);
      console.log('batch finished');
    }
  }, { restart: true });
} catch (error) {
  if (!isQuorateError(error, 'CLOSED')) throw error;
}`;

describe('a leader', () => {
  const cluster = useMembers('quorate', 1);

  it('finishes its batch after SIGTERM, and only then lets the standby lead', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-shutdown-'));
    onTestFinished(() => rm(folder, { recursive: true, force: true }));
    const file = await writeExample(
      folder,
      { name: 'shutdown', code, needsGrants: true },
      cluster().endpoints[0] ?? '',
    );
    const lines: string[] = [];
    const start = (name: string) => {
      const child = spawn(process.execPath, [join(folder, file)]);
      onTestFinished(() => void child.kill('SIGKILL'));
      const record = (chunk: Buffer): number =>
        lines.push(...String(chunk).trim().replaceAll(/^/gm, `${name}: `).split('\n'));
      for (const output of [child.stdout, child.stderr]) output.on('data', record);
      return child;
    };
    const stop = (child: ReturnType<typeof start>): Promise<unknown> => (child.kill('SIGTERM'), once(child, 'close'));
    const leader = start('a');
    await expect.poll(() => lines).toContain('a: batch started');
    const standby = start('b');
    await expect.poll(() => lines.length).toBeGreaterThan(6);
    expect(await stop(leader)).toEqual([0, null]);
    await expect.poll(() => lines).toContain('b: batch started');
    expect(await stop(standby)).toEqual([0, null]);
    const batches = (name: string): string => `(${name}: batch started\n${name}: batch finished\n)+`;
    expect(`${lines.join('\n')}\n`).toMatch(new RegExp(`^${batches('a')}${batches('b')}$`));
  });
});
