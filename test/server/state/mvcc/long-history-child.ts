/** Child process of long-history.long.test.ts: rebuilds a long history of one key, extends it, reads it and compacts it. */
import { StateRebuild } from '../../../../server/state/state-rebuild.ts';
import { compact, put, range } from '../commands.ts';
import { opened } from '../machine-on-disk.ts';

const versions = Number(process.argv[2]);
const rebuild = new StateRebuild({ level: 0, revision: versions + 1, compactedRevision: -1, members: [] });
for (let version = 1; version <= versions; version += 1) {
  const kv = { key: 'hot', value: 'v', createRevision: 2, modRevision: version + 1, version, lease: 0n };
  rebuild.add([{ revision: { main: version + 1, sub: 0 }, tombstone: false, kv }]);
}
const machine = rebuild.finish();
machine.apply(put('hot'));
const cursor = opened(machine.openRange({ ...range('hot'), revision: versions }));
const missing = cursor.missing();
cursor.close();
machine.apply(compact(machine.revision));
let removed = 0;
while (machine.hasCompactionWork) removed += machine.compactionStep(1_000).writes.length;
process.stdout.write(JSON.stringify({ missing, removed, historyBytes: machine.bytes - machine.liveBytes }));
