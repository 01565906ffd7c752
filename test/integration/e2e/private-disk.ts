/** A small file system for one member, in a mount namespace that ends with the test. */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';
import { assert } from '../../../common/assert.ts';
import { needs } from '../../harness/requirements.ts';
import { temporaryFolder } from '../../server/storage/disk-kit.ts';

const run = promisify(execFile);
/** EXT4_IOC_SHUTDOWN with the flag NOLOGFLUSH: the file system fails all further calls, and drops what is not synced. */
const SHUT_DOWN = `open(my $disk, '<', $ARGV[0]) or die $!; my $flag = pack('L', 2); ioctl($disk, 0x8004587d, $flag) or die $!`;

const succeeds = (command: string, ...args: string[]): boolean => spawnSync(command, args).status === 0;

export const needsMounts = (): boolean => needs('root on Linux, for mounts', succeeds('unshare', '--mount', 'true'));
export const needsLoopDevice = (): boolean =>
  needsMounts() &&
  needs(
    'a loop device, mkfs.ext4 and perl',
    succeeds('losetup', '--find') && succeeds('mkfs.ext4', '-V') && succeeds('perl', '-v'),
  );

export async function privateDisk(type: 'tmpfs' | 'ext4', bytes: number) {
  const folder = temporaryFolder();
  const [mountPoint, image] = [join(folder, 'disk'), join(folder, 'image')];
  mkdirSync(mountPoint);
  // This process keeps the namespace until its input is closed, which also happens if the test's process is killed.
  const holder = spawn('unshare', ['--mount', '--propagation=private', 'sh', '-c', 'echo; exec cat']);
  const exited = once(holder, 'exit');
  onTestFinished(async () => {
    holder.stdin.end();
    await exited;
  });
  await once(holder.stdout, 'data');
  const enter = `--mount=/proc/${holder.pid}/ns/mnt`;
  const inside = (...command: string[]) => run('nsenter', [enter, ...command]);
  const mountImage = () => inside('mount', '-o', 'loop', image, mountPoint);
  if (type === 'tmpfs') await inside('mount', '-t', 'tmpfs', '-o', `size=${bytes}`, 'tmpfs', mountPoint);
  else {
    writeFileSync(image, '');
    truncateSync(image, bytes);
    await run('mkfs.ext4', ['-q', image]);
    await mountImage();
  }
  const path = `/proc/${holder.pid}/root${mountPoint}`;
  const assertMounted = (): void => assert(statSync(path).dev !== statSync(folder).dev, 'the private disk is mounted');
  assertMounted();
  return {
    /** The disk's root, as this process reaches it. */
    path,
    /** The options of a cluster whose only member stores its data on this disk. */
    member: {
      program: 'quorate',
      size: 1,
      launcherOf: () => ['nsenter', enter],
      argsOf: () => [`--data-dir=${mountPoint}/data`],
    } as const,
    /** Cuts the power of an ext4 disk. */
    async cutPower(): Promise<void> {
      assertMounted();
      await inside('perl', '-e', SHUT_DOWN, mountPoint);
    },
    /** Mounts an ext4 disk again, which replays its journal. No process may have a file open. */
    async restorePower(): Promise<void> {
      await inside('umount', mountPoint);
      await mountImage();
    },
  };
}
