/** Mutants that the authorization matrix must catch. Each removes or weakens one permission check. */
import type { Mutant } from '../../verification/sim/mutants/mutant.ts';

const AUTHORIZE = 'state/auth/authorize.ts';
const OPS = 'state/txn/etcd-ops.ts';
const RIGHTS = 'state/auth/key-rights.ts';
const REQUESTS = 'member/requests.ts';

export const RIGHTS_MUTANTS: readonly Mutant[] = [
  {
    name: 'nested transaction not checked',
    hazard: 'A user can write any key from inside a nested transaction.',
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
    name: 'failure branch not checked',
    hazard: 'A user can access any key through a comparison that fails.',
    replacements: [{ file: AUTHORIZE, find: 'action.failure.every((op) => this.allows(op))', replace: 'true' }],
  },
  {
    name: 'comparison without read permission',
    hazard: 'A user can guess values through repeated comparisons.',
    replacements: [
      { file: AUTHORIZE, find: 'action.compares.every((compare) => this.#allowsCompare(compare))', replace: 'true' },
    ],
  },
  {
    name: 'grant comparison without read permission',
    hazard: 'A user can find out who holds a lock.',
    replacements: [
      {
        file: AUTHORIZE,
        find: "this.#rights.mayRead(compare.target === 'grant' ? lockKeysOf(compare.key) : compare)",
        replace: "compare.target === 'grant' || this.#rights.mayRead(compare)",
      },
    ],
  },
  {
    name: 'prev_kv of a put without read permission',
    hazard: 'A write-only user can read a key by overwriting it.',
    replacements: [{ file: OPS, find: "({ prevKv }) => (prevKv ? 'readWrite' : 'write')", replace: "() => 'write'" }],
  },
  {
    name: 'prev_kv of a delete without read permission',
    hazard: 'A write-only user can read keys by deleting them.',
    replacements: [
      { file: OPS, find: "(command) => (command.prevKv ? 'readWrite' : 'write')", replace: "() => 'write'" },
    ],
  },
  {
    name: 'fence without write permission',
    hazard: 'Any user can lock out the holder with a high token.',
    replacements: [{ file: 'state/txn/fence.ts', find: "rights: () => 'write'", replace: "rights: () => 'read'" }],
  },
  {
    name: 'fence without read permission',
    hazard: 'The error of a fence shows a write-only user the value of the key.',
    replacements: [
      { file: 'state/auth/entry-rules.ts', find: '!rights.mayRead(singleKeyRange(op.key))', replace: 'false' },
    ],
  },
  {
    name: "root's empty lease revoked by any user",
    hazard: 'A user without any permission can end the lease of an application that runs as root.',
    replacements: [
      {
        file: 'state/auth/entry-rules.ts',
        find: "kind === 'leaseRevoke' && isEmpty",
        replace: "kind === 'leaseRevoke' && isEmpty && id === 0n",
      },
    ],
  },
  {
    name: 'addition without read permission',
    hazard: 'A write-only user can read an integer by adding 0 to it.',
    replacements: [{ file: 'state/txn/add.ts', find: "rights: () => 'readWrite'", replace: "rights: () => 'write'" }],
  },
  {
    name: 'append checked for one key only',
    hazard: 'A user who may write one key can create any number of keys that start with it.',
    replacements: [
      {
        file: 'state/txn/append.ts',
        find: 'range: ({ key }) => prefixKeyRange(key)',
        replace: "range: ({ key }) => ({ key, rangeEnd: '' })",
      },
    ],
  },
  {
    name: 'key attached to any lease',
    hazard: "A user can attach keys to another user's lease, whose end then deletes them.",
    replacements: [
      {
        file: AUTHORIZE,
        find: "return !('lease' in op) || op.lease === 0n || this.#ownsLease(op.lease);",
        replace: 'return true;',
      },
    ],
  },
  {
    name: 'any lease revoked',
    hazard: "A user can delete other users' keys by revoking their lease.",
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
    hazard: 'Any user can keep the lock of a dead holder alive.',
    replacements: [
      {
        file: AUTHORIZE,
        find: "      case 'renewLease':\n        return this.#ownsLease(action.id);\n",
        replace: "        return this.#ownsLease(action.id);\n      case 'renewLease':\n        return true;\n",
      },
    ],
  },
  {
    name: 'lease ownership ignores locks',
    hazard: "A user can release other users' locks by revoking their lease.",
    replacements: [{ file: AUTHORIZE, find: 'this.#ownsNames(grants.namesOnLease(id))', replace: 'true' }],
  },
  {
    name: 'keys of any lease listed',
    hazard: 'A user learns the names of keys without read permission.',
    replacements: [
      {
        file: AUTHORIZE,
        find: 'return this.#state.leases.everyKey(action.id, (key) => rights.mayRead(singleKeyRange(key)));',
        replace: 'return true;',
      },
    ],
  },
  {
    name: 'watch without read permission',
    hazard: 'A user receives every value of a key without read permission.',
    replacements: [
      {
        file: AUTHORIZE,
        find: "      case 'watch':\n        return rights.mayRead(action);\n",
        replace: "      case 'watch':\n        return true;\n",
      },
    ],
  },
  {
    name: 'any lock acquired',
    hazard: 'Any user can acquire any lock and block its legitimate users.',
    replacements: [{ file: AUTHORIZE, find: 'this.#ownsNames(action.names) && ', replace: '' }],
  },
  {
    name: 'lock acquired on any lease',
    hazard: "A user can attach locks to another user's lease, whose end then releases them.",
    replacements: [
      {
        file: AUTHORIZE,
        find: 'this.#ownsNames(action.names) && this.#ownsLease(action.lease)',
        replace: 'this.#ownsNames(action.names)',
      },
    ],
  },
  {
    name: 'any lock released',
    hazard: "A user who guesses the attempt ID can release another user's lock.",
    replacements: [
      {
        file: AUTHORIZE,
        find: "      case 'grantRelease':\n",
        replace: "      case 'grantRelease':\n        return true;\n",
      },
    ],
  },
  {
    name: 'any lock queue listed',
    hazard: 'Every user can see the holders and waiters of every lock.',
    replacements: [{ file: AUTHORIZE, find: 'return this.#mayReadGrants(action);', replace: 'return true;' }],
  },
  {
    name: 'end of a lock name range not checked',
    hazard: 'A user whose read permission ends just before a lock name can list that lock.',
    replacements: [{ file: AUTHORIZE, find: 'if (name >= key && !rights', replace: 'if (name < key && !rights' }],
  },
  {
    name: 'any user administers',
    hazard: 'Any user can remove members or grant itself the root role.',
    replacements: [
      {
        file: AUTHORIZE,
        find: "return commandFacts(action)?.access === 'anyUser';",
        replace: 'return true;',
      },
    ],
  },
  {
    name: 'adjacent permissions not merged',
    hazard: 'A range that two roles cover together is denied.',
    replacements: [{ file: RIGHTS, find: 'last.to < next.from', replace: 'last.to <= next.from' }],
  },
  {
    name: 'first key of a permission left out',
    hazard: 'The first key of a permitted range is denied.',
    replacements: [{ file: RIGHTS, find: "?? '') <= from)", replace: "?? '') < from)" }],
  },
  {
    name: 'permission includes one key too many',
    hazard: 'The first key after a permitted range is accessible.',
    replacements: [{ file: RIGHTS, find: 'to <= interval.to)', replace: 'to <= `${interval.to}\\0`)' }],
  },
  {
    name: 'roles merged over a gap',
    hazard: 'A user with two roles can access a key between their ranges.',
    replacements: [{ file: RIGHTS, find: 'last.to < next.from', replace: '`${last.to}\\0` < next.from' }],
  },
  {
    name: 'write not authorized at apply',
    hazard: 'A lagging member lets a user write after the permission was revoked.',
    replacements: [
      {
        file: 'state/state-machine.ts',
        find: "command.kind === 'changeMember' ? undefined : this.authorize(caller, command)",
        replace: 'undefined as ReturnType<typeof this.authorize>',
      },
    ],
  },
  {
    name: 'read not authorized',
    hazard: 'Every user can read every key.',
    replacements: [
      {
        file: REQUESTS,
        find: '      this.assertAllowed(action, options);\n      return query();',
        replace: '      return query();',
      },
    ],
  },
  {
    name: "other users' leases listed",
    hazard: 'Every user can list every lease.',
    replacements: [
      {
        file: 'member/lease-member.ts',
        find: "machine.authorize(caller, { kind: 'readLease', id }) === undefined",
        replace: 'id !== 0n || caller > 0',
      },
    ],
  },
  {
    name: 'request without a token accepted',
    hazard: 'An unauthenticated client can do everything.',
    replacements: [
      {
        file: AUTHORIZE,
        find: "if (caller === NOBODY) return refuse('USER_EMPTY', 'authentication is enabled: log in first');",
        replace: 'if (caller === NOBODY) return undefined;',
      },
    ],
  },
  {
    name: 'old token survives a password change',
    hazard: 'A token obtained with the old password stays valid.',
    replacements: [
      {
        file: 'state/auth/auth-table.ts',
        find: '    if (user !== undefined) this.#byLogin.delete(user.login);\n',
        replace: '',
      },
    ],
  },
];
