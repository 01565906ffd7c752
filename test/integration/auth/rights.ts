/** A naive model of a user's permissions. It checks key by key and never merges ranges. */
import { isIn, keysOfName, keysIn, type Span } from './key-space.ts';

export interface Permission extends Span {
  readonly right: 'read' | 'write' | 'readWrite';
}

/** The keys and locks attached to a lease. */
export interface Attached {
  readonly keys: readonly string[];
  /** The names of the locks and elections (Quorate's own API) that use the lease. */
  readonly names: readonly string[];
}

export class Rights {
  readonly isRoot: boolean;
  readonly permissions: readonly Permission[];

  constructor(isRoot: boolean, permissions: readonly Permission[]) {
    this.isRoot = isRoot;
    this.permissions = permissions;
  }

  reads(...keys: readonly string[]): boolean {
    return keys.every((key) => this.#may('read', key));
  }

  writes(...keys: readonly string[]): boolean {
    return keys.every((key) => this.#may('write', key));
  }

  readsSpan(span: Span): boolean {
    return this.reads(...keysIn(span));
  }

  writesSpan(span: Span): boolean {
    return this.writes(...keysIn(span));
  }

  readsNames(names: readonly string[]): boolean {
    return names.every((name) => this.reads(...keysOfName(name)));
  }

  writesNames(names: readonly string[]): boolean {
    return names.every((name) => this.writes(...keysOfName(name)));
  }

  writesAttached({ keys, names }: Attached): boolean {
    return this.writes(...keys) && this.writesNames(names);
  }

  #may(right: 'read' | 'write', key: string): boolean {
    if (this.isRoot) return true;
    return this.permissions.some((permission) => {
      const isRight = permission.right === 'readWrite' || permission.right === right;
      return isRight && isIn(permission, key);
    });
  }
}
