/** Runs a real member on a disk that fills up, stalls, or loses power. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { seededRandom } from '../../../server/lib/random.ts';
import { segmentName } from '../../../server/storage/log/segment-format.ts';
import { type ClusterMember, type ClusterOptions, withCluster } from '../../harness/cluster.ts';
import { requirePeer, untilServing } from '../../harness/etcd.ts';
import { firstSeed, runs } from '../../harness/seed.ts';
import { needsLoopDevice, needsMounts, privateDisk } from './private-disk.ts';

const MIB = 1024 * 1024;
const POWER_CUTS = runs({ always: 5, nightly: 50 });
const WRITERS = 8;
/** Makes the member flush its state and trim its log after every 50 entries. */
const TRIMMING = ['--snapshot-count=50', '--snapshot-catchup-entries=0'];

const withMember = (options: ClusterOptions, use: (member: ClusterMember) => Promise<void>): Promise<void> =>
  withCluster(options, ({ members }) => use(members[0] as ClusterMember));

async function clientOf({ spec, process }: ClusterMember): Promise<Client> {
  await untilServing(process, spec.endpoint);
  const client = await connect(spec.endpoint, { timeout: 60_000, logger: silentLogger });
  onTestFinished(() => client.close({ timeout: 0 }));
  return client;
}

async function expectKept(member: ClusterMember, acknowledged: readonly string[]): Promise<void> {
  const client = await clientOf(member);
  const { entries } = await client.kv.list({ prefix: '' }, { keysOnly: true });
  await client.close();
  expect([...new Set(acknowledged).difference(new Set(entries.map(({ key }) => key)))]).toEqual([]);
}

function fill(path: string): void {
  const { bavail, bsize } = statfsSync(path);
  writeFileSync(join(path, 'filler'), Buffer.alloc(bavail * bsize), { flag: 'a' });
}

describe.runIf(requirePeer('quorate') && needsMounts())('a member on a full disk', () => {
  it.each([
    ['a flush', TRIMMING, 10, /\.sst/],
    ['a new segment', [], 100_000, /next\.tmp|ENOSPC/],
  ])(
    'exits with code 5 if %s fails, and restarts with all writes when space is back',
    async (_, extraArgs, bytes, cause) => {
      const disk = await privateDisk('tmpfs', 64 * MIB);
      await withMember({ ...disk.member, extraArgs }, async (member) => {
        const client = await clientOf(member);
        await client.kv.put('kept', 'v');
        fill(disk.path);
        // The alarm rejects puts, but not deletes, whose keys fill the log.
        const requests = async (): Promise<void> => {
          for (;;) await client.kv.delete('k'.repeat(bytes));
        };
        requests().catch(() => undefined);
        expect(await member.exited()).toMatchObject({ code: 5 });
        await client.close({ timeout: 0 });
        expect(member.logTail(30)).toMatch(cause);
        // RocksDB has released the space that it had allocated ahead.
        fill(disk.path);
        await member.start();
        await expect.poll(() => member.logTail(3)).toContain('the disk is full: waiting for space');
        rmSync(join(disk.path, 'filler'));
        await expectKept(member, ['kept']);
      });
    },
  );

  it('keeps granting locks under the NOSPACE alarm, through several segments', async () => {
    const disk = await privateDisk('tmpfs', 64 * MIB);
    await withMember(disk.member, async (member) => {
      const client = await clientOf(member);
      const segments = () => readdirSync(join(disk.path, 'data', 'raft-log')).filter((name) => name.endsWith('.seg'));
      const acknowledged: string[] = [];
      const puts = async (): Promise<void> => {
        for (;;) {
          await client.kv.put(`k${acknowledged.length}`, randomBytes(50_000));
          acknowledged.push(`k${acknowledged.length}`);
        }
      };
      await expect(puts()).rejects.toMatchObject({ code: 'NO_SPACE' });
      const before = segments();
      const name = 'n'.repeat(500);
      const hasNewSegments = (): boolean => segments().filter((one) => !before.includes(one)).length >= 2;
      const locker = async (number: number): Promise<void> => {
        while (!hasNewSegments()) await client.locks.request(`${name}${number}`, () => undefined);
      };
      await Promise.all(Array.from({ length: WRITERS }, (_, number) => locker(number)));
      await expect(client.kv.put('rejected', 'v')).rejects.toMatchObject({ code: 'NO_SPACE' });
      await expectKept(member, acknowledged);
    });
  });
});

