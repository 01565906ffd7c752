/** The users and roles of one run. Permissions are random, so that their ranges end and touch at different keys. */
import type { Random } from '../../../server/lib/random.ts';
import { pick } from '../../../testing/virtual/draws.ts';
import type { Caller } from './call-rules.ts';
import { BOUNDARIES, OPEN_END, type Span } from './key-space.ts';
import { type Permission, Rights } from './rights.ts';

export interface TestUser extends Caller {
  /** `none`: the user never authenticates. `ended`: the user's token has been invalidated. */
  readonly login: 'none' | 'valid' | 'ended';
}

export interface Accounts {
  /** The permissions of each role, in the order in which they are granted. */
  readonly roles: ReadonlyMap<string, readonly Permission[]>;
  readonly users: readonly TestUser[];
}

/** Users who are deleted, or whose password is changed, after they have authenticated. */
export const DELETED = 'deleted';
export const CHANGED = 'changed';

/** The user and the role that administrative calls modify. */
export const SPARE = 'spare';
export const SPARE_ROLE = 'spare role';

export const passwordOf = (user: string): string => `${user}'s`;

export function randomAccounts(random: Random): Accounts {
  const [from, middle, to] = threeBoundaries(random);
  const both = (span: Span): Permission => ({ ...span, right: 'readWrite' });
  const whole = { key: from, rangeEnd: to };
  const roles = new Map<string, readonly Permission[]>([
    ['reader', [{ ...whole, right: 'read' }]],
    ['writer', [{ ...whole, right: 'write' }]],
    ['left', [both({ key: from, rangeEnd: middle })]],
    ['right', [both({ key: middle, rangeEnd: to })]],
    ['upward', [both({ key: middle, rangeEnd: OPEN_END })]],
    ['beyond', [both({ key: `${middle}\0`, rangeEnd: OPEN_END })]],
    ['first', drawPermissions(random)],
    ['second', drawPermissions(random)],
    ['root', []],
  ]);
  const user = (name: string, names: readonly string[], login: TestUser['login'] = 'valid'): TestUser => ({
    name,
    roles: names,
    login,
    rights: new Rights(
      names.includes('root'),
      names.flatMap((role) => effectivePermissions(roles.get(role) ?? [])),
    ),
  });
  return {
    roles,
    users: [
      user('', [], 'none'),
      user('bare', []),
      user('reader', ['reader']),
      user('writer', ['writer']),
      user('both', ['reader', 'writer']),
      user('adjacent', ['left', 'right']),
      // The two ranges leave a gap of exactly one key.
      user('apart', ['left', 'beyond']),
      user('upward', ['upward', 'reader']),
      user('mixed', ['first', 'second']),
      user('root', ['root']),
      user('admin', ['reader', 'root']),
      user(DELETED, ['left', 'right'], 'ended'),
      user(CHANGED, ['root'], 'ended'),
    ],
  };
}

/** Returns the effective permissions. A later permission replaces an earlier one for the same range. */
function effectivePermissions(granted: readonly Permission[]): readonly Permission[] {
  return granted.filter(
    ({ key, rangeEnd }, place) =>
      !granted.slice(place + 1).some((later) => later.key === key && later.rangeEnd === rangeEnd),
  );
}

/**
 * Draws three ascending range boundaries. Half of the draws use single letters, so that ranges cover whole prefixes.
 */
function threeBoundaries(random: Random): readonly [string, string, string] {
  const marks = random.below(2) === 0 ? BOUNDARIES : BOUNDARIES.filter((mark) => mark.length === 1);
  const from = random.below(marks.length - 2);
  const middle = from + 1 + random.below(marks.length - from - 2);
  const to = middle + 1 + random.below(marks.length - middle - 1);
  return [marks[from] ?? '', marks[middle] ?? '', marks[to] ?? ''];
}

function drawPermissions(random: Random): readonly Permission[] {
  return Array.from({ length: 1 + random.below(4) }, () => {
    const [key, end] = threeBoundaries(random);
    const rangeEnd = pick(random, [end, end, end, '', OPEN_END]);
    return { key, rangeEnd, right: pick(random, ['read', 'write', 'readWrite']) };
  });
}
