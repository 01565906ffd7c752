/** Planted bugs in who may do what. Each undoes what keeps one hazard away. */
import type { Mutant } from './mutant.js';

const MACHINE = 'state/state-machine.ts';
const REQUESTS = 'member/requests.ts';

export const USER_MUTANTS: readonly Mutant[] = [
  {
    name: 'rights asked at the door alone',
    hazard: 'What was taken from a user still counts for all that is on its way.',
    replacements: [
      {
        file: MACHINE,
        find: "const refusal = command.kind === 'changeMember' ? undefined : this.authorize(caller, command);",
        replace: 'const refusal = undefined;',
      },
    ],
  },
  {
    name: 'rights asked before the read is confirmed',
    hazard: 'A member that is behind answers by the rights of another time.',
    replacements: [
      { file: REQUESTS, find: '      this.assertAllowed(action, options);\n', replace: '' },
      {
        file: REQUESTS,
        find: '    const deadline = this.deadline(options);\n    const allowed = ',
        replace:
          '    const deadline = this.deadline(options);\n    this.assertAllowed(action, options);\n    const allowed = ',
      },
    ],
  },
  {
    name: 'refused without a second look',
    hazard: 'Who was just allowed to do something, and told so, is refused by a member that has not heard of it.',
    replacements: [
      {
        file: REQUESTS,
        find: 'if (this.#needsFreshState(action, options)) await this.read(action, LINEARIZABLE, options, () => undefined);',
        replace: 'this.assertAllowed(action, options);',
      },
    ],
  },
  {
    name: 'old login goes on counting',
    hazard: 'Whoever knew the password that was changed writes on.',
    replacements: [
      {
        file: 'state/auth/auth-table.ts',
        find: 'if (user !== undefined) this.#byLogin.delete(user.login);',
        replace: 'void user;',
      },
    ],
  },
  {
    name: 'users not in the snapshot',
    hazard: 'A member that was far behind accepts unauthenticated clients.',
    replacements: [
      {
        file: 'storage/snapshot/snapshot-reader.ts',
        find: "import { appliedSubkey, stateSubkey } from '../codec/keys.js';",
        replace: "import { appliedSubkey, stateSubkey, stateTable } from '../codec/keys.js';",
      },
      {
        file: 'storage/snapshot/snapshot-reader.ts',
        find: '        assertIntact(record);\n',
        replace: '        assertIntact(record);\n        if (record.subkey[0] === stateTable.authSettings) continue;\n',
      },
    ],
  },
  {
    name: 'permissions of adjacent keys overlap by one',
    hazard: 'The first key behind what a role may touch can be touched as well.',
    replacements: [
      {
        file: 'state/auth/key-rights.ts',
        find: 'return interval.to === undefined || (to !== undefined && to <= interval.to);',
        replace: 'return interval.to === undefined || from <= interval.to;',
      },
    ],
  },
];
