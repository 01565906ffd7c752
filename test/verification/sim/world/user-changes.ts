/** A simulated administrator who changes users, roles and permissions at random times, through random members. */
import type { Random } from '../../../../server/lib/random.ts';
import { AS_MEMBER } from '../../../../server/member/member.ts';
import type { AuthChange } from '../../../../server/state/model/command.ts';
import type { Permission, Right } from '../../../../server/state/model/auth-records.ts';
import { between, pick, streamOf } from '../../../../testing/virtual/draws.ts';
import type { World } from './world.ts';

const EVERY_MS = [50, 300, 2_000] as const;
const ROLES = ['r0', 'r1', 'r2'] as const;
const RIGHTS: readonly Right[] = ['read', 'write', 'readWrite', 'readWrite'];
/** Range boundaries for permissions. Some fall between the workload's key families, and some inside them. */
const BOUNDS = ['\x01', 'a', 'b', 'k', 'k1', 'l', 'l1', 'r', 'r0', 'r1', 'r2', 's', 't'] as const;

export function userName(number: number): string {
  return `u${number}`;
}

export class UserChanges {
  readonly #world: World;
  readonly #random: Random;
  readonly #everyMs: number;

  constructor(world: World) {
    this.#world = world;
    this.#random = streamOf(world.plan.seed, 'user changes');
    this.#everyMs = pick(this.#random, EVERY_MS);
  }

  start(): void {
    if (this.#world.plan.users > 0) this.#next();
  }

  #next(): void {
    const { time } = this.#world;
    time.after(between(this.#random, 1, 2 * this.#everyMs), () => {
      if (!this.#world.isFaulty) return;
      this.#change(this.#needed() ?? this.#draw());
      this.#next();
    });
  }

  #change(change: AuthChange): void {
    const { running, trace } = this.#world;
    if (running.length === 0) return;
    const { host, process, running: target } = pick(this.#random, running);
    const record = (outcome: string): void =>
      trace.event(() => `${change.kind} of users through m${host.id}: ${outcome}`, Number(host.id), 15);
    process.run(() => {
      target.auth.change(change, AS_MEMBER).then(
        () => record('done'),
        (error: unknown) => record(String(error)),
      );
    });
  }

  /** Returns the next change needed to enable authentication, or undefined if it is enabled. */
  #needed(): AuthChange | undefined {
    const { auth } = this.#world.checks.reference;
    if (auth.isEnabled) return undefined;
    const root = auth.user('root');
    if (root === undefined) return { kind: 'addUser', name: 'root', password: 'hash' };
    if (!root.roles.includes('root')) return { kind: 'grantRole', user: 'root', role: 'root' };
    return { kind: 'enable', tokenKey: `key ${this.#random.below(1_000)}` };
  }

  #draw(): AuthChange {
    const random = this.#random;
    const name = userName(random.below(this.#world.plan.users));
    const role = pick(random, ROLES);
    const choices: readonly (() => AuthChange)[] = [
      () => ({ kind: 'addUser', name, password: 'hash' }),
      () => ({ kind: 'addRole', name: role }),
      () => ({ kind: 'grantRole', user: name, role: random.below(20) === 0 ? 'root' : role }),
      () => ({ kind: 'grantRole', user: name, role }),
      () => ({ kind: 'grantPermission', role, permission: this.#permission() }),
      () => ({ kind: 'grantPermission', role, permission: this.#permission() }),
      () => ({ kind: 'grantPermission', role, permission: this.#permission() }),
      () => ({ kind: 'revokePermission', role, permission: this.#permission() }),
      () => this.#rare(name, role),
    ];
    return pick(random, choices)();
  }

  /** Draws one of the less frequent changes, most of which revoke access. */
  #rare(name: string, role: string): AuthChange {
    const choices: readonly AuthChange[] = [
      { kind: 'deleteUser', name },
      { kind: 'setPassword', name, password: 'other' },
      { kind: 'revokeRole', user: name, role },
      { kind: 'revokeRole', user: name, role: 'root' },
      { kind: 'deleteRole', name: role },
      { kind: 'disable' },
    ];
    return pick(this.#random, choices);
  }

  #permission(): Permission {
    const random = this.#random;
    const first = random.below(BOUNDS.length - 1);
    const last = first + 1 + random.below(BOUNDS.length - first - 1);
    const end = random.below(8) === 0 ? '\0' : (BOUNDS[last] ?? '\0');
    const rangeEnd = random.below(6) === 0 ? '' : end;
    return { key: BOUNDS[first] ?? 'a', rangeEnd, right: pick(random, RIGHTS) };
  }
}
