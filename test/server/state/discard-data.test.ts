import { expect, it } from 'vitest';
import { StateMachine } from '../../../server/state/state-machine.ts';

it('a state machine keeps its feature level while a snapshot replaces its data', () => {
  const machine = StateMachine.create({ members: [] });
  machine.apply({ kind: 'raiseLevel', level: 6 });
  machine.discardData();
  expect(machine.level).toBe(6);
});
