/** Helpers that build backup files from buckets, restore them, and load the resulting state. */
import { rebuildState } from '../../../../server/node/apply/rebuild.ts';
import { LAST_RESERVED } from '../../../../server/state/model/caller.ts';
import { LeasedKeys } from '../../../../server/state/lease/leased-keys.ts';
import type { StateMachine } from '../../../../server/state/state-machine.ts';
import { boltFileOf, type Slices } from '../../../../server/storage/etcd-snapshot/bolt-file.ts';
import type { LeafElement } from '../../../../server/storage/etcd-snapshot/bolt-page.ts';
import { BoltReader } from '../../../../server/storage/etcd-snapshot/bolt-reader.ts';
import type { RestoredState } from '../../../../server/storage/etcd-snapshot/restored-state.ts';
import { MemoryIdentityFile } from '../../../../server/storage/data-dir/identity.ts';
import type { MemberStore } from '../../../../server/storage/member-store.ts';
import { restoreMember } from '../../../../server/backup/restore-member.ts';
import { CrashDisk } from '../crash-disk.ts';
import { CLUSTER, MEMBER, MEMBERS, openStore } from '../member-kit.ts';

export type Buckets = Readonly<Record<string, readonly LeafElement[]>>;

/** Returns a reader that overwrites each buffer at the next read, to catch code that keeps using it. */
export function readerOf(file: Buffer): BoltReader {
  let former = Buffer.alloc(0);
  return new BoltReader((position, bytes) => {
    former.fill(0xff);
    former = Buffer.from(file.subarray(position, position + bytes));
    return former;
  });
}

export async function fileOf(buckets: Buckets): Promise<Buffer> {
  async function* slices(): Slices {
    yield* Object.entries(buckets);
  }
  const pieces: Buffer[] = [];
  for await (const piece of (await boltFileOf(slices(), slices())).pieces) pieces.push(piece);
  return Buffer.concat(pieces);
}

export async function backupOf(buckets: Buckets): Promise<BoltReader> {
  return readerOf(await fileOf(buckets));
}

export interface RestoredFromOptions {
  readonly bumpRevision?: number;
  readonly isImport?: boolean;
  /** The wall clock time of the restore. */
  readonly nowMs?: number;
  readonly disk?: CrashDisk;
  readonly identityFile?: MemoryIdentityFile;
  readonly clear?: () => Promise<void>;
}

export async function restoredFrom(
  backup: BoltReader,
  {
    disk = new CrashDisk(),
    identityFile = new MemoryIdentityFile(),
    isImport = false,
    ...options
  }: RestoredFromOptions = {},
): Promise<RestoredState & { readonly machine: StateMachine; readonly store: MemberStore }> {
  const leased = new LeasedKeys();
  const restored = await restoreMember({
    backup,
    newDisk: () => disk.mount(),
    async refuseLocked() {
      const engine = disk.newEngine();
      await engine.open();
      await engine.close();
    },
    identityFile,
    identity: { clusterId: CLUSTER, memberId: MEMBER },
    members: MEMBERS,
    pendingRestore: { name: 'a', peerUrls: [], restoreId: 'r', others: [], waitsFor: 'none', isImport },
    clear: () => Promise.resolve(),
    newKey: () => 'key',
    attachLease: (key, lease) => leased.attach(key, lease),
    lastReservedId: LAST_RESERVED,
    nowMs: Date.UTC(2027, 0),
    ...options,
  });
  const store = await openStore(disk.mount(), { identityFile });
  await store.load();
  return { ...restored, machine: await rebuildState(store), store };
}
