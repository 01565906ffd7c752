/** Mutants of the values that arrive with a grant. */
import { sdkGrantMix } from './conditions.ts';
import { GRANT_READS } from './focus.ts';
import type { Mutant } from './mutant.ts';

const NOTICES = 'rpc/session/session-notices.ts';

export const GRANT_VALUE_MUTANTS: readonly Mutant[] = [
  {
    name: 'grant values are read when the request queues',
    hazard: 'A waiter overwrites the update of the previous holder.',
    replacements: [
      { file: 'member/grant-member.ts', find: 'entry === undefined || !isHeld(entry)', replace: 'entry === undefined' },
      {
        file: NOTICES,
        find: 'this.#count += 1;',
        replace: 'this.#count += 1; Object.assign(request.keys, { early: grants.values(request, caller) });',
      },
      {
        file: NOTICES,
        find: 'withGrantValues(grants,',
        replace: "withGrantValues({ values: () => Reflect.get(keys, 'early') },",
      },
    ],
  },
  {
    name: 'missing grant values count as missing keys',
    hazard: 'A holder finds no key if its member did not send the values.',
    replacements: [
      { file: 'client/recipes/locks/acquire.ts', find: 'entries !== undefined || keys.length === 0', replace: 'true' },
    ],
    test: { file: 'test/client/recipes/locks/grant-values.slow.test.ts', title: 'reads entries above 64 KiB itself' },
  },
  {
    name: 'cached lock keeps its first values',
    focus: { ...GRANT_READS, needs: sdkGrantMix((mix) => mix.keepForMs > 0 && mix.holdMs === 50) },
    hazard: 'A use of a cached lock overwrites the update of the previous use.',
    replacements: [
      { file: 'client/recipes/locks/cached-lock.ts', find: '...entry.idle, values,', replace: '...entry.idle,' },
    ],
  },
];
