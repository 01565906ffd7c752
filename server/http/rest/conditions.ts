/** Conditional requests with `If-Match` and `If-None-Match`. The ETag of a key is its modification revision. */
import type { IncomingHttpHeaders } from 'node:http';
import { Compare, Compare_CompareResult as Result, Compare_CompareTarget as Of } from '../../../proto/gen/etcd/kv.ts';
import { BadRequest } from './target.ts';

export function formatEtag(revision: bigint): string {
  return `"${revision}"`;
}

/** Converts any If-Match and If-None-Match headers to transaction compares on `key`. Throws BadRequest. */
export function conditionsOf(key: Buffer, headers: IncomingHttpHeaders): Compare[] {
  const { 'if-match': wanted, 'if-none-match': unwanted } = headers;
  return [
    ...(wanted === undefined ? [] : [conditionOf(key, wanted, true)]),
    ...(unwanted === undefined ? [] : [conditionOf(key, unwanted, false)]),
  ];
}

function conditionOf(key: Buffer, tag: string, isWanted: boolean): Compare {
  if (tag.trim() === '*') {
    const result = isWanted ? Result.GREATER : Result.EQUAL;
    return Compare.create({ key, target: Of.VERSION, result, targetUnion: { $case: 'version', value: 0n } });
  }
  const value = revisionIn(tag);
  if (value === undefined) throw new BadRequest(`${tag} is not a valid ETag: use a revision such as "7", or *`);
  const result = isWanted ? Result.EQUAL : Result.NOT_EQUAL;
  return Compare.create({ key, target: Of.MOD, result, targetUnion: { $case: 'modRevision', value } });
}

/** Returns true if `If-None-Match` matches this revision, which means that the client's cached copy is current. */
export function isKnown(revision: bigint, { 'if-none-match': known = '' }: IncomingHttpHeaders): boolean {
  return known.split(',').some((tag) => tag.trim() === '*' || revisionIn(tag) === revision);
}

/** Parses the revision in an ETag. Weak ETags are accepted because compressing proxies add the `W/` prefix. */
function revisionIn(tag: string): bigint | undefined {
  const digits = /^\s*(?:W\/)?"?(\d{1,16})"?\s*$/.exec(tag)?.[1];
  return digits === undefined ? undefined : BigInt(digits);
}
