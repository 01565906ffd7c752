/** Mutants of the SDK's load shedding. */
import { overloadWith } from './focus.js';
import type { FocusedMutant } from './mutant.js';

const LOAD = 'client/core/load-control.ts';

export const OVERLOAD_MUTANTS: readonly FocusedMutant[] = [
  {
    name: 'overload: requests in flight are not limited',
    focus: overloadWith({ load: 3 }),
    hazard: 'Nearly all calls time out during a traffic peak.',
    replacements: [
      { file: LOAD, find: 'this.#limit = Math.ceil(rate * this.#targetMs) + SPARE_REQUESTS;', replace: '' },
    ],
  },
  {
    name: 'overload: dropped request is sent',
    focus: overloadWith({ load: 3, operation: 'put' }),
    hazard: 'A write that reported `notApplied` takes effect.',
    replacements: [
      {
        file: 'client/core/session-ledger.ts',
        find: "entry.place = 'over';\n          drop(entry);",
        replace: 'kept.push(entry);\n          drop(entry);',
      },
    ],
  },
];
