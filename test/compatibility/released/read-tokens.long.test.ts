/** Read tokens wrap after 2^32 ReadIndex rounds. Released members only echo them, so they need no change. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { withCluster } from '../../harness/cluster.js';
import { quorateMain, requirePeer } from '../../harness/etcd.js';
import { buildRelease, needsHistory, RELEASES } from './old-release.js';

const ROUNDS_LEFT = 50;

/** Returns an entry script that runs the current build, with ROUNDS_LEFT rounds until its read tokens wrap. */
function agedMain(): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-aged-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const script = `const { createRequire } = require('node:module');
    const path = (process.argv[1] = ${JSON.stringify(quorateMain)});
    const source = require('node:fs').readFileSync(path, 'utf8');
    const aged = source.replace('#readCounter = 0;', '#readCounter = ${2 ** 32 - ROUNDS_LEFT};');
    if (aged === source) throw new Error('the build has no #readCounter');
    Object.assign(module, { filename: path, paths: createRequire(path).resolve.paths('any') })._compile(aged, path);`;
  writeFileSync(join(folder, 'main.cjs'), script);
  return join(folder, 'main.cjs');
}

describe.runIf(requirePeer('quorate') && needsHistory())('a follower whose read tokens wrap', () => {
  it.each(RELEASES)('reads the latest write under a leader of %s', { timeout: 600_000 }, async (release) => {
    await withCluster({ program: 'quorate', main: await buildRelease(release) }, async (cluster) => {
      const { leader, followers } = await cluster.untilSettled();
      const [follower = expect.unreachable()] = followers;
      await follower.stop();
      await follower.start(agedMain());
      await cluster.untilSettled();
      for (let round = 0; round < 2 * ROUNDS_LEFT; round += 1) {
        await leader.client.put('key', `${round}`);
        expect((await follower.client.range({ key: 'key' })).kvs).toMatchObject([{ value: `${round}` }]);
      }
    });
  });
});
