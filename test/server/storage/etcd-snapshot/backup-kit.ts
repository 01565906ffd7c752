/** Helpers that build backup files from buckets, restore them, and load the resulting state. */
import { rebuildState } from '../../../../server/node/apply/rebuild.js';
import { LAST_RESERVED } from '../../../../server/state/model/caller.js';
import { LeasedKeys } from '../../../../server/state/lease/leased-keys.js';
import type { StateMachine } from '../../../../server/state/state-machine.js';
import { MemoryDisk } from '../../../../server/storage/engine/memory-disk.js';
import { MemoryEngine } from '../../../../server/storage/engine/memory-engine.js';
import { boltFileOf, type Slices } from '../../../../server/storage/etcd-snapshot/bolt-file.js';
import type { LeafElement } from '../../../../server/storage/etcd-snapshot/bolt-page.js';
import { BoltReader } from '../../../../server/storage/etcd-snapshot/bolt-reader.js';
import type { RestoredState } from '../../../../server/storage/etcd-snapshot/restored-state.js';
import { MemoryIdentityFile } from '../../../../server/storage/data-dir/identity.js';
import type { MemberStore } from '../../../../server/storage/member-store.js';
import { restoreMember } from '../../../../server/backup/restore-member.js';
import { CLUSTER, MEMBER, MEMBERS, openStore } from '../member-kit.js';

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
  /** The wall clock time of the restore. */
  readonly nowMs?: number;
  readonly disk?: MemoryDisk;
  readonly identityFile?: MemoryIdentityFile;
  readonly clear?: () => Promise<void>;
}

export async function restoredFrom(
  backup: BoltReader,
  { disk = new MemoryDisk(), identityFile = new MemoryIdentityFile(), ...options }: RestoredFromOptions = {},
): Promise<RestoredState & { readonly machine: StateMachine; readonly store: MemberStore }> {
  const leased = new LeasedKeys();
  const restored = await restoreMember({
    backup,
    newEngine: () => new MemoryEngine(disk),
    identityFile,
    identity: { clusterId: CLUSTER, memberId: MEMBER },
    members: MEMBERS,
    pendingRestore: { name: 'a', peerUrls: [], restoreId: 'r', others: [], waitsFor: 'none', isImport: false },
    clear: () => Promise.resolve(),
    newKey: () => 'key',
    attachLease: (key, lease) => leased.attach(key, lease),
    lastReservedId: LAST_RESERVED,
    nowMs: Date.UTC(2027, 0),
    ...options,
  });
  const store = await openStore(new MemoryEngine(disk), { identityFile });
  await store.load();
  return { ...restored, machine: await rebuildState(store), store };
}
