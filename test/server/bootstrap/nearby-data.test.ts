/** Tests the directory layouts that the check for nearby data must accept. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { refuseNearbyData } from '../../../server/bootstrap/nearby-data.ts';

/** Returns a directory that has a member's files at each of the relative `paths`. */
function volumeWith(...paths: readonly string[]): string {
  const volume = mkdtempSync(join(tmpdir(), 'quorate-nearby-'));
  onTestFinished(() => rmSync(volume, { recursive: true }));
  for (const path of paths) {
    mkdirSync(join(volume, path, 'state-db'), { recursive: true });
    writeFileSync(join(volume, path, 'identity.json'), '{}');
  }
  return volume;
}

it.each([
  ['a new member next to other members', ['m1', 'm2'], 'm3'],
  ['an existing member with a copy in a subdirectory', ['.', 'copy'], '.'],
  ['a new member next to its former data', ['data.removed', 'data.before-restore'], 'data'],
  ['a new member above former data', ['data.removed', 'data.before-restore', 'data.restoring'], '.'],
])('%s may start', async (_, stored, configured) => {
  await expect(refuseNearbyData(join(volumeWith(...stored), configured))).resolves.toBeUndefined();
});

it("another program's identity.json in the parent directory does not stop a new member", async () => {
  const volume = volumeWith();
  writeFileSync(join(volume, 'identity.json'), '{"user":"a"}');
  await expect(refuseNearbyData(join(volume, 'data'))).resolves.toBeUndefined();
});