describe.runIf(requirePeer('quorate', 'strace'))('a member on a stalled disk', () => {
  /** Makes the member's system calls `calls` hang, and returns a function that lets them continue. */
  async function stall({ process: { pid } }: ClusterMember, calls: string) {
    const args = ['-f', `--attach=${pid}`, `--trace=${calls}`, `--inject=${calls}:delay_enter=1000s`];
    const tracer = spawn('strace', args, { stdio: ['ignore', 'ignore', 'pipe'] });
    onTestFinished(() => void tracer.kill('SIGKILL'));
    let trace = '';
    tracer.stderr.on('data', (chunk: Buffer) => (trace += chunk.toString()));
    await expect.poll(() => trace).toContain('attached');
    return {
      untilHanging: () => expect.poll(() => trace).toMatch(new RegExp(`(${calls.replaceAll(',', '|')})\\(`)),
      end: () => (tracer.kill('SIGKILL'), once(tracer, 'exit')),
    };
  }

  it('serves reads from memory while a write of the log hangs, and then completes the write', async () => {
    await withMember({ program: 'quorate', size: 1 }, async (member) => {
      const client = await clientOf(member);
      await client.kv.put('k', 'old');
      const { untilHanging, end } = await stall(member, 'pwrite64');
      const written = client.kv.put('k', 'new');
      await untilHanging();
      expect((await client.kv.get('k', { consistency: 'serializable' }))?.text()).toBe('old');
      await end();
      await written;
    });
  });

  it('acknowledges writes while a flush hangs', async () => {
    await withMember({ program: 'quorate', size: 1, extraArgs: TRIMMING }, async (member) => {
      const client = await clientOf(member);
      const { untilHanging, end } = await stall(member, 'fdatasync');
      const keys = Array.from({ length: 200 }, (_, number) => `k${number}`);
      for (const key of keys.slice(0, 100)) await client.kv.put(key, 'v');
      await untilHanging();
      for (const key of keys.slice(100)) await client.kv.put(key, 'v');
      member.kill();
      await end();
      await member.exited();
      await member.start();
      await expectKept(member, keys);
    });
  });
});

it.runIf(requirePeer('quorate') && needsLoopDevice())(
  `a member loses no acknowledged write in ${POWER_CUTS} power cuts`,
  async () => {
    const random = seededRandom(firstSeed());
    const disk = await privateDisk('ext4', 1024 * MIB);
    await withMember({ ...disk.member, extraArgs: TRIMMING }, async (member) => {
      const acknowledged: string[] = [];
      let lostFiles = 0;
      for (let cut = 0; cut < POWER_CUTS; cut += 1) {
        const client = await clientOf(member);
        const write = async (writer: number): Promise<void> => {
          for (let count = 0; ; count += 1) {
            await client.kv.put(`${cut}/${writer}/${count}`, randomBytes(random.below(8_000)));
            acknowledged.push(`${cut}/${writer}/${count}`);
          }
        };
        const writers = Promise.allSettled(Array.from({ length: WRITERS }, (_, writer) => write(writer)));
        const wanted = acknowledged.length + 200 + random.below(200);
        await expect.poll(() => acknowledged.length, { interval: 5 }).toBeGreaterThan(wanted);
        const unsynced = join(disk.path, `unsynced-${cut}`);
        writeFileSync(unsynced, 'data');
        await disk.cutPower();
        member.kill();
        await member.exited();
        await client.close({ timeout: 0 });
        await writers;
        await disk.restorePower();
        if (!existsSync(unsynced) || readFileSync(unsynced, 'utf8') !== 'data') lostFiles += 1;
        await member.start();
        if (random.below(4) === 0) {
          // The power fails again while the member starts.
          await delay(random.below(1_500));
          await disk.cutPower();
          member.kill();
          await member.exited();
          await disk.restorePower();
          await member.start();
        }
        await expectKept(member, acknowledged);
      }
      // The cuts were real, and the log was trimmed.
      expect(lostFiles).toBeGreaterThan(0);
      expect(readdirSync(join(disk.path, 'data', 'raft-log'))).not.toContain(segmentName(1));
    });
  },
);
