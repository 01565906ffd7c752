import { FEATURE_LEVEL } from '../../../../server/lib/feature-level.ts';
import { byteStringFrom, bytesFrom } from '../../../../server/lib/bytes.ts';
import type { Random } from '../../../../server/lib/random.ts';
import { rebuildState } from '../../../../server/node/apply/rebuild.ts';
import { replayCommitted } from '../../../../server/node/apply/replay.ts';
import { stateRange } from '../../../../server/storage/codec/keys.ts';
import { decodeLogMark, MARK_NAME } from '../../../../server/storage/log/log-mark.ts';
import { SEGMENT_HEADER_BYTES, segmentName } from '../../../../server/storage/log/segment-format.ts';
import { openMemberStore } from '../../../../server/storage/open-member-store.ts';
import { isCorruption } from '../../../../server/storage/storage-errors.ts';
import { drawCut } from '../../../../testing/virtual/disk.ts';
import { pick, streamOf } from '../../../../testing/virtual/draws.ts';
import { SimProcess } from '../../../../testing/virtual/process.ts';
import { framesOf, segmentsOf } from '../checks/durable-image.ts';
import type { Host } from './host.ts';
import type { SimDisk } from './sim-disk.ts';
import { CLUSTER_ID, type World } from './world.ts';

/**
 * Flips one bit in the log or the state of a dead member, opens its store once more, and checks that loading reports the
 * corruption. The member is permanently gone, so this start affects nothing else.
 */
export function startOnCorruptDisk(world: World, host: Host): void {
  const { id, disk } = host;
  const random = streamOf(world.plan.seed, `bit rot ${id}`);
  disk.crash(drawCut(random));
  if (!disk.image.isBooted) return;
  disk.endChecks();
  const place = random.below(2) === 0 ? corruptLog(disk, random) : corruptState(disk, random);
  world.trace.event(() => `m${id} starts once more, with a flipped bit in ${place}`, Number(id), 14);
  const process = new SimProcess(world.time, { ran: () => undefined }, { rate: 1000, start: 0 });
  const end = (checker: string | undefined, message: string): void => {
    process.end();
    if (checker !== undefined) world.report(checker, message);
  };
  process.run(() => {
    readAll(host, process).then(
      () => end('corruption-detected', `m${id} accepted a flipped bit in ${place}`),
      (error: unknown) => end(isCorruption(error) || disk.hasFailed ? undefined : 'start', `m${id}: ${String(error)}`),
    );
  });
}

async function readAll({ id, disk, identityFile }: Host, process: SimProcess): Promise<void> {
  const store = await openMemberStore({
    ...disk.mount(process),
    identityFile: identityFile.as(process, disk),
    identity: { clusterId: CLUSTER_ID, memberId: id },
    bootstrap: { conf: { voters: [], learners: [] }, members: [] },
  });
  const loaded = await store.load();
  await replayCommitted(loaded, { store, machine: await rebuildState(store), knownLevel: FEATURE_LEVEL });
}

/** Corrupts a record of the generation in use, and describes it. */
function corruptState({ state: { table }, image }: SimDisk, random: Random): string {
  const { gte, lt } = stateRange(image.generation);
  const [key, stored] = pick(random, table.entries(byteStringFrom(gte), byteStringFrom(lt)));
  const value = Buffer.from(stored);
  flipBit(value, random);
  table.apply([{ type: 'put', key: bytesFrom(key), value }]);
  return `the state record ${JSON.stringify(key)}`;
}

/**
 * Corrupts a record or the header of a segment that the log needs, and describes it. It spares the last record if the sync
 * mark is stale, because that record may then count as torn.
 */
function corruptLog({ log }: SimDisk, random: Random): string {
  const frames = segmentsOf(log).flatMap((segment) =>
    framesOf(log.durable(segmentName(segment))).map((frame) => ({ segment, ...frame })),
  );
  const firstSegment = frames.findLast(({ record }) => record.checkpoint)?.record.checkpoint?.firstSegment ?? 0;
  const needed = frames.filter(({ segment }) => segment >= firstSegment);
  const markFile = log.durable(MARK_NAME);
  const isLastMarked = markFile && decodeLogMark(markFile)?.sequence === frames.at(-1)?.record.sequence;
  const header = { segment: pick(random, needed).segment, start: 0, end: SEGMENT_HEADER_BYTES };
  const { segment, start, end } = pick(random, [header, ...(isLastMarked === true ? needed : needed.slice(0, -1))]);
  const { cached, durable } = log.inode(segmentName(segment));
  flipBit(cached.subarray(start, end), random);
  cached.copy(durable);
  return `the bytes ${start} to ${end} of segment ${segment}`;
}

function flipBit(bytes: Buffer, random: Random): void {
  const at = random.below(bytes.length);
  bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << random.below(8)), at);
}
