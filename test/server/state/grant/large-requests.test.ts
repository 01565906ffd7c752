import { describe, expect, it } from 'vitest';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { expire, grant } from '../commands.ts';
import { acquire, lockNames, release } from '../grant-commands.ts';

const TERM = 3;
const names = lockNames(128);

/** Returns a state in which each lease has 125 requests for 128 locks. */
function filled(...leases: readonly bigint[]): StateMachine {
  const machine = StateMachine.create({ members: [] });
  for (const lease of leases) {
    machine.apply(grant(lease));
    for (let at = 0; at < 125; at += 1) machine.apply(acquire(`${lease}-${at}`, lease, { names }));
  }
  return machine;
}

describe('a request for 128 locks', () => {
  it('counts as eight holders or waiters of its lease', () => {
    const machine = filled(1n);
    expect(machine.apply(acquire('more', 1n, { names })).outcome).toMatchObject({
      code: 'TOO_MANY_GRANTS',
      detail: '1000 on lease 1 already, and this request counts as 8, at most 1000',
    });
    machine.apply(release('1-0'));
    expect(machine.apply(acquire('more', 1n, { names })).outcome.ok).toBe(true);
  });

  it('counts as eight in the limit of one expiry command', () => {
    const { outcome } = filled(1n, 2n, 3n).apply(expire(TERM, 1n, 2n, 3n), TERM);
    expect(outcome).toMatchObject({ result: { expired: [1n, 2n] } });
  });
});
