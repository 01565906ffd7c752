/** Tests that when several leases expire in one log entry, no lock is granted to a waiter on one of them. */
import { expect, it } from 'vitest';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { clusterTime, expire, grant } from '../commands.ts';
import { acquire } from '../grant-commands.ts';

const TERM = 3;

it("a lock skips a waiter whose lease expires in the same log entry as the holder's", () => {
  const state = StateMachine.create({ members: [] });
  for (const lease of [1n, 2n, 3n]) state.apply(grant(lease), TERM);
  state.apply(acquire('holder', 1n), TERM);
  state.apply(acquire('waiter that dies, too', 2n, { lockDelayMs: 60_000 }), TERM);
  state.apply(acquire('next', 3n), TERM);
  const { grantNames } = state.apply(expire(TERM, 1n, 2n), TERM);
  expect(grantNames).toEqual(['n']);
  expect(state.grants.find('next')).toMatchObject({ token: 2 });
  expect(state.grants.size).toBe(1);
});

it("a waiter whose lease expires together with the lock holder's does not delay the handover to the next waiter", () => {
  const state = StateMachine.create({ members: [] });
  for (const lease of [1n, 2n, 3n]) state.apply(grant(lease), TERM);
  state.apply(acquire('holder', 1n, { lockDelayMs: 1000 }), TERM);
  state.apply(acquire('waiter that dies, too', 2n, { lockDelayMs: 60_000 }), TERM);
  state.apply(acquire('next', 3n), TERM);
  state.apply(expire(TERM, 1n, 2n), TERM);
  expect(state.grants.find('next')?.token).toBe(0);
  for (const ms of [5000, 5000, 6000]) state.apply(clusterTime(TERM, ms), TERM);
  expect(state.grants.find('next')?.token).toBe(2);
});
