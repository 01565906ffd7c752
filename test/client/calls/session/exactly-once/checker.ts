/** Checks the result that clients received for each write against the log of the writes that were applied. */
import { accountPrefix, idIn, type LoggedPut, marks, type WriteCall } from './write-call.ts';

export type ViolationKind =
  /** A write appears twice in the log. */
  | 'twice'
  /** A write succeeded, or had the outcome `applied`, but is not in the log. */
  | 'lost'
  /** A write with the outcome `notApplied` is in the log. */
  | 'denied'
  /** A response has a different revision or key than the log. */
  | 'misplaced'
  /** A response has a different previous value than the log. */
  | 'wrongPrev'
  /** A client's writes were applied out of order. */
  | 'disordered'
  /** The log has a write that no client made. */
  | 'foreign'
  /** A key's version differs from the number of writes known to have been applied. */
  | 'miscounted'
  /** The sum of all account balances has changed. */
  | 'unbalanced'
  /** The log has a gap in its revisions or in a key's versions. */
  | 'incomplete';

export interface Verdict {
  readonly violations: readonly { readonly kind: ViolationKind; readonly text: string }[];
  /** The number of calls by outcome. `proven` counts the unknown outcomes that the log shows as applied. */
  readonly endings: Readonly<Record<'ok' | 'notApplied' | 'applied' | 'unknown' | 'proven', number>>;
  /** The number of transfers whose conditions held. */
  readonly moved: number;
}

export interface Evidence {
  readonly calls: readonly WriteCall[];
  /** The complete log from revision 2 on, in order. */
  readonly log: readonly LoggedPut[];
  readonly lastRevision: number;
  /** The final version of each key, read from a member. */
  readonly versions: ReadonlyMap<string, number>;
  /** The expected sum of all account balances. */
  readonly total: number;
}

export function checkHistory(evidence: Evidence): Verdict {
  const checker = new WatchChecker(evidence);
  return checker.run();
}

class WatchChecker {
  readonly #evidence: Evidence;
  readonly #violations: { kind: ViolationKind; text: string }[] = [];
  readonly #endings = { ok: 0, notApplied: 0, applied: 0, unknown: 0, proven: 0 };
  /** Maps each write's ID to its occurrences in the log. */
  readonly #places = new Map<string, LoggedPut[]>();
  /** Maps a revision and key to the ID of the write that it overwrote. */
  readonly #before = new Map<string, string | null>();

  constructor(evidence: Evidence) {
    this.#evidence = evidence;
  }

  run(): Verdict {
    this.#readLog();
    for (const call of this.#evidence.calls) this.#checkCall(call);
    this.#checkOrder();
    this.#checkVersions();
    const callIds = new Set(this.#evidence.calls.map(({ id }) => id));
    for (const [id, [place]] of this.#places) {
      if (!callIds.has(id)) this.#report('foreign', `${id} at ${place?.revision}`);
    }
    const moved = this.#evidence.log.filter(({ key }) => key.startsWith(marks.moved)).length;
    return { violations: this.#violations, endings: this.#endings, moved };
  }

  #report(kind: ViolationKind, text: string): void {
    this.#violations.push({ kind, text });
  }

  #readLog(): void {
    const { log, lastRevision, total } = this.#evidence;
    const values = new Map<string, string>();
    const versions = new Map<string, number>();
    let revision = 1;
    let sum = 0;
    let areAllThere = false;
    for (const [index, put] of log.entries()) {
      if (put.revision !== revision && put.revision !== revision + 1) {
        this.#report('incomplete', `revision ${put.revision} after ${revision}`);
      }
      revision = put.revision;
      const version = (versions.get(put.key) ?? 0) + 1;
      if (put.version !== version) this.#report('incomplete', `${put.key} at ${revision}: version ${put.version}`);
      versions.set(put.key, put.version);
      const before = values.get(put.key);
      this.#before.set(`${revision} ${put.key}`, before === undefined ? null : idIn(before));
      values.set(put.key, put.value);
      if (!put.key.startsWith(accountPrefix)) {
        this.#place(put);
        continue;
      }
      sum += Number(put.value) - Number(before ?? 0);
      // Check the sum only once all accounts exist. Transfers start after that.
      areAllThere ||= sum === total;
      const isLast = log[index + 1]?.revision !== revision || log[index + 1]?.key.startsWith(accountPrefix) !== true;
      if (areAllThere && isLast && sum !== total) this.#report('unbalanced', `${sum} at ${revision}`);
    }
    if (revision !== lastRevision) this.#report('incomplete', `it ends at ${revision}, not at ${lastRevision}`);
    if (!areAllThere) this.#report('unbalanced', `the accounts never held ${total}`);
  }

  #place(put: LoggedPut): void {
    const id = idIn(put.value);
    const places = this.#places.get(id);
    if (places === undefined) this.#places.set(id, [put]);
    else places.push(put);
  }

  #checkCall({ id, keys, ending }: WriteCall): void {
    const places = this.#places.get(id) ?? [];
    const [place] = places;
    const code = 'code' in ending ? ending.code : '';
    this.#endings[ending.outcome] += 1;
    if (places.length > 1) this.#report('twice', `${id} at ${places.map(({ revision }) => revision).join(', ')}`);
    if (place !== undefined && !keys.includes(place.key)) this.#report('misplaced', `${id} at ${place.key}`);
    if (ending.outcome === 'unknown') {
      if (place !== undefined) this.#endings.proven += 1;
    } else if (ending.outcome === 'notApplied') {
      if (place !== undefined) this.#report('denied', `${id} (${code}) at ${place.revision}`);
    } else if (place === undefined) {
      this.#report('lost', `${id} (${ending.outcome} ${code})`);
    } else if (ending.outcome === 'ok') {
      if (!places.some(({ revision, key }) => revision === ending.revision && key === ending.key)) {
        this.#report('misplaced', `${id} was reported as ${ending.key} at ${ending.revision}`);
      }
      const before = this.#before.get(`${ending.revision} ${ending.key}`);
      if (ending.prev !== undefined && ending.prev !== before) {
        this.#report('wrongPrev', `${id} at ${ending.revision}: ${ending.prev}, not ${before}`);
      }
    }
  }

  /** Checks that each client's writes were applied in the order in which it made them. */
  #checkOrder(): void {
    const newest = new Map<number, number>();
    for (const { id, client } of this.#evidence.calls) {
      const revision = this.#places.get(id)?.[0]?.revision;
      if (revision === undefined) continue;
      const before = newest.get(client) ?? 0;
      if (revision < before) this.#report('disordered', `${id} at ${revision}, after one at ${before}`);
      newest.set(client, Math.max(before, revision));
    }
  }

  /** Checks key versions against the clients' results, using the log only for writes with an unknown outcome. */
  #checkVersions(): void {
    const expected = new Map<string, number>();
    for (const { id, keys, ending } of this.#evidence.calls) {
      if (ending.outcome === 'notApplied') continue;
      const place = this.#places.get(id)?.[0];
      if (ending.outcome === 'unknown' && place === undefined) continue;
      const key = ending.outcome === 'ok' ? ending.key : (place?.key ?? keys[0] ?? '');
      expected.set(key, (expected.get(key) ?? 0) + 1);
    }
    for (const [key, version] of this.#evidence.versions) {
      if (key.startsWith(accountPrefix)) continue;
      const count = expected.get(key) ?? 0;
      expected.delete(key);
      if (version !== count) this.#report('miscounted', `${key} has version ${version}, ${count} writes happened`);
    }
    for (const [key, count] of expected) this.#report('miscounted', `${key} is not there, ${count} writes happened`);
  }
}
