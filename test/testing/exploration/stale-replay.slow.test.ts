/** Tests the warnings about a replay whose step numbers have shifted. */
import assert from 'node:assert/strict';
import { describe, expect, it } from 'vitest';
import { explore, type TestCluster, trackCalls } from '../../../testing/index.ts';
import { failureOf, finish, OPTIONS } from '../instance-fixture.ts';

const PAUSE = { kind: 'pauseClient', targets: ['a'], duration: 5_000, at: 0, step: 2 } as const;

const checkout = (logsFirst: boolean) => async (cluster: TestCluster) => {
  let charges = 0;
  const shop = trackCalls(cluster, {
    log: (done: (result: unknown) => void) => void setImmediate(done),
    charge: async () => (charges += 1),
  });
  await finish(cluster, 'a', async () => {
    if (logsFirst) await new Promise((done) => shop.log(done));
    await shop.charge();
  });
  assert.equal(charges, 1);
};

describe('a replay', () => {
  it('warns if its step has become another one', async () => {
    const { seed, faults, message } = await failureOf(
      { ...OPTIONS, seeds: 10, faults: ['killClient'] },
      checkout(false),
    );
    expect(message).toContain("step: 2, stepName: 'result of charge' }");
    const options = { ...OPTIONS, seeds: [seed], replay: faults };
    expect((await failureOf(options, checkout(false))).message).not.toContain('Warning');
    expect((await explore(options, checkout(true))).warnings).toEqual([
      expect.stringMatching(/no longer matches: step 2 of "a" was "result of charge", and is now "result of log" at /),
    ]);
  });

  it('without step names does not warn', async () => {
    const { warnings } = await explore({ ...OPTIONS, seeds: 2, replay: [PAUSE] }, checkout(true));
    expect(warnings).toEqual([]);
  });

  it('is refused if a step name is no string', async () => {
    const replay = [{ ...PAUSE, stepName: 2 as never }];
    await expect(explore({ seeds: 1, replay }, checkout(false))).rejects.toThrow('stepName must be a string');
  });
});
