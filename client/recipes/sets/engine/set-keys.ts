/** Builds the keys of a set from its prefix. */
import { FAILURES, OWNERS, WORKERS } from '../../../../common/recipes/sets.ts';
import type { LeaseId } from '../../../core/ids.ts';

export function workerKey(prefix: string, lease: LeaseId): string {
  return `${prefix}${WORKERS}${lease}`;
}

export function ownerKey(prefix: string, id: string): string {
  return prefix + OWNERS + id;
}

export function failureKey(prefix: string, id: string): string {
  return prefix + FAILURES + id;
}
