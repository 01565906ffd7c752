import { expect } from 'vitest';
import { explore, type InstanceMain, type ScenarioError, type TestCluster } from '../../testing/index.ts';

export const OPTIONS = { members: 1, virtualGlobals: true } as const;

/** Spawns an instance, and advances the time until its `main` has returned once. */
export const finish = (cluster: TestCluster, name: string, main: InstanceMain) =>
  cluster.advanceUntil(new Promise((done) => cluster.spawn(name, async (...args) => done(await main(...args)))), {
    timeLimit: 300_000,
  });

export const failureOf = (...args: Parameters<typeof explore>): Promise<ScenarioError> =>
  explore(...args).then(
    () => expect.fail('no seed failed'),
    (error: ScenarioError) => error,
  );
