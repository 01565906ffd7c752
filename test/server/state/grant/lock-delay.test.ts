/** Tests how long a lost grant blocks other clients, in cluster time. */
import { expect, it } from 'vitest';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { clusterTime, grant } from '../commands.ts';
import { acquire } from '../grant-commands.ts';

const TERM = 3;

it('a stale update of the replicated clock does not shorten the delay before a lost lock goes to the next waiter', () => {
  const state = StateMachine.create({ members: [] });
  for (const lease of [1n, 2n]) state.apply(grant(lease), TERM);
  state.apply(acquire('lost', 1n, { lockDelayMs: 4000 }), TERM);
  state.apply(acquire('next', 2n), TERM);
  state.apply({ kind: 'grantForce', name: 'n', token: 1 }, TERM);
  // This time was proposed ten seconds ago and is committed only now.
  state.apply(clusterTime(TERM, 1000), TERM);
  state.apply(clusterTime(TERM, 11_000), TERM);
  expect(state.grants.find('next')?.token).toBe(0);
  state.apply(clusterTime(TERM, 14_999), TERM);
  expect(state.grants.find('next')?.token).toBe(0);
  state.apply(clusterTime(TERM, 15_000), TERM);
  expect(state.grants.find('next')?.token).toBe(2);
});
