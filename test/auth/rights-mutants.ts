/** Bugs that are planted to see whether the matrix finds them: each check of somebody's rights is left out in turn. */
import type { Mutant } from '../sim/mutants/mutant.js';

const AUTHORIZE = 'state/auth/authorize.ts';
const RIGHTS = 'state/auth/key-rights.ts';
const REQUESTS = 'member/requests.ts';

export const RIGHTS_MUTANTS: readonly Mutant[] = [
  {
    name: 'nested transaction not looked into',
    hazard: 'Whoever puts a write into a transaction inside of another may write everything.',
    replacements: [
      {
        file: AUTHORIZE,
        find: '  allows(action: Action | TxnOp): boolean {\n',
        replace:
          "  allows(action: Action | TxnOp, isInner = false): boolean {\n    if (isInner && action.kind === 'txn') return true;\n",
      },
      {
        file: AUTHORIZE,
        find: 'success.every((op) => this.allows(op))',
        replace: 'success.every((op) => this.allows(op, true))',
      },
      {
        file: AUTHORIZE,
        find: 'failure.every((op) => this.allows(op))',
        replace: 'failure.every((op) => this.allows(op, true))',
      },
    ],
  },
  {
    name: 'second branch not looked at',
    hazard: 'A comparison that fails opens every key.',
    replacements: [{ file: AUTHORIZE, find: 'action.failure.every((op) => this.allows(op))', replace: 'true' }],
  },
  {
    name: 'comparison without the right to read',
    hazard: 'Values can be guessed, one comparison after the other.',
    replacements: [
      { file: AUTHORIZE, find: 'action.compares.every((compare) => this.#allowsCompare(compare))', replace: 'true' },
    ],
  },
  {
    name: 'comparison of a grant without the right to read',
    hazard: 'Who holds a lock can be guessed.',
    replacements: [
      {
        file: AUTHORIZE,
        find: "this.#rights.mayRead(compare.target === 'grant' ? lockKeysOf(compare.key) : compare)",
        replace: "compare.target === 'grant' || this.#rights.mayRead(compare)",
      },
    ],
  },
  {
    name: 'old value of a put without the right to read',
    hazard: 'Whoever may write a key reads it.',
    replacements: [{ file: AUTHORIZE, find: ' || (put.prevKv && !this.#rights.mayRead(key))', replace: '' }],
  },
  {
    name: 'old values of a deletion without the right to read',
    hazard: 'Whoever may delete keys reads them.',
    replacements: [{ file: AUTHORIZE, find: ' && (!action.prevKv || rights.mayRead(action))', replace: '' }],
  },
  {
    name: 'fence without the right to write',
    hazard: 'Anybody can lock the holder out, with a high token.',
    replacements: [{ file: AUTHORIZE, find: 'return rights.mayWrite(keyOf(action.key));', replace: 'return true;' }],
  },
  {
    name: 'fence without read permission',
    hazard: 'The error of a fence shows a write-only user the value of the key.',
    replacements: [{ file: 'state/auth/entry-rules.ts', find: '!rights.mayRead(keyOf(op.key))', replace: 'false' }],
  },
  {
    name: 'key hung on any lease',
    hazard: 'The end of a lease deletes what others hang on it.',
    replacements: [
      { file: AUTHORIZE, find: 'return put.lease === 0n || this.#ownsLease(put.lease);', replace: 'return true;' },
    ],
  },
  {
    name: 'any lease revoked',
    hazard: "Whoever ends a lease deletes other users' keys.",
    replacements: [
      {
        file: AUTHORIZE,
        find: "      case 'leaseRevoke':\n",
        replace: "      case 'leaseRevoke':\n        return true;\n",
      },
    ],
  },
  {
    name: 'any lease renewed',
    hazard: 'A lock whose holder is dead stays taken.',
    replacements: [
      {
        file: AUTHORIZE,
        find: "      case 'renewLease':\n        return this.#ownsLease(action.id);\n",
        replace: "        return this.#ownsLease(action.id);\n      case 'renewLease':\n        return true;\n",
      },
    ],
  },
  {
    name: 'names on a lease forgotten',
    hazard: "Whoever ends a lease releases other users' locks.",
    replacements: [{ file: AUTHORIZE, find: ' && this.#ownsNames(grants.namesOnLease(id))', replace: '' }],
  },
  {
    name: 'keys of any lease told',
    hazard: 'Names of keys are known to whoever may not read them.',
    replacements: [
      {
        file: AUTHORIZE,
        find: 'return this.#state.leases.everyKey(action.id, (key) => rights.mayRead(keyOf(key)));',
        replace: 'return true;',
      },
    ],
  },
  {
    name: 'watch without the right to read',
    hazard: 'Whoever may not read a key is told of each of its values.',
    replacements: [
      {
        file: AUTHORIZE,
        find: "      case 'watch':\n        return rights.mayRead(action);\n",
        replace: "        return rights.mayRead(action);\n      case 'watch':\n        return true;\n",
      },
    ],
  },
  {
    name: 'lock of any name taken',
    hazard: 'Anybody can keep the others waiting.',
    replacements: [{ file: AUTHORIZE, find: 'this.#ownsNames(action.names) && ', replace: '' }],
  },
  {
    name: 'lock taken on any lease',
    hazard: 'The end of a lease releases what others hang on it.',
    replacements: [
      {
        file: AUTHORIZE,
        find: 'this.#ownsNames(action.names) && this.#ownsLease(action.lease)',
        replace: 'this.#ownsNames(action.names)',
      },
    ],
  },
  {
    name: 'lock of anybody released',
    hazard: 'A holder loses its lock to whoever guesses its attempt.',
    replacements: [
      {
        file: AUTHORIZE,
        find: "      case 'grantRelease':\n",
        replace: "      case 'grantRelease':\n        return true;\n",
      },
    ],
  },
  {
    name: 'queues of any name told',
    hazard: 'Who holds what, and why, is known to everybody.',
    replacements: [{ file: AUTHORIZE, find: 'return this.#mayReadGrants(action);', replace: 'return true;' }],
  },
  {
    name: 'end of a range of names not looked at',
    hazard: 'The locks of a name are told to whoever may read up to that name.',
    replacements: [{ file: AUTHORIZE, find: 'if (name >= key && !rights', replace: 'if (name < key && !rights' }],
  },
  {
    name: 'everybody administers',
    hazard: 'Any user removes members, or gives itself the role root.',
    replacements: [
      {
        file: AUTHORIZE,
        find: "      case 'administer':\n        return false;",
        replace: "      case 'administer':\n        return true;",
      },
    ],
  },
  {
    name: 'roles side by side not merged',
    hazard: 'What two roles allow together is refused.',
    replacements: [{ file: RIGHTS, find: 'last.to < next.from', replace: 'last.to <= next.from' }],
  },
  {
    name: 'first key of a permission left out',
    hazard: 'A range ends one key too late at its beginning.',
    replacements: [{ file: RIGHTS, find: "?? '') <= key)", replace: "?? '') < key)" }],
  },
  {
    name: 'one key more than a permission has',
    hazard: 'The first key of the neighbour is open, too.',
    replacements: [{ file: RIGHTS, find: 'to <= interval.to)', replace: 'to <= `${interval.to}\\0`)' }],
  },
  {
    name: 'roles merged over a gap',
    hazard: 'A key between two roles is open to whoever has both.',
    replacements: [{ file: RIGHTS, find: 'last.to < next.from', replace: '`${last.to}\\0` < next.from' }],
  },
  {
    name: 'nobody asked when a write is applied',
    hazard: 'A member that is behind lets somebody write who has lost the right.',
    replacements: [
      {
        file: 'state/state-machine.ts',
        find: "command.kind === 'changeMember' ? undefined : this.authorize(caller, command)",
        replace: 'undefined as ReturnType<typeof this.authorize>',
      },
    ],
  },
  {
    name: 'nobody asked before a read is answered',
    hazard: 'Everybody reads everything.',
    replacements: [
      {
        file: REQUESTS,
        find: '      this.assertAllowed(action, options);\n      return query();',
        replace: '      return query();',
      },
    ],
  },
  {
    name: 'leases of others listed',
    hazard: 'Everybody knows of every lease.',
    replacements: [
      {
        file: 'member/lease-member.ts',
        find: "machine.authorize(caller, { kind: 'readLease', id }) === undefined",
        replace: 'id !== 0n || caller > 0',
      },
    ],
  },
  {
    name: 'no token at all is good enough',
    hazard: 'Whoever does not say who it is may do everything.',
    replacements: [
      {
        file: AUTHORIZE,
        find: "if (caller === NOBODY) return refuse('USER_EMPTY', 'authentication is enabled: log in first');",
        replace: 'if (caller === NOBODY) return undefined;',
      },
    ],
  },
  {
    name: 'old login goes on',
    hazard: 'Whoever knew the old password goes on with the token it got for it.',
    replacements: [
      {
        file: 'state/auth/auth-table.ts',
        find: '    if (user !== undefined) this.#byLogin.delete(user.login);\n',
        replace: '',
      },
    ],
  },
];
