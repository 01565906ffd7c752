import { type ByteString, byteStringFrom } from '../../../../server/lib/bytes.ts';
import type { Random } from '../../../../server/lib/random.ts';
import { rebuildState } from '../../../../server/node/apply/rebuild.ts';
import { decodeActive } from '../../../../server/storage/codec/codec.ts';
import { logRange, metaKey, stateRange } from '../../../../server/storage/codec/keys.ts';
import { openRecord } from '../../../../server/storage/codec/record.ts';
import { openMemberStore } from '../../../../server/storage/open-member-store.ts';
import { isCorruption } from '../../../../server/storage/storage-errors.ts';
import { pick, streamOf } from '../../../../testing/virtual/draws.ts';
import type { Host } from './host.ts';
import { SimProcess } from '../../../../testing/virtual/process.ts';
import type { SimDisk } from './sim-disk.ts';
import { simEngine } from '../../../../testing/virtual/engine.ts';
import { CLUSTER_ID, type World } from './world.ts';

/**
 * Flips one bit on the disk of a dead member, opens its store once more, and checks that loading reports the
 * corruption. The member is permanently gone, so this start affects nothing else.
 */
export function startOnCorruptDisk(world: World, host: Host): void {
  const { id, disk } = host;
  const random = streamOf(world.plan.seed, `bit rot ${id}`);
  const key = drawRecord(disk, random);
  if (key === undefined) return;
  disk.flipBit(key, random);
  world.trace.event(() => `m${id} starts once more, with a flipped bit under ${JSON.stringify(key)}`, Number(id), 14);
  const process = new SimProcess(world.time, { ran: () => undefined }, { rate: 1000, start: 0 });
  const end = (checker: string | undefined, message: string): void => {
    process.end();
    if (checker !== undefined) world.report(checker, message);
  };
  process.run(() => {
    readAll(host, process).then(
      () => end('corruption-detected', `m${id} accepted a record with a flipped bit: ${JSON.stringify(key)}`),
      (error: unknown) => end(isCorruption(error) || disk.hasFailed ? undefined : 'start', `m${id}: ${String(error)}`),
    );
  });
}

async function readAll({ id, disk, identityFile }: Host, process: SimProcess): Promise<void> {
  const store = await openMemberStore({
    engine: simEngine(disk, process),
    identityFile: identityFile.as(process, disk),
    identity: { clusterId: CLUSTER_ID, memberId: id },
    bootstrap: { conf: { voters: [], learners: [] }, members: [] },
  });
  await store.load();
  await rebuildState(store);
}

/** Picks the key of a record that startup must read. Leftovers of older state generations are excluded. */
function drawRecord(disk: SimDisk, random: Random): ByteString | undefined {
  const own = Object.values(metaKey).map(byteStringFrom);
  const active = disk.stored(byteStringFrom(metaKey.active));
  if (active === undefined) return undefined;
  const { generation, logStart } = decodeActive(openRecord(metaKey.active, active, 'the active generation'));
  const ranges = [stateRange(generation), logRange(generation, logStart.index + 1)];
  const keys = ranges.flatMap(({ gte, lt }) =>
    disk.entries(byteStringFrom(gte), byteStringFrom(lt)).map(([key]) => key),
  );
  return pick(random, [...own, ...keys]);
}
