/** Mutants of authentication and authorization that the simulator must catch. */
import type { Mutant } from './mutant.ts';

const MACHINE = 'state/state-machine.ts';
const REQUESTS = 'member/requests.ts';

export const USER_MUTANTS: readonly Mutant[] = [
  {
    name: 'permissions not checked at apply',
    hazard: 'A revoked permission still holds for writes that are in flight.',
    replacements: [
      {
        file: MACHINE,
        find: "const refusal = command.kind === 'changeMember' ? undefined : this.authorize(caller, command);",
        replace: 'const refusal = undefined;',
      },
    ],
  },
  {
    name: 'permissions checked before the read is confirmed',
    hazard: 'A lagging member authorizes a read with outdated permissions.',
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
    name: 'request denied from stale permissions',
    hazard: 'A lagging member rejects a user whose new permission is already committed.',
    replacements: [
      {
        file: REQUESTS,
        find: 'if (this.#needsFreshState(action, options)) await this.read(action, LINEARIZABLE, options, () => undefined);',
        replace: 'this.assertAllowed(action, options);',
      },
    ],
  },
  {
    name: 'old login stays valid',
    hazard: 'A client that logged in with the old password can still write after a password change.',
    replacements: [
      {
        file: 'state/auth/auth-table.ts',
        find: 'if (user !== undefined) this.#byLogin.delete(user.login);',
        replace: 'void user;',
      },
    ],
  },
  {
    name: 'auth settings not in the snapshot',
    hazard: 'A member that installs a snapshot accepts unauthenticated clients.',
    replacements: [
      {
        file: 'storage/snapshot/snapshot-reader.ts',
        find: "import { appliedSubkey, stateSubkey } from '../codec/keys.ts';",
        replace: "import { appliedSubkey, stateSubkey, stateTable } from '../codec/keys.ts';",
      },
      {
        file: 'storage/snapshot/snapshot-reader.ts',
        find: '      assertIntact(record);\n',
        replace: '      assertIntact(record);\n      if (record.subkey[0] === stateTable.authSettings) continue;\n',
      },
    ],
  },
  {
    name: 'permission range includes its end',
    hazard: 'A role can also access the first key after its range.',
    replacements: [
      {
        file: 'state/auth/key-rights.ts',
        find: 'return interval.to === undefined || (to !== undefined && to <= interval.to);',
        replace: 'return interval.to === undefined || from <= interval.to;',
      },
    ],
  },
];
