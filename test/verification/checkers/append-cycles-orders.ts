/**
 * The version order of one key: the longest list that was read, followed by that reader's own appends. Every other read
 * must be a prefix of it. Committed appends that it lacks can only come later.
 */
import type { Claim } from './append-cycles-claims.ts';
import { describeList, describeRecord } from './append-cycles-describe.ts';
import type { Findings } from './append-cycles-findings.ts';
import { type Seen, sharedLength } from './append-cycles-seen.ts';
import type { AppendRecord } from './append-op.ts';

export interface KeyOrder {
  readonly key: string;
  readonly elements: readonly string[];
  /** The claims whose list is a prefix of `elements`. */
  readonly claims: readonly Claim[];
  /** Elements that were definitely appended but appear in no read. */
  readonly unseen: readonly Element[];
}

export interface Element {
  readonly element: string;
  readonly record: AppendRecord;
}

export function ordersOf(
  { appended, happened }: Seen,
  claims: readonly Claim[],
  findings: Findings,
): readonly KeyOrder[] {
  const elementsOf = new Map<string, Element[]>();
  for (const record of happened) {
    for (const op of record.ops) {
      if (op.kind === 'append') group(elementsOf, op.key, { element: op.element, record });
    }
  }
  const claimsOf = new Map<string, Claim[]>();
  for (const claim of claims) group(claimsOf, claim.key, claim);
  return [...claimsOf].map(([key, claimsOfKey]) => {
    const { elements, agreeing } = agreed(claimsOfKey, findings);
    const places = new Map(elements.map((element, place) => [element, place]));
    const torn = new Set<AppendRecord>();
    for (const [element, place] of places) {
      const { previous, record } = appended.get(element) ?? {};
      if (record === undefined || previous === undefined || (places.get(previous) ?? Infinity) < place) continue;
      torn.add(record);
      const what = `torn: ${key} holds ${element} without ${previous} before it, in ${describeList(elements)}`;
      findings.add(`torn ${element}`, () => `${describeRecord(record)}: ${what}`);
    }
    const ofKey = elementsOf.get(key) ?? [];
    const unseen = ofKey.filter(({ element, record }) => !places.has(element) && !torn.has(record));
    return { key, elements, claims: agreeing, unseen };
  });
}

function agreed(
  claims: readonly Claim[],
  findings: Findings,
): { readonly elements: readonly string[]; readonly agreeing: readonly Claim[] } {
  const longest = claims.reduce((a, b) => (b.list.length > a.list.length ? b : a));
  const agreeing = claims.filter((claim) => {
    if (sharedLength(claim.list, longest.list) === claim.list.length) return true;
    findings.add(`order ${claim.key}`, () => {
      const lists = [claim, longest].map(({ list, record }) => `${describeList(list)} in ${describeRecord(record)}`);
      return `incompatible orders: ${claim.key} is ${lists.join(', but ')}`;
    });
    return false;
  });
  // The appends of the longest list's reader directly follow that list. Placing them avoids a false self-dependency.
  const goesOn = agreeing.find(({ list, added }) => list.length === longest.list.length && added.length > 0);
  return { elements: [...longest.list, ...(goesOn?.added ?? [])], agreeing };
}

function group<T>(groups: Map<string, T[]>, key: string, item: T): void {
  const known = groups.get(key);
  if (known === undefined) groups.set(key, [item]);
  else known.push(item);
}
