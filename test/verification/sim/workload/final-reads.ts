/**
 * Reads one member's whole store at the end of a run: at the current revision, at a sample of earlier revisions, and
 * around every revision with no known writer.
 */
import type { FinalHistory } from '../../checkers/final-history.ts';
import type { KeyValue } from '../../checkers/operation.ts';
import type { Target } from '../world/workload-deps.ts';
import { ALL_KEYS } from './keys.ts';
import { retryUntilServed, type RetryArgs } from './retry.ts';
import type { RevisionGaps } from './revision-gaps.ts';

const POINTS = 8;
/** The reads repeat if the revision changes, because a request sent before the end can still commit afterward. */
const ROUNDS_MAX = 5;

export interface FinalArgs extends RetryArgs {
  readonly gaps: RevisionGaps;
  /** The revision of the empty store. */
  readonly firstRevision: number;
}

/** Returns undefined if the member does not respond or its revision keeps changing. */
export async function readFinalHistory(target: Target, args: FinalArgs): Promise<FinalHistory | undefined> {
  const reader = new FinalReader(target, args);
  for (let round = 1; round <= ROUNDS_MAX; round += 1) {
    const history = await reader.read();
    if (history === undefined) return undefined;
    const again = await reader.at(0);
    if (again?.revision === history.revision) return history;
  }
  return undefined;
}

class FinalReader {
  readonly #target: Target;
  readonly #args: FinalArgs;
  readonly #past = new Map<string, KeyValue>();

  constructor(target: Target, args: FinalArgs) {
    this.#target = target;
    this.#args = args;
  }

  async read(): Promise<FinalHistory | undefined> {
    const now = await this.at(0);
    if (now === undefined) return undefined;
    const { revision, kvs: current } = now;
    const before = this.#args.firstRevision - 1;
    for (let point = 1; point <= POINTS; point += 1) {
      const earlier = revision - Math.ceil((point * (revision - before)) / (POINTS + 1));
      if (earlier <= before || (await this.at(earlier)) === undefined) break;
    }
    await this.#closeGaps();
    for (const kv of current) this.#past.delete(nameOf(kv));
    return { revision, current, past: [...this.#past.values()] };
  }

  /** Reads all keys at a revision. Returns undefined if it is compacted or the member does not respond. */
  async at(at: number): Promise<{ revision: number; kvs: readonly KeyValue[] } | undefined> {
    const call = { kind: 'range', ...ALL_KEYS, revision: at, limit: 0, read: 'linearizable' } as const;
    const outcome = (await retryUntilServed(this.#target, this.#args, () => call))?.outcome;
    if (outcome?.kind !== 'ok' || outcome.answer.kind !== 'range') return undefined;
    const { kvs } = outcome.answer;
    for (const kv of kvs) this.#past.set(nameOf(kv), kv);
    return { revision: outcome.revision, kvs };
  }

  async #closeGaps(): Promise<void> {
    const { gaps, isOver } = this.#args;
    for (let next = gaps.next(); next !== undefined && !isOver(); next = gaps.next()) {
      for (const readRevision of next.readAt) await this.at(readRevision);
      gaps.close(next.gap);
    }
  }
}

function nameOf({ key, modRevision }: KeyValue): string {
  return `${modRevision} ${key}`;
}
