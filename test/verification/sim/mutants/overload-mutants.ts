/** Mutants of the SDK's load shedding, and of early withdrawals from a lock's queue. */
import { crowdWith, overloadWith } from './focus.ts';
import type { FocusedMutant } from './mutant.ts';

const LOAD = 'client/core/load-control.ts';

export const OVERLOAD_MUTANTS: readonly FocusedMutant[] = [
  {
    name: 'overload: requests in flight are not limited',
    focus: overloadWith({ load: 3 }),
    hazard: 'Nearly all calls time out during a traffic peak.',
    replacements: [{ file: LOAD, find: 'this.#rate * targetMs + SPARE_REQUESTS;', replace: 'Infinity;' }],
  },
  {
    name: 'overload: dropped request is sent',
    focus: overloadWith({ load: 3, operation: 'put' }),
    hazard: 'A write that reported `notApplied` takes effect.',
    replacements: [
      {
        file: 'client/calls/session/session-caller.ts',
        find: 'return dropped.add(',
        replace: 'return this.#submit(new PendingCall(request, undefined, () => 0, () => 0)), dropped.add(',
      },
    ],
  },
  {
    name: 'crowd: waiter uses its lock after a withdrawal',
    focus: crowdWith({ fault: 'leader transfer', oldMembers: 2, isSpread: false }),
    hazard: 'Two callbacks run under one lock.',
    replacements: [
      {
        file: 'client/recipes/locks/crowded-wait.ts',
        find: 'if (isReleased === false) return wait({ signal, timeout: leftMs() });',
        replace: 'const late = await wait({ signal, timeout: leftMs() }); if (late !== undefined) return late;',
      },
    ],
  },
  {
    name: 'crowd: member keeps no waiter',
    focus: crowdWith({ fault: 'none', oldMembers: 0, form: 'lock' }),
    hazard: 'A popular lock passes from one withdrawn waiter to the next.',
    replacements: [
      {
        file: 'member/grant-member.ts',
        find: 'return this.#withdrawals.keeps(',
        replace: 'return false && this.#withdrawals.keeps(',
      },
    ],
  },
];
