/** Runs the SDK examples in the documentation of every release against the current client and server. */
import { describe, expect, it } from 'vitest';
import { type DocBlock, runnableBlocks } from '../../client/doc-blocks.js';
import { expectExamplesToRun } from '../../client/run-examples.js';
import { useMembers } from '../../harness/etcd.js';
import { needsHistory, type Release, RELEASES, releaseSources } from './old-release.js';

/** The number of examples that are new or changed in each release. Fewer means that the extraction misses some. */
const EXAMPLES_MIN: Readonly<Record<Release, number>> = {
  ab26b6b: 12,
  febb792a: 21,
  '66fa5c96': 41,
  '4933b45a': 7,
  bbed14d6: 11,
  '260883ee': 6,
  '1e92becd': 1,
  '35c4e74e': 4,
  '7f2a11ac': 13,
  '285f7154': 3,
};

async function examplesOf(release: Release): Promise<readonly DocBlock[]> {
  return runnableBlocks('nothing', await releaseSources(release));
}

describe.runIf(needsHistory()).each(RELEASES)('the SDK examples of release %s', (release) => {
  // Each release gets an empty member, because the examples of different releases use the same keys.
  const cluster = useMembers('quorate', 1);

  it('run to completion without errors or warnings', async () => {
    const earlier = await Promise.all(RELEASES.slice(0, RELEASES.indexOf(release)).map(examplesOf));
    const covered = new Set(earlier.flat().map(({ code }) => code));
    const examples = (await examplesOf(release)).filter(({ code }) => !covered.has(code));
    expect(examples.length).toBeGreaterThanOrEqual(EXAMPLES_MIN[release]);
    await expectExamplesToRun(examples, cluster().endpoints[0] ?? '');
  });
});
