/**
 * All entries that were ever durable on any member, by term and index. Checks Raft's Log Matching property: a term and
 * index identify one entry, which always has the same predecessor.
 */
import type { Entry, EntryId, Term } from '../../../../server/raft/types.ts';
import type { EntryRegistry } from './durable-image.ts';
import type { Report } from './check-report.ts';

const STEP = 2 ** 32;

export class Entries implements EntryRegistry {
  readonly #report: Report;
  readonly #byId = new Map<number, Entry>();
  /** For each entry, the term of its predecessor. */
  readonly #before = new Map<number, Term>();

  constructor(report: Report) {
    this.#report = report;
  }

  get({ term, index }: EntryId): Entry | undefined {
    return this.#byId.get(term * STEP + index);
  }

  /** Returns the term of the entry's predecessor, which is the same in every log. */
  termBefore({ term, index }: EntryId): Term | undefined {
    return this.#before.get(term * STEP + index);
  }

  /** Records that entry `id` follows an entry of term `before` in some log, and checks that all other logs agree. */
  follows(id: EntryId, before: Term, where: string): void {
    const key = id.term * STEP + id.index;
    const known = this.#before.get(key);
    if (known === undefined) this.#before.set(key, before);
    else if (known !== before) {
      const text = `entry ${id.term}/${id.index} follows term ${before} ${where}, and term ${known} elsewhere`;
      this.#report('log-matching', text);
    }
  }

  register(entry: Entry): void {
    const key = entry.term * STEP + entry.index;
    const known = this.#byId.get(key);
    if (known === undefined) this.#byId.set(key, entry);
    else if (known.kind !== entry.kind || Buffer.compare(known.data, entry.data) !== 0) {
      this.#report('entry-identity', `two different entries have the ID ${entry.term}/${entry.index}`);
    }
  }
}
